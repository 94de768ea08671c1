{{- $name := include "synod.name" . }}
{{- define "synod.initPod" -}}
{{- $name := include "synod.name" . }}
{{- $hosts := concat .Values.tls.hosts (include "synod.storeHosts" . | fromJsonArray) }}
{{- if ne .Values.network.domain "cluster.local" }}
{{- range list "*.%s-acceptors" "*.%s-proposers" "*.%s-learners" "%s-propose" "%s-read" }}
{{- $hosts = append $hosts (printf "%s.%s.svc.%s" (printf . $name) $.Release.Namespace $.Values.network.domain) }}
{{- end }}
{{- end }}
{{- include "synod.podMetadata" (list . "init") }}
spec:
  {{- include "synod.pod" (list . "init") | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: init
      {{- include "synod.container" . | nindent 6 }}
      args:
        - ctl
        - init
        - --secret=$(INIT_SECRET)
        - --name=$(INIT_NAME)
        - --certificates=$(INIT_CERTIFICATES)
        - --console=$(INIT_CONSOLE)
        {{- with $hosts }}
        - {{ print "--hosts=" (join "," .) | quote }}
        {{- end }}
      env:
        - { name: INIT_SECRET, value: {{ $name }}-init }
        - { name: NODE_OPTIONS, value: {{ include "synod.heap" 128 | quote }} }
      envFrom:
        - configMapRef: { name: {{ $name }}-init-flags }
        - configMapRef: { name: {{ $name }} }
      resources:
        requests: { cpu: 20m, memory: 128Mi }
        limits: { cpu: '1', memory: 256Mi }
      volumeMounts:
        - { name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
        # For the operator's key, with which it calls the acceptors.
        - { name: tmp, mountPath: /tmp }
  volumes:
    - {{ include "synod.accountVolume" . | indent 6 | trim }}
    - { name: tmp, emptyDir: { medium: Memory, sizeLimit: 1Mi } }
{{- end }}
{{- include "synod.account" (list . "init") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "synod.metadata" (list . "init") }}
rules:
  - apiGroups: ['']
    resources: [secrets]
    resourceNames:
      {{- range list "init" "cluster" "authority" "console" }}
      - {{ $name }}-{{ . }}
      {{- end }}
      {{- range $holder, $_ := include "synod.holders" . | fromYaml }}
      - {{ $name }}-{{ $holder }}-tls
      {{- end }}
    # It creates them by a server-side apply, which takes `patch` and `create`, and keeps to these names.
    verbs: [get, create, patch, update]
---
{{ include "synod.binding" (list . "init") }}
---
apiVersion: v1
kind: ConfigMap
{{ include "synod.metadata" (list . "init-flags") }}
data:
  INIT_NAME: {{ quote .Values.cluster.name }}
  INIT_CERTIFICATES: {{ ternary "made" "own" (eq .Values.tls.source "init") }}
  INIT_CONSOLE: {{ ternary "operator" "reader" .Values.console.operator }}
---
# `synodctl init` creates the cluster, once: it draws the id, makes the keys, and binds the id to the first disks. All that is in
# Secrets which belong to no release, so an uninstall leaves it, and volumes that are lost never become a new cluster under the old id.
#
# It is no hook of Helm: it needs running acceptors, and they are not ready before it. A Job cannot be changed, so each revision has
# its own. Argo CD knows no revisions, and replaces it at each sync.
apiVersion: batch/v1
kind: Job
{{ include "synod.metadata" (list . (ternary "init" (print "init-" .Release.Revision) (le .Release.Revision 1)) "init") }}
  annotations:
    argocd.argoproj.io/hook: Sync
    argocd.argoproj.io/hook-delete-policy: BeforeHookCreation
spec:
  template:
    {{- include "synod.initPod" . | nindent 4 }}
---
# Run again, the same command renews certificates that have less than 120 days left.
apiVersion: batch/v1
kind: CronJob
{{ include "synod.metadata" (list . "renew" "init") }}
spec:
  schedule: '17 3 * * 1'
  concurrencyPolicy: Replace
  jobTemplate:
    spec:
      template:
        {{- include "synod.initPod" . | nindent 8 }}
