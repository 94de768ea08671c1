apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: synod
  labels:
    app.kubernetes.io/name: synod
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: synod
  podMetricsEndpoints:
    - port: http
      path: /metrics
      scheme: https
      tlsConfig:
        # Pods are scraped by their IP addresses, which no certificate has. All roles have this name in theirs instead.
        serverName: synod-metrics
        ca: { secret: { name: synod-prometheus-tls, key: ca.crt } }
        cert: { secret: { name: synod-prometheus-tls, key: tls.crt } }
        keySecret: { name: synod-prometheus-tls, key: tls.key }
      interval: 15s
      scrapeTimeout: 10s
      # What the rules and dashboards expect: the job synod, and a cluster to tell this one from others by.
      relabelings:
        - targetLabel: job
          replacement: synod
        - sourceLabels: ['__meta_kubernetes_namespace']
          targetLabel: cluster
        - sourceLabels: ['__meta_kubernetes_pod_name']
          targetLabel: instance
