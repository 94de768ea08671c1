# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: v1
kind: ServiceAccount
automountServiceAccountToken: false
metadata:
  name: synod-scaler
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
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
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: synod-scaler
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
rules:
  - apiGroups:
      - apps
    resources:
      - statefulsets
    resourceNames:
      - synod-acceptor
      - synod-learner
    verbs:
      - get
  - apiGroups:
      - ""
    resources:
      - pods
    resourceNames:
      - synod-acceptor-1
      - synod-acceptor-2
      - synod-acceptor-3
      - synod-acceptor-4
      - synod-acceptor-5
      - synod-acceptor-6
      - synod-acceptor-7
    verbs:
      - get
      - delete
  - apiGroups:
      - ""
    resources:
      - persistentvolumeclaims
    resourceNames:
      - data-synod-acceptor-1
      - data-synod-acceptor-2
      - data-synod-acceptor-3
      - data-synod-acceptor-4
      - data-synod-acceptor-5
      - data-synod-acceptor-6
      - data-synod-acceptor-7
    verbs:
      - get
      - delete
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: synod-scaler
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: synod-scaler
subjects:
  - kind: ServiceAccount
    name: synod-scaler
    namespace: synod
---
apiVersion: v1
kind: Service
metadata:
  name: synod-scaler
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod-scaler
spec:
  selector:
    app.kubernetes.io/name: synod-scaler
  ports:
    - name: http
      port: 8001
      targetPort: http
      appProtocol: https
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-scaler
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod-scaler
spec:
  replicas: 1
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-scaler
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
        app.kubernetes.io/name: synod-scaler
    spec:
      serviceAccountName: synod-scaler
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
      tolerations:
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 10
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 10
      terminationGracePeriodSeconds: 5
      containers:
        - name: scaler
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
            - scaler
          env:
            - name: SYNOD_STATEFULSET
              value: synod-acceptor
            - name: SYNOD_LEARNERS_STATEFULSET
              value: synod-learner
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
                name: synod
          ports:
            - name: http
              containerPort: 8001
          startupProbe:
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 5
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
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: synod-scaler-tls
            defaultMode: 288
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
