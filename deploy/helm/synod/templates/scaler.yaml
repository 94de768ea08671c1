{{- if .Values.scaler.enabled }}
{{- $name := include "synod.name" . }}
{{- $deletes := .Values.scaler.deleteClaims }}
{{- $learners := list }}
{{- range include "synod.groups" . | fromJsonArray }}{{ $learners = append $learners (print $name "-" .suffix) }}{{ end }}
{{- include "synod.account" (list . "scaler") }}
---
# It reads the StatefulSets, and the pods that ask whether they may stop. A cluster has at most seven acceptors.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "synod.metadata" (list . "scaler") }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $name }}-acceptor, {{ join ", " $learners }}]
    verbs: [get]
  - apiGroups: ['']
    resources: [pods]
    resourceNames:
      {{- range untilStep 1 8 1 }}
      - {{ $name }}-acceptor-{{ . }}
      {{- end }}
    verbs: [get{{ if $deletes }}, delete{{ end }}]
  {{- if $deletes }}
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    resourceNames:
      {{- range untilStep 1 8 1 }}
      - data-{{ $name }}-acceptor-{{ . }}
      {{- end }}
    verbs: [get, delete]
  {{- end }}
  {{- if .Values.store.services }}
  # The names of the stores' Services are not known beforehand, and a Role cannot name a prefix.
  - apiGroups: ['']
    resources: [services]
    verbs: [list, create, patch, delete]
  {{- end }}
---
{{ include "synod.binding" (list . "scaler") }}
{{- if $deletes }}
{{- $role := printf "%s-scaler:%s:nodes" $name .Release.Namespace }}
---
# Whether a node exists, and whether a volume is tied to it. These two objects belong to no namespace, so their name has it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
rules:
  - apiGroups: ['']
    resources: [nodes, persistentvolumes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $role }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-scaler, namespace: {{ quote .Release.Namespace }} }
{{- end }}
---
# Where the pods of acceptors ask whether they may stop.
apiVersion: v1
kind: Service
{{ include "synod.metadata" (list . "scaler" "scaler") }}
spec:
  selector: { {{ include "synod.selector" (list . "scaler") }} }
  ports:
    - { name: http, port: 8001, targetPort: http, appProtocol: https }
---
apiVersion: apps/v1
kind: Deployment
{{ include "synod.metadata" (list . "scaler" "scaler") }}
spec:
  replicas: 1
  # Two of them could each let an acceptor go at the same moment. Without a surge, the old one has left the Service, and stops within
  # seconds. Recreate would wait for it, and so for ever on a node that is gone.
  strategy:
    type: RollingUpdate
    rollingUpdate: { maxSurge: 0, maxUnavailable: 1 }
  selector:
    matchLabels: { {{ include "synod.selector" (list . "scaler") }} }
  template:
    {{- include "synod.podMetadata" (list . "scaler") | nindent 4 }}
    spec:
      {{- include "synod.pod" (list . "scaler") | nindent 6 }}
      terminationGracePeriodSeconds: 5
      containers:
        - name: scaler
          {{- include "synod.container" . | nindent 10 }}
          args: [scaler]
          env:
            - { name: SYNOD_STATEFULSET, value: {{ $name }}-acceptor }
            - { name: SYNOD_LEARNERS_STATEFULSET, value: {{ join "," $learners | quote }} }
            {{- if .Values.store.services }}
            - { name: SYNOD_STORE_SERVICES, value: {{ $name }}-store }
            {{- end }}
            - { name: SYNOD_HTTP, value: '{{ include "synod.anyHost" . }}:8001' }
            {{- if $deletes }}
            # After this time, it deletes the claim of an acceptor whose disk is on a deleted node.
            - { name: SYNOD_REPLACE_AFTER, value: {{ quote .Values.acceptors.replaceAfter }} }
            {{- end }}
            - { name: NODE_OPTIONS, value: {{ include "synod.heap" 128 | quote }} }
          envFrom:
            - secretRef: { name: {{ $name }}-cluster }
            - configMapRef: { name: {{ $name }} }
          ports:
            - { name: http, containerPort: 8001 }
          {{- include "synod.probes" (list "HTTPS" "/livez") | nindent 10 }}
          # Ready while it can read the StatefulSet and ask a member.
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 5
          resources:
            requests: { cpu: 20m, memory: 128Mi }
            limits: { cpu: '1', memory: 256Mi }
          volumeMounts:
            - { name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true }
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - {{ include "synod.tlsVolume" (list . "scaler") }}
        - {{ include "synod.accountVolume" . | indent 10 | trim }}
{{- end }}
