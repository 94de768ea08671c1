{{- /* (list $ NAME POD_SELECTOR Ingress|Egress RULES): the policy NAME-ingress or NAME-egress. */}}
{{- define "synod.policy" }}
{{- $type := index . 3 }}
---
{{ include "synod.policyHead" (list (first .) (printf "%s-%s" (index . 1) (lower $type)) (index . 2)) }}
  policyTypes: [{{ $type }}]
  {{ lower $type }}: {{ last . | toJson }}
{{- end }}

{{- /* (list $ NAME POD_SELECTOR) */}}
{{- define "synod.policyHead" -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "synod.name" (first .) | trimSuffix "synod" }}{{ index . 1 }}
  namespace: {{ (first .).Release.Namespace | quote }}
spec:
  podSelector: {{ last . | toJson }}
{{- end }}

{{- /* A list of TCP ports, as a rule has them. */}}
{{- define "synod.tcp" -}}
[{{ range . }}{ protocol: TCP, port: {{ . }} }, {{ end }}]
{{- end }}

{{- if .Values.networkPolicies.enabled }}
{{- $values := .Values.networkPolicies }}
{{- $stores := include "synod.storePorts" . | fromJsonArray }}
{{- $grpc := concat (list 7101 7201 7301) $stores }}

{{- /* Who calls whom: the name, the caller, the called, and the ports. */}}
{{- $edges := list
  (list "ctl" "ctl" "members" $grpc)
  (list "console" "console" "members" $grpc)
  (list "init" "init" "acceptor" (list 7101))
  (list "scaler" "scaler" "acceptor" (list 7101))
  (list "may-stop" "acceptor" "scaler" (list 8001))
  (list "backup" "backup" "learner" (list 7301))
}}
{{- if .Values.store.services }}
{{- $edges = append $edges (list "scaler-to-learner" "scaler" "learner" (list 7301)) }}
{{- end }}
{{- $members := dict "acceptor" 7401 "proposer" 7501 "learner" 7601 }}
{{- range $from, $_ := $members }}
{{- range $to, $port := $members }}
{{- $edges = append $edges (list (printf "%s-to-%s" $from $to) $from $to (list $port)) }}
{{- end }}
{{- end }}

{{- $pods := dict }}
{{- $names := list }}
{{- range list "members" "acceptor" "proposer" "learner" "ctl" "console" "init" "scaler" "backup" }}
{{- $labels := include "synod.selector" (list $ .) | fromYaml }}
{{- $_ := set $pods . (dict "matchLabels" $labels) }}
{{- $names = append $names (get $labels "app.kubernetes.io/name") | uniq }}
{{- end }}
{{- $all := ternary dict (dict "matchExpressions" (list (dict "key" "app.kubernetes.io/name" "operator" "In" "values" $names))) $values.wholeNamespace }}
{{- $clients := dict "matchExpressions" (list (dict "key" "synod-client" "operator" "In" "values" (list "true"))) }}
# Nothing in, nothing out; each other policy allows one thing. Probes and port-forwards come from the node, which no policy keeps out.
{{ include "synod.policyHead" (list . "deny-all" $all) }}
  policyTypes: [Ingress, Egress]

{{- range $edges }}
{{- $from := get $pods (index . 1) }}
{{- $to := get $pods (index . 2) }}
{{- $ports := include "synod.tcp" (last .) | fromYamlArray }}
{{- include "synod.policy" (list $ (first .) $from "Egress" (list (dict "to" (list (dict "podSelector" $to)) "ports" $ports))) }}
{{- include "synod.policy" (list $ (first .) $to "Ingress" (list (dict "from" (list (dict "podSelector" $from)) "ports" $ports))) }}
{{- end }}

{{- $served := dict "proposer" (list 7201) "learner" (prepend $stores 7301) }}
{{- $toMembers := list }}
{{- range $role, $numbers := $served }}
{{- $ports := include "synod.tcp" $numbers | fromYamlArray }}
{{- $from := list (dict "namespaceSelector" dict "podSelector" $clients) }}
{{- include "synod.policy" (list $ (print "client-to-" $role) (get $pods $role) "Ingress" (list (dict "from" $from "ports" $ports))) }}
{{- $toMembers = append $toMembers (dict "to" (list (dict "podSelector" (get $pods $role))) "ports" $ports) }}
{{- end }}
{{- /* Otherwise it would cut the clients in this namespace off from everything else. */}}
{{- if $values.wholeNamespace }}
{{- include "synod.policy" (list . "client" $clients "Egress" $toMembers) }}
{{- end }}

{{- $metrics := include "synod.tcp" (list 8101 8201 8301) | fromYamlArray }}
{{- $dns := list (dict "protocol" "UDP" "port" 53) (dict "protocol" "TCP" "port" 53) }}
{{- include "synod.policy" (list . "metrics" $pods.members "Ingress" (list (dict "from" $values.prometheus "ports" $metrics))) }}
{{- include "synod.policy" (list . "dns" $all "Egress" (list (dict "to" $values.dns "ports" $dns))) }}
{{- include "synod.policy" (list . "init-api" $pods.init "Egress" $values.apiServer) }}
{{- include "synod.policy" (list . "scaler-api" $pods.scaler "Egress" $values.apiServer) }}
{{- include "synod.policy" (list . "backup-s3" $pods.backup "Egress" $values.s3) }}
{{- end }}
