# One certificate for all pods of a role, because they share a Secret: its id names the role and no member's number. Clients check that a
# name below is the one they called; members check the id.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: synod-acceptor-tls
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
spec:
  secretName: synod-acceptor-tls
  uris: ['spiffe://synod/acceptor']
  dnsNames:
    - '*.synod-acceptors.synod.svc.cluster.local'
    - synod-metrics
    - localhost
  usages: [digital signature, server auth, client auth]
  duration: 2160h # 90 days
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    kind: Issuer
    name: synod
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: synod-proposer-tls
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  secretName: synod-proposer-tls
  uris: ['spiffe://synod/proposer']
  dnsNames:
    - '*.synod-proposers.synod.svc.cluster.local'
    - synod-propose.synod.svc.cluster.local
    - synod-propose.synod.svc
    - synod-propose.synod
    - synod-propose
    - synod-metrics
    - localhost
  usages: [digital signature, server auth, client auth]
  duration: 2160h # 90 days
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    kind: Issuer
    name: synod
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: synod-learner-tls
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  secretName: synod-learner-tls
  uris: ['spiffe://synod/learner']
  dnsNames:
    - '*.synod-learners.synod.svc.cluster.local'
    - synod-read.synod.svc.cluster.local
    - synod-read.synod.svc
    - synod-read.synod
    - synod-read
    - synod-metrics
    - localhost
  usages: [digital signature, server auth, client auth]
  duration: 2160h # 90 days
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    kind: Issuer
    name: synod
