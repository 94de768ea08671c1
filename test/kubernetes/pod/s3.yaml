# SeaweedFS, in the namespace default.
apiVersion: v1
kind: Service
metadata:
  name: s3
spec:
  selector: { app: s3 }
  ports: [{ port: 8333 }]
---
apiVersion: v1
kind: Pod
metadata:
  name: s3
  labels: { app: s3 }
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  containers:
    - name: s3
      image: $IMAGE
      command: [weed, server, -dir=/tmp, -ip=127.0.0.1, -ip.bind=0.0.0.0, -s3, -s3.port.iceberg=0]
      args: [-master.telemetry=false, -master.volumeSizeLimitMB=256, -volume.max=16]
      env:
        - { name: AWS_ACCESS_KEY_ID, value: synod }
        - { name: AWS_SECRET_ACCESS_KEY, value: secret-of-the-test }
      readinessProbe: { tcpSocket: { port: 8333 }, periodSeconds: 3 }
      volumeMounts: [{ name: data, mountPath: /tmp }]
  volumes: [{ name: data, emptyDir: {} }]
