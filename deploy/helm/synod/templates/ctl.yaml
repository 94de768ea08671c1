{{- /* (list $ COMMAND): the spec of a pod that has synodctl and the certificate of an operator. */}}
{{- define "synod.ctlPod" -}}
{{- $root := first . }}
{{- include "synod.pod" (list $root "ctl") }}
# Neither `sleep` nor a shell hears SIGTERM.
terminationGracePeriodSeconds: 1
containers:
  - name: ctl
    {{- include "synod.container" $root | nindent 4 }}
    command: {{ last . | toJson }}
    env:
      - { name: NODE_OPTIONS, value: {{ include "synod.heap" 320 | quote }} }
      {{- include "synod.storeEnv" $root | nindent 6 }}
    envFrom:
      - configMapRef: { name: {{ include "synod.name" $root }} }
    resources:
      requests: { cpu: 10m, memory: 32Mi }
      limits: { cpu: '1', memory: 512Mi }
    volumeMounts:
      - { name: tls, mountPath: /tls, readOnly: true }
      - { name: tmp, mountPath: /tmp }
volumes:
  - {{ include "synod.tlsVolume" (list $root "operator") }}
  - {{ include "synod.tmpVolume" $root }}
{{- end -}}
# Where people run synodctl. Whoever may open a shell here may do everything that an operator may do.
apiVersion: apps/v1
kind: Deployment
{{ include "synod.metadata" (list . "ctl" "ctl") }}
spec:
  replicas: 1
  selector:
    matchLabels: { {{ include "synod.selector" (list . "ctl") }} }
  template:
    {{- include "synod.podMetadata" (list . "ctl") | nindent 4 }}
    spec:
      {{- include "synod.ctlPod" (list . (list "sleep" "infinity")) | nindent 6 }}
---
# `helm test`: the members are well, and a value is chosen and read back.
apiVersion: v1
kind: Pod
{{ include "synod.metadata" (list . "test" "ctl") }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  {{- $script := `ctl='synod ctl --timeout 30'; value=test-$(date +%s); $ctl status; $ctl propose --log helm-test $value; $ctl log --log helm-test --tail 1 | grep $value` }}
  {{- include "synod.ctlPod" (list . (list "sh" "-ec" $script)) | nindent 2 }}
