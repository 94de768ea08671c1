{{- $name := include "synod.name" . }}
{{- $host := include "synod.anyHost" . }}
{{- include "synod.account" (list . "") }}
{{- range $role, $port := dict "acceptor" 7101 "proposer" 7201 "learner" 7301 }}
{{- $own := get $.Values (print $role "s") }}
{{- $selector := include "synod.selector" (list $ $role) | fromYaml | toJson }}
{{- $ports := list (list "grpc" $port) (list "members" (add $port 300)) (list "http" (add $port 1000)) }}
{{- $isAcceptor := eq $role "acceptor" }}
{{- $isHeld := and $isAcceptor $.Values.scaler.enabled }}
{{- $stores := ternary (include "synod.storePorts" $ | fromJsonArray) list (eq $role "learner") }}
{{- $machines := and (eq $role "learner") (dig "machines" "configMap" "" $.Values.learners) }}
---
# Gives every pod a name of its own, and lists all of them.
apiVersion: v1
kind: Service
{{ include "synod.metadata" (list $ (print $role "s") $role) }}
spec:
  clusterIP: None
  # Roles must meet before they are ready.
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  # Without appProtocol, a service mesh would take the port named http for plain HTTP.
  ports:
    {{- range $ports }}
    - { name: {{ first . }}, port: {{ last . }}, targetPort: {{ first . }}, appProtocol: https }
    {{- end }}
{{- if not $isAcceptor }}
---
# For clients: any {{ $role }} that is ready.
apiVersion: v1
kind: Service
{{ include "synod.metadata" (list $ (ternary "propose" "read" (eq $role "proposer")) $role) }}
spec:
  selector: {{ $selector }}
  ports:
    - { name: grpc, port: {{ $port }}, targetPort: grpc, appProtocol: https }
    {{- range $at, $store := $stores }}
    - { name: etcd{{ if $at }}-{{ $at }}{{ end }}, port: {{ $store }}, targetPort: etcd{{ if $at }}-{{ $at }}{{ end }} }
    {{- end }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "synod.metadata" (list $ $role $role) }}
spec:
  {{- if $isAcceptor }}
  # What a majority can spare. An acceptor that is lost, waits as a standby, or still copies logs counts as missing.
  maxUnavailable: {{ div (sub $own.replicas 1) 2 }}
  {{- else }}
  # `minAvailable: 1` would hold a node for ever where only one pod is left.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: {{ $selector }}
{{- /* Each group of learners has a StatefulSet. They share the Services and the budget above, and the certificate of their role. */}}
{{- range $own := ternary (include "synod.groups" $ | fromJsonArray) (list $own) (eq $role "learner") }}
{{- $resources := include "synod.resources" (list (print $role "s") (mergeOverwrite (deepCopy $.Values.resources) $own.resources)) | fromJson }}
{{- $group := and $.Values.store.services $own.group }}
{{- $isFurther := and $group (ne $group "default") }}
{{- $peers := $selector }}
{{- if $group }}{{ $peers = set (fromJson $selector) "synod/group" $group | toJson }}{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "synod.metadata" (list $ ($own.suffix | default $role) $role) }}
  annotations:
    # Pods are replaced one at a time only by a build with the same protocol number.
    synod/protocol: {{ index $.Chart.Annotations "synod/protocol" | quote }}
