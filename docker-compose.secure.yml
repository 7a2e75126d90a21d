# The three nodes of docker-compose.yml with TLS, passwords and ACLs. The second line copies the files with which clients connect as admin:
#
#   docker compose -f docker-compose.secure.yml up -d
#   docker compose -f docker-compose.secure.yml run --rm -T init tar -cC / secure/admin | tar -x
#   kcat -F secure/admin/librdkafka.properties -L
#
# The console is at https://localhost:9644, and on ports 9744 and 9844 of the other two nodes. Log in as admin, with the password in
# secure/admin/client.properties. The browser trusts the nodes once you import secure/admin/ca.pem.
#
# Clients in other containers of this project connect to ottla-1:19092, ottla-2:19092 or ottla-3:19092. docs/operating/security.md tells how to add
# users. The nodes' certificates are valid for a year, and each `up` renews them. docker-compose.registry.yml adds the schema registry.

x-node: &node
  image: ottla
  pull_policy: never
  restart: unless-stopped
  depends_on:
    init: {condition: service_completed_successfully}

# The variables win over the addresses in each node's server.properties.
x-environment: &environment
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@ottla-1:9093,2@ottla-2:9093,3@ottla-3:9093
  KAFKA_LISTENERS: CLIENTS://:19092,HOST://:9092,CONTROLLER://:9093,BROKERS://:9094
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:SASL_SSL,HOST:SASL_SSL,CONTROLLER:SSL,BROKERS:SSL
  # The other containers of this project can read /metrics without a login.
  KAFKA_ADMIN_LISTENERS: http://:9644
  # For volumes whose server.properties does not have this setting.
  KAFKA_CONSOLE_ACCESS: login

services:
  # Only this container sees the key of the CA and the admin's password.
  init:
    image: ottla
    pull_policy: never
    build: .
    user: root
    network_mode: none
    healthcheck: {disable: true}
    volumes: ["secure:/secure", "config-1:/secure/node-1", "config-2:/secure/node-2", "config-3:/secure/node-3"]
    command:
      - sh
      - -ec
      - |
        if [ -e /secure/ca/plan.json ]; then
          ottla secure renew --dir /secure
        else
          ottla secure init localhost:9092 localhost:9192 localhost:9292 --also-named ottla-1,ottla-2,ottla-3,schema-registry \
            --dir /secure --node-dir /etc/ottla --log-dirs /var/lib/kafka/data > /dev/null
        fi
        sed -i 's|=/secure/|=secure/|' /secure/admin/*.properties
        chown -R 1000:1000 /secure/node-*

  ottla-1:
    <<: *node
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9644:9644"]
    volumes: ["secured-data-1:/var/lib/kafka/data", "config-1:/etc/ottla:ro,nocopy"]
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://ottla-1:19092,HOST://localhost:9092,BROKERS://ottla-1:9094

  ottla-2:
    <<: *node
    ports: ["127.0.0.1:9192:9092", "127.0.0.1:9744:9644"]
    volumes: ["secured-data-2:/var/lib/kafka/data", "config-2:/etc/ottla:ro,nocopy"]
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://ottla-2:19092,HOST://localhost:9192,BROKERS://ottla-2:9094

  ottla-3:
    <<: *node
    ports: ["127.0.0.1:9292:9092", "127.0.0.1:9844:9644"]
    volumes: ["secured-data-3:/var/lib/kafka/data", "config-3:/etc/ottla:ro,nocopy"]
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://ottla-3:19092,HOST://localhost:9292,BROKERS://ottla-3:9094

volumes:
  secure:
  config-1:
  config-2:
  config-3:
  secured-data-1:
  secured-data-2:
  secured-data-3:
