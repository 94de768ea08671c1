# Learners serve clients of etcd at port 2379 (docs/use/etcd.md). List this component after network-policies and console, which it changes.
#
# Each further store (`synodctl store create`) is served 10 ports higher: add those ports in the same places.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations:
  - references.yaml
patches:
  - target:
      kind: StatefulSet
      name: synod-learner
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: SYNOD_ETCD_LISTEN, value: '0.0.0.0:2379' }
      - op: add
        path: /spec/template/spec/containers/0/ports/-
        value: { name: etcd, containerPort: 2379 }
      # The address in the list of members. Clients check it against the certificate, which has the names of the pods.
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: POD_SERVICE, value: synod-learners }
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: SYNOD_ETCD_URL, value: '$(POD_NAME).$(POD_SERVICE).$(POD_NAMESPACE).svc.cluster.local:2379' }
  - target:
      kind: Service
      name: synod-read
    patch: |-
      - op: add
        path: /spec/ports/-
        value: { name: etcd, port: 2379, targetPort: etcd }
  # With the namespace, as the certificates of learners have that name.
  - target:
      kind: Deployment
      name: synod-console
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: STORE_SERVICE, value: synod-read }
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: SYNOD_ENDPOINT, value: '$(STORE_SERVICE).$(POD_NAMESPACE):2379' }
  # Also for `synod ctl kv` and the console.
  - target:
      kind: NetworkPolicy
      name: client-to-learner-ingress|ctl-ingress|console-ingress
    patch: |-
      - op: add
        path: /spec/ingress/0/ports/-
        value: { protocol: TCP, port: 2379 }
  - target:
      kind: NetworkPolicy
      name: client-egress|ctl-egress|console-egress
    patch: |-
      - op: add
        path: /spec/egress/0/ports/-
        value: { protocol: TCP, port: 2379 }
