# The pod that the component console adds: it may call every member at its gRPC port. No pod may call it; a port-forward needs no policy.
# Without that component no pod has this label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: console-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-console
  policyTypes: ['Egress']
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
      ports:
        - protocol: TCP
          port: 7101
        - protocol: TCP
          port: 7201
        - protocol: TCP
          port: 7301
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: console-ingress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
  policyTypes: ['Ingress']
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-console
      ports:
        - protocol: TCP
          port: 7101
        - protocol: TCP
          port: 7201
        - protocol: TCP
          port: 7301
