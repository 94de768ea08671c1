apiVersion: v1
kind: Namespace
metadata:
  labels:
    app.kubernetes.io/part-of: synod
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/enforce-version: latest
    pod-security.kubernetes.io/warn: restricted
    synod/keep: "true"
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
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  name: synod-console
  namespace: synod
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod-init
  namespace: synod
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  name: synod-scaler
  namespace: synod
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod-init
  namespace: synod
rules:
  - apiGroups:
      - ""
    resourceNames:
      - synod-init
      - synod-cluster
      - synod-authority
      - synod-acceptor-tls
      - synod-proposer-tls
      - synod-learner-tls
      - synod-operator-tls
      - synod-scaler-tls
      - synod-client-tls
      - synod-console-tls
      - synod-prometheus-tls
    resources:
      - secrets
    verbs:
      - get
      - create
      - patch
      - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: synod-scaler
  namespace: synod
rules:
  - apiGroups:
      - apps
    resourceNames:
      - synod-acceptor
    resources:
      - statefulsets
    verbs:
      - get
  - apiGroups:
      - ""
    resourceNames:
      - synod-acceptor-1
      - synod-acceptor-2
      - synod-acceptor-3
      - synod-acceptor-4
      - synod-acceptor-5
      - synod-acceptor-6
      - synod-acceptor-7
    resources:
      - pods
    verbs:
      - get
      - delete
  - apiGroups:
      - ""
    resourceNames:
      - data-synod-acceptor-1
      - data-synod-acceptor-2
      - data-synod-acceptor-3
      - data-synod-acceptor-4
      - data-synod-acceptor-5
      - data-synod-acceptor-6
      - data-synod-acceptor-7
    resources:
      - persistentvolumeclaims
    verbs:
      - get
      - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: synod-scaler:synod:nodes
rules:
  - apiGroups:
      - ""
    resources:
      - nodes
      - persistentvolumes
    verbs:
      - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod-init
  namespace: synod
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: synod-init
subjects:
  - kind: ServiceAccount
    name: synod-init
    namespace: synod
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: synod-scaler
  namespace: synod
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: synod-scaler
subjects:
  - kind: ServiceAccount
    name: synod-scaler
    namespace: synod
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: synod-scaler:synod:nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: synod-scaler:synod:nodes
subjects:
  - kind: ServiceAccount
    name: synod-scaler
    namespace: synod
