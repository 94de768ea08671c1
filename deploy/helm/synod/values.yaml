# Sizes and durations are written as in settings: 20Gi, 20GiB or 20GB, and 5m, 1h30m or `2 hours`.
#
# As a dependency of another chart, this one also takes `enabled` for its `condition`, and these values of `global`: imageRegistry, which
# replaces the registry in image.repository; imagePullSecrets; and defaultStorageClass or storageClass, for claims that name none.
# The storageClass `auto` asks for the cluster's default in spite of these.

# How the names of all objects begin. Default: the release's name, and the chart's alias if it has one. Another one is another cluster.
instance: ''

image:
  repository: synod
  # Default: the chart's version. TAG@sha256:… pins a digest.
  tag: ''
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

cluster:
  # How the id of a new cluster begins.
  name: synod
  # Only for data that exists without its record, from an earlier release or a restore: its id.
  id: ''

acceptors:
  # 3 to 7. The scaler adds and removes members to match.
  replicas: 3
  # How many acceptors founded the cluster. Never change it: set it only for data that was founded or restored with another number.
  founders: 3
  # Kubernetes cannot change the size and class of claims later. A third of the size is the limit of the journal.
  storage: 3Gi
  storageClass: ''
  # A pod with an empty claim becomes a member after this time. Until then, the right volume can still be brought back.
  replaceAfter: 5m
  resources: {}

proposers:
  replicas: 2
  resources: {}

learners:
  # Empty: as many as the acceptors need to keep trimming while one learner is down. That is 3 for three acceptors, 4 for five and 5 for seven,
  # and at least 4 with a witness.
  replicas:
  storage: 8Gi
  storageClass: ''
  resources: {}
  # Further groups of learners, by name, such as `blue: { firstId: 101 }`. They need store.services. The ids of a group count up from
  # firstId, which must never change, so leave room to grow. A group may have its own replicas, storage, storageClass and resources.
  groups: {}
  # Your own state machines: a ConfigMap with the files of a module, and the one of them that exports `machines`. For a new version,
  # name another ConfigMap, and the learners are restarted one at a time (docs/use/state-machines.md).
  machines:
    configMap: ''
    file: index.mjs

# Of each member, unless its role says otherwise. The heap follows the limit of memory. The limit of processor time is more than
# Node's threads take, because a throttled member looks like a slow peer.
resources:
  requests: { cpu: 500m, memory: 512Mi }
  limits: { cpu: '4', memory: 2Gi }

# Variables for all pods, such as SYNOD_STORE_QUOTA: 4GiB (docs/reference/settings.md).
settings: {}

# For all pods.
pods:
  # The id of their user and group. `auto` leaves both to the cluster, as OpenShift requires.
  user: 10001
  labels: {}
  annotations: {}

placement:
  # Prefer an even spread of each role over zones.
  zones: true
  # For two sites and a witness: the zone that gets only acceptors (docs/run/zones.md).
  witnessZone: ''
  # Never put two acceptors on one node. An acceptor without a node of its own waits.
  nodePerAcceptor: false
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''

network:
  domain: cluster.local
  # For pods that have IPv6 only.
  ipv6: false

tls:
  # init: the chart's Job makes an authority and the certificates, and a CronJob renews them.
  # cert-manager: it does both. Choose it before the first install.
  # own: you create the Secrets that the notes list, each with ca.crt, tls.crt and tls.key (docs/run/security.md).
  source: init
  # For cert-manager: an issuer of yours, such as { kind: Issuer, name: vault }. Whoever can use it can act as a member.
  # Default: an authority for this cluster alone.
  issuerRef: {}
  # Further DNS names and IP addresses for the certificates of all members.
  hosts: []

# etcd's API, at port 2379.
store:
  enabled: true
  # How many stores get a port. Each further one (`synodctl store create`) is served 10 ports higher.
  count: 1
  # Gives each store the Service synod-store-NAME, which follows it from group to group. The scaler then gets the right to change the
  # Services of this namespace, and the learners' certificate names all of them.
  services: false

console:
  enabled: true
  # Lets everybody who has its token change keys, leaders and acceptors.
  operator: false

# Changes the members to match acceptors.replicas and learners.replicas, and holds an acceptor's pod while the others need it.
scaler:
  enabled: true
  # Replace an acceptor whose local volume went with its node. It takes a ClusterRole, and the right to delete acceptors' claims.
  deleteClaims: true

# For the Prometheus operator, and a Grafana that takes dashboards from ConfigMaps with the label grafana_dashboard.
monitoring:
  enabled: false
  alerts: true
  dashboards: true
  # By which your Prometheus selects PodMonitors and rules.
  labels: {}

backup:
  enabled: false
  # Where it is kept: s3://BUCKET/PREFIX, or else the name of a claim that you have made.
  to: ''
  claim: ''
  # A Secret of yours with variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  secret: ''
  # A Secret of yours with the file backup.key, from `openssl rand -hex 32`. Keep a copy elsewhere: nothing can be restored without it.
  keySecret: synod-backup-key
  # Variables, such as AWS_REGION, AWS_ENDPOINT_URL or SYNOD_KEEP.
  settings: {}
  # For an S3 server with a private CA: a ConfigMap of yours with the file ca.crt.
  caConfigMap: ''
  # By which a cloud gives the right to the bucket, in place of credentials.
  serviceAccountAnnotations: {}

# Block all traffic of Synod's pods but what they need. A client's pod then needs the label synod-client: "true".
#
# Pods that are not Synod's are selected by expressions, because kustomize adds a copy's labels to every `matchLabels`.
networkPolicies:
  enabled: false
  # Also block that of all other pods in the namespace.
  wholeNamespace: false
  # Who may read metrics.
  prometheus:
    - namespaceSelector: {}
      podSelector:
        matchExpressions: [{ key: app.kubernetes.io/name, operator: In, values: [prometheus] }]
  # Who answers DNS. The address is that of a cache on the node, where there is one.
  dns:
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: kube-system }
      podSelector:
        matchExpressions: [{ key: k8s-app, operator: In, values: [kube-dns] }]
    - ipBlock: { cidr: 169.254.20.10/32 }
  # Egress rules. A policy knows no names, so these allow any address: add yours as `to`.
  apiServer:
    - ports: [{ protocol: TCP, port: 443 }, { protocol: TCP, port: 6443 }]
  s3:
    - ports: [{ protocol: TCP, port: 443 }]
