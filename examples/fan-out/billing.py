"""Opens an account for each new user. It is a member of a Kafka consumer group, so it gets the events in order."""

import json
import sqlite3
import sys
from contextlib import closing

from confluent_kafka import Consumer, KafkaException


def open_account(database: sqlite3.Connection, user_id: str) -> None:
    # An event can come twice. The primary key makes the second time harmless.
    with database:
        is_new = database.execute("INSERT OR IGNORE INTO accounts VALUES (?)", [user_id]).rowcount == 1
    if is_new:
        print(f"billing: opened an account for user {user_id}", flush=True)


def main() -> None:
    database = sqlite3.connect("billing.db")
    database.execute("CREATE TABLE IF NOT EXISTS accounts (user_id TEXT PRIMARY KEY)")
    config = {
        "bootstrap.servers": "localhost:9092",
        "group.id": "billing",
        "auto.offset.reset": "earliest",
        # The consumer commits in the background, but only the offsets that `store_offsets` has given it.
        "enable.auto.offset.store": False,
    }
    with closing(Consumer(config)) as consumer:
        consumer.subscribe(["user.created"])
        while True:
            record = consumer.poll(1.0)
            if record is None:
                continue
            if record.error():
                raise KafkaException(record.error())
            try:
                user_id = str(json.loads(record.value() or b"")["user_id"])
            except (ValueError, KeyError, TypeError) as error:
                print(f"billing: skipped the malformed event at offset {record.offset()}: {error!r}", file=sys.stderr)
            else:
                # A failure ends the service, which starts again at this event. Going on would lose it, since a commit covers
                # all earlier offsets.
                open_account(database, user_id)
            consumer.store_offsets(record)


if __name__ == "__main__":
    main()