---
apiVersion: v1
data:
  prometheus.yaml: |
    global:
      scrape_interval: 5s
      scrape_timeout: 5s
      evaluation_interval: 5s
    rule_files:
      - /etc/prometheus-rules/*.yaml
    scrape_configs:
      - job_name: synod
        scheme: https
        tls_config:
          server_name: synod-metrics
          ca_file: /tls/ca.crt
          cert_file: /tls/tls.crt
          key_file: /tls/tls.key
        dns_sd_configs:
          - type: SRV
            refresh_interval: 5s
            names:
              - _http._tcp.synod-acceptors.synod.svc.cluster.local
              - _http._tcp.synod-proposers.synod.svc.cluster.local
              - _http._tcp.synod-learners.synod.svc.cluster.local
        relabel_configs:
          - target_label: cluster
            replacement: kind
          # The name of the pod.
          - source_labels: [__address__]
            regex: '([^.]+)\..*'
            target_label: instance
kind: ConfigMap
metadata:
  name: prometheus-bgd6m2kb94
  namespace: synod
---
apiVersion: v1
data:
  NODE_OPTIONS: --disable-proto=delete --max-old-space-size=320
  SYNOD_ACCEPTORS: 1-3=synod-acceptor-*.synod-acceptors:7101
  SYNOD_ENDPOINTS: acceptor=dns:synod-acceptors:7101,proposer=dns:synod-proposers:7201,learner=dns:synod-learners:7301
  SYNOD_JOURNAL_BYTES_MAX: 256MiB
  SYNOD_LEARNERS: dns:synod-learners:7301
  SYNOD_PROPOSERS: dns:synod-proposers:7201
  SYNOD_QUORUM: majority
  SYNOD_TLS_CA: /tls/ca.crt
  SYNOD_TLS_CERT: /tls/tls.crt
  SYNOD_TLS_KEY: /tls/tls.key
  UV_THREADPOOL_SIZE: "8"
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod-2kdkdhk4cf
  namespace: synod
---
apiVersion: v1
data: {}
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: synod
    grafana_dashboard: "1"
  name: synod-dashboards
  namespace: synod
---
apiVersion: v1
data: {}
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod-grafana-provisioning
  namespace: synod
---
apiVersion: v1
data:
  INIT_CERTIFICATES: made
  INIT_CONSOLE: reader
  INIT_NAME: kind
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod-init-flags-bkffbff2ck
  namespace: synod
---
apiVersion: v1
data: {}
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: synod
  name: synod-prometheus-rules
  namespace: synod
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: grafana
  name: grafana
  namespace: synod
spec:
  ports:
    - name: http
      port: 3000
      targetPort: http
  selector:
    app.kubernetes.io/name: grafana
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: prometheus
  name: prometheus
  namespace: synod
spec:
  ports:
    - name: http
      port: 9090
      targetPort: http
  selector:
    app.kubernetes.io/name: prometheus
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
    - appProtocol: https
      name: grpc
      port: 7101
      targetPort: grpc
    - name: members
      port: 7401
      targetPort: members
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
    - appProtocol: https
      name: grpc
      port: 7301
      targetPort: grpc
    - name: members
      port: 7601
      targetPort: members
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
    - appProtocol: https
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
    - appProtocol: https
      name: grpc
      port: 7201
      targetPort: grpc
    - name: members
      port: 7501
      targetPort: members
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
    - appProtocol: https
      name: grpc
      port: 7301
      targetPort: grpc
    - name: etcd
      port: 2379
      targetPort: etcd
  selector:
    app.kubernetes.io/component: learner
    app.kubernetes.io/name: synod
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: synod-scaler
  name: synod-scaler
  namespace: synod
spec:
  ports:
    - name: http
      port: 8001
      targetPort: http
  selector:
    app.kubernetes.io/name: synod-scaler
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: grafana
  name: grafana
  namespace: synod
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: grafana
  strategy:
    type: Recreate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: grafana
    spec:
      automountServiceAccountToken: false
      containers:
        - env:
            - name: GF_AUTH_ANONYMOUS_ENABLED
              value: "true"
            - name: GF_AUTH_ANONYMOUS_ORG_ROLE
              value: Viewer
            - name: GF_AUTH_DISABLE_LOGIN_FORM
              value: "true"
            - name: GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH
              value: /var/lib/grafana/dashboards/synod/synod-cluster.json
            - name: GF_ANALYTICS_REPORTING_ENABLED
              value: "false"
            - name: GF_ANALYTICS_CHECK_FOR_UPDATES
              value: "false"
            - name: GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES
              value: "false"
            - name: GF_PLUGINS_PREINSTALL_DISABLED
              value: "true"
            - name: GF_LOG_MODE
              value: console
          image: grafana/grafana:12.1.1
          livenessProbe:
            httpGet:
              path: /api/health
              port: http
            timeoutSeconds: 5
          name: grafana
          ports:
            - containerPort: 3000
              name: http
          readinessProbe:
            httpGet:
              path: /api/health
              port: http
            periodSeconds: 2
          resources:
            limits:
              cpu: "1"
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 90
            httpGet:
              path: /api/health
              port: http
            initialDelaySeconds: 15
            periodSeconds: 2
          volumeMounts:
            - mountPath: /var/lib/grafana
              name: data
            - mountPath: /tmp
              name: temporary
            - mountPath: /var/lib/grafana/dashboards/synod
              name: dashboards
              readOnly: true
            - mountPath: /etc/grafana/provisioning/datasources/synod.yaml
              name: provisioning
              readOnly: true
              subPath: datasource.yaml
            - mountPath: /etc/grafana/provisioning/dashboards/synod.yaml
              name: provisioning
              readOnly: true
              subPath: dashboards.yaml
      enableServiceLinks: false
      securityContext:
        fsGroup: 472
        runAsGroup: 472
        runAsNonRoot: true
        runAsUser: 472
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod
      volumes:
        - emptyDir:
            sizeLimit: 1Gi
          name: data
        - emptyDir:
            sizeLimit: 256Mi
          name: temporary
        - configMap:
            name: synod-dashboards
          name: dashboards
        - configMap:
            name: synod-grafana-provisioning
          name: provisioning
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: prometheus
  name: prometheus
  namespace: synod
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: prometheus
  strategy:
    type: Recreate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: prometheus
    spec:
      automountServiceAccountToken: false
      containers:
        - args:
            - --config.file=/etc/prometheus/prometheus.yaml
            - --storage.tsdb.path=/prometheus
            - --storage.tsdb.retention.time=1d
            - --enable-feature=auto-reload-config
          image: prom/prometheus:v3.5.0
          livenessProbe:
            httpGet:
              path: /-/healthy
              port: http
            timeoutSeconds: 5
          name: prometheus
          ports:
            - containerPort: 9090
              name: http
          readinessProbe:
            httpGet:
              path: /-/ready
              port: http
            periodSeconds: 2
          resources:
            limits:
              cpu: "1"
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 60
            httpGet:
              path: /-/healthy
              port: http
            initialDelaySeconds: 5
            periodSeconds: 2
          volumeMounts:
            - mountPath: /etc/prometheus
              name: config
              readOnly: true
            - mountPath: /etc/prometheus-rules
              name: rules
              readOnly: true
            - mountPath: /prometheus
              name: data
            - mountPath: /tls
              name: tls
              readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65534
        runAsGroup: 65534
        runAsNonRoot: true
        runAsUser: 65534
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: synod-prometheus-tls
        - configMap:
            name: prometheus-bgd6m2kb94
          name: config
        - configMap:
            name: synod-prometheus-rules
          name: rules
        - emptyDir:
            sizeLimit: 2Gi
          name: data
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: synod-console
  name: synod-console
  namespace: synod
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-console
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod-console
    spec:
      automountServiceAccountToken: false
      containers:
        - args:
            - console
          env:
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7701
            - name: SYNOD_HTTP_INSECURE
              value: "true"
            - name: SYNOD_ALLOW
              value: none
            - name: SYNOD_TOKEN
              valueFrom:
                secretKeyRef:
                  key: SYNOD_TOKEN
                  name: synod-console
            - name: SYNOD_USER
              valueFrom:
                secretKeyRef:
                  key: SYNOD_USER
                  name: synod-console
                  optional: true
            - name: NODE_OPTIONS
              value: --disable-proto=delete --max-old-space-size=320
            - name: STORE_SERVICE
              value: synod-read
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: SYNOD_ENDPOINT
              value: $(STORE_SERVICE).$(POD_NAMESPACE):2379
          envFrom:
            - configMapRef:
                name: synod-2kdkdhk4cf
          image: synod:kind
          imagePullPolicy: IfNotPresent
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          name: console
          ports:
            - containerPort: 7701
              name: http
          readinessProbe:
            failureThreshold: 3
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            limits:
              cpu: "1"
              memory: 512Mi
            requests:
              cpu: 20m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          startupProbe:
            failureThreshold: 60
            httpGet:
              path: /healthz
              port: http
            initialDelaySeconds: 5
            periodSeconds: 2
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /tls
              name: tls
              readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod-console
      terminationGracePeriodSeconds: 10
      tolerations:
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 10
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 10
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: synod-console-tls
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: synod-ctl
    app.kubernetes.io/part-of: synod
  name: synod-ctl
  namespace: synod
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-ctl
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod-ctl
        app.kubernetes.io/part-of: synod
    spec:
      automountServiceAccountToken: false
      containers:
        - command:
            - sleep
            - infinity
          env:
            - name: NODE_OPTIONS
              value: --disable-proto=delete --max-old-space-size=320
          envFrom:
            - configMapRef:
                name: synod-2kdkdhk4cf
          image: synod:kind
          imagePullPolicy: IfNotPresent
          name: ctl
          resources:
            limits:
              cpu: "1"
              memory: 512Mi
            requests:
              cpu: 10m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - mountPath: /tls
              name: tls
              readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod
      terminationGracePeriodSeconds: 1
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: synod-operator-tls
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: synod-scaler
  name: synod-scaler
  namespace: synod
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-scaler
  strategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
    type: RollingUpdate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod-scaler
    spec:
      automountServiceAccountToken: false
      containers:
        - args:
            - scaler
          env:
            - name: SYNOD_STATEFULSET
              value: synod-acceptor
            - name: SYNOD_HTTP
              value: 0.0.0.0:8001
            - name: SYNOD_REPLACE_AFTER
              value: 5m
            - name: NODE_OPTIONS
              value: --disable-proto=delete --max-old-space-size=128
          envFrom:
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod-2kdkdhk4cf
          image: synod:kind
          imagePullPolicy: IfNotPresent
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
          name: scaler
          ports:
            - containerPort: 8001
              name: http
          readinessProbe:
            failureThreshold: 5
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              cpu: "1"
              memory: 256Mi
            requests:
              cpu: 20m
              memory: 128Mi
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
              scheme: HTTPS
            initialDelaySeconds: 5
            periodSeconds: 2
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              name: account
              readOnly: true
            - mountPath: /tls
              name: tls
              readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod-scaler
      terminationGracePeriodSeconds: 5
      tolerations:
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 10
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 10
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: synod-scaler-tls
        - name: account
          projected:
            sources:
              - serviceAccountToken:
                  path: token
              - configMap:
                  name: kube-root-ca.crt
              - downwardAPI:
                  items:
                    - fieldRef:
                        fieldPath: metadata.namespace
                      path: namespace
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
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  app.kubernetes.io/component: acceptor
                  app.kubernetes.io/name: synod
              topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      containers:
        - args:
            - acceptor
          env:
            - name: SCALER_HOST
              value: synod-scaler
            - name: SCALER_PORT
              value: "8001"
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
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod-2kdkdhk4cf
          image: synod:kind
          imagePullPolicy: IfNotPresent
          lifecycle:
            preStop:
              exec:
                command:
                  - synod
                  - may-stop
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            periodSeconds: 10
            terminationGracePeriodSeconds: 30
            timeoutSeconds: 5
          name: acceptor
          ports:
            - containerPort: 7101
              name: grpc
            - containerPort: 7401
              name: members
            - containerPort: 8101
              name: http
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              cpu: "2"
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 256Mi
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
              scheme: HTTPS
            initialDelaySeconds: 5
            periodSeconds: 5
            terminationGracePeriodSeconds: 30
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /data
              name: data
            - mountPath: /tls
              name: tls
              readOnly: true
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
      terminationGracePeriodSeconds: 900
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
          maxSkew: 1
          nodeTaintsPolicy: Honor
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: synod-acceptor-tls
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
            storage: 2Gi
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
  replicas: 3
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
            - name: SYNOD_ETCD_LISTEN
              value: 0.0.0.0:2379
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_SERVICE
              value: synod-learners
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: SYNOD_ETCD_URL
              value: $(POD_NAME).$(POD_SERVICE).$(POD_NAMESPACE).svc.cluster.local:2379
          envFrom:
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod-2kdkdhk4cf
          image: synod:kind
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
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
          name: learner
          ports:
            - containerPort: 7301
              name: grpc
            - containerPort: 7601
              name: members
            - containerPort: 8301
              name: http
            - containerPort: 2379
              name: etcd
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              cpu: "2"
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 256Mi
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
              scheme: HTTPS
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /data
              name: data
            - mountPath: /tls
              name: tls
              readOnly: true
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
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: synod-learner-tls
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
            storage: 2Gi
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
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod-2kdkdhk4cf
          image: synod:kind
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
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
          name: proposer
          ports:
            - containerPort: 7201
              name: grpc
            - containerPort: 7501
              name: members
            - containerPort: 8201
              name: http
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              cpu: "2"
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 256Mi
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
              scheme: HTTPS
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /tls
              name: tls
              readOnly: true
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
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
        - labelSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
          maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
      volumes:
        - name: tls
          secret:
            defaultMode: 288
            secretName: synod-proposer-tls
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 1
    type: RollingUpdate
---
apiVersion: batch/v1
kind: CronJob
metadata:
  labels:
    app.kubernetes.io/name: synod-init
    app.kubernetes.io/part-of: synod
  name: synod-renew
  namespace: synod
spec:
  concurrencyPolicy: Replace
  jobTemplate:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
    spec:
      template:
        metadata:
          labels:
            app.kubernetes.io/name: synod-init
            app.kubernetes.io/part-of: synod
        spec:
          automountServiceAccountToken: false
          containers:
            - args:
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
                    name: synod-init-flags-bkffbff2ck
                - configMapRef:
                    name: synod-2kdkdhk4cf
              image: synod:kind
              imagePullPolicy: IfNotPresent
              name: init
              resources:
                limits:
                  cpu: "1"
                  memory: 256Mi
                requests:
                  cpu: 20m
                  memory: 128Mi
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                    - ALL
                readOnlyRootFilesystem: true
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
                - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
                  name: account
                  readOnly: true
                - mountPath: /tmp
                  name: tmp
          enableServiceLinks: false
          restartPolicy: Never
          securityContext:
            fsGroup: 10001
            runAsGroup: 10001
            runAsNonRoot: true
            runAsUser: 10001
            seccompProfile:
              type: RuntimeDefault
          serviceAccountName: synod-init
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
                        - fieldRef:
                            fieldPath: metadata.namespace
                          path: namespace
            - emptyDir:
                medium: Memory
                sizeLimit: 1Mi
              name: tmp
  schedule: 17 3 * * 1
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
---
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/name: synod-init
    app.kubernetes.io/part-of: synod
  name: synod-init
  namespace: synod
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod-init
        app.kubernetes.io/part-of: synod
    spec:
      automountServiceAccountToken: false
      containers:
        - args:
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
                name: synod-init-flags-bkffbff2ck
            - configMapRef:
                name: synod-2kdkdhk4cf
          image: synod:kind
          imagePullPolicy: IfNotPresent
          name: init
          resources:
            limits:
              cpu: "1"
              memory: 256Mi
            requests:
              cpu: 20m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              name: account
              readOnly: true
            - mountPath: /tmp
              name: tmp
      enableServiceLinks: false
      restartPolicy: Never
      securityContext:
        fsGroup: 10001
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: synod-init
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
                    - fieldRef:
                        fieldPath: metadata.namespace
                      path: namespace
        - emptyDir:
            medium: Memory
            sizeLimit: 1Mi
          name: tmp
  ttlSecondsAfterFinished: 300
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-acceptor-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7401
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-acceptor-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
      ports:
        - port: 7401
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-learner-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7601
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-learner-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
      ports:
        - port: 7601
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-proposer-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7501
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-proposer-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
      ports:
        - port: 7501
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7301
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
    - ports:
        - port: 443
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-backup
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-backup
      ports:
        - port: 7301
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: client-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
        - port: 2379
          protocol: TCP
      to:
        - podSelector:
            matchExpressions:
              - key: app.kubernetes.io/component
                operator: In
                values:
                  - proposer
                  - learner
            matchLabels:
              app.kubernetes.io/name: synod
  podSelector:
    matchExpressions:
      - key: synod-client
        operator: In
        values:
          - "true"
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: client-to-learner-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
              - key: synod-client
                operator: In
                values:
                  - "true"
      ports:
        - port: 7301
          protocol: TCP
        - port: 2379
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: client-to-proposer-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
              - key: synod-client
                operator: In
                values:
                  - "true"
      ports:
        - port: 7201
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: console-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7101
          protocol: TCP
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
        - port: 2379
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-console
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: console-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-console
      ports:
        - port: 7101
          protocol: TCP
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
        - port: 2379
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ctl-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7101
          protocol: TCP
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
        - port: 2379
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-ctl
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ctl-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-ctl
      ports:
        - port: 7101
          protocol: TCP
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
        - port: 2379
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: deny-all
  namespace: synod
spec:
  podSelector: {}
  policyTypes:
    - Ingress
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dns-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
      to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
          podSelector:
            matchExpressions:
              - key: k8s-app
                operator: In
                values:
                  - kube-dns
        - ipBlock:
            cidr: 169.254.20.10/32
  podSelector: {}
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: grafana
  namespace: synod
spec:
  egress:
    - ports:
        - port: 9090
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: prometheus
  podSelector:
    matchLabels:
      app.kubernetes.io/name: grafana
  policyTypes:
    - Ingress
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-api-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-init
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7101
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-init
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-init
      ports:
        - port: 7101
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-acceptor-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7401
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-acceptor-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
      ports:
        - port: 7401
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-learner-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7601
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-learner-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
      ports:
        - port: 7601
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-proposer-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7501
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-proposer-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
      ports:
        - port: 7501
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: may-stop-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 8001
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-scaler
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: may-stop-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
      ports:
        - port: 8001
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-scaler
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: metrics-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
              - key: app.kubernetes.io/name
                operator: In
                values:
                  - prometheus
      ports:
        - port: 8101
          protocol: TCP
        - port: 8201
          protocol: TCP
        - port: 8301
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: prometheus
  namespace: synod
spec:
  egress:
    - ports:
        - port: 8101
          protocol: TCP
        - port: 8201
          protocol: TCP
        - port: 8301
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: grafana
      ports:
        - port: 9090
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: prometheus
  policyTypes:
    - Ingress
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-acceptor-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7401
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-acceptor-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
      ports:
        - port: 7401
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-learner-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7601
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-learner-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
      ports:
        - port: 7601
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-proposer-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7501
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-proposer-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
      ports:
        - port: 7501
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: scaler-api-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-scaler
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: scaler-egress
  namespace: synod
spec:
  egress:
    - ports:
        - port: 7101
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-scaler
  policyTypes:
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: scaler-ingress
  namespace: synod
spec:
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-scaler
      ports:
        - port: 7101
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
