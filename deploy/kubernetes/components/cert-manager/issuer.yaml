# An authority of this cluster alone: whoever has a certificate of it is a member, an operator or a client, as the certificate says. So
# only those who run the cluster may create Certificates, CertificateRequests or pods in its namespace, or read its Secrets.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: synod-root
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: synod-ca
spec:
  secretName: synod-ca
  isCA: true
  commonName: synod
  duration: 87600h # 10 years
  renewBefore: 8760h
  privateKey:
    algorithm: ECDSA
    size: 256
    # With another key, certificates that exist would not be trusted any more once this one is renewed.
    rotationPolicy: Never
  issuerRef:
    kind: Issuer
    name: synod-root
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: synod
spec:
  ca:
    secretName: synod-ca
