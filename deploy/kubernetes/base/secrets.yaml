# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: v1
kind: Secret
metadata:
  name: synod-init
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-cluster
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-authority
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-console
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-acceptor-tls
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-client-tls
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-console-tls
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-learner-tls
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-operator-tls
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-prometheus-tls
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-proposer-tls
  annotations:
    config.kubernetes.io/local-config: "true"
---
apiVersion: v1
kind: Secret
metadata:
  name: synod-scaler-tls
  annotations:
    config.kubernetes.io/local-config: "true"
