# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: synod-init-flags
    behavior: merge
    literals:
      - INIT_CONSOLE=operator
patches:
  - target:
      kind: Deployment
      name: synod-console
    patch: |
      - op: replace
        path: /spec/template/spec/containers/0/env/2/value
        value: write,operate
  - target:
      kind: Certificate
      name: synod-console-tls
    patch: |
      - op: replace
        path: /spec/uris/0
        value: spiffe://synod/operator/console
