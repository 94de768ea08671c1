# The pod for people with synodctl: it may call every member at its gRPC port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ctl-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-ctl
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
  name: ctl-ingress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
  policyTypes: ['Ingress']
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-ctl
      ports:
        - protocol: TCP
          port: 7101
        - protocol: TCP
          port: 7201
        - protocol: TCP
          port: 7301
