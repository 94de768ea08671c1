# For the cluster of npm start, with its default members and ports. Made by npm run dashboards; npm run monitor makes its
# own for the members that it finds. Alerts are shown by Prometheus itself (/alerts): there is no Alertmanager here.
global:
  scrape_interval: 5s
  evaluation_interval: 5s
  scrape_timeout: 5s
rule_files:
  - rules/*.yaml
scrape_configs:
  - job_name: synod
    static_configs:
      - targets:
          - 127.0.0.1:8101
          - 127.0.0.1:8102
          - 127.0.0.1:8103
          - 127.0.0.1:8201
          - 127.0.0.1:8202
          - 127.0.0.1:8301
          - 127.0.0.1:8302
        labels:
          synod_cluster: local
