"""The loop that the services share: read an order's event, decide, publish the next event, and only then move on."""

import json
import sqlite3
import sys
from collections.abc import Callable
from contextlib import closing
from dataclasses import asdict, dataclass, replace

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

BOOTSTRAP, TOPIC = "localhost:9092", "orders"


@dataclass(frozen=True)
class Event:
    type: str
    order_id: str
    quantity: int

    def __post_init__(self) -> None:
        if not (isinstance(self.type, str) and isinstance(self.order_id, str) and self.quantity in range(1, 1000)):
            raise ValueError(f"invalid {self}")


# A step changes its service's database, and returns the type of the next event. A crash repeats the step, so for the same order it
# must change nothing more, and return the same type.
Step = Callable[[sqlite3.Connection, Event], str]


def publish(producer: Producer, event: Event) -> None:
    """Returns when the event is on disk. The key keeps the events of an order in one partition, and so in order."""
    results: list[KafkaError | None] = []
    value = json.dumps(asdict(event))
    producer.produce(TOPIC, value, event.order_id, on_delivery=lambda error, _: results.append(error))
    producer.flush()
    if results != [None]:
        raise KafkaException(*results)


def serve(name: str, schema: str, steps: dict[str, Step]) -> None:
    """Runs the step for each event's type. A failure ends the service, which starts again at that event."""
    database = sqlite3.connect(f"{name}.db")
    database.executescript(schema)
    # With its default partitioner, librdkafka would send a key to another partition than Java's producer and `ottla produce` do.
    producer = Producer({"bootstrap.servers": BOOTSTRAP, "enable.idempotence": True, "partitioner": "murmur2_random"})
    config = {
        "bootstrap.servers": BOOTSTRAP,
        "group.id": name,
        "auto.offset.reset": "earliest",
        # The consumer commits in the background, but only the offsets that `store_offsets` has given it.
        "enable.auto.offset.store": False,
    }
    with closing(Consumer(config)) as consumer:
        consumer.subscribe([TOPIC])
        while True:
            record = consumer.poll(1.0)
            if record is None:
                continue
            if record.error():
                raise KafkaException(record.error())
            try:
                fields = json.loads(record.value() or b"")
                event = Event(fields["type"], fields["order_id"], fields["quantity"])
            except (ValueError, KeyError, TypeError) as error:
                print(f"{name}: skipped the malformed event {record.value()!r}: {error!r}", file=sys.stderr)
            else:
                if step := steps.get(event.type):
                    with database:
                        outcome = step(database, event)
                    publish(producer, replace(event, type=outcome))
            consumer.store_offsets(record)
