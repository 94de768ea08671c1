apiVersion: v1
kind: ConfigMap
{{ include "synod.metadata" (list . "") }}
data:
  {{- include "synod.settings" . | trim | nindent 2 }}
