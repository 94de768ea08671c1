# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - objects.yaml
  - ../../../monitoring/prometheus
  - ../../../monitoring
