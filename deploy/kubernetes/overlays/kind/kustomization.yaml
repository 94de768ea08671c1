# Small, for one machine: kind/up.sh applies it. With the store, the console, Prometheus and Grafana.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: synod
resources:
  - ../../base
  - prometheus.yaml
  - grafana.yaml
  - ../../../monitoring
components:
  - ../../components/topology-spread
  - ../../components/network-policies
  - ../../components/scaler
  - ../../components/console
  - ../../components/etcd
images:
  - name: synod
    newTag: kind
configMapGenerator:
  - name: prometheus
    files:
      - prometheus.yaml=prometheus-config.yaml
  - name: synod-init-flags
    behavior: merge
    literals:
      - INIT_NAME=kind
  - name: synod
    behavior: merge
    literals:
      - SYNOD_JOURNAL_BYTES_MAX=256MiB
      - NODE_OPTIONS=--disable-proto=delete --max-old-space-size=320
patches:
  - target:
      kind: StatefulSet
    patch: |-
      - op: replace
        path: /spec/template/spec/containers/0/resources
        value:
          requests: { cpu: 100m, memory: 256Mi }
          limits: { cpu: '2', memory: 1Gi }
  - target:
      kind: StatefulSet
      name: synod-acceptor|synod-learner
    patch: |-
      - op: replace
        path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage
        value: 2Gi
