global:
  scrape_interval: 5s
  scrape_timeout: 5s
  evaluation_interval: 5s
rule_files:
  - /etc/prometheus-rules/*.yaml
scrape_configs:
  - job_name: synod
    scheme: https
    tls_config:
      server_name: synod-metrics
      ca_file: /tls/ca.crt
      cert_file: /tls/tls.crt
      key_file: /tls/tls.key
    dns_sd_configs:
      - type: SRV
        refresh_interval: 5s
        names:
          - _http._tcp.synod-acceptors.synod.svc.cluster.local
          - _http._tcp.synod-proposers.synod.svc.cluster.local
          - _http._tcp.synod-learners.synod.svc.cluster.local
    relabel_configs:
      - target_label: cluster
        replacement: kind
      # The name of the pod.
      - source_labels: [__address__]
        regex: '([^.]+)\..*'
        target_label: instance
