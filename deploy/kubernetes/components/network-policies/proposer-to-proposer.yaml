# Heartbeats, forwarded proposals, hand-over.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-proposer-egress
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
              app.kubernetes.io/component: proposer
      ports:
        - protocol: TCP
          port: 7501
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-proposer-ingress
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
              app.kubernetes.io/component: proposer
      ports:
        - protocol: TCP
          port: 7501
