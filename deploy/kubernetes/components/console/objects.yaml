# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: v1
kind: ServiceAccount
automountServiceAccountToken: false
metadata:
  name: synod-console
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: synod-console
  namespace: synod
  labels:
    app.kubernetes.io/part-of: synod
    app.kubernetes.io/name: synod-console
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: synod-console
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: synod
        app.kubernetes.io/name: synod-console
    spec:
      serviceAccountName: synod-console
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      tolerations:
        - effect: NoExecute
          key: node.kubernetes.io/unreachable
          operator: Exists
          tolerationSeconds: 10
        - effect: NoExecute
          key: node.kubernetes.io/not-ready
          operator: Exists
          tolerationSeconds: 10
      terminationGracePeriodSeconds: 10
      containers:
        - name: console
          image: synod:0.4.0-dev
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - console
          env:
            - name: SYNOD_LISTEN
              value: 0.0.0.0:7701
            - name: SYNOD_HTTP_INSECURE
              value: "true"
            - name: SYNOD_ALLOW
              value: none
            - name: SYNOD_TOKEN
              valueFrom:
                secretKeyRef:
                  name: synod-console
                  key: SYNOD_TOKEN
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
          startupProbe:
            httpGet:
              path: /healthz
              port: http
              scheme: HTTP
            initialDelaySeconds: 5
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
              scheme: HTTP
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
              cpu: "1"
              memory: 512Mi
          volumeMounts:
            - name: tls
              mountPath: /tls
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: synod-console-tls
            defaultMode: 288
