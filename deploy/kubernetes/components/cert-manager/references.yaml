# A Secret has the name of its Certificate. Where a namePrefix or nameSuffix renames that, the Secret's name follows.
nameReference:
  - kind: Issuer
    group: cert-manager.io
    fieldSpecs:
      - kind: Certificate
        group: cert-manager.io
        path: spec/issuerRef/name
  - kind: Certificate
    group: cert-manager.io
    fieldSpecs:
      - kind: Certificate
        group: cert-manager.io
        path: spec/secretName
      - kind: Issuer
        group: cert-manager.io
        path: spec/ca/secretName
