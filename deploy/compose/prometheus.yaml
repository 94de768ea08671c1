# The containers of compose.yaml.
global:
  scrape_interval: 5s
  scrape_timeout: 5s
  evaluation_interval: 5s
rule_files:
  - rules/*.yaml
scrape_configs:
  - job_name: synod
    scheme: https
    tls_config:
      ca_file: /member/ca.crt
      cert_file: /member/tls.crt
      key_file: /member/tls.key
    static_configs:
      - targets:
          - acceptor-1:8101
          - acceptor-2:8101
          - acceptor-3:8101
          - proposer-1:8201
          - proposer-2:8201
          - learner-1:8301
          - learner-2:8301
          - learner-3:8301
        labels:
          synod_cluster: compose
