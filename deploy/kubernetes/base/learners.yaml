# Learners apply what is chosen, and answer reads. Each keeps its own disk; `kubectl scale` adds them, see docs/run/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: synod-learners
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  # Gives every pod a name of its own, and lists all of them.
  clusterIP: None
  # Roles must meet before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
  ports:
    - name: grpc
      port: 7301
      targetPort: grpc
      appProtocol: https
    - name: members
      port: 7601
      targetPort: members
    - name: http
      port: 8301
      targetPort: http
---
apiVersion: v1
kind: Service
metadata:
  name: synod-read
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  # For clients: any learner that is ready.
  selector:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
  ports:
    - name: grpc
      port: 7301
      targetPort: grpc
      appProtocol: https
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod-learner
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  # One at a time. `minAvailable: 1` would hold a node for ever where only one is left.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: learner
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod-learner
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: learner
spec:
  # Acceptors trim what two learners hold, so with three they go on while one is down.
  replicas: 3
  serviceName: synod-learners
  # Ids begin at 1, and so do ordinals: synod-learner-1 is learner 1.
  ordinals:
    start: 1
  # After a power cut nobody waits for a neighbour that is not ready.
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
      app.kubernetes.io/component: learner
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod
        app.kubernetes.io/component: learner
    spec:
      serviceAccountName: synod
      automountServiceAccountToken: false
      # No SYNOD_…_SERVICE_HOST variables: settings are variables that begin with SYNOD_.
      enableServiceLinks: false
      # 3 s before SIGTERM, stop.grace (5 s) after it, and time to spare.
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
                    app.kubernetes.io/component: learner
      containers:
        - name: learner
          image: synod
          imagePullPolicy: IfNotPresent
          args: ['learner']
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7301
            # A folder of its own below the mount point, where a file system may keep a lost+found.
            - name: SYNOD_DATA
              value: /data/synod
          envFrom:
            # The id of the cluster. The pod waits until the Job synod-init has made this.
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod
          ports:
            - name: grpc
              containerPort: 7301
            - name: members
              containerPort: 7601
            - name: http
              containerPort: 8301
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
          # A pod is ready once it does its work and the others have found its new address: only then does an update go on.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          # Clients are sent elsewhere first: the Service forgets a pod some time after it was told to end.
          lifecycle:
            preStop:
              sleep:
                seconds: 3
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
            # All pods share it, so its certificate is for the role, spiffe://CLUSTER/learner, and names no member's number.
            secretName: synod-learner-tls
            # 0440: for root and the group of the pod, which only its user is in.
            defaultMode: 288
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: ['ReadWriteOnce']
        resources:
          requests:
            storage: 8Gi
