{{- /* What values.schema.json cannot say, or not in clear words. */}}
{{- $name := include "synod.name" . }}
{{- if or (not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name)) (contains "synod-init" $name) }}
{{- fail "the release's name, together with the chart's alias if it has one, must begin with a letter, have at most 34 letters, digits and dashes, and not contain synod-init" }}
{{- end }}
{{- /* Under a new name, Helm would delete the members of this release, and start an empty cluster in their place. */}}
{{- $plain := ternary .Release.Name (print .Release.Name "-synod") (hasSuffix "synod" .Release.Name) }}
{{- if and (ne $name $plain) (not .Values.instance) (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $plain "-learner")) (not (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-learner"))) }}
{{- fail (printf "this release has a cluster named %s. To keep it, set %s.instance=%s; for a second cluster, set it to %s" $plain .Chart.Name .Release.Name (include "synod.instance" .)) }}
{{- end }}
{{- range list "app.kubernetes.io/name" "app.kubernetes.io/component" "app.kubernetes.io/part-of" "synod/group" }}
{{- if hasKey (($.Values.pods).labels | default dict) . }}
{{- fail (printf "pods.labels cannot set %s: the chart selects its pods by that label" .) }}
{{- end }}
{{- end }}
{{- $groups := include "synod.groups" . | fromJsonArray }}
{{- $storages := dict "acceptors" .Values.acceptors.storage "learners" .Values.learners.storage }}
{{- $learners := int (first $groups).replicas }}
{{- range $at, $own := rest $groups }}
{{- $key := print "learners.groups." .group }}
{{- $set := print $name "-" .suffix }}
{{- $_ := set $storages $key .storage }}
{{- $learners = add $learners .replicas }}
{{- if or (eq .group "default") (not (regexMatch "^[a-z]([a-z0-9-]{0,18}[a-z0-9])?$" .group)) }}
{{- fail (print $key ": the name of a further group is 1 to 20 lower-case letters, digits or dashes, with a letter first and no dash last, and is not `default`") }}
{{- else if gt (len $set) 52 }}
{{- fail (printf "%s needs a shorter name: the StatefulSet %s can have pods only if its name has at most 52 characters" $key $set) }}
{{- else if not $.Values.store.services }}
{{- fail "learners.groups needs store.services=true: no other Service leads to the stores of a further group" }}
{{- end }}
{{- range slice $groups 0 (add1 $at) }}
{{- if and (lt (int .firstId) (add $own.firstId $own.replicas)) (lt (int $own.firstId) (add .firstId .replicas)) }}
{{- fail (printf "the groups %s and %s would both have learner %d: give a new group a firstId that leaves room for the others" .group $own.group (max .firstId $own.firstId)) }}
{{- end }}
{{- end }}
{{- $running := lookup "apps/v1" "StatefulSet" $.Release.Namespace $set | dig "spec" "ordinals" "start" .firstId | int }}
{{- if ne $running (int .firstId) }}
{{- fail (printf "%s.firstId must stay %d: with other ids, its learners would start on empty volumes" $key $running) }}
{{- end }}
{{- end }}
{{- if gt $learners 256 }}
{{- fail (printf "a cluster has at most 256 learners, not %d" $learners) }}
{{- end }}
{{- if and .Values.store.services (not (and .Values.store.enabled .Values.scaler.enabled)) }}
{{- fail "store.services needs store.enabled and scaler.enabled: the scaler makes the Services" }}
{{- end }}
{{- $rules := .Files.Get "settings.json" | fromJson }}
{{- include "synod.checkSetting" (list $rules "acceptors.replaceAfter" "SYNOD_REPLACE_AFTER" .Values.acceptors.replaceAfter) }}
{{- range $key, $settings := dict "settings" .Values.settings "backup.settings" .Values.backup.settings }}
{{- range $variable, $value := $settings }}
{{- include "synod.checkSetting" (list $rules (print $key "." $variable) $variable $value) }}
{{- end }}
{{- end }}
{{- include "synod.checkSize" (list "resources.limits.memory" (dig "limits" "memory" "" .Values.resources)) }}
{{- range $role, $storage := $storages }}
{{- include "synod.checkSize" (list (print $role ".storage") $storage) }}
{{- if lt (include "synod.mebibytes" $storage | int) 2048 }}
{{- fail (printf "%s.storage must be at least 2Gi, not %s: a smaller disk would be full before Synod's own limits are reached" $role (include "synod.plain" $storage)) }}
{{- end }}
{{- end }}
{{- if and (not .Values.scaler.enabled) (ne (int .Values.acceptors.replicas) (int .Values.acceptors.founders)) }}
{{- fail "without the scaler, acceptors.replicas must equal acceptors.founders: nothing would add or remove the other members" }}
{{- end }}
{{- if and .Values.placement.witnessZone (not .Values.placement.zones) }}
{{- fail "placement.witnessZone needs placement.zones: nothing else would put an acceptor there" }}
{{- end }}
{{- range $key, $instead := dict "SYNOD_GROUP" "learners.groups" "SYNOD_ZONE" "the label topology.kubernetes.io/zone of the nodes" "SYNOD_ACCEPTORS" "acceptors.replicas" "SYNOD_CLUSTER" "cluster.id" "SYNOD_REPLACE_AFTER" "acceptors.replaceAfter" }}
{{- if hasKey ($.Values.settings | default dict) $key }}
{{- fail (printf "settings.%s cannot be set: use %s" $key $instead) }}
{{- end }}
{{- end }}
{{- if and .Values.tls.issuerRef (ne .Values.tls.source "cert-manager") }}
{{- fail "tls.issuerRef needs tls.source=cert-manager" }}
{{- else if and .Values.tls.issuerRef (not .Values.tls.issuerRef.name) }}
{{- fail "tls.issuerRef needs a name" }}
{{- end }}
{{- with .Values.backup }}
{{- if and .to .claim }}
{{- fail "give backup.to or backup.claim, not both" }}
{{- else if and .enabled (not (or .to .claim .secret)) }}
{{- fail "a backup needs a place: set backup.to to s3://BUCKET/PREFIX, or backup.claim" }}
{{- else if and (not .enabled) (or .to .claim) }}
{{- fail "the backup has a place, but would not run: set backup.enabled=true, or take the place away" }}
{{- end }}
{{- end }}
{{- /* Members with different protocol numbers refuse one another. The StatefulSets of releases up to 0.3.0 have no number. */}}
{{- $protocol := index .Chart.Annotations "synod/protocol" }}
{{- range $role := list "acceptor" "proposer" "learner" }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace (print $name "-" $role) }}
{{- $running := dig "metadata" "annotations" "synod/protocol" "0" . }}
{{- if and (ne $running $protocol) (or (dig "spec" "replicas" 0 .) (dig "status" "replicas" 0 .)) }}
{{- $pods := printf "--namespace %s --selector app.kubernetes.io/name=%s" $.Release.Namespace $name }}
{{- fail (printf `the %ss run protocol %s, and this chart has protocol %s. They cannot run beside one another, so nothing was changed. Take a backup, and stop the cluster:
  kubectl scale statefulset %s --replicas=0
  kubectl wait pod %s --for=delete --timeout=15m
Then upgrade to the newer chart and its image, with --force-conflicts in Helm 4` $role $running $protocol $pods $pods) }}
{{- end }}
{{- end }}
{{- end }}