spec:
  replicas: {{ $own.replicas }}
  serviceName: {{ $name }}-{{ $role }}s
  # The ordinals are the ids.
  ordinals: { start: {{ $own.firstId | default 1 }} }
  # A new cluster needs all its acceptors at once, and after a power cut nobody waits for a neighbour that is not ready.
  podManagementPolicy: Parallel
  # There is no updateStrategy, because the default replaces one pod at a time. An API server without the feature gate for
  # maxUnavailable drops that field, which Argo CD reports as OutOfSync.
  selector:
    {{- /* A selector cannot be changed, so that of the default group matches all learners. A StatefulSet takes only pods with its name. */}}
    matchLabels: {{ if $isFurther }}{{ $peers }}{{ else }}{{ $selector }}{{ end }}
  template:
    {{- include "synod.podMetadata" (list $ $role $group) | nindent 4 }}
    spec:
      {{- include "synod.pod" (list $ $role) | nindent 6 }}
      {{- if $isHeld }}
      # The longest that the hook holds a pod: replace.after, and the time to copy the logs.
      terminationGracePeriodSeconds: 900
      {{- else }}
      terminationGracePeriodSeconds: 30
      {{- end }}
      affinity:
        {{- if and $.Values.placement.witnessZone (not $isAcceptor) }}
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - { key: topology.kubernetes.io/zone, operator: NotIn, values: [{{ quote $.Values.placement.witnessZone }}] }
        {{- end }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: {{ $peers }} }
          {{- if and $isAcceptor $.Values.placement.nodePerAcceptor }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: {{ $peers }} }
          {{- end }}
      {{- if $.Values.placement.zones }}
      # A volume keeps its pod in its zone. With DoNotSchedule, that pod could never start again once any zone has two pods fewer.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: {{ $peers }} }
          {{- if $isAcceptor }}
          nodeTaintsPolicy: Honor
          {{- else }}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: {{ $peers }} }
          {{- end }}
      {{- end }}
      containers:
        - name: {{ $role }}
          {{- include "synod.container" $ | nindent 10 }}
          args: [{{ $role }}]
          env:
            - name: SYNOD_ID
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            # Kubernetes 1.35 and later copy this label from the node. Without it, the member has no zone.
            - name: SYNOD_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            - { name: SYNOD_LISTEN, value: '{{ $host }}:{{ $port }}' }
            {{- if $isFurther }}
            - { name: SYNOD_GROUP, value: {{ quote $group }} }
            {{- end }}
            {{- if $machines }}
            - { name: SYNOD_MACHINES, value: /synod/machines/{{ $.Values.learners.machines.file | default "index.mjs" }} }
            {{- end }}
            {{- if $own.storage }}
            # A folder of its own below the mount point, where a file system may keep a lost+found.
            - { name: SYNOD_DATA, value: /data/synod }
            {{- end }}
            {{- with $own.replaceAfter }}
            - { name: SYNOD_REPLACE_AFTER, value: {{ quote . }} }
            {{- end }}
            {{- if ne $resources.limits.memory (include "synod.quantity" $.Values.resources.limits.memory) }}
            - { name: NODE_OPTIONS, value: {{ include "synod.memberHeap" $resources.limits.memory | quote }} }
            {{- end }}
            {{- if $isHeld }}
            - { name: SCALER_HOST, value: {{ $name }}-scaler }
            - { name: SCALER_PORT, value: '8001' }
            {{- end }}
            {{- if $stores }}
            - { name: SYNOD_ETCD_LISTEN, value: '{{ $host }}:2379' }
            # The address in the list of members, which clients check against the certificate. Its parts are variables, so that
            # kustomize can rename them.
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_SERVICE, value: {{ $name }}-learners }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: SYNOD_ETCD_URL, value: '$(POD_NAME).$(POD_SERVICE).$(POD_NAMESPACE).svc.{{ $.Values.network.domain }}:2379' }
            {{- end }}
          envFrom:
            # The id of the cluster. The pod waits until the Job has made it.
            - secretRef: { name: {{ $name }}-cluster }
            - configMapRef: { name: {{ $name }} }
          ports:
            {{- range $ports }}
            - { name: {{ first . }}, containerPort: {{ last . }} }
            {{- end }}
            {{- /* The Service NAME-read finds these ports by their names, so it sends clients of etcd only to the default group. */}}
            {{- if not $isFurther }}
            {{- range $at, $store := $stores }}
            - { name: etcd{{ if $at }}-{{ $at }}{{ end }}, containerPort: {{ $store }} }
            {{- end }}
            {{- end }}
          {{- $probes := include "synod.probes" (list "HTTPS" "/livez") | fromYaml }}
          {{- /* An acceptor that hangs is of no use to the others, and is not held. */}}
          {{- range $probes }}{{ if $isHeld }}{{ $_ := set . "terminationGracePeriodSeconds" 30 }}{{ end }}{{ end }}
          {{- toYaml $probes | nindent 10 }}
          # A pod is ready once it does its work and the others have found its new address: only then does an update go on.
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          {{- if $isHeld }}
          # It gives up after 30 s without the scaler, so an uninstall ends.
          lifecycle:
            preStop: { exec: { command: [synod, may-stop] } }
          {{- else if not $isAcceptor }}
          # Clients are sent elsewhere first: the Service forgets a pod some time after it was told to end.
          lifecycle:
            preStop: { sleep: { seconds: 3 } }
          {{- end }}
          resources: {{ toJson $resources }}
          volumeMounts:
            {{- if $own.storage }}
            - { name: data, mountPath: /data }
            {{- end }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- if $machines }}
            # Below /synod, a module can import synod/machine and zod from the image.
            - { name: machines, mountPath: /synod/machines, readOnly: true }
            {{- end }}
      volumes:
        {{- if $machines }}
        - { name: machines, configMap: { name: {{ quote $machines }} } }
        {{- end }}
        - {{ include "synod.tlsVolume" (list $ $role) }}
  {{- if $own.storage }}
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels: { app.kubernetes.io/part-of: synod }
      spec:
        accessModes: [ReadWriteOnce]
        {{- $class := coalesce $own.storageClass ($.Values.global).defaultStorageClass ($.Values.global).storageClass "auto" }}
        {{- if ne $class "auto" }}
        storageClassName: {{ quote $class }}
        {{- end }}
        resources:
          requests: { storage: {{ include "synod.quantity" $own.storage | quote }} }
  {{- end }}
{{- end }}
{{- end }}
