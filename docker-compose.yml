# Three nodes that hold every partition three times, and go on without any one of them:
#
#   docker compose up
#
# Clients on this machine connect to localhost:9092, localhost:9192 or localhost:9292, and those in other containers of this project to
# ottla-1:19092, ottla-2:19092 or ottla-3:19092. Nobody has to log in, so the ports are open to this machine only.
# docker-compose.secure.yml has TLS, passwords and ACLs. docs/operating/recovery.md explains what to do when a node is lost.

x-node: &node
  image: ottla
  pull_policy: never
  restart: unless-stopped

x-environment: &environment
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@ottla-1:9093,2@ottla-2:9093,3@ottla-3:9093
  KAFKA_LISTENERS: PLAINTEXT://:19092,HOST://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT

services:
  ottla-1:
    <<: *node
    # Builds the image of all three, unless it is there. `up --build` builds it anew.
    build: .
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data-1:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-1:19092,HOST://localhost:9092

  ottla-2:
    <<: *node
    ports: ["127.0.0.1:9192:9092"]
    volumes: ["data-2:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-2:19092,HOST://localhost:9192

  ottla-3:
    <<: *node
    ports: ["127.0.0.1:9292:9092"]
    volumes: ["data-3:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://ottla-3:19092,HOST://localhost:9292

volumes:
  data-1:
  data-2:
  data-3:
