# The console, read-only (docs/run/console.md). It needs a Secret with the token of its users:
#
#   kubectl -n synod create secret generic synod-console --from-literal=SYNOD_TOKEN=$(openssl rand -hex 32)
#   kubectl -n synod port-forward deployment/synod-console 7701
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - console.yaml
