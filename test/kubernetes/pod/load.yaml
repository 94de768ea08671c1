# A client as the manual describes it: the label, the Secret and the Services.
apiVersion: v1
kind: Pod
metadata:
  name: load
  labels: { synod-client: 'true' }
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: { runAsNonRoot: true, fsGroup: 10001, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: load
      image: synod:kind
      command: [node, /scripts/write.mjs, $NAME]
      env:
        - name: SYNOD_ENDPOINTS
          value: proposer=synod-propose.synod:7201,learner=synod-read.synod:7301,store=synod-read.synod:2379
        - { name: SYNOD_TLS_CA, value: /tls/ca.crt }
        - { name: SYNOD_TLS_CERT, value: /tls/tls.crt }
        - { name: SYNOD_TLS_KEY, value: /tls/tls.key }
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      volumeMounts:
        - { name: scripts, mountPath: /scripts }
        - { name: tls, mountPath: /tls }
  volumes:
    - { name: scripts, configMap: { name: load } }
    - { name: tls, secret: { secretName: synod-client-tls, defaultMode: 288 } }
