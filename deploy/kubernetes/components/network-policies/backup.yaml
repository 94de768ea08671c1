# The pod that the component backup adds: it may call the learners, and S3. A policy knows no names, so that is port 443 of any address:
# name yours, and its port, if you can. Without that component no pod has this label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-egress
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-backup
  policyTypes: ['Egress']
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
              app.kubernetes.io/component: learner
      ports:
        - protocol: TCP
          port: 7301
    - ports:
        - protocol: TCP
          port: 443
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-ingress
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
              app.kubernetes.io/name: synod-backup
      ports:
        - protocol: TCP
          port: 7301
