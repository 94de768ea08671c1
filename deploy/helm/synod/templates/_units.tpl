{{/*
Sizes and durations, spelled as in settings. Helm cannot call shared/process/config/units.ts, so test/deploy/chart-settings.test.ts
checks that both read the same.
*/}}

{{/* The bytes of `64MiB`, `64Mi`, `8GB`, `8G` or `2147483648`; empty for anything else. */}}
{{- define "synod.bytes" -}}
{{- $text := include "synod.plain" . | trim }}
{{- if regexMatch `^\d{1,16}( ?|(\.\d{1,9})? ?((?i:b|[kmgt](ib?|b))|[kKMGT]))$` $text }}
{{- $unit := regexFind `[a-z]+` (lower $text) | trimSuffix "b" }}
{{- $factors := dict "" 1 "k" 1e3 "m" 1e6 "g" 1e9 "t" 1e12 "ki" 1024 "mi" 1048576 "gi" 1073741824 "ti" 1099511627776 }}
{{- round (mulf (regexFind `^[\d.]+` $text) (get $factors $unit)) 0 | printf "%.0f" }}
{{- end }}
{{- end }}

{{/* The milliseconds of `100ms`, `1h30m`, `2 days` or `PT5M`; empty for anything else. */}}
{{- define "synod.milliseconds" -}}
{{- $text := include "synod.plain" . | trim }}
{{- /* In ISO 8601, only the last part may have a fraction. Years, months and weeks have no fixed length there. */}}
{{- $isIso := regexMatch `^P(?i)(0+Y)?(0+M)?(0+W)?(\d+D)?(T(\d+([.,]\d{1,9})?H)?(\d+([.,]\d{1,9})?M)?(\d+([.,]\d{1,9})?S)?)?$` $text }}
{{- if and $isIso (not (regexMatch `(?i)[PT]$|[.,]\d+[HM].` $text)) }}
{{- $text = regexReplaceAll `^p(0+y)?|t` (lower $text | replace "," ".") "" | default "0" }}
{{- end }}
{{- $part := `\d{1,16}(\.\d{1,9})? ?[A-Za-z]+ ?` }}
{{- $units := dict
  `^(?i:ms|msecs?|milliseconds?)$` 1
  `^(?i:s|secs?|seconds?)$` 1e3
  `^(m|(?i:mins?|minutes?))$` 6e4
  `^(?i:h|hrs?|hours?)$` 36e5
  `^(?i:d|days?)$` 864e5
  `^(?i:w|weeks?)$` 6048e5
}}
{{- $terms := list }}
{{- $parts := regexFindAll $part $text -1 }}
{{- range $each := $parts }}
{{- range $spelling, $ms := $units }}
{{- if regexMatch $spelling (regexFind `[A-Za-z]+` $each) }}{{ $terms = append $terms (mulf (regexFind `^[\d.]+` $each) $ms) }}{{ end }}
{{- end }}
{{- end }}
{{- if or (eq $text "0") (and $parts (eq (join "" $parts) $text) (eq (len $terms) (len $parts))) }}
{{- $sum := 0 }}
{{- range $terms }}{{ $sum = addf $sum . }}{{ end }}
{{- round $sum 0 | printf "%.0f" }}
{{- end }}
{{- end }}

{{/* A value as text. `toString` would write a large number as 1e+06. */}}
{{- define "synod.plain" -}}
{{ ternary . (toJson .) (kindIs "string" .) }}
{{- end }}

{{/* A size as Kubernetes writes it: `20GiB` → `20Gi`, `1.5GB` → `1500M`. */}}
{{- define "synod.quantity" -}}
{{- $bytes := include "synod.bytes" . | int64 }}
{{- $quantity := $bytes }}
{{- range list "k" "Ki" "M" "Mi" "G" "Gi" "T" "Ti" }}
{{- $unit := include "synod.bytes" (print 1 .) | int64 }}
{{- if and $bytes (eq (mod $bytes $unit) 0) }}{{ $quantity = print (div $bytes $unit) . }}{{ end }}
{{- end }}
{{- $quantity }}
{{- end }}

{{/* `2Gi` → 2048 */}}
{{- define "synod.mebibytes" -}}
{{ div (include "synod.bytes" .) 1048576 }}
{{- end }}
