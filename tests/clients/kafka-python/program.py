"""A client program on kafka-python, which is written in pure Python. It runs on 2.0.2 and on the newest version."""

import itertools
import sys
import time

from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import KafkaConnectionError, NodeNotReadyError

try:
    from kafka.net.sasl.oauth import AbstractTokenProvider
except ImportError:  # 2.0.2
    from kafka.oauth import AbstractTokenProvider

from lines import input_end, logins, pairs, print_line, print_record, records, values


def produce(bootstrap, *topics):
    written = list(records())
    for topic, codec in pairs(topics).items():
        compression = None if codec == "none" else codec
        producer = KafkaProducer(bootstrap_servers=bootstrap, acks="all", compression_type=compression, linger_ms=5)
        sent = [
            producer.send(topic, value, key, headers, partition=0, timestamp_ms=timestamp)
            for key, value, headers, timestamp in written
        ]
        for answer in sent:
            answer.get(timeout=30)
        producer.close()


def consume(bootstrap, *topics):
    consumer = KafkaConsumer(bootstrap_servers=bootstrap, enable_auto_commit=False, auto_offset_reset="earliest")
    left = {topic: int(count) for topic, count in pairs(topics).items()}
    consumer.assign([TopicPartition(topic, 0) for topic in left])
    while any(left.values()):
        for batch in consumer.poll(timeout_ms=1000).values():
            for record in batch[: left[batch[0].topic]]:
                left[record.topic] -= 1
                print_record(record.topic, record.key, record.value, record.headers, record.timestamp)
    consumer.close()


class RebalancePrinter(ConsumerRebalanceListener):
    """Prints the partitions that are assigned to a member and revoked from it."""

    def __init__(self, member):
        self.member = member

    def on_partitions_assigned(self, assigned):
        self.print_event("assigned", assigned)

    def on_partitions_revoked(self, revoked):
        self.print_event("revoked", revoked)

    def print_event(self, event, changed):
        print_line(member=self.member, event=event, partitions=[part.partition for part in changed])


def group(bootstrap, group_id, topic, member, instance_id=None):
    static = {"group_instance_id": instance_id} if instance_id else {}  # 2.0.2 does not have this option
    consumer = KafkaConsumer(
        bootstrap_servers=bootstrap,
        group_id=group_id,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        # Members learn of a rebalance from a heartbeat; with this interval a test does not wait three seconds for it.
        heartbeat_interval_ms=200,
        session_timeout_ms=20000,
        **static,
    )
    consumer.subscribe([topic], listener=RebalancePrinter(member))
    ended = input_end()
    # Version 3 drops a join that completes between two polls, and joins again. If a static leader does that, its group rebalances.
    timeouts = itertools.chain([3000] if instance_id else [], itertools.repeat(100))
    while not ended.is_set():
        for part, batch in retrying(consumer.poll, timeout_ms=next(timeouts), max_records=1).items():
            for record in batch:
                print_line(member=member, event="record", partition=part.partition, offset=record.offset)
                # The offset to commit is that of the next record to read.
                retrying(consumer.commit, {part: with_metadata(record.offset + 1, f"read by {member}")})
                print_line(member=member, event="committed", partition=part.partition, offset=record.offset + 1)
    print_line(member=member, event="leaving")
    consumer.close()


def retrying(call, *arguments, **options):
    """Repeats a call for which the library has asked a dead broker.

    If the search for the coordinator meets one, version 3 refreshes its metadata, and raises the error if that meets one too.
    """
    while True:
        try:
            return call(*arguments, **options)
        except (KafkaConnectionError, NodeNotReadyError) as error:
            print(f"retrying after {error!r}", file=sys.stderr)
            time.sleep(0.1)


def committed(bootstrap, group_id, topic, partitions):
    consumer = KafkaConsumer(bootstrap_servers=bootstrap, group_id=group_id)
    for partition in range(int(partitions)):
        committed_offset = consumer.committed(TopicPartition(topic, partition), metadata=True)
        print_line(partition=partition, offset=committed_offset.offset, metadata=committed_offset.metadata)
    consumer.close()


def with_metadata(offset, metadata):
    if "leader_epoch" in OffsetAndMetadata._fields:
        return OffsetAndMetadata(offset, metadata, -1)
    return OffsetAndMetadata(offset, metadata)


def log_in(topic):
    for login in logins():
        producer = KafkaProducer(
            bootstrap_servers=login.bootstrap,
            security_protocol="SASL_SSL" if login.authority else "SASL_PLAINTEXT",
            ssl_cafile=login.authority,
            sasl_mechanism=login.mechanism,
            sasl_plain_username=login.user,
            sasl_plain_password=login.password,
            sasl_oauth_token_provider=FixedToken(login.token),
        )
        for value in values(login):
            producer.send(topic, value).get(timeout=30)
        producer.close()


class FixedToken(AbstractTokenProvider):
    """Provides a token that was issued beforehand."""

    def __init__(self, text):
        self.text = text

    def token(self):
        return self.text


if __name__ == "__main__":
    {"produce": produce, "consume": consume, "group": group, "committed": committed, "login": log_in}[sys.argv[1]](*sys.argv[2:])
