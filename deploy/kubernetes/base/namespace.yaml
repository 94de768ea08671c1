apiVersion: v1
kind: Namespace
metadata:
  name: synod
  labels:
    app.kubernetes.io/part-of: synod
    # With it go the claims, the record and the keys. To leave those: kubectl delete -k COPY --selector '!synod/keep'
    synod/keep: 'true'
    # A pod that asks for more than that is not admitted.
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/enforce-version: latest
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/warn: restricted
