# The pods of synod-init and synod-renew call the acceptors as an operator, and the API server.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-init
  policyTypes: ['Egress']
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
              app.kubernetes.io/component: acceptor
      ports:
        - protocol: TCP
          port: 7101
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-ingress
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
              app.kubernetes.io/name: synod-init
      ports:
        - protocol: TCP
          port: 7101
---
# The API server is no pod, and its address differs from cluster to cluster. Add yours as an ipBlock, to allow nothing else.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-api-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-init
  policyTypes: ['Egress']
  egress:
    - ports:
        - protocol: TCP
          port: 443
        - protocol: TCP
          port: 6443
