# Every write to a store or a state machine goes this way. So does the request to finish a slot that has votes without a quorum.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-proposer-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: learner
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
  name: learner-to-proposer-ingress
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
              app.kubernetes.io/component: learner
      ports:
        - protocol: TCP
          port: 7501
