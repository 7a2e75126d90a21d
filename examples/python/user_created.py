"""The event `user.created` gains a field. The schema registry accepts that only if old events stay readable."""

import json
import sys
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.serialization import MessageField, SerializationContext

TOPIC = "user.created"
VALUE = SerializationContext(TOPIC, MessageField.VALUE)


def user_created(*new_fields: dict[str, str]) -> str:
    fields = [{"name": "user_id", "type": "long"}, {"name": "email", "type": "string"}, *new_fields]
    return json.dumps({"type": "record", "name": "UserCreated", "fields": fields})


FIRST = user_created()
WITH_PLAN = user_created({"name": "plan", "type": "string", "default": "free"})
WITH_COUNTRY = user_created({"name": "country", "type": "string"})


def publish(bootstrap: str, registry: SchemaRegistryClient, schema: str, event: dict[str, Any]) -> None:
    # The serializer registers the schema under the subject `user.created-value`, and puts its id before the event.
    value = AvroSerializer(registry, schema)(event, VALUE)
    producer = Producer({"bootstrap.servers": bootstrap})
    producer.produce(TOPIC, value, partition=0)
    producer.flush()


def print_events(bootstrap: str, registry: SchemaRegistryClient, schema: str) -> None:
    # The deserializer fetches the schema of each event by its id, and converts the event to `schema`.
    deserialize = AvroDeserializer(registry, schema)
    with Consumer({"bootstrap.servers": bootstrap, "group.id": "billing", "enable.partition.eof": True}) as consumer:
        consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
        while True:
            if (record := consumer.poll(1.0)) is None:
                continue
            if (error := record.error()) is None:
                print(json.dumps(deserialize(record.value(), VALUE)))
            elif error.code() == KafkaError._PARTITION_EOF:
                return
            else:
                raise KafkaException(error)


def main(bootstrap: str = "localhost:9092", registry_url: str = "http://localhost:8081") -> None:
    registry = SchemaRegistryClient({"url": registry_url})
    publish(bootstrap, registry, FIRST, {"user_id": 42, "email": "user@example.com"})
    publish(bootstrap, registry, WITH_PLAN, {"user_id": 43, "email": "new@example.com", "plan": "pro"})
    print_events(bootstrap, registry, WITH_PLAN)
    try:
        publish(bootstrap, registry, WITH_COUNTRY, {"user_id": 44, "email": "third@example.com", "country": "CH"})
    except SchemaRegistryError as error:
        print(f"rejected: {error.error_message}")


if __name__ == "__main__":
    main(*sys.argv[1:])
