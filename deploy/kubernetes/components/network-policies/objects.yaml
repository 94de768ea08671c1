# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: deny-all
  namespace: synod
spec:
  podSelector: {}
  policyTypes:
    - Ingress
    - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ctl-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-ctl
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7101
          protocol: TCP
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: ctl-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-ctl
      ports:
        - port: 7101
          protocol: TCP
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: console-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-console
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7101
          protocol: TCP
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: console-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-console
      ports:
        - port: 7101
          protocol: TCP
        - port: 7201
          protocol: TCP
        - port: 7301
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-init
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7101
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-init
      ports:
        - port: 7101
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: scaler-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-scaler
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7101
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: scaler-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-scaler
      ports:
        - port: 7101
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: may-stop-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 8001
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-scaler
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: may-stop-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-scaler
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
      ports:
        - port: 8001
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-backup
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7301
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: synod-backup
      ports:
        - port: 7301
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-acceptor-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7401
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-acceptor-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
      ports:
        - port: 7401
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-learner-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7601
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-learner-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
      ports:
        - port: 7601
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-proposer-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7501
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: acceptor-to-proposer-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
      ports:
        - port: 7501
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-acceptor-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7401
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-acceptor-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
      ports:
        - port: 7401
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-learner-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7601
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-learner-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
      ports:
        - port: 7601
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-proposer-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7501
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: learner-to-proposer-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
      ports:
        - port: 7501
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-acceptor-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7401
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: acceptor
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-acceptor-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: acceptor
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
      ports:
        - port: 7401
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-learner-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7601
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-learner-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
      ports:
        - port: 7601
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-proposer-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7501
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: proposer-to-proposer-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
      ports:
        - port: 7501
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: client-to-learner-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: learner
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
              - key: synod-client
                operator: In
                values:
                  - "true"
      ports:
        - port: 7301
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: client-to-proposer-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/component: proposer
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
              - key: synod-client
                operator: In
                values:
                  - "true"
      ports:
        - port: 7201
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: client-egress
  namespace: synod
spec:
  podSelector:
    matchExpressions:
      - key: synod-client
        operator: In
        values:
          - "true"
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 7301
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: learner
              app.kubernetes.io/name: synod
    - ports:
        - port: 7201
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/component: proposer
              app.kubernetes.io/name: synod
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: metrics-ingress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod
  policyTypes:
    - Ingress
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchExpressions:
              - key: app.kubernetes.io/name
                operator: In
                values:
                  - prometheus
      ports:
        - port: 8101
          protocol: TCP
        - port: 8201
          protocol: TCP
        - port: 8301
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dns-egress
  namespace: synod
spec:
  podSelector: {}
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
      to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: kube-system
          podSelector:
            matchExpressions:
              - key: k8s-app
                operator: In
                values:
                  - kube-dns
        - ipBlock:
            cidr: 169.254.20.10/32
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: init-api-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-init
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: scaler-api-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-scaler
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: backup-s3-egress
  namespace: synod
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: synod-backup
  policyTypes:
    - Egress
  egress:
    - ports:
        - port: 443
          protocol: TCP
