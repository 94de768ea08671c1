# Where a namePrefix or nameSuffix renames the Services of the learners, the variables that name them follow.
nameReference:
  - kind: Service
    version: v1
    fieldSpecs:
      - kind: Deployment
        path: spec/template/spec/containers/env/value
      - kind: StatefulSet
        path: spec/template/spec/containers/env/value
