apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-console
spec:
  template:
    spec:
      containers:
        - name: console
          env:
            - name: SYNOD_ALLOW
              value: write,operate
            # Without TLS, the acceptors are changed only for a caller that knows it.
            - name: SYNOD_SECRET
              valueFrom:
                secretKeyRef:
                  name: synod
                  key: SYNOD_SECRET
                  optional: true
