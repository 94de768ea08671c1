# Those who call members: people in the pod synod-ctl, the scaler, the console, Prometheus, and a program as an example. Each program
# should have a certificate of its own, with another name after `client/`.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: synod-operator-tls
  labels:
    app.kubernetes.io/name: synod
spec:
  secretName: synod-operator-tls
  uris: ['spiffe://synod/operator/ctl']
  usages: [digital signature, client auth]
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
  name: synod-scaler-tls
  labels:
    app.kubernetes.io/name: synod
spec:
  secretName: synod-scaler-tls
  uris: ['spiffe://synod/operator/scaler']
  # It also answers the pods of acceptors, which know it by its id.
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
  name: synod-console-tls
  labels:
    app.kubernetes.io/name: synod
spec:
  secretName: synod-console-tls
  uris: ['spiffe://synod/reader/console']
  usages: [digital signature, client auth]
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
  name: synod-prometheus-tls
  labels:
    app.kubernetes.io/name: synod
spec:
  secretName: synod-prometheus-tls
  uris: ['spiffe://synod/reader/prometheus']
  usages: [digital signature, client auth]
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
  name: synod-client-tls
  labels:
    app.kubernetes.io/name: synod
spec:
  secretName: synod-client-tls
  uris: ['spiffe://synod/client/example']
  usages: [digital signature, client auth]
  duration: 2160h # 90 days
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  issuerRef:
    kind: Issuer
    name: synod
