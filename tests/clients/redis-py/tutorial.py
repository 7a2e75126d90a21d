"""A publisher and a worker for each protocol, with the calls and options that introductions to event-driven systems show.

Only the address may differ from those: a timeout or a protocol version set here would hide what their readers meet.

    redis-publish | redis-work | kafka-publish | kafka-work   HOST:PORT
"""

import json
import sys
from typing import Any

import redis
from confluent_kafka import Consumer, KafkaError, Message, Producer


def say(line: str) -> None:
    print(line, flush=True)


def connect(address: str) -> redis.Redis:
    # redis-py reconnects without a word, so the test learns of it from the interpreter.
    sys.addaudithook(lambda event, _: say("connecting") if event == "socket.connect" else None)
    host, port = address.split(":")
    return redis.Redis(host=host, port=int(port))


def redis_publish(address: str) -> None:
    event_id = connect(address).xadd(
        "user.created", {"user_id": "42", "email": "user@example.com", "timestamp": "2026-05-15T09:00:00Z"}
    )
    say(f"added {event_id!r}")


def redis_work(address: str) -> None:
    client = connect(address)
    try:
        client.xgroup_create("user.created", "email-service", id="0", mkstream=True)
    except redis.exceptions.ResponseError as error:
        say(f"no new group: {error}")
    while True:
        reply: Any = client.xreadgroup(
            groupname="email-service", consumername="worker-1", streams={"user.created": ">"}, count=10, block=5000
        )
        if not reply:
            say("idle")
        for _, entries in reply or []:
            for entry_id, fields in entries:
                acknowledged = client.xack("user.created", "email-service", entry_id)
                say(f"user {fields[b'user_id'].decode()} at {fields[b'email'].decode()}, acknowledged {acknowledged}")


def kafka_publish(address: str) -> None:
    def report(error: KafkaError | None, record: Message) -> None:
        say(f"failed: {error}" if error else f"delivered to {record.topic()} partition {record.partition()}")

    producer = Producer({"bootstrap.servers": address, "acks": "all", "enable.idempotence": True})
    value = json.dumps({"user_id": 43, "email": "other@example.com"})
    producer.produce(topic="user.created", key=b"43", value=value.encode(), callback=report)
    producer.flush()


def kafka_work(address: str) -> None:
    consumer: Any = Consumer(
        {"bootstrap.servers": address, "group.id": "email-service", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    )
    consumer.subscribe(["user.created"])
    while True:
        record = consumer.poll(timeout=1.0)
        if record is None:
            continue
        if record.error():
            say(f"failed: {record.error()}")
            continue
        event = json.loads(record.value())
        consumer.commit(record)
        say(f"user {event['user_id']} at {event['email']}")


if __name__ == "__main__":
    commands = {"redis-publish": redis_publish, "redis-work": redis_work, "kafka-publish": kafka_publish, "kafka-work": kafka_work}
    commands[sys.argv[1]](sys.argv[2])
