# Members of a role on nodes of their own, and over zones as evenly as can be: a node takes one acceptor with it, a zone of three should
# take two of five. An acceptor without a node of its own waits; where there are fewer nodes than acceptors, leave this component out.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
      name: synod-acceptor
    patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: synod-acceptor
      spec:
        template:
          spec:
            topologySpreadConstraints:
              - maxSkew: 1
                topologyKey: topology.kubernetes.io/zone
                # A volume keeps its pod in its zone. With DoNotSchedule, that pod could never start again once any zone has
                # two acceptors fewer, such as a new one.
                whenUnsatisfiable: ScheduleAnyway
                nodeTaintsPolicy: Honor
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: synod
                    app.kubernetes.io/component: acceptor
            affinity:
              podAntiAffinity:
                requiredDuringSchedulingIgnoredDuringExecution:
                  - topologyKey: kubernetes.io/hostname
                    labelSelector:
                      matchLabels:
                        app.kubernetes.io/name: synod
                        app.kubernetes.io/component: acceptor
  - target:
      kind: StatefulSet
      name: synod-proposer
    patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: synod-proposer
      spec:
        template:
          spec:
            topologySpreadConstraints:
              - maxSkew: 1
                topologyKey: topology.kubernetes.io/zone
                whenUnsatisfiable: ScheduleAnyway
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: synod
                    app.kubernetes.io/component: proposer
              - maxSkew: 1
                topologyKey: kubernetes.io/hostname
                whenUnsatisfiable: ScheduleAnyway
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: synod
                    app.kubernetes.io/component: proposer
  - target:
      kind: StatefulSet
      name: synod-learner
    patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: synod-learner
      spec:
        template:
          spec:
            topologySpreadConstraints:
              - maxSkew: 1
                topologyKey: topology.kubernetes.io/zone
                whenUnsatisfiable: ScheduleAnyway
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: synod
                    app.kubernetes.io/component: learner
              - maxSkew: 1
                topologyKey: kubernetes.io/hostname
                whenUnsatisfiable: ScheduleAnyway
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: synod
                    app.kubernetes.io/component: learner
