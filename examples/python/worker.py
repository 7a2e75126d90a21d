"""Sends a welcome e-mail for each job of the queue `email`, ten at a time."""

import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import AcknowledgeType, KafkaException, Message, ShareConsumer

CONCURRENCY = 10
SEND_MS = int(os.environ.get("SEND_MS", "0"))


def send_welcome_email(user_id: int, email: str) -> None:
    """Call your mail service here. A job can be delivered twice, so pass it `user_id` as an idempotency key."""
    if "@" not in email:
        raise ValueError(f"cannot send to {email}")
    time.sleep(SEND_MS / 1000)
    sys.stdout.write(f"welcomed user {user_id} at {email}\n")
    sys.stdout.flush()


def process(job: Message) -> AcknowledgeType:
    try:
        user = json.loads(job.value() or b"")
        send_welcome_email(user["userId"], user["email"])
        return AcknowledgeType.ACCEPT
    except Exception as error:
        sys.stderr.write(f"attempt {job.delivery_count()} failed: {error}\n")
        # The queue delivers the job again after its backoff, or moves it to the dead letters after the last attempt.
        return AcknowledgeType.RELEASE


def main(bootstrap: str = "localhost:9092") -> None:
    config = {
        "bootstrap.servers": bootstrap,
        "group.id": "email",
        "share.acknowledgement.mode": "explicit",
        # This client cannot renew locks, so it takes only the jobs that it can start at once.
        "max.poll.records": CONCURRENCY,
    }
    with ShareConsumer(config) as consumer, ThreadPoolExecutor(CONCURRENCY) as threads:
        consumer.subscribe(["email"])
        while True:
            try:
                jobs = list(consumer.poll(1.0))
                for job, outcome in zip(jobs, threads.map(process, jobs)):
                    consumer.acknowledge(job, outcome)
                consumer.commit_sync()
            except KafkaException as error:
                if error.args[0].fatal():
                    raise
                # A job whose acknowledgement is lost comes again when its lock ends.
                sys.stderr.write(f"{error}\n")
                time.sleep(1)


if __name__ == "__main__":
    main(*sys.argv[1:])
