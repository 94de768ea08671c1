{{- if .Values.monitoring.enabled }}
{{- $name := include "synod.name" . }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "synod.metadata" (list . "" "members") }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: { {{ include "synod.selector" (list . "members") }} }
  podMetricsEndpoints:
    - port: http
      path: /metrics
      scheme: https
      tlsConfig:
        # Pods are scraped by their IP addresses, which no certificate has. All roles have this name in theirs instead.
        serverName: synod-metrics
        ca: { secret: { name: {{ $name }}-prometheus-tls, key: ca.crt } }
        cert: { secret: { name: {{ $name }}-prometheus-tls, key: tls.crt } }
        keySecret: { name: {{ $name }}-prometheus-tls, key: tls.key }
      interval: 15s
      scrapeTimeout: 10s
      # What the rules and dashboards expect: the job synod, and a label that tells this cluster from others.
      # The operator adds `namespace`. `cluster` is left to the external label that names the Kubernetes cluster.
      relabelings:
        - { targetLabel: job, replacement: synod }
        - sourceLabels: [__meta_kubernetes_namespace]
          targetLabel: synod_cluster
          {{- if ne $name "synod" }}
          replacement: $1/{{ include "synod.instance" . }}
          {{- end }}
        - { sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "synod.metadata" (list . "") }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  groups:
    {{- range list "recording" "alerts" }}
    {{- ($.Files.Get (printf "rules/%s.yaml" .) | required "the chart's link `rules` leads nowhere" | fromYaml).groups | toYaml | nindent 4 }}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
{{ include "synod.metadata" (list . "dashboards") }}
    grafana_dashboard: '1'
data:
  {{- (.Files.Glob "dashboards/*.json" | default nil | required "the chart's link `dashboards` leads nowhere").AsConfig | nindent 2 }}
{{- end }}
{{- end }}
