# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: synod
resources:
  - namespace.yaml
  - objects.yaml
  - secrets.yaml
configurations:
  - references.yaml
configMapGenerator:
  - name: synod-init-flags
    options:
      labels:
        app.kubernetes.io/part-of: synod
    literals:
      - INIT_NAME=synod
      - INIT_CERTIFICATES=made
      - INIT_CONSOLE=reader
  - name: synod
    options:
      labels:
        app.kubernetes.io/part-of: synod
    literals:
      - NODE_OPTIONS=--disable-proto=delete --max-old-space-size=640
      - SYNOD_ACCEPTORS=1-3=synod-acceptor-*.synod-acceptors:7101
      - SYNOD_ENDPOINTS=acceptor=dns:synod-acceptors:7101,proposer=dns:synod-proposers:7201,learner=dns:synod-learners:7301
      - SYNOD_JOURNAL_BYTES_MAX=1024MiB
      - SYNOD_LEARNERS=dns:synod-learners:7301
      - SYNOD_PROPOSERS=dns:synod-proposers:7201
      - SYNOD_QUORUM=majority
      - SYNOD_TLS_CA=/tls/ca.crt
      - SYNOD_TLS_CERT=/tls/tls.crt
      - SYNOD_TLS_KEY=/tls/tls.key
      - UV_THREADPOOL_SIZE=8
patches:
  - target:
      kind: Job
      name: synod-init
    patch: |
      - op: add
        path: /spec/ttlSecondsAfterFinished
        value: 300
