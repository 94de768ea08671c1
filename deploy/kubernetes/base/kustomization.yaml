# Three acceptors, two proposers, three learners, all with mutual TLS. What differs from place to place is in the overlays.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: synod
resources:
  - namespace.yaml
  - acceptors.yaml
  - proposers.yaml
  - learners.yaml
  - init.yaml
  - secrets.yaml
  - ctl.yaml
configurations:
  - references.yaml
labels:
  - pairs:
      app.kubernetes.io/part-of: synod
    includeTemplates: true
images:
  - name: synod
    newTag: 0.3.0-dev
# The name carries a hash of the settings: who changes one rolls the pods that read it.
configMapGenerator:
  - name: synod
    literals:
      - SYNOD_QUORUM=majority
      # The first acceptors, by the names of their pods; the list stays as it is when they are scaled. The other roles are found by their
      # Services. Names are looked up in the namespace of the pods, whatever it is called.
      - SYNOD_ACCEPTORS=1-3=synod-acceptor-*.synod-acceptors:7101
      - SYNOD_PROPOSERS=dns:synod-proposers:7201
      - SYNOD_LEARNERS=dns:synod-learners:7301
      # For `synod ctl` and the console.
      - SYNOD_ENDPOINTS=acceptor=dns:synod-acceptors:7101,proposer=dns:synod-proposers:7201,learner=dns:synod-learners:7301
      # The files of the Secrets, where each pod mounts its own.
      - SYNOD_TLS_CERT=/tls/tls.crt
      - SYNOD_TLS_KEY=/tls/tls.key
      - SYNOD_TLS_CA=/tls/ca.crt
      # The heap ends below the memory limit, so that Node collects before the kernel kills.
      - NODE_OPTIONS=--disable-proto=delete --max-old-space-size=640
      # Disk and name look-ups wait for these threads.
      - UV_THREADPOOL_SIZE=8
  # Flags of `synodctl init`.
  - name: synod-init-flags
    literals:
      - INIT_NAME=synod
      - INIT_CERTIFICATES=made
      - INIT_CONSOLE=reader
replacements:
  - source: { kind: Job, name: synod-init, fieldPath: spec.template }
    targets:
      - select: { kind: CronJob, name: synod-renew }
        fieldPaths: [spec.jobTemplate.spec.template]
