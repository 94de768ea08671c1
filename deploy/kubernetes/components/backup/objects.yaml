# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: v1
kind: ServiceAccount
automountServiceAccountToken: false
metadata:
  name: synod-backup
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-backup
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod-backup
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-backup
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
        app.kubernetes.io/name: synod-backup
    spec:
      serviceAccountName: synod-backup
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
      terminationGracePeriodSeconds: 15
      containers:
        - name: backup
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
            - backup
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
              cpu: "1"
              memory: 1Gi
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
            - name: key
              mountPath: /key
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tls
          secret:
            secretName: synod-operator-tls
            defaultMode: 288
        - name: key
          secret:
            secretName: synod-backup-key
            defaultMode: 288
        - name: tmp
          emptyDir: {}
