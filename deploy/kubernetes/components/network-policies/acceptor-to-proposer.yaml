# If two processes claim the id of a proposer, an acceptor asks which one is at its address. Before a change, it asks whether
# proposers reach the new acceptors.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-proposer-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: acceptor
  policyTypes: ['Egress']
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
              app.kubernetes.io/component: proposer
      ports:
        - protocol: TCP
          port: 7501
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-proposer-ingress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: proposer
  policyTypes: ['Ingress']
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
              app.kubernetes.io/component: acceptor
      ports:
        - protocol: TCP
          port: 7501
