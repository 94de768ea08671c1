# Five acceptors over three zones (two may be lost), three proposers, four learners, network policies. For a cluster with at least five nodes in
# three zones whose network enforces policies.
#
# Copy this folder, and set in the copy: images (where yours is, by digest), storageClassName, sizes; namespace, namePrefix,
# nameSuffix and labels as you like. Set names here, not in a kustomization above this one: addresses.yaml, certificates.yaml and
# rights.yaml follow only those.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: synod
resources:
  - ../../base
  - priority.yaml
  - names.yaml
components:
  - ../../components/topology-spread
  - ../../components/network-policies
  - ../../components/scaler
  # The console, read-only (docs/run/console.md):
  # - ../../components/console
  # A backup in S3. It needs the Secrets synod-backup and synod-backup-key (docs/run/kubernetes.md):
  # - ../../components/backup
  # Where the Prometheus operator runs:
  # - ../../components/monitoring
  # To have cert-manager make the certificates:
  # - ../../components/cert-manager
  # To let the users of the console change keys, leaders and acceptors:
  # - ../../components/console-operator
  # To serve clients of etcd, after all others:
  # - ../../components/etcd
images:
  - name: synod
    newName: synod
    newTag: 0.4.0-dev
configMapGenerator:
  - name: synod
    behavior: merge
    literals:
      # Only for data that exists, from an earlier release or a restore: its id. A new cluster draws its own.
      # - SYNOD_CLUSTER=ID
      # The first acceptors. It stays as it is when you scale them.
      - SYNOD_ACCEPTORS=1-5=synod-acceptor-*.synod-acceptors:7101
      - SYNOD_JOURNAL_BYTES_MAX=8GiB
      - NODE_OPTIONS=--disable-proto=delete --max-old-space-size=1400
replicas:
  - name: synod-acceptor
    count: 5
  - name: synod-proposer
    count: 3
  - name: synod-learner
    count: 4
replacements:
  - path: addresses.yaml
  - path: certificates.yaml
  - path: rights.yaml
patches:
  # Five acceptors can spare two: where one is lost for good, nodes can still be drained, one at a time.
  - target:
      kind: PodDisruptionBudget
      name: synod-acceptor
    patch: |-
      - op: replace
        path: /spec/maxUnavailable
        value: 2
  # Otherwise Synod's own pods could preempt the scaler, the console, the backup and synodctl.
  - target:
      kind: Deployment
      name: synod-scaler|synod-console|synod-backup|synod-ctl
    patch: |-
      - op: add
        path: /spec/template/spec/priorityClassName
        value: synod
  - target:
      kind: StatefulSet
    patch: |-
      - op: add
        path: /spec/template/spec/priorityClassName
        value: synod
      - op: replace
        path: /spec/template/spec/containers/0/resources
        value:
          requests: { cpu: '1', memory: 2Gi }
          limits: { cpu: '4', memory: 4Gi }
  - target:
      kind: StatefulSet
      name: synod-acceptor|synod-learner
    patch: |-
      - op: replace
        path: /spec/volumeClaimTemplates/0/spec/resources/requests/storage
        value: 20Gi
