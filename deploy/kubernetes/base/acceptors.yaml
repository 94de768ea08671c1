# Acceptors promise and vote. Their disks decide safety: each pod keeps its own. With the component scaler, `replicas` is their number.
apiVersion: v1
kind: Service
metadata:
  name: synod-acceptors
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
spec:
  # Gives every pod a name of its own, and lists all of them.
  clusterIP: None
  # Roles must meet before they are ready. A standby is not ready until the others have found it and made it a member.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
  ports:
    - name: grpc
      port: 7101
      targetPort: grpc
      appProtocol: https
    - name: members
      port: 7401
      targetPort: members
    - name: http
      port: 8101
      targetPort: http
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod-acceptor
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
spec:
  # Three acceptors can spare one. One that is lost, or waits as a standby, or still copies logs, counts: then none may be drained.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: acceptor
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod-acceptor
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: acceptor
spec:
  replicas: 3
  serviceName: synod-acceptors
  # Ids begin at 1, and so do ordinals: synod-acceptor-1 is acceptor 1.
  ordinals:
    start: 1
  # A new cluster needs all its acceptors at once, and after a power cut nobody waits for a neighbour that is not ready.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: acceptor
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod
        app.kubernetes.io/component: acceptor
    spec:
      serviceAccountName: synod
      automountServiceAccountToken: false
      # No SYNOD_…_SERVICE_HOST variables: settings are variables that begin with SYNOD_.
      enableServiceLinks: false
      # stop.grace is 5 s; the rest is to spare.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        # Else each mount would open the folder in the volume to the group, and a folder that others can write is refused.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: synod
                    app.kubernetes.io/component: acceptor
      containers:
        - name: acceptor
          image: synod
          imagePullPolicy: IfNotPresent
          args: ['acceptor']
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7101
            # A folder of its own below the mount point, where a file system may keep a lost+found.
            - name: SYNOD_DATA
              value: /data/synod
            # A pod with an empty claim becomes a member after this time. Until then, the right volume can still be brought back.
            - name: SYNOD_REPLACE_AFTER
              value: 5m
          envFrom:
            # The id of the cluster. The pod waits until the Job synod-init has made this.
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod
          ports:
            - name: grpc
              containerPort: 7101
            - name: members
              containerPort: 7401
            - name: http
              containerPort: 8101
          # /livez tells of the event loop alone; no probe restarts a pod because others are gone. Probes need no certificate.
          startupProbe:
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            # A start takes about a second of processor time; a probe that comes before its end is a warning about nothing.
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: http
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A pod is ready once it is a member with all logs and the others have found its new address: only then does an update go on.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          # The limit on processor time is more than Node's one thread and its disk threads take: none is throttled, which would
          # look like a slow peer.
          resources:
            requests:
              cpu: 500m
              memory: 512Mi
            limits:
              cpu: '4'
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ['ALL']
          # What it said last: why it refused to run.
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - name: data
              mountPath: /data
            # The whole folder: a file that is mounted by itself (subPath) would never be renewed.
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            # All pods share it, so its certificate is for the role, spiffe://CLUSTER/acceptor, and names no member's number.
            secretName: synod-acceptor-tls
            # 0440: for root and the group of the pod, which only its user is in.
            defaultMode: 288
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: ['ReadWriteOnce']
        # journal.bytes.max (1 GiB) and four segments of 64 MiB; twice, because a change of acceptors begins a second journal.
        resources:
          requests:
            storage: 3Gi
