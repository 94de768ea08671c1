# Before a change, an acceptor asks the learners whether they reach the new acceptors.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-learner-egress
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
              app.kubernetes.io/component: learner
      ports:
        - protocol: TCP
          port: 7601
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-learner-ingress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: learner
  policyTypes: ['Ingress']
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
              app.kubernetes.io/component: acceptor
      ports:
        - protocol: TCP
          port: 7601
