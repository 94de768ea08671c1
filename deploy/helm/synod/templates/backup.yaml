{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- include "synod.account" (list . "backup") }}
  {{- with $backup.serviceAccountAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
---
# It has no port: the learners serve its metrics.
apiVersion: apps/v1
kind: Deployment
{{ include "synod.metadata" (list . "backup" "backup") }}
spec:
  replicas: 1
  # A backup has one writer.
  strategy: { type: Recreate }
  selector:
    matchLabels: { {{ include "synod.selector" (list . "backup") }} }
  template:
    {{- include "synod.podMetadata" (list . "backup") | nindent 4 }}
    spec:
      {{- include "synod.pod" (list . "backup") | nindent 6 }}
      terminationGracePeriodSeconds: 15
      containers:
        - name: backup
          {{- include "synod.container" . | nindent 10 }}
          args: [backup]
          env:
            - { name: SYNOD_KEY_FILE, value: /key/backup.key }
            - { name: NODE_OPTIONS, value: {{ include "synod.heap" 640 | quote }} }
            {{- if or $backup.to $backup.claim }}
            - { name: SYNOD_TO, value: {{ $backup.to | default "/backup/synod" | quote }} }
            {{- end }}
            {{- if $backup.caConfigMap }}
            - { name: AWS_CA_BUNDLE, value: /s3/ca.crt }
            {{- end }}
            {{- range $key, $value := $backup.settings }}
            - { name: {{ quote $key }}, value: {{ include "synod.text" $value }} }
            {{- end }}
          envFrom:
            - configMapRef: { name: {{ include "synod.name" . }} }
            {{- with $backup.secret }}
            - secretRef: { name: {{ quote . }} }
            {{- end }}
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { cpu: '1', memory: 1Gi }
          volumeMounts:
            - { name: tls, mountPath: /tls, readOnly: true }
            - { name: key, mountPath: /key, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if $backup.caConfigMap }}
            - { name: s3, mountPath: /s3, readOnly: true }
            {{- end }}
            {{- if $backup.claim }}
            - { name: backup, mountPath: /backup }
            {{- end }}
      volumes:
        # Only an operator may read all logs.
        - {{ include "synod.tlsVolume" (list . "operator") }}
        - { name: key, secret: { secretName: {{ quote $backup.keySecret }}, defaultMode: 288 } }
        - {{ include "synod.tmpVolume" . }}
        {{- with $backup.caConfigMap }}
        - { name: s3, configMap: { name: {{ quote . }} } }
        {{- end }}
        {{- with $backup.claim }}
        - { name: backup, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
{{- end }}
