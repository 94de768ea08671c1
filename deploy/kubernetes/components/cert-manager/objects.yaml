# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: synod-ca
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
spec:
  secretName: synod-ca
  isCA: true
  commonName: synod
  duration: 87600h
  renewBefore: 8760h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Never
  issuerRef:
    kind: Issuer
    name: synod-root
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: synod-acceptor-tls
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
spec:
  secretName: synod-acceptor-tls
  uris:
    - spiffe://synod/acceptor
  dnsNames:
    - "*.synod-acceptors.synod.svc.cluster.local"
    - synod-metrics
    - localhost
  usages:
    - digital signature
    - server auth
    - client auth
  duration: 2160h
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
  name: synod-client-tls
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
spec:
  secretName: synod-client-tls
  uris:
    - spiffe://synod/client/example
  usages:
    - digital signature
    - client auth
  duration: 2160h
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
  name: synod-console-tls
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
spec:
  secretName: synod-console-tls
  uris:
    - spiffe://synod/reader/console
  usages:
    - digital signature
    - client auth
  duration: 2160h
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
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  secretName: synod-learner-tls
  uris:
    - spiffe://synod/learner
  dnsNames:
    - "*.synod-learners.synod.svc.cluster.local"
    - synod-read.synod.svc.cluster.local
    - synod-read.synod.svc
    - synod-read.synod
    - synod-read
    - synod-metrics
    - localhost
  usages:
    - digital signature
    - server auth
    - client auth
  duration: 2160h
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
  name: synod-operator-tls
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
spec:
  secretName: synod-operator-tls
  uris:
    - spiffe://synod/operator/ctl
  usages:
    - digital signature
    - client auth
  duration: 2160h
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
  name: synod-prometheus-tls
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
spec:
  secretName: synod-prometheus-tls
  uris:
    - spiffe://synod/reader/prometheus
  usages:
    - digital signature
    - client auth
  duration: 2160h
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
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  secretName: synod-proposer-tls
  uris:
    - spiffe://synod/proposer
  dnsNames:
    - "*.synod-proposers.synod.svc.cluster.local"
    - synod-propose.synod.svc.cluster.local
    - synod-propose.synod.svc
    - synod-propose.synod
    - synod-propose
    - synod-metrics
    - localhost
  usages:
    - digital signature
    - server auth
    - client auth
  duration: 2160h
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
  name: synod-scaler-tls
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod
spec:
  secretName: synod-scaler-tls
  uris:
    - spiffe://synod/operator/scaler
  usages:
    - digital signature
    - server auth
    - client auth
  duration: 2160h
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
kind: Issuer
metadata:
  name: synod-root
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: synod
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
spec:
  ca:
    secretName: synod-ca
