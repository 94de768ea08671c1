# What an operator would add for this S3, and for asking this Prometheus through the API server.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: test-s3
spec:
  podSelector: { matchLabels: { app.kubernetes.io/name: synod-backup } }
  policyTypes: [Egress]
  egress: [{ ports: [{ port: 8333 }] }]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: test-prometheus
spec:
  podSelector: { matchLabels: { app.kubernetes.io/name: prometheus } }
  ingress: [{ ports: [{ port: 9090 }] }]
