{{- if .Values.console.enabled }}
{{- $name := include "synod.name" . }}
{{- include "synod.account" (list . "console") }}
---
# It has no Service, because people reach it by port-forward.
apiVersion: apps/v1
kind: Deployment
{{ include "synod.metadata" (list . "console" "console") }}
spec:
  replicas: 1
  selector:
    matchLabels: { {{ include "synod.selector" (list . "console") }} }
  template:
    {{- include "synod.podMetadata" (list . "console") | nindent 4 }}
    spec:
      {{- include "synod.pod" (list . "console") | nindent 6 }}
      terminationGracePeriodSeconds: 10
      containers:
        - name: console
          {{- include "synod.container" . | nindent 10 }}
          args: [console]
          env:
            - { name: SYNOD_LISTEN, value: '{{ include "synod.anyHost" . }}:7701' }
            # Only probes call the pod's address. People come through kubectl port-forward, which encrypts the way.
            - { name: SYNOD_HTTP_INSECURE, value: 'true' }
            - { name: SYNOD_ALLOW, value: {{ ternary "write,operate" "none" .Values.console.operator | quote }} }
            - name: SYNOD_TOKEN
              valueFrom: { secretKeyRef: { name: {{ $name }}-console, key: SYNOD_TOKEN } }
            # NAME:PASSWORD, for a store that has authentication.
            - name: SYNOD_USER
              valueFrom: { secretKeyRef: { name: {{ $name }}-console, key: SYNOD_USER, optional: true } }
            - { name: NODE_OPTIONS, value: {{ include "synod.heap" 320 | quote }} }
            {{- include "synod.storeEnv" . | nindent 12 }}
          envFrom:
            - configMapRef: { name: {{ $name }} }
          ports:
            - { name: http, containerPort: 7701 }
          {{- include "synod.probes" (list "HTTP" "/healthz") | nindent 10 }}
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 3
          resources:
            requests: { cpu: 20m, memory: 128Mi }
            limits: { cpu: '1', memory: 512Mi }
          volumeMounts:
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - {{ include "synod.tlsVolume" (list . "console") }}
{{- end }}
