# Where a namePrefix or nameSuffix renames the Secrets, these follow. kustomize knows the other references by itself.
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
