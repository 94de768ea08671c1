# Generated from deploy/helm/synod by `npm run manifests`. Do not edit.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: NetworkPolicy
      name: ctl-egress
    patch: |
      - op: add
        path: /spec/egress/0/ports/-
        value:
          port: 2379
          protocol: TCP
  - target:
      kind: NetworkPolicy
      name: ctl-ingress
    patch: |
      - op: add
        path: /spec/ingress/0/ports/-
        value:
          port: 2379
          protocol: TCP
  - target:
      kind: NetworkPolicy
      name: console-egress
    patch: |
      - op: add
        path: /spec/egress/0/ports/-
        value:
          port: 2379
          protocol: TCP
  - target:
      kind: NetworkPolicy
      name: console-ingress
    patch: |
      - op: add
        path: /spec/ingress/0/ports/-
        value:
          port: 2379
          protocol: TCP
  - target:
      kind: NetworkPolicy
      name: client-to-learner-ingress
    patch: |
      - op: add
        path: /spec/ingress/0/ports/-
        value:
          port: 2379
          protocol: TCP
  - target:
      kind: NetworkPolicy
      name: client-egress
    patch: |
      - op: add
        path: /spec/egress/0/ports/-
        value:
          port: 2379
          protocol: TCP
  - target:
      kind: Service
      name: synod-read
    patch: |
      - op: add
        path: /spec/ports/-
        value:
          name: etcd
          port: 2379
          targetPort: etcd
  - target:
      kind: Deployment
      name: synod-console
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: STORE_SERVICE
          value: synod-read
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: SYNOD_ENDPOINT
          value: $(STORE_SERVICE).$(POD_NAMESPACE):2379
  - target:
      kind: Deployment
      name: synod-ctl
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: STORE_SERVICE
          value: synod-read
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: SYNOD_ENDPOINT
          value: $(STORE_SERVICE).$(POD_NAMESPACE):2379
  - target:
      kind: StatefulSet
      name: synod-learner
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: SYNOD_ETCD_LISTEN
          value: 0.0.0.0:2379
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: POD_SERVICE
          value: synod-learners
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value:
          name: SYNOD_ETCD_URL
          value: $(POD_NAME).$(POD_SERVICE).$(POD_NAMESPACE).svc.cluster.local:2379
      - op: add
        path: /spec/template/spec/containers/0/ports/-
        value:
          name: etcd
          containerPort: 2379
