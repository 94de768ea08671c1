# Everything is denied, and one file allows one thing: who dials whom in the protocol, clients, names, metrics.
# They hold only where the network of the cluster enforces policies.
#
# Pods that are not of the cluster are selected by expressions: labels that a kustomization adds to selectors go into `matchLabels`, and
# those pods do not have them.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - deny-all.yaml
  - dns.yaml
  - acceptor-to-acceptor.yaml
  - acceptor-to-learner.yaml
  - acceptor-to-proposer.yaml
  - backup.yaml
  - client-egress.yaml
  - client-to-learner.yaml
  - client-to-proposer.yaml
  - console.yaml
  - ctl.yaml
  - init.yaml
  - learner-to-acceptor.yaml
  - learner-to-learner.yaml
  - learner-to-proposer.yaml
  - proposer-to-acceptor.yaml
  - proposer-to-learner.yaml
  - proposer-to-proposer.yaml
  - scaler.yaml
  - metrics.yaml
