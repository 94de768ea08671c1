# `kubectl scale` of the acceptors changes the members, and the pod of an acceptor stops only when the others can do without it
# (docs/run/kubernetes.md). An acceptor whose disk went with its node is replaced; with names or a namespace of your own, that needs the
# replacements of overlays/production/rights.yaml.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - scaler.yaml
configurations:
  - references.yaml
patches:
  - path: acceptors.yaml
