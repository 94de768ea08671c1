# No role is bound to it: the console never calls the API server.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: synod-console
automountServiceAccountToken: false
---
# It has no Service, because people reach it by port-forward.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-console
  labels:
    app.kubernetes.io/name: synod-console
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-console
  template:
    metadata:
      labels:
        app.kubernetes.io/name: synod-console
    spec:
      serviceAccountName: synod-console
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile:
          type: RuntimeDefault
      # It has no state, and it is needed most when a node is gone.
      tolerations:
        - { key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10 }
        - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10 }
      containers:
        - name: console
          image: synod
          imagePullPolicy: IfNotPresent
          args: ['console']
          env:
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7701
            # Only probes call the pod's address. People come through kubectl port-forward, which encrypts the way.
            - name: SYNOD_HTTP_INSECURE
              value: 'true'
            - name: SYNOD_ALLOW
              value: none
            - name: SYNOD_TOKEN
              valueFrom:
                secretKeyRef:
                  name: synod-console
                  key: SYNOD_TOKEN
            # NAME:PASSWORD, for a store that has authentication.
            - name: SYNOD_USER
              valueFrom:
                secretKeyRef:
                  name: synod-console
                  key: SYNOD_USER
                  optional: true
            - name: NODE_OPTIONS
              value: --disable-proto=delete --max-old-space-size=320
          envFrom:
            - configMapRef:
                name: synod
          ports:
            - name: http
              containerPort: 7701
          # No probe depends on the cluster.
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            initialDelaySeconds: 5
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 3
          resources:
            requests:
              cpu: 20m
              memory: 128Mi
            limits:
              cpu: '1'
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ['ALL']
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: synod-console-tls
            defaultMode: 288
