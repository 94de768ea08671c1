# Prepare and Accept.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-acceptor-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: proposer
  policyTypes: ['Egress']
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
              app.kubernetes.io/component: acceptor
      ports:
        - protocol: TCP
          port: 7401
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-acceptor-ingress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: acceptor
  policyTypes: ['Ingress']
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
              app.kubernetes.io/component: proposer
      ports:
        - protocol: TCP
          port: 7401
