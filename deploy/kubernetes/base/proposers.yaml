# Proposers take proposals and lead logs. They keep nothing; `kubectl scale` adds and removes them.
apiVersion: v1
kind: Service
metadata:
  name: synod-proposers
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  # Gives every pod a name of its own, and lists all of them.
  clusterIP: None
  # Roles must meet before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
  ports:
    - name: grpc
      port: 7201
      targetPort: grpc
      appProtocol: https
    - name: members
      port: 7501
      targetPort: members
    - name: http
      port: 8201
      targetPort: http
---
apiVersion: v1
kind: Service
metadata:
  name: synod-propose
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  # For clients: any proposer that is ready.
  selector:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
  ports:
    - name: grpc
      port: 7201
      targetPort: grpc
      appProtocol: https
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: synod-proposer
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  # One at a time. `minAvailable: 1` would hold a node for ever where only one is left.
  maxUnavailable: 1
  # One that cannot become ready is no reason to keep its node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: proposer
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod-proposer
  labels:
    app.kubernetes.io/name: synod
    app.kubernetes.io/component: proposer
spec:
  replicas: 2
  serviceName: synod-proposers
  # Ids begin at 1, and so do ordinals: synod-proposer-1 is proposer 1.
  ordinals:
    start: 1
  # After a power cut nobody waits for a neighbour that is not ready.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod
      app.kubernetes.io/component: proposer
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod
        app.kubernetes.io/component: proposer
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
                    app.kubernetes.io/component: proposer
      containers:
        - name: proposer
          image: synod
          imagePullPolicy: IfNotPresent
          args: ['proposer']
          env:
            - name: SYNOD_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7201
          envFrom:
            # The id of the cluster. The pod waits until the Job synod-init has made this.
            - secretRef:
                name: synod-cluster
            - configMapRef:
                name: synod
          ports:
            - name: grpc
              containerPort: 7201
            - name: members
              containerPort: 7501
            - name: http
              containerPort: 8201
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
            # The whole folder: a file that is mounted by itself (subPath) would never be renewed.
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            # All pods share it, so its certificate is for the role, spiffe://CLUSTER/proposer, and names no member's number.
            secretName: synod-proposer-tls
            # 0440: for root and the group of the pod, which only its user is in.
            defaultMode: 288
