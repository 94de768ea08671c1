# Lets everybody who has the token of the console change keys, leaders and acceptors (docs/run/console.md). List this component after
# console and cert-manager, which it changes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: synod-init-flags
    behavior: merge
    literals:
      - INIT_CONSOLE=operator
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: { name: synod-console }
      spec:
        template:
          spec:
            containers:
              - name: console
                env: [{ name: SYNOD_ALLOW, value: 'write,operate' }]
  - target:
      kind: Certificate
      name: synod-console-tls
    patch: |-
      - op: replace
        path: /spec/uris/0
        value: spiffe://synod/operator/console
