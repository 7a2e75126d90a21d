# Three nodes that hold every partition three times, and go on without any one of them:
#
#   docker compose up
#   docker compose --profile monitoring up      # also Grafana at http://localhost:3000 and Prometheus at http://localhost:9090
#
# The console is at http://localhost:9644, and on ports 9744 and 9844 of the other two nodes.
# Clients on this machine connect to localhost:9092, localhost:9192 or localhost:9292, and those in other containers of this project to
# ottla-1:19092, ottla-2:19092 or ottla-3:19092. Nobody has to log in, so the ports are open to this machine only.
# docker-compose.secure.yml has TLS, passwords and ACLs. docs/operating/recovery.md explains what to do when a node is lost.
# docker-compose.registry.yml adds the schema registry.

x-node: &node
  image: ottla
  pull_policy: never
  restart: unless-stopped

x-environment: &environment
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@ottla-1:9093,2@ottla-2:9093,3@ottla-3:9093
  KAFKA_LISTENERS: PLAINTEXT://:19092,HOST://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_ADMIN_LISTENERS: http://:9644
  KAFKA_CONSOLE_ACCESS: open

services:
  ottla-1:
    <<: *node
    # Builds the image of all three, unless it is there. `up --build` builds it anew.
    build: .
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9644:9644"]
    volumes: ["data-1:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-1:19092,HOST://localhost:9092

  ottla-2:
    <<: *node
    ports: ["127.0.0.1:9192:9092", "127.0.0.1:9744:9644"]
    volumes: ["data-2:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-2:19092,HOST://localhost:9192

  ottla-3:
    <<: *node
    ports: ["127.0.0.1:9292:9092", "127.0.0.1:9844:9644"]
    volumes: ["data-3:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-3:19092,HOST://localhost:9292

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    command: [--config.file=/etc/ottla/monitoring/prometheus.yml, --storage.tsdb.path=/prometheus]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./config/monitoring/prometheus.yml:/etc/ottla/monitoring/prometheus.yml:ro
      - ./config/alerts.yml:/etc/ottla/alerts.yml:ro
      - prometheus:/prometheus

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./config/monitoring/grafana-datasource.yml:/etc/grafana/provisioning/datasources/ottla.yml:ro
      - ./config/monitoring/grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/ottla.yml:ro
      - ./config/grafana.json:/etc/grafana/dashboards/ottla.json:ro
    environment:
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/ottla.json
      # Everyone may look, and there is no admin with a default password.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      # No usage reports, update checks or plugin downloads.
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"

volumes:
  data-1:
  data-2:
  data-3:
  prometheus:
