# Where a namePrefix or nameSuffix renames the Service of the learners, the variable of the console that names it follows.
nameReference:
  - kind: Service
    version: v1
    fieldSpecs:
      - kind: Deployment
        path: spec/template/spec/containers/env/value
