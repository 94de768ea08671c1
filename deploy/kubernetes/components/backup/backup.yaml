# No role is bound to it. A cloud can give it the right to the bucket, in place of credentials in the Secret.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: synod-backup
automountServiceAccountToken: false
---
# It has no port: the learners serve its metrics.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-backup
  labels:
    app.kubernetes.io/name: synod-backup
spec:
  replicas: 1
  # A backup has one writer.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-backup
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod-backup
    spec:
      serviceAccountName: synod-backup
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: backup
          image: synod
          imagePullPolicy: IfNotPresent
          args: ['backup']
          env:
            - name: SYNOD_KEY_FILE
              value: /key/backup.key
            - name: NODE_OPTIONS
              value: --disable-proto=delete --max-old-space-size=640
          envFrom:
            - configMapRef:
                name: synod
            - secretRef:
                name: synod-backup
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
            limits:
              cpu: '1'
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ['ALL']
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
            - name: key
              mountPath: /key
              readOnly: true
      volumes:
        # Only an operator may read all logs.
        - name: tls
          secret:
            secretName: synod-operator-tls
            defaultMode: 288
        - name: key
          secret:
            secretName: synod-backup-key
            defaultMode: 288
