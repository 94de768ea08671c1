# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - objects.yaml
patches:
  - target:
      kind: StatefulSet
      name: synod-acceptor
    patch: |
      - op: replace
        path: /spec/template/spec/terminationGracePeriodSeconds
        value: 900
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: SCALER_HOST
          value: synod-scaler
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: SCALER_PORT
          value: "8001"
      - op: add
        path: /spec/template/spec/containers/0/livenessProbe/terminationGracePeriodSeconds
        value: 30
      - op: add
        path: /spec/template/spec/containers/0/startupProbe/terminationGracePeriodSeconds
        value: 30
      - op: add
        path: /spec/template/spec/containers/0/lifecycle
        value:
          preStop:
            exec:
              command:
                - synod
                - may-stop
