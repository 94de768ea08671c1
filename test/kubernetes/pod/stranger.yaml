# It has no key, but the certificate of the authority, which is no secret, and the labels that network policies let through.
apiVersion: v1
kind: Pod
metadata:
  name: stranger
  labels: { synod-client: 'true', app.kubernetes.io/name: prometheus }
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  containers:
    - name: stranger
      image: synod:kind
      command: [sleep, infinity]
      env:
        - name: SYNOD_ENDPOINTS
          value: proposer=synod-propose.synod:7201,learner=synod-read.synod:7301,store=synod-read.synod:2379
        - { name: SYNOD_TLS_CA, value: /tls/ca.crt }
      volumeMounts: [{ name: tls, mountPath: /tls }]
  volumes: [{ name: tls, configMap: { name: stranger } }]
