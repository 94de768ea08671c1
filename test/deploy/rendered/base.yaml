apiVersion: v1
kind: Namespace
metadata:
  labels:
    app.kubernetes.io/part-of: synod
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/enforce-version: latest
    pod-security.kubernetes.io/warn: restricted
  name: synod
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod
  namespace: synod
---
apiVersion: v1
data:
  NODE_OPTIONS: --disable-proto=delete --max-old-space-size=640
  SYNOD_ACCEPTORS: 1-3=synod-acceptor-*.synod-acceptors:7101
  SYNOD_CLUSTER: synod
  SYNOD_ENDPOINTS: acceptor=dns:synod-acceptors:7101,proposer=dns:synod-proposers:7201,learner=dns:synod-learners:7301
  SYNOD_LEARNERS: dns:synod-learners:7301
  SYNOD_PROPOSERS: dns:synod-proposers:7201
  SYNOD_QUORUM: majority
  UV_THREADPOOL_SIZE: "8"
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod-7ft42m9k5k
  namespace: synod
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: acceptor
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-acceptors
  namespace: synod
spec:
  clusterIP: None
  ports:
    - appProtocol: kubernetes.io/h2c
      name: grpc
      port: 7101
      targetPort: grpc
    - name: http
      port: 8101
      targetPort: http
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: acceptor
    app.kubernetes.io/name: synod
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-learners
  namespace: synod
spec:
  clusterIP: None
  ports:
    - appProtocol: kubernetes.io/h2c
      name: grpc
      port: 7301
      targetPort: grpc
    - name: http
      port: 8301
      targetPort: http
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: proposer
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-propose
  namespace: synod
spec:
  ports:
    - appProtocol: kubernetes.io/h2c
      name: grpc
      port: 7201
      targetPort: grpc
  selector:
    app.kubernetes.io/component: proposer
    app.kubernetes.io/name: synod
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: proposer
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-proposers
  namespace: synod
spec:
  clusterIP: None
  ports:
    - appProtocol: kubernetes.io/h2c
      name: grpc
      port: 7201
      targetPort: grpc
    - name: http
      port: 8201
      targetPort: http
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: proposer
    app.kubernetes.io/name: synod
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-read
  namespace: synod
spec:
  ports:
    - appProtocol: kubernetes.io/h2c
      name: grpc
      port: 7301
      targetPort: grpc
  selector:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: acceptor
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-acceptor
  namespace: synod
spec:
  ordinals:
    start: 1
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  serviceName: synod-acceptors
  template:
    metadata:
      labels:
        app.kubernetes.io/component: acceptor
        app.kubernetes.io/name: synod
        app.kubernetes.io/part-of: synod
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - podAffinityTerm:
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: acceptor
                    app.kubernetes.io/name: synod
                topologyKey: kubernetes.io/hostname
              weight: 100
      automountServiceAccountToken: false
      containers:
        - args:
            - acceptor
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7101
            - name: SYNOD_DATA
              value: /data/synod
            - name: SYNOD_REPLACE_AFTER
              value: 5m
          envFrom:
            - configMapRef:
                name: synod-7ft42m9k5k
            - secretRef:
                name: synod
                optional: true
          image: synod:0.1.0
          imagePullPolicy: IfNotPresent
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          name: acceptor
          ports:
            - containerPort: 7101
              name: grpc
            - containerPort: 8101
              name: http
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              cpu: "4"
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 60
            httpGet:
              path: /livez
              port: http
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /data
              name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod
      terminationGracePeriodSeconds: 30
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 1
    type: RollingUpdate
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        labels:
          app.kubernetes.io/part-of: synod
        name: data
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
  labels:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-learner
  namespace: synod
spec:
  ordinals:
    start: 1
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  serviceName: synod-learners
  template:
    metadata:
      labels:
        app.kubernetes.io/component: learner
        app.kubernetes.io/name: synod
        app.kubernetes.io/part-of: synod
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - podAffinityTerm:
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: learner
                    app.kubernetes.io/name: synod
                topologyKey: kubernetes.io/hostname
              weight: 100
      automountServiceAccountToken: false
      containers:
        - args:
            - learner
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7301
            - name: SYNOD_DATA
              value: /data/synod
          envFrom:
            - configMapRef:
                name: synod-7ft42m9k5k
            - secretRef:
                name: synod
                optional: true
          image: synod:0.1.0
          imagePullPolicy: IfNotPresent
          lifecycle:
            preStop:
              sleep:
                seconds: 3
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          name: learner
          ports:
            - containerPort: 7301
              name: grpc
            - containerPort: 8301
              name: http
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              cpu: "4"
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 60
            httpGet:
              path: /livez
              port: http
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /data
              name: data
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod
      terminationGracePeriodSeconds: 30
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 1
    type: RollingUpdate
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        labels:
          app.kubernetes.io/part-of: synod
        name: data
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
  labels:
    app.kubernetes.io/component: proposer
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-proposer
  namespace: synod
spec:
  ordinals:
    start: 1
  podManagementPolicy: Parallel
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  serviceName: synod-proposers
  template:
    metadata:
      labels:
        app.kubernetes.io/component: proposer
        app.kubernetes.io/name: synod
        app.kubernetes.io/part-of: synod
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - podAffinityTerm:
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/component: proposer
                    app.kubernetes.io/name: synod
                topologyKey: kubernetes.io/hostname
              weight: 100
      automountServiceAccountToken: false
      containers:
        - args:
            - proposer
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7201
          envFrom:
            - configMapRef:
                name: synod-7ft42m9k5k
            - secretRef:
                name: synod
                optional: true
          image: synod:0.1.0
          imagePullPolicy: IfNotPresent
          lifecycle:
            preStop:
              sleep:
                seconds: 3
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          name: proposer
          ports:
            - containerPort: 7201
              name: grpc
            - containerPort: 8201
              name: http
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              cpu: "4"
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 60
            httpGet:
              path: /livez
              port: http
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod
      terminationGracePeriodSeconds: 30
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 1
    type: RollingUpdate
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: acceptor
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-acceptor
  namespace: synod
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
  labels:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-learner
  namespace: synod
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: proposer
    app.kubernetes.io/name: synod
    app.kubernetes.io/part-of: synod
  name: synod-proposer
  namespace: synod
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  unhealthyPodEvictionPolicy: AlwaysAllow
