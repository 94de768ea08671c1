# Where people run synodctl, with the certificate of an operator: `kubectl -n synod exec deployment/synod-ctl -- synod ctl status`.
# The pods of members have no such certificate. Whoever may open a shell here may do everything that people may do.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-ctl
  labels:
    app.kubernetes.io/name: synod-ctl
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-ctl
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod-ctl
    spec:
      serviceAccountName: synod
      automountServiceAccountToken: false
      enableServiceLinks: false
      # `sleep` does not hear SIGTERM.
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: ctl
          image: synod
          imagePullPolicy: IfNotPresent
          command: ['sleep', 'infinity']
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
              cpu: '1'
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ['ALL']
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: synod-operator-tls
            defaultMode: 288
