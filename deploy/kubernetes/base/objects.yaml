# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod-acceptor
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod-learner
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod-proposer
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
---
apiVersion: v1
kind: ServiceAccount
automountServiceAccountToken: false
metadata:
  name: synod-init
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
---
apiVersion: v1
kind: ServiceAccount
automountServiceAccountToken: false
metadata:
  name: synod
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: synod-init
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
rules:
  - apiGroups:
      - ""
    resources:
      - secrets
    resourceNames:
      - synod-init
      - synod-cluster
      - synod-authority
      - synod-console
      - synod-acceptor-tls
      - synod-client-tls
      - synod-console-tls
      - synod-learner-tls
      - synod-operator-tls
      - synod-prometheus-tls
      - synod-proposer-tls
      - synod-scaler-tls
    verbs:
      - get
      - create
      - patch
      - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: synod-init
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: synod-init
subjects:
  - kind: ServiceAccount
    name: synod-init
    namespace: synod
---
apiVersion: v1
kind: Service
metadata:
  name: synod-acceptors
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: acceptor
    app.kubernetes.io/name: synod
  ports:
    - name: grpc
      port: 7101
      targetPort: grpc
      appProtocol: https
    - name: members
      port: 7401
      targetPort: members
      appProtocol: https
    - name: http
      port: 8101
      targetPort: http
      appProtocol: https
---
apiVersion: v1
kind: Service
metadata:
  name: synod-learners
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
  ports:
    - name: grpc
      port: 7301
      targetPort: grpc
      appProtocol: https
    - name: members
      port: 7601
      targetPort: members
      appProtocol: https
    - name: http
      port: 8301
      targetPort: http
      appProtocol: https
---
apiVersion: v1
kind: Service
metadata:
  name: synod-read
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  selector:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
  ports:
    - name: grpc
      port: 7301
      targetPort: grpc
      appProtocol: https
---
apiVersion: v1
kind: Service
metadata:
  name: synod-proposers
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: proposer
    app.kubernetes.io/name: synod
  ports:
    - name: grpc
      port: 7201
      targetPort: grpc
      appProtocol: https
    - name: members
      port: 7501
      targetPort: members
      appProtocol: https
    - name: http
      port: 8201
      targetPort: http
      appProtocol: https
---
apiVersion: v1
kind: Service
metadata:
  name: synod-propose
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  selector:
    app.kubernetes.io/component: proposer
    app.kubernetes.io/name: synod
  ports:
    - name: grpc
      port: 7201
      targetPort: grpc
      appProtocol: https
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-ctl
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod-ctl
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-ctl
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
        app.kubernetes.io/name: synod-ctl
    spec:
      serviceAccountName: synod
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 1
      containers:
        - name: ctl
          image: synod:0.4.0-dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          terminationMessagePolicy: FallbackToLogsOnError
          command:
            - sleep
            - infinity
          env:
            - name: NODE_OPTIONS
              value: --disable-proto=delete --max-old-space-size=320
          envFrom:
            - configMapRef:
                name: synod
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              cpu: "1"
              memory: 512Mi
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tls
          secret:
            secretName: synod-operator-tls
            defaultMode: 288
        - name: tmp
          emptyDir: {}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod-acceptor
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
  annotations:
    synod/protocol: "1"
spec:
  replicas: 3
  serviceName: synod-acceptors
  ordinals:
    start: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
        app.kubernetes.io/name: synod
        app.kubernetes.io/component: acceptor
    spec:
      serviceAccountName: synod
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: acceptor
                    app.kubernetes.io/name: synod
      containers:
        - name: acceptor
          image: synod:0.4.0-dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - acceptor
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7101
            - name: SYNOD_DATA
              value: /data/synod
            - name: SYNOD_REPLACE_AFTER
              value: 5m
          envFrom:
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod
          ports:
            - name: grpc
              containerPort: 7101
            - name: members
              containerPort: 7401
            - name: http
              containerPort: 8101
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
          startupProbe:
            failureThreshold: 60
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          resources:
            limits:
              cpu: "4"
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: synod-acceptor-tls
            defaultMode: 288
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/part-of: synod
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 3Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod-learner
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
  annotations:
    synod/protocol: "1"
