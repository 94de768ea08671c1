{{- if eq .Values.tls.source "cert-manager" }}
{{- $name := include "synod.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $domain := printf "%s.svc.%s" $namespace .Values.network.domain }}
{{- $names := list "synod-metrics" "localhost" }}
{{- $addresses := list }}
{{- range .Values.tls.hosts }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}
{{- end }}
{{- if not .Values.tls.issuerRef }}
# An authority of this cluster alone: whoever has a certificate of it is a member, an operator or a client, as the certificate says. So
# only those who run the cluster may create Certificates, CertificateRequests or pods in its namespace, or read its Secrets.
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "synod.metadata" (list . "root") }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "synod.metadata" (list . "ca") }}
spec:
  secretName: {{ $name }}-ca
  isCA: true
  commonName: synod
  duration: 87600h # 10 years
  renewBefore: 8760h
  # With another key, certificates that exist would not be trusted any more once this one is renewed.
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Never }
  issuerRef: { kind: Issuer, name: {{ $name }}-root }
---
apiVersion: cert-manager.io/v1
kind: Issuer
{{ include "synod.metadata" (list . "") }}
spec:
  ca: { secretName: {{ $name }}-ca }
{{- end }}
{{- range $holder, $id := include "synod.holders" . | fromYaml }}
{{- $isMember := eq $holder $id }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "synod.metadata" (list $ (print $holder "-tls") (ternary $holder "members" $isMember)) }}
spec:
  secretName: {{ $name }}-{{ $holder }}-tls
  uris: ['spiffe://{{ $.Values.cluster.name }}/{{ $id }}']
  {{- if $isMember }}
  # All pods of a role share it. Clients check the name that they called; members check the id.
  dnsNames:
    - '*.{{ $name }}-{{ $holder }}s.{{ $domain }}'
    {{- with get (dict "proposer" "propose" "learner" "read") $holder }}
    - {{ $name }}-{{ . }}.{{ $domain }}
    - {{ $name }}-{{ . }}.{{ $namespace }}.svc
    - {{ $name }}-{{ . }}.{{ $namespace }}
    - {{ $name }}-{{ . }}
    {{- end }}
    {{- range concat $names (ternary (include "synod.storeHosts" $ | fromJsonArray) list (eq $holder "learner")) }}
    - {{ quote . }}
    {{- end }}
  {{- with $addresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
  {{- end }}
  {{- /* The scaler answers the pods of acceptors. */}}
  usages: [digital signature, {{ if or $isMember (eq $holder "scaler") }}server auth, {{ end }}client auth]
  duration: 2160h # 90 days
  renewBefore: 720h
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
  issuerRef: {{ $.Values.tls.issuerRef | default (dict "kind" "Issuer" "name" $name) | toJson }}
{{- end }}
{{- end }}
