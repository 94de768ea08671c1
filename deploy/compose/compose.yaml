# Synod on one machine in containers, with TLS, the console, Prometheus and Grafana. For Docker 26 or later:
#
#   deploy/compose/up.sh                                                  # starts all, and prints how to connect
#   docker compose --file deploy/compose/compose.yaml run --rm ctl propose hello
#   docker compose --file deploy/compose/compose.yaml up --detach backup  # keeps a backup, in a volume or at $SYNOD_TO
#   docker compose --file deploy/compose/compose.yaml down                # with --volumes: and forget the cluster and its keys
#
# Ports are those of npm start, on this machine alone. Grafana is at http://127.0.0.1:3000.
# The console is at http://127.0.0.1:7701; its log has the token to sign in with.
# Prometheus and Grafana read files of this checkout as other users. If your umask is stricter than 022, run chmod -R a+rX deploy first.
name: synod

x-role: &role
  image: synod:0.4.0-dev
  # Not after exit code 78 alone, which compose cannot tell from others: five tries, then look at the log.
  restart: on-failure:5
  stop_grace_period: 15s
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  mem_limit: 1g
  pids_limit: 200
  logging: &logging
    driver: json-file
    options: { max-size: 20m, max-file: '3' }

x-node: &node
  NODE_OPTIONS: --disable-proto=delete --max-old-space-size=320
  UV_THREADPOOL_SIZE: '8'

x-stored: &stored
  <<: *node
  SYNOD_DATA: /data/synod

# Each container sees one folder of what synodctl init has made: its own, with its key and its settings.
x-own: &own
  type: volume
  source: init
  target: /member
  read_only: true

# synodctl keeps temporary files here. A tmpfs would count against mem_limit, and `backup verify` restores a whole cluster.
x-tmp: &tmp
  type: volume
  target: /tmp

x-member: &member
  <<: *role
  working_dir: /member
  # Variables in `environment` win over that file.
  entrypoint: [node, --env-file=member.env, /synod/bin/synod.mjs]
  environment: *node
  depends_on:
    keys: { condition: service_completed_successfully }

# Health pages ask for no certificate.
x-health: &health
  interval: 5s
  timeout: 5s
  start_period: 60s

x-acceptor-health: &acceptor-health
  <<: *health
  test:
    - CMD
    - node
    - -e
    - "require('https').get({ host: '127.0.0.1', port: 8101, path: '/readyz', rejectUnauthorized: false }, ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1))"

x-proposer-health: &proposer-health
  <<: *health
  test:
    - CMD
    - node
    - -e
    - "require('https').get({ host: '127.0.0.1', port: 8201, path: '/readyz', rejectUnauthorized: false }, ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1))"

x-learner-health: &learner-health
  <<: *health
  test:
    - CMD
    - node
    - -e
    - "require('https').get({ host: '127.0.0.1', port: 8301, path: '/readyz', rejectUnauthorized: false }, ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1))"