spec:
  replicas: 3
  serviceName: synod-learners
  ordinals:
    start: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
        app.kubernetes.io/name: synod
        app.kubernetes.io/component: learner
    spec:
      serviceAccountName: synod
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: learner
                    app.kubernetes.io/name: synod
      containers:
        - name: learner
          image: synod:0.4.0-dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - learner
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7301
            - name: SYNOD_DATA
              value: /data/synod
          envFrom:
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod
          ports:
            - name: grpc
              containerPort: 7301
            - name: members
              containerPort: 7601
            - name: http
              containerPort: 8301
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
          startupProbe:
            failureThreshold: 60
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              sleep:
                seconds: 3
          resources:
            limits:
              cpu: "4"
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: synod-learner-tls
            defaultMode: 288
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          app.kubernetes.io/part-of: synod
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 8Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod-proposer
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
  annotations:
    synod/protocol: "1"
spec:
  replicas: 2
  serviceName: synod-proposers
  ordinals:
    start: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
        app.kubernetes.io/name: synod
        app.kubernetes.io/component: proposer
    spec:
      serviceAccountName: synod
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: proposer
                    app.kubernetes.io/name: synod
      containers:
        - name: proposer
          image: synod:0.4.0-dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - proposer
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7201
          envFrom:
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod
          ports:
            - name: grpc
              containerPort: 7201
            - name: members
              containerPort: 7501
            - name: http
              containerPort: 8201
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
          startupProbe:
            failureThreshold: 60
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              sleep:
                seconds: 3
          resources:
            limits:
              cpu: "4"
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: synod-proposer-tls
            defaultMode: 288
---
apiVersion: batch/v1
kind: Job
metadata:
  name: synod-init
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod-init
  annotations:
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
        app.kubernetes.io/name: synod-init
    spec:
      serviceAccountName: synod-init
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      restartPolicy: Never
      containers:
        - name: init
          image: synod:0.4.0-dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - ctl
            - init
            - --secret=$(INIT_SECRET)
            - --name=$(INIT_NAME)
            - --certificates=$(INIT_CERTIFICATES)
            - --console=$(INIT_CONSOLE)
          env:
            - name: INIT_SECRET
              value: synod-init
            - name: NODE_OPTIONS
              value: --disable-proto=delete --max-old-space-size=128
          envFrom:
            - configMapRef:
                name: synod-init-flags
            - configMapRef:
                name: synod
          resources:
            requests:
              cpu: 20m
              memory: 128Mi
            limits:
              cpu: "1"
              memory: 256Mi
          volumeMounts:
            - name: account
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: account
          projected:
            sources:
              - serviceAccountToken:
                  path: token
              - configMap:
                  name: kube-root-ca.crt
              - downwardAPI:
                  items:
                    - path: namespace
                      fieldRef:
                        fieldPath: metadata.namespace
        - name: tmp
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: synod-renew
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod-init
spec:
  schedule: 17 3 * * 1
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      template:
        metadata:
          labels:
            app.kubernetes.io/part-of: synod
            app.kubernetes.io/name: synod-init
        spec:
          serviceAccountName: synod-init
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile:
              type: RuntimeDefault
          restartPolicy: Never
          containers:
            - name: init
              image: synod:0.4.0-dev
              imagePullPolicy: IfNotPresent
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop:
                    - ALL
              terminationMessagePolicy: FallbackToLogsOnError
              args:
                - ctl
                - init
                - --secret=$(INIT_SECRET)
                - --name=$(INIT_NAME)
                - --certificates=$(INIT_CERTIFICATES)
                - --console=$(INIT_CONSOLE)
              env:
                - name: INIT_SECRET
                  value: synod-init
                - name: NODE_OPTIONS
                  value: --disable-proto=delete --max-old-space-size=128
              envFrom:
                - configMapRef:
                    name: synod-init-flags
                - configMapRef:
                    name: synod
              resources:
                requests:
                  cpu: 20m
                  memory: 128Mi
                limits:
                  cpu: "1"
                  memory: 256Mi
              volumeMounts:
                - name: account
                  mountPath: /var/run/secrets/kubernetes.io/serviceaccount
                  readOnly: true
                - name: tmp
                  mountPath: /tmp
          volumes:
            - name: account
              projected:
                sources:
                  - serviceAccountToken:
                      path: token
                  - configMap:
                      name: kube-root-ca.crt
                  - downwardAPI:
                      items:
                        - path: namespace
                          fieldRef:
                            fieldPath: metadata.namespace
            - name: tmp
              emptyDir:
                medium: Memory
                sizeLimit: 1Mi
