# `synodctl init` creates the cluster, once: it draws the id, makes the certificates, and binds the id to the first disks. Its record is
# in a Secret, so volumes that are lost never become a new cluster under the old id.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: synod-init
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: synod-init
rules:
  - apiGroups: ['']
    resources: ['secrets']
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
    # It creates them by a server-side apply, which takes `patch` and `create`, and keeps to these names.
    verbs: ['get', 'create', 'patch', 'update']
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: synod-init
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: synod-init
subjects:
  - kind: ServiceAccount
    name: synod-init
---
apiVersion: batch/v1
kind: Job
metadata:
  name: synod-init
  labels:
    app.kubernetes.io/name: synod-init
spec:
  # A Job cannot be changed, so it must be gone before another version is applied.
  ttlSecondsAfterFinished: 300
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod-init
    spec:
      restartPolicy: Never
      serviceAccountName: synod-init
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: init
          image: synod
          imagePullPolicy: IfNotPresent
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
            # For the operator's key, with which it calls the acceptors.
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
# Run again, the same command renews certificates that have less than 120 days left.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: synod-renew
  labels:
    app.kubernetes.io/name: synod-init
spec:
  schedule: '17 3 * * 1'
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      # That of the Job: see `replacements` in kustomization.yaml.
      template: {}