services:
  # Draws the id of the cluster and makes the certificates. At later starts, it renews those that have less than 120 days left.
  keys:
    <<: *role
    # Once for all: builds of one tag side by side may end with "already exists".
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    restart: 'no'
    command:
      - ctl
      - init
      - --dir=/data/cluster
      - --name=compose
      # Only for data that exists, from an earlier release or a restore: its id.
      - --cluster=${SYNOD_CLUSTER:-}
      - --acceptors=1-3=acceptor-*:7101
      - --proposers=1-2=proposer-*:7201
      - --learners=1-3=learner-*:7301
      - --hosts=127.0.0.1,localhost
      - --no-wait
    volumes: ['init:/data']

  # Binds that id to the first disks, once.
  init:
    <<: *role
    restart: 'no'
    command: [ctl, init, --dir=/data/cluster]
    depends_on:
      keys: { condition: service_completed_successfully }
    tmpfs: [/tmp]
    volumes: ['init:/data']

  acceptor-1:
    <<: *member
    command: [acceptor]
    environment: { <<: *stored, SYNOD_JOURNAL_BYTES_MAX: 1GiB }
    healthcheck: *acceptor-health
    ports: ['127.0.0.1:7101:7101', '127.0.0.1:8101:8101']
    volumes:
      - { <<: *own, volume: { subpath: cluster/acceptor-1, nocopy: true } }
      - acceptor-1:/data

  acceptor-2:
    <<: *member
    command: [acceptor]
    environment: { <<: *stored, SYNOD_JOURNAL_BYTES_MAX: 1GiB }
    healthcheck: *acceptor-health
    ports: ['127.0.0.1:7102:7101', '127.0.0.1:8102:8101']
    volumes:
      - { <<: *own, volume: { subpath: cluster/acceptor-2, nocopy: true } }
      - acceptor-2:/data

  acceptor-3:
    <<: *member
    command: [acceptor]
    environment: { <<: *stored, SYNOD_JOURNAL_BYTES_MAX: 1GiB }
    healthcheck: *acceptor-health
    ports: ['127.0.0.1:7103:7101', '127.0.0.1:8103:8101']
    volumes:
      - { <<: *own, volume: { subpath: cluster/acceptor-3, nocopy: true } }
      - acceptor-3:/data

  proposer-1:
    <<: *member
    command: [proposer]
    healthcheck: *proposer-health
    ports: ['127.0.0.1:7201:7201', '127.0.0.1:8201:8201']
    volumes:
      - { <<: *own, volume: { subpath: cluster/proposer-1, nocopy: true } }

  proposer-2:
    <<: *member
    command: [proposer]
    healthcheck: *proposer-health
    ports: ['127.0.0.1:7202:7201', '127.0.0.1:8202:8201']
    volumes:
      - { <<: *own, volume: { subpath: cluster/proposer-2, nocopy: true } }

  learner-1:
    <<: *member
    command: [learner]
    environment: { <<: *stored, SYNOD_ETCD_URL: '127.0.0.1:2379' }
    healthcheck: *learner-health
    ports: ['127.0.0.1:7301:7301', '127.0.0.1:8301:8301', '127.0.0.1:2379:2379']
    volumes:
      - { <<: *own, volume: { subpath: cluster/learner-1, nocopy: true } }
      - learner-1:/data

  learner-2:
    <<: *member
    command: [learner]
    environment: { <<: *stored, SYNOD_ETCD_URL: '127.0.0.1:22379' }
    healthcheck: *learner-health
    ports: ['127.0.0.1:7302:7301', '127.0.0.1:8302:8301', '127.0.0.1:22379:2379']
    volumes:
      - { <<: *own, volume: { subpath: cluster/learner-2, nocopy: true } }
      - learner-2:/data

  learner-3:
    <<: *member
    command: [learner]
    environment: { <<: *stored, SYNOD_ETCD_URL: '127.0.0.1:32379' }
    healthcheck: *learner-health
    ports: ['127.0.0.1:7303:7301', '127.0.0.1:8303:8301', '127.0.0.1:32379:2379']
    volumes:
      - { <<: *own, volume: { subpath: cluster/learner-3, nocopy: true } }
      - learner-3:/data

  # synodctl, as an operator.
  ctl:
    <<: *member
    profiles: [tools]
    restart: 'no'
    entrypoint: [node, --env-file=member.env, /synod/bin/synodctl.mjs]
    command: [status]
    volumes:
      - { <<: *own, volume: { subpath: cluster/operator, nocopy: true } }
      - *tmp

  # In the volume `backup`, it helps against mistakes, and not against a lost machine or `down --volumes`. For S3, export SYNOD_TO and
  # the variables below. To encrypt, mount a key and set SYNOD_KEY_FILE.
  backup:
    <<: *member
    profiles: [backup]
    command: [backup]
    environment:
      <<: *node
      SYNOD_TO: ${SYNOD_TO:-/data/backup}
      AWS_ENDPOINT_URL:
      AWS_S3_ADDRESSING_STYLE:
      AWS_REGION:
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
    volumes:
      - { <<: *own, volume: { subpath: cluster/operator, nocopy: true } }
      - backup:/data
      - *tmp

  console:
    <<: *member
    command: [console]
    # Its port is published on loopback only.
    environment: { <<: *node, SYNOD_LISTEN: '0.0.0.0:7701', SYNOD_HTTP_INSECURE: 'true', SYNOD_ALLOW: none }
    healthcheck:
      <<: *health
      test:
        - CMD
        - node
        - -e
        - "fetch('http://127.0.0.1:7701/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"
    ports: ['127.0.0.1:7701:7701']
    volumes:
      - { <<: *own, volume: { subpath: cluster/console, nocopy: true } }

  prometheus:
    image: prom/prometheus:v3.5.0
    # The group that may read its key.
    group_add: ['10001']
    depends_on:
      keys: { condition: service_completed_successfully }
    restart: on-failure:5
    read_only: true
    cap_drop: [ALL]
    security_opt: ['no-new-privileges:true']
    logging: *logging
    command:
      [--config.file=/etc/prometheus/prometheus.yaml, --storage.tsdb.path=/prometheus, --storage.tsdb.retention.time=7d]
    ports: ['127.0.0.1:9090:9090']
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ../monitoring/prometheus/rules:/etc/prometheus/rules:ro
      - prometheus:/prometheus
      - { <<: *own, volume: { subpath: cluster/prometheus, nocopy: true } }

  grafana:
    image: grafana/grafana:12.1.1
    restart: on-failure:5
    read_only: true
    cap_drop: [ALL]
    security_opt: ['no-new-privileges:true']
    logging: *logging
    depends_on: [prometheus]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: 'true'
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_DISABLE_LOGIN_FORM: 'true'
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/synod/synod-cluster.json
      GF_ANALYTICS_REPORTING_ENABLED: 'false'
      GF_ANALYTICS_CHECK_FOR_UPDATES: 'false'
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: 'false'
      GF_PLUGINS_PREINSTALL_DISABLED: 'true'
      GF_LOG_MODE: console
    ports: ['127.0.0.1:3000:3000']
    tmpfs: [/tmp]
    volumes:
      - grafana:/var/lib/grafana
      - ../monitoring/grafana/dashboards:/var/lib/grafana/dashboards/synod:ro
      - ../monitoring/grafana/provisioning/datasources:/etc/grafana/provisioning/datasources:ro
      - ../monitoring/grafana/provisioning/dashboards:/etc/grafana/provisioning/dashboards:ro

volumes:
  # The record of the cluster, its authority and all keys.
  init:
  acceptor-1:
  acceptor-2:
  acceptor-3:
  learner-1:
  learner-2:
  learner-3:
  backup:
  prometheus:
  grafana:
