# ConfigMaps for a Prometheus and a Grafana of your own; refer to this folder as a resource. Names are fixed, so that a mount needs
# no rewriting, and whoever mounts them reads them again when they change. Where the Prometheus operator runs, refer to
# deploy/monitoring/prometheus instead of mounting synod-prometheus-rules.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
generatorOptions:
  disableNameSuffixHash: true
  labels:
    app.kubernetes.io/part-of: synod
configMapGenerator:
  - name: synod-prometheus-rules
    files:
      - prometheus/rules/recording.yaml
      - prometheus/rules/alerts.yaml
  - name: synod-grafana-provisioning
    files:
      - datasource.yaml=grafana/provisioning/datasources/synod.yaml
      - dashboards.yaml=grafana/provisioning/dashboards/synod.yaml
  # Under 256 KiB, which is what kubectl apply can keep of an object.
  - name: synod-dashboards
    files:
      - grafana/dashboards/synod-cluster.json
      - grafana/dashboards/synod-proposer.json
      - grafana/dashboards/synod-acceptor.json
      - grafana/dashboards/synod-learner.json
      - grafana/dashboards/synod-stores.json
      - grafana/dashboards/synod-fast.json
    options:
      labels:
        # What the sidecar of Grafana's chart looks for.
        grafana_dashboard: '1'
