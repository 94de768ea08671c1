{{/* How all names begin. It ends in `synod`, because `synodctl init` derives the other names from that of its record, NAME-init. */}}
{{- define "synod.name" -}}
{{ include "synod.instance" . }}{{ if not (hasSuffix "synod" (include "synod.instance" .)) }}-synod{{ end }}
{{- end }}

{{/* The release's name, followed by the alias if a parent chart gives one. Helm passes an alias as the chart's name. */}}
{{- define "synod.instance" -}}
{{ with .Values.instance }}{{ . }}{{ else }}{{ .Release.Name }}{{ if ne .Chart.Name "synod" }}-{{ .Chart.Name | lower | replace "_" "-" }}{{ end }}{{ end }}
{{- end }}

{{/* (list $ WHO): the labels of a role's pods, of those of all `members`, or of another workload's. */}}
{{- define "synod.selector" -}}
{{- $name := include "synod.name" (first .) }}
{{- $who := last . }}
{{- if has $who (list "acceptor" "proposer" "learner") -}}
app.kubernetes.io/name: {{ $name }}
app.kubernetes.io/component: {{ $who }}
{{- else -}}
app.kubernetes.io/name: {{ $name }}{{ if ne $who "members" }}-{{ $who }}{{ end }}
{{- end }}
{{- end }}

{{/* (list $ SUFFIX [WHO]): the metadata of the object NAME-SUFFIX. It ends with the labels, so that more can follow. */}}
{{- define "synod.metadata" -}}
{{- $root := first . -}}
metadata:
  name: {{ list (include "synod.name" $root) (index . 1) | compact | join "-" }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels:
    app.kubernetes.io/part-of: synod
    {{- range slice . 2 }}
    {{- include "synod.selector" (list $root .) | nindent 4 }}
    {{- end }}
{{- end }}

{{/* (list $ SUFFIX). Pods that call the API server mount a token themselves. */}}
{{- define "synod.account" -}}
apiVersion: v1
kind: ServiceAccount
automountServiceAccountToken: false
{{ include "synod.metadata" . }}
{{- end }}

{{/* (list $ SUFFIX): gives the Role NAME-SUFFIX to the account of that name. */}}
{{- define "synod.binding" -}}
{{- $name := printf "%s-%s" (include "synod.name" (first .)) (last .) -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "synod.metadata" . }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ (first .).Release.Namespace | quote }} }
{{- end }}

