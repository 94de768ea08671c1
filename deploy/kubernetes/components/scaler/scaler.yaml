apiVersion: v1
kind: ServiceAccount
metadata:
  name: synod-scaler
automountServiceAccountToken: false
---
# It reads the StatefulSet, and the pods that ask whether they may stop. The rest is for a node that is gone; a cluster has at most seven acceptors.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: synod-scaler
rules:
  - apiGroups: ['apps']
    resources: ['statefulsets']
    resourceNames: ['synod-acceptor']
    verbs: ['get']
  - apiGroups: ['']
    resources: ['pods']
    resourceNames:
      - synod-acceptor-1
      - synod-acceptor-2
      - synod-acceptor-3
      - synod-acceptor-4
      - synod-acceptor-5
      - synod-acceptor-6
      - synod-acceptor-7
    verbs: ['get', 'delete']
  - apiGroups: ['']
    resources: ['persistentvolumeclaims']
    resourceNames:
      - data-synod-acceptor-1
      - data-synod-acceptor-2
      - data-synod-acceptor-3
      - data-synod-acceptor-4
      - data-synod-acceptor-5
      - data-synod-acceptor-6
      - data-synod-acceptor-7
    verbs: ['get', 'delete']
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: synod-scaler
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: synod-scaler
subjects:
  - kind: ServiceAccount
    name: synod-scaler
---
# Whether a node exists, and whether a volume is tied to it. Without these rights the scaler deletes nothing, and does all the rest.
# These two objects belong to no namespace, so the middle of their name is that of the installation (overlays/production/rights.yaml).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: synod-scaler:synod:nodes
rules:
  - apiGroups: ['']
    resources: ['nodes', 'persistentvolumes']
    verbs: ['get']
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
---
# Where the pods of acceptors ask whether they may stop.
apiVersion: v1
kind: Service
metadata:
  name: synod-scaler
  labels:
    app.kubernetes.io/name: synod-scaler
spec:
  selector:
    app.kubernetes.io/name: synod-scaler
  ports:
    - name: http
      port: 8001
      targetPort: http
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-scaler
  labels:
    app.kubernetes.io/name: synod-scaler
spec:
  replicas: 1
  # Two of them could each let an acceptor go at the same moment. Without a surge, the old one has left the Service, and stops within
  # seconds. Recreate would wait for it, and so for ever on a node that is gone.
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
        app.kubernetes.io/name: synod-scaler
    spec:
      serviceAccountName: synod-scaler
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      # It has no state, so it need not wait the usual five minutes for a node that is gone.
      tolerations:
        - { key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10 }
        - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10 }
      containers:
        - name: scaler
          image: synod
          imagePullPolicy: IfNotPresent
          args: ['scaler']
          env:
            - name: SYNOD_STATEFULSET
              value: synod-acceptor
            - name: SYNOD_HTTP
              value: 0.0.0.0:8001
            # After this time, it deletes the claim of an acceptor whose disk is on a deleted node. Without it, it deletes nothing.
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
            periodSeconds: 2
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
          # Ready while it can read the StatefulSet and ask a member.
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
              cpu: '1'
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ['ALL']
          terminationMessagePolicy: FallbackToLogsOnError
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
