# Synod on one machine in containers, with the console, Prometheus and Grafana. For Docker (`docker compose`) or podman (`podman compose`):
#
#   docker compose --file deploy/compose/compose.yaml up --build --detach
#   docker compose --file deploy/compose/compose.yaml exec proposer-1 synod ctl propose hello
#   docker compose --file deploy/compose/compose.yaml exec proposer-1 synod ctl status
#   docker compose --file deploy/compose/compose.yaml down                # with --volumes: and forget all that was chosen
#
# Ports are those of npm start, on this machine alone: synodctl outside of it finds the cluster, too. Grafana is at http://127.0.0.1:3000.
# The console is at http://127.0.0.1:7701; its log has the token to sign in with.
# Prometheus and Grafana read files of this checkout as other users. If your umask is stricter than 022, run chmod -R a+rX deploy first.
name: synod

x-role: &role
  image: synod:0.1.0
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

x-settings: &settings
  SYNOD_CLUSTER: compose
  SYNOD_ACCEPTORS: 1=acceptor-1:7101,2=acceptor-2:7101,3=acceptor-3:7101
  SYNOD_PROPOSERS: 1=proposer-1:7201,2=proposer-2:7201
  SYNOD_LEARNERS: 1=learner-1:7301,2=learner-2:7301
  SYNOD_ENDPOINTS: acceptor=acceptor-1:7101,acceptor=acceptor-2:7101,acceptor=acceptor-3:7101,proposer=proposer-1:7201,proposer=proposer-2:7201,learner=learner-1:7301,learner=learner-2:7301
  NODE_OPTIONS: --disable-proto=delete --max-old-space-size=320
  UV_THREADPOOL_SIZE: '8'

x-acceptor: &acceptor
  <<: *settings
  SYNOD_LISTEN: 0.0.0.0:7101
  SYNOD_DATA: /data/synod
  SYNOD_JOURNAL_BYTES_MAX: 1GiB

x-acceptor-health: &acceptor-health
  test:
    [
      'CMD',
      'node',
      '-e',
      "fetch('http://127.0.0.1:8101/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))",
    ]
  interval: 5s
  timeout: 5s
  start_period: 60s

x-proposer: &proposer
  <<: *settings
  SYNOD_LISTEN: 0.0.0.0:7201

x-proposer-health: &proposer-health
  test:
    [
      'CMD',
      'node',
      '-e',
      "fetch('http://127.0.0.1:8201/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))",
    ]
  interval: 5s
  timeout: 5s
  start_period: 60s

x-learner: &learner
  <<: *settings
  SYNOD_LISTEN: 0.0.0.0:7301
  SYNOD_DATA: /data/synod
  SYNOD_ETCD_LISTEN: 0.0.0.0:2379

x-learner-health: &learner-health
  test:
    [
      'CMD',
      'node',
      '-e',
      "fetch('http://127.0.0.1:8301/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))",
    ]
  interval: 5s
  timeout: 5s
  start_period: 60s

services:
  acceptor-1:
    <<: *role
    # Once for all: builds of one tag side by side may end with "already exists".
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    command: [acceptor]
    environment: { <<: *acceptor, SYNOD_ID: '1' }
    healthcheck: *acceptor-health
    ports: ['127.0.0.1:7101:7101', '127.0.0.1:8101:8101']
    volumes: ['acceptor-1:/data']

  acceptor-2:
    <<: *role
    command: [acceptor]
    environment: { <<: *acceptor, SYNOD_ID: '2' }
    healthcheck: *acceptor-health
    ports: ['127.0.0.1:7102:7101', '127.0.0.1:8102:8101']
    volumes: ['acceptor-2:/data']

  acceptor-3:
    <<: *role
    command: [acceptor]
    environment: { <<: *acceptor, SYNOD_ID: '3' }
    healthcheck: *acceptor-health
    ports: ['127.0.0.1:7103:7101', '127.0.0.1:8103:8101']
    volumes: ['acceptor-3:/data']

  proposer-1:
    <<: *role
    command: [proposer]
    environment: { <<: *proposer, SYNOD_ID: '1' }
    healthcheck: *proposer-health
    ports: ['127.0.0.1:7201:7201', '127.0.0.1:8201:8201']

  proposer-2:
    <<: *role
    command: [proposer]
    environment: { <<: *proposer, SYNOD_ID: '2' }
    healthcheck: *proposer-health
    ports: ['127.0.0.1:7202:7201', '127.0.0.1:8202:8201']

  learner-1:
    <<: *role
    command: [learner]
    environment: { <<: *learner, SYNOD_ID: '1', SYNOD_ETCD_URL: '127.0.0.1:2379' }
    healthcheck: *learner-health
    ports: ['127.0.0.1:7301:7301', '127.0.0.1:8301:8301', '127.0.0.1:2379:2379']
    volumes: ['learner-1:/data']

  learner-2:
    <<: *role
    command: [learner]
    environment: { <<: *learner, SYNOD_ID: '2', SYNOD_ETCD_URL: '127.0.0.1:22379' }
    healthcheck: *learner-health
    ports: ['127.0.0.1:7302:7301', '127.0.0.1:8302:8301', '127.0.0.1:22379:2379']
    volumes: ['learner-2:/data']

  console:
    <<: *role
    command: [console]
    environment: { <<: *settings, SYNOD_LISTEN: '0.0.0.0:7701', SYNOD_ALLOW: none, SYNOD_ENDPOINT: 'learner-1:2379' }
    healthcheck:
      test:
        [
          'CMD',
          'node',
          '-e',
          "fetch('http://127.0.0.1:7701/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))",
        ]
      interval: 5s
      timeout: 5s
      start_period: 60s
    ports: ['127.0.0.1:7701:7701']

  prometheus:
    image: prom/prometheus:v3.5.0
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
  acceptor-1:
  acceptor-2:
  acceptor-3:
  learner-1:
  learner-2:
  prometheus:
  grafana:
