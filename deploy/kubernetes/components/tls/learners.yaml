apiVersion: v1
kind: Service
metadata:
  name: synod-learners
spec:
  ports:
    - port: 7301
      appProtocol: https
    - name: members
      port: 7601
      targetPort: members
---
apiVersion: v1
kind: Service
metadata:
  name: synod-read
spec:
  ports:
    - port: 7301
      appProtocol: https
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: synod-learner
  annotations:
    # The component etcd looks for this.
    synod/tls: 'true'
spec:
  template:
    spec:
      containers:
        - name: learner
          ports:
            - name: members
              containerPort: 7601
          volumeMounts:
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
