# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: synod
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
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
        serverName: synod-metrics
        ca:
          secret:
            name: synod-prometheus-tls
            key: ca.crt
        cert:
          secret:
            name: synod-prometheus-tls
            key: tls.crt
        keySecret:
          name: synod-prometheus-tls
          key: tls.key
      interval: 15s
      scrapeTimeout: 10s
      relabelings:
        - targetLabel: job
          replacement: synod
        - sourceLabels:
            - __meta_kubernetes_namespace
          targetLabel: synod_cluster
        - sourceLabels:
            - __meta_kubernetes_pod_name
          targetLabel: instance
