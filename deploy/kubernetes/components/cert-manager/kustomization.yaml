# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - objects.yaml
configMapGenerator:
  - name: synod-init-flags
    behavior: merge
    literals:
      - INIT_CERTIFICATES=own
