{{- /* What values.schema.json cannot say, or not in clear words. */}}
{{- $name := include "synod.name" . }}
{{- if or (not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name)) (contains "synod-init" $name) }}
{{- fail "the release's name must begin with a letter, have at most 34 letters, digits and dashes, and not contain synod-init" }}
{{- end }}
{{- range $role := list "acceptors" "learners" }}
{{- $storage := (get $.Values $role).storage }}
{{- if lt (include "synod.mebibytes" $storage | int) 2048 }}
{{- fail (printf "%s.storage must be at least 2Gi, not %s: a smaller disk would be full before Synod's own limits are reached" $role $storage) }}
{{- end }}
{{- end }}
{{- if and (not .Values.scaler.enabled) (ne (int .Values.acceptors.replicas) (int .Values.acceptors.founders)) }}
{{- fail "without the scaler, acceptors.replicas must equal acceptors.founders: nothing would add or remove the other members" }}
{{- end }}
{{- if and .Values.placement.witnessZone (not .Values.placement.zones) }}
{{- fail "placement.witnessZone needs placement.zones: nothing else would put an acceptor there" }}
{{- end }}
{{- range $key, $instead := dict "SYNOD_ZONE" "the label topology.kubernetes.io/zone of the nodes" "SYNOD_ACCEPTORS" "acceptors.replicas" "SYNOD_CLUSTER" "cluster.id" "SYNOD_REPLACE_AFTER" "acceptors.replaceAfter" }}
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
