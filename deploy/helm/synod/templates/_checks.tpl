{{/* (list KEY VALUE): fails unless the value is a size. */}}
{{- define "synod.checkSize" -}}
{{- if not (include "synod.bytes" (last .)) }}
{{- fail (printf "%s must be a size such as 512Mi, 2GiB or 20GB, not %s" (first .) (include "synod.text" (last .))) }}
{{- end }}
{{- end }}

{{/* (list RULES KEY VARIABLE VALUE): fails if a program would refuse this value of the variable. RULES is the content of settings.json. */}}
{{- define "synod.checkSetting" -}}
{{- $key := index . 1 }}
{{- $text := include "synod.plain" (last .) }}
{{- range get (first .) (index . 2) | default list }}
{{- $isValid := has $text (.words | default list) }}
{{- if not .words }}
{{- $number := regexFind `^-?\d{1,16}$` $text }}
{{- if eq .form "SIZE" }}{{ $number = include "synod.bytes" $text }}{{ end }}
{{- if eq .form "DURATION" }}{{ $number = include "synod.milliseconds" $text }}{{ end }}
{{- $isValid = and $number (ge (float64 $number) .min) (le (float64 $number) .max) }}
{{- end }}
{{- if not $isValid }}{{ fail (printf "%s %s, not %q" $key .must $text) }}{{ end }}
{{- end }}
{{- end }}

{{/* (list WHO RESOURCES): the resources of a member as JSON, with sizes as Kubernetes writes them. Fails if its pod could not run. */}}
{{- define "synod.resources" -}}
{{- $who := first . }}
{{- $resources := deepCopy (last .) }}
{{- range $kind, $amounts := $resources }}
{{- range $name, $size := omit $amounts "cpu" }}
{{- include "synod.checkSize" (list (printf "resources.%s.%s of %s" $kind $name $who) $size) }}
{{- $_ := set $amounts $name (include "synod.quantity" $size) }}
{{- end }}
{{- end }}
{{- if lt (include "synod.mebibytes" $resources.limits.memory | int) 512 }}
{{- fail (printf "the limit of memory of %s must be at least 512Mi, not %s" $who $resources.limits.memory) }}
{{- end }}
{{- range $name, $request := $resources.requests }}
{{- with $limit := get $resources.limits $name }}
{{- $read := ternary "synod.millicores" "synod.bytes" (eq $name "cpu") }}
{{- if gt (include $read $request | float64) (include $read $limit | float64) }}
{{- fail (printf "resources.requests.%s of %s is %v, which is more than its limit of %v" $name $who $request $limit) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{/* `500m` → 500, `1.5` → 1500 */}}
{{- define "synod.millicores" -}}
{{ mulf (toString . | trimSuffix "m") (ternary 1 1000 (hasSuffix "m" (toString .))) }}
{{- end }}
