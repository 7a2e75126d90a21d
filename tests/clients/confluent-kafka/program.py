"""A client program on confluent-kafka, which wraps librdkafka. It runs on 1.7 and on the newest version."""

import os
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition

from lines import input_end, logins, pairs, print_line, print_record, records, values


def produce(bootstrap, *topics):
    written = list(records())
    for topic, codec in pairs(topics).items():
        producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "compression.type": codec})
        for key, value, headers, timestamp in written:
            producer.produce(
                topic, value, key, partition=0, headers=headers, timestamp=timestamp, on_delivery=raise_on_failure
            )
            producer.poll(0)
        if producer.flush(30):
            sys.exit("some records were not acknowledged within 30 s")


def raise_on_failure(error, _message):
    if error is not None:
        raise KafkaException(error)


def consume(bootstrap, *topics):
    # librdkafka demands a group id even where partitions are assigned by hand.
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "none", "enable.auto.commit": False})
    left = {topic: int(count) for topic, count in pairs(topics).items()}
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in left])
    while any(left.values()):
        for message in consumer.consume(num_messages=500, timeout=1):
            if message.error():
                raise KafkaException(message.error())
            if left[message.topic()] == 0:
                continue
            left[message.topic()] -= 1
            _kind, timestamp = message.timestamp()
            print_record(message.topic(), message.key(), message.value(), message.headers() or [], timestamp)
    consumer.close()
    # 1.7 releases None once too often for each header without a value, so Python would abort during a normal exit.
    os._exit(0)


def group(bootstrap, group_id, topic, member, instance_id=None):
    config = {
        "bootstrap.servers": bootstrap,
        "group.id": group_id,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        # Members learn of a rebalance from a heartbeat; with this interval a test does not wait three seconds for it.
        "heartbeat.interval.ms": 200,
        "session.timeout.ms": 20000,
    }
    if instance_id:
        config["group.instance.id"] = instance_id
    consumer = Consumer(config)

    def print_event(event):
        return lambda _, changed: print_line(member=member, event=event, partitions=[part.partition for part in changed])

    consumer.subscribe([topic], on_assign=print_event("assigned"), on_revoke=print_event("revoked"))
    ended = input_end()
    while not ended.is_set():
        message = consumer.poll(0.1)
        if message is None:
            continue
        if message.error():
            raise KafkaException(message.error())
        partition, offset = message.partition(), message.offset()
        print_line(member=member, event="record", partition=partition, offset=offset)
        # The offset to commit is that of the next record to read.
        next_offset = with_metadata(topic, partition, offset + 1, f"read by {member}")
        for answer in consumer.commit(offsets=[next_offset], asynchronous=False):
            if answer.error:
                raise KafkaException(answer.error)
        print_line(member=member, event="committed", partition=partition, offset=offset + 1)
    print_line(member=member, event="leaving")
    consumer.close()


def committed(bootstrap, group_id, topic, partitions):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group_id})
    requested = [TopicPartition(topic, partition) for partition in range(int(partitions))]
    for committed_offset in consumer.committed(requested, timeout=30):
        print_line(partition=committed_offset.partition, offset=committed_offset.offset, metadata=getattr(committed_offset, "metadata", None))
    consumer.close()


def with_metadata(topic, partition, offset, metadata):
    try:
        return TopicPartition(topic, partition, offset, metadata)
    except TypeError:  # versions before 2.0.2 have no metadata
        return TopicPartition(topic, partition, offset)


def log_in(topic):
    for login in logins():
        config = {"bootstrap.servers": login.bootstrap, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": login.mechanism}
        if login.authority:
            config |= {"security.protocol": "SASL_SSL", "ssl.ca.location": login.authority}
        if login.mechanism == "OAUTHBEARER":
            config |= {
                "sasl.oauthbearer.method": "oidc",
                "sasl.oauthbearer.token.endpoint.url": login.endpoint,
                "sasl.oauthbearer.client.id": login.user,
                "sasl.oauthbearer.client.secret": login.password,
            }
        else:
            config |= {"sasl.username": login.user, "sasl.password": login.password}
        producer = Producer(config)
        for value in values(login):
            producer.produce(topic, value, on_delivery=raise_on_failure)
            if producer.flush(30):
                sys.exit("a record was not acknowledged within 30 s")


if __name__ == "__main__":
    {"produce": produce, "consume": consume, "group": group, "committed": committed, "login": log_in}[sys.argv[1]](*sys.argv[2:])