{{/* (list $ WHO [GROUP]): the metadata of a pod template. The checksum replaces the pods when a setting changes. */}}
{{- define "synod.podMetadata" -}}
metadata:
  labels:
    app.kubernetes.io/part-of: synod
    {{- include "synod.selector" (slice . 0 2) | nindent 4 }}
    {{- range slice . 2 | compact }}
    synod/group: {{ quote . }}
    {{- end }}
    {{- with ((first .).Values.pods).labels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    checksum/settings: {{ include "synod.settings" (first .) | sha256sum | quote }}
    {{- with ((first .).Values.pods).annotations }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/* (list $ WHO): what the specs of all pods have. */}}
{{- define "synod.pod" -}}
{{- $root := first . }}
{{- $who := last . }}
{{- $placement := $root.Values.placement -}}
serviceAccountName: {{ include "synod.name" $root }}{{ if has $who (list "init" "scaler" "console" "backup") }}-{{ $who }}{{ end }}
automountServiceAccountToken: false
{{- /* No SYNOD_…_SERVICE_HOST variables: settings are variables that begin with SYNOD_. */}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- /* `helm upgrade --reuse-values` from an earlier chart brings no `pods`. */}}
  {{- $user := ($root.Values.pods).user | default 10001 }}
  {{- if ne (toString $user) "auto" }}
  {{- range list "runAsUser" "runAsGroup" "fsGroup" }}
  {{ . }}: {{ int64 $user }}
  {{- end }}
  {{- end }}
  {{- /* Else each mount would open the folder in a volume to the group, and a folder that others can write is refused. */}}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- /* Parent charts list global Secrets either by name or as { name: … }. */}}
{{- $secrets := $root.Values.image.pullSecrets }}
{{- range ($root.Values.global).imagePullSecrets }}
{{- if kindIs "map" . }}{{ $secrets = append $secrets .name }}{{ else }}{{ $secrets = append $secrets . }}{{ end }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with $placement.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with $placement.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- $tolerations := $placement.tolerations | default list }}
{{- /* These have no state and are needed most when a node is gone, so they do not wait the usual five minutes for it. */}}
{{- if has $who (list "scaler" "console") }}
{{- range list "unreachable" "not-ready" }}
{{- $tolerations = append $tolerations (dict "key" (print "node.kubernetes.io/" .) "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 10) }}
{{- end }}
{{- end }}
{{- with $tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* What all containers have. */}}
{{- define "synod.container" -}}
{{- $repository := .Values.image.repository }}
{{- /* As in Docker, the first part of a repository is a registry if it has a dot or a port, or is localhost. */}}
{{- with (.Values.global).imageRegistry }}
{{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") }}
{{- end -}}
image: {{ printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/*
(list $ HOLDER): the volume of a certificate, readable for the pod's group alone (0440). It is mounted as a folder: a file that is
mounted by itself would never be renewed.
*/}}
{{- define "synod.tlsVolume" -}}
{ name: tls, secret: { secretName: {{ include "synod.name" (first .) }}-{{ last . }}-tls, defaultMode: 288 } }
{{- end }}

{{/* The volume for /tmp in pods where people run synodctl. It is on disk, because `backup verify` restores a whole cluster there. */}}
{{- define "synod.tmpVolume" -}}
{ name: tmp, emptyDir: {} }
{{- end }}

{{- define "synod.accountVolume" -}}
name: account
projected:
  sources:
    - serviceAccountToken: { path: token }
    - configMap: { name: kube-root-ca.crt }
    - downwardAPI:
        items: [{ path: namespace, fieldRef: { fieldPath: metadata.namespace } }]
{{- end }}

{{/*
(list SCHEME LIVENESS_PATH): the probes of a container's start and life. They tell of the event loop alone, so no pod is restarted
because others are gone. A probe in the first seconds would be a warning about nothing.
*/}}
{{- define "synod.probes" -}}
startupProbe:
  httpGet: { path: {{ last . }}, port: http, scheme: {{ first . }} }
  initialDelaySeconds: 5
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 60
livenessProbe:
  httpGet: { path: {{ last . }}, port: http, scheme: {{ first . }} }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
{{- end }}

{{/* Who has a certificate, by the middle of its Secret's name: the path of its id. */}}
{{- define "synod.holders" -}}
acceptor: acceptor
proposer: proposer
learner: learner
operator: operator/ctl
scaler: operator/scaler
client: client/example
console: {{ ternary "operator" "reader" .Values.console.operator }}/console
prometheus: reader/prometheus
{{- end }}

{{/* The ports of the stores, as a JSON list. */}}
{{- define "synod.storePorts" -}}
{{ untilStep 2379 (ternary (add 2379 (mul 10 .Values.store.count)) 2379 .Values.store.enabled | int) 10 | toJson }}
{{- end }}

{{/*
The groups of learners, as a JSON list that begins with the default group. Each has the values of `learners` unless it gives its own,
its name as `group`, and the end of its StatefulSet's name as `suffix`.
*/}}
{{- define "synod.groups" -}}
{{- $default := omit .Values.learners "groups" | deepCopy | merge (dict "group" "default" "suffix" "learner" "firstId" 1) }}
{{- /* With a witness, each of the two other zones gets at least two learners. */}}
{{- $enough := max (add (div (sub .Values.acceptors.replicas 1) 2) 2) (ternary 4 0 (ne .Values.placement.witnessZone "")) }}
{{- $_ := set $default "replicas" ($default.replicas | default $enough) }}
{{- $groups := list $default }}
{{- range $group, $own := .Values.learners.groups }}
{{- /* A later file of values removes a group by setting it to null. */}}
{{- if $own }}
{{- $groups = append $groups (mergeOverwrite (deepCopy $default) $own (dict "group" $group "suffix" (print "learner-" $group))) }}
{{- end }}
{{- end }}
{{- toJson $groups }}
{{- end }}

{{/* The DNS names of the stores' Services, as a JSON list. Stores come and go while a certificate lasts, so these are wildcards. */}}
{{- define "synod.storeHosts" -}}
{{- $any := printf "*.%s.svc" .Release.Namespace }}
{{- if .Values.store.services }}{{ list $any (print $any "." .Values.network.domain) | toJson }}{{ else }}[]{{ end }}
{{- end }}

{{/* Variables that say where the store is. With the namespace, as the certificates of learners have that name. */}}
{{- define "synod.storeEnv" -}}
{{- if .Values.store.services -}}
- { name: SYNOD_ENDPOINT, value: '{{ include "synod.name" . }}-store-default.{{ .Release.Namespace }}.svc:2379' }
{{- else if .Values.store.enabled -}}
- { name: STORE_SERVICE, value: {{ include "synod.name" . }}-read }
- { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
- { name: SYNOD_ENDPOINT, value: '$(STORE_SERVICE).$(POD_NAMESPACE):2379' }
{{- end }}
{{- end }}

{{- define "synod.anyHost" -}}
{{ ternary "[::]" "0.0.0.0" .Values.network.ipv6 }}
{{- end }}

{{/* NODE_OPTIONS for a heap of so many MiB. */}}
{{- define "synod.heap" -}}
--disable-proto=delete --max-old-space-size={{ . }}
{{- end }}

{{/* NODE_OPTIONS for a member with this limit of memory. Buffers and caches live outside of the heap. */}}
{{- define "synod.memberHeap" -}}
{{ include "synod.heap" (div (mul (include "synod.mebibytes" .) 5) 16) }}
{{- end }}

{{/* A value of a variable as a quoted text. */}}
{{- define "synod.text" -}}
{{ include "synod.plain" . | quote }}
{{- end }}

{{/* The variables of all pods. None depends on a number of replicas, so scaling replaces no pod. */}}
{{- define "synod.settings" -}}
{{- $name := include "synod.name" . }}
{{- $settings := dict
  "SYNOD_QUORUM" "majority"
  "SYNOD_ACCEPTORS" (printf "1-%d=%s-acceptor-*.%s-acceptors:7101" (int .Values.acceptors.founders) $name $name)
  "SYNOD_PROPOSERS" (printf "dns:%s-proposers:7201" $name)
  "SYNOD_LEARNERS" (printf "dns:%s-learners:7301" $name)
  "SYNOD_ENDPOINTS" (printf "acceptor=dns:%s-acceptors:7101,proposer=dns:%s-proposers:7201,learner=dns:%s-learners:7301" $name $name $name)
  "SYNOD_TLS_CERT" "/tls/tls.crt"
  "SYNOD_TLS_KEY" "/tls/tls.key"
  "SYNOD_TLS_CA" "/tls/ca.crt"
  "NODE_OPTIONS" (include "synod.memberHeap" (required "resources.limits.memory must be set: the heap follows it" (dig "limits" "memory" "" .Values.resources)))
  "UV_THREADPOOL_SIZE" "8"
}}
{{- /* A change of acceptors begins a second journal, and each may exceed its limit by four segments of 64 MiB. */}}
{{- $_ := set $settings "SYNOD_JOURNAL_BYTES_MAX" (printf "%dMiB" (div (include "synod.mebibytes" .Values.acceptors.storage) 3)) }}
{{- with .Values.cluster.id }}{{ $_ := set $settings "SYNOD_CLUSTER" . }}{{ end }}
{{- range $key, $value := mergeOverwrite $settings (.Values.settings | default dict) }}
{{ $key }}: {{ include "synod.text" $value }}
{{- end }}
{{- end }}
