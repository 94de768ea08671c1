# TLS for every connection: members, clients, people and Prometheus show certificates. They are in Secrets, which the component
# cert-manager makes; docs/kubernetes.md says how to make them without it.
#
# List this component after network-policies, scaler, console and monitoring, which it changes. Members with TLS and members without it
# cannot talk to one another: stop all of them before you add or remove it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - ctl.yaml
configMapGenerator:
  - name: synod
    behavior: merge
    literals:
      # The files of the Secrets, where each pod mounts its own. `synod ctl` reads the same variables.
      - SYNOD_TLS_CERT=/tls/tls.crt
      - SYNOD_TLS_KEY=/tls/tls.key
      - SYNOD_TLS_CA=/tls/ca.crt
patches:
  - path: acceptors.yaml
  - path: proposers.yaml
  - path: learners.yaml
  - target:
      kind: Deployment
      name: synod-scaler
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: { name: tls, mountPath: /tls, readOnly: true }
      - op: add
        path: /spec/template/spec/volumes/-
        value: { name: tls, secret: { secretName: synod-scaler-tls, defaultMode: 288 } }
      - { op: add, path: /spec/template/spec/containers/0/startupProbe/httpGet/scheme, value: HTTPS }
      - { op: add, path: /spec/template/spec/containers/0/livenessProbe/httpGet/scheme, value: HTTPS }
      - { op: add, path: /spec/template/spec/containers/0/readinessProbe/httpGet/scheme, value: HTTPS }
  - target:
      kind: Deployment
      name: synod-console
    patch: |-
      apiVersion: apps/v1
      kind: Deployment
      metadata: { name: synod-console }
      spec:
        template:
          spec:
            containers:
              - name: console
                volumeMounts: [{ name: tls, mountPath: /tls, readOnly: true }]
            volumes: [{ name: tls, secret: { secretName: synod-console-tls, defaultMode: 288 } }]
  # The kubelet checks no certificate and shows none; /livez and /readyz ask for none.
  - target:
      kind: StatefulSet
      labelSelector: app.kubernetes.io/name=synod
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/startupProbe/httpGet/scheme
        value: HTTPS
      - op: add
        path: /spec/template/spec/containers/0/livenessProbe/httpGet/scheme
        value: HTTPS
      - op: add
        path: /spec/template/spec/containers/0/readinessProbe/httpGet/scheme
        value: HTTPS
  # Pods are scraped by their IP addresses, which no certificate has. All roles have this name in theirs instead.
  - target:
      kind: PodMonitor
      name: synod
    patch: |-
      - op: add
        path: /spec/podMetricsEndpoints/0/scheme
        value: https
      - op: add
        path: /spec/podMetricsEndpoints/0/tlsConfig
        value:
          serverName: synod-metrics
          ca: { secret: { name: synod-prometheus-tls, key: ca.crt } }
          cert: { secret: { name: synod-prometheus-tls, key: tls.crt } }
          keySecret: { name: synod-prometheus-tls, key: tls.key }
  # Members reach one another at the members' ports only. The gRPC ports are for clients and people.
  - target:
      kind: NetworkPolicy
      name: (acceptor|proposer|learner)-to-acceptor-egress
    patch: |-
      - op: replace
        path: /spec/egress/0/ports/0/port
        value: 7401
  - target:
      kind: NetworkPolicy
      name: (acceptor|proposer|learner)-to-acceptor-ingress
    patch: |-
      - op: replace
        path: /spec/ingress/0/ports/0/port
        value: 7401
  - target:
      kind: NetworkPolicy
      name: (acceptor|proposer|learner)-to-proposer-egress
    patch: |-
      - op: replace
        path: /spec/egress/0/ports/0/port
        value: 7501
  - target:
      kind: NetworkPolicy
      name: (acceptor|proposer|learner)-to-proposer-ingress
    patch: |-
      - op: replace
        path: /spec/ingress/0/ports/0/port
        value: 7501
  - target:
      kind: NetworkPolicy
      name: (acceptor|proposer|learner)-to-learner-egress
    patch: |-
      - op: replace
        path: /spec/egress/0/ports/0/port
        value: 7601
  - target:
      kind: NetworkPolicy
      name: (acceptor|proposer|learner)-to-learner-ingress
    patch: |-
      - op: replace
        path: /spec/ingress/0/ports/0/port
        value: 7601
