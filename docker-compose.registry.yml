# Adds the schema registry to the nodes of docker-compose.yml or docker-compose.secure.yml:
#
#   docker compose -f docker-compose.yml -f docker-compose.registry.yml up
#
# Serializers on this machine use http://localhost:8081, or port 8181 or 8281 of the other two nodes. Those in other containers of this
# project use http://schema-registry:8081. With docker-compose.secure.yml it is https://, and they log in as Kafka's clients do.

x-node: &node
  networks:
    default: {aliases: [schema-registry]}
  environment:
    KAFKA_REGISTRY_LISTENERS: http://:8081
    KAFKA_REGISTRY_HOSTS: schema-registry

services:
  ottla-1:
    <<: *node
    ports: ["127.0.0.1:8081:8081"]

  ottla-2:
    <<: *node
    # Merged files lose the order of their services, and the first node builds the image.
    depends_on: &first
      ottla-1: {condition: service_started}
    ports: ["127.0.0.1:8181:8081"]

  ottla-3:
    <<: *node
    depends_on: *first
    ports: ["127.0.0.1:8281:8081"]
