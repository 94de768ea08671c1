# Digests, snapshots, values.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-learner-egress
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
              app.kubernetes.io/component: learner
      ports:
        - protocol: TCP
          port: 7601
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-learner-ingress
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
              app.kubernetes.io/component: learner
      ports:
        - protocol: TCP
          port: 7601
