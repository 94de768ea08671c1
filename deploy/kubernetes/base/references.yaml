# Where a namePrefix or nameSuffix renames an object, these fields follow. kustomize knows the other references by itself.
nameReference:
  - kind: Secret
    version: v1
    fieldSpecs:
      - kind: Job
        path: spec/template/spec/containers/env/value
      - kind: CronJob
        path: spec/jobTemplate/spec/template/spec/containers/env/value
      - kind: PodMonitor
        path: spec/podMetricsEndpoints/tlsConfig/ca/secret/name
      - kind: PodMonitor
        path: spec/podMetricsEndpoints/tlsConfig/cert/secret/name
      - kind: PodMonitor
        path: spec/podMetricsEndpoints/tlsConfig/keySecret/name
  - kind: Service
    version: v1
    fieldSpecs:
      - kind: Deployment
        path: spec/template/spec/containers/env/value
      - kind: StatefulSet
        path: spec/template/spec/containers/env/value
  - kind: StatefulSet
    fieldSpecs:
      - kind: Deployment
        path: spec/template/spec/containers/env/value
      - kind: Role
        path: rules/resourceNames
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
