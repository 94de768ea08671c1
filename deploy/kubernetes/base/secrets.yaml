# The Secrets that the Job synod-init makes. They are neither applied nor deleted: they are listed so that what refers to them follows a
# namePrefix or nameSuffix.
apiVersion: v1
kind: List
items:
  - {
      apiVersion: v1,
      kind: Secret,
      metadata: { name: synod-init, annotations: &local { config.kubernetes.io/local-config: 'true' } },
    }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-cluster, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-authority, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-acceptor-tls, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-proposer-tls, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-learner-tls, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-operator-tls, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-scaler-tls, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-client-tls, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-console-tls, annotations: *local } }
  - { apiVersion: v1, kind: Secret, metadata: { name: synod-prometheus-tls, annotations: *local } }
