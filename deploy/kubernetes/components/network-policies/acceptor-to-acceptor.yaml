# Introductions: rosters, starts, how far a journal came. Changes of the configuration, and the logs that members copy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-acceptor-egress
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
              app.kubernetes.io/component: acceptor
      ports:
        - protocol: TCP
          port: 7401
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-acceptor-ingress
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
              app.kubernetes.io/component: acceptor
      ports:
        - protocol: TCP
          port: 7401
