"""A client program on confluent-kafka, which wraps librdkafka. It runs on 1.7 and on the newest version."""

import os
import random
import sys
import threading
import time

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


def members(bootstrap, group_id, topic):
    leaving = {}
    for command, name, *protocol in map(str.split, sys.stdin):
        if command == "join":
            leaving[name] = threading.Event()
            threading.Thread(target=read_as_member, args=(bootstrap, group_id, topic, name, *protocol, leaving[name])).start()
        else:
            leaving[name].set()
    for event in leaving.values():
        event.set()


def read_as_member(bootstrap, group_id, topic, name, protocol, leaving):
    config = {"bootstrap.servers": bootstrap, "group.id": group_id, "group.protocol": protocol}
    # On a busy machine, the default lets a few slow heartbeats add up to more than a short session.
    config["reconnect.backoff.max.ms"] = 500
    if protocol == "classic":
        config |= {"partition.assignment.strategy": "cooperative-sticky", "heartbeat.interval.ms": 300}
    consumer = Consumer(config)
    # The partitions that are assigned, and of which no record has come since.
    unread = set()

    def print_event(event, partitions):
        print_line(member=name, event=event, partitions=partitions, millis=time.time_ns() // 1_000_000)

    def on(event):
        def callback(_, changed):
            partitions = [part.partition for part in changed]
            (unread.update if event == "assigned" else unread.difference_update)(partitions)
            print_event(event, partitions)

        return callback

    consumer.subscribe([topic], on_assign=on("assigned"), on_revoke=on("revoked"), on_lost=on("lost"))
    while not leaving.is_set():
        message = consumer.poll(0.1)
        if message is not None and message.error():
            raise KafkaException(message.error())
        if message is not None and message.partition() in unread:
            unread.remove(message.partition())
            print_event("reading", [message.partition()])
    print_event("closing", [])
    consumer.close()
    print_event("left", [])


def share(bootstrap, group_id, topic, authority=None, user=None, password=None):
    # Version 1.7 has neither.
    from confluent_kafka import AcknowledgeType, ShareConsumer

    config = {"bootstrap.servers": bootstrap, "group.id": group_id, "share.acknowledgement.mode": "explicit"}
    if authority:
        config |= {"security.protocol": "SASL_SSL", "ssl.ca.location": authority, "sasl.mechanism": "SCRAM-SHA-256"}
        config |= {"sasl.username": user, "sasl.password": password}

    def print_event(event, **rows):
        print_line(event=event, micros=time.time_ns() // 1000, **rows)

    ended = input_end()
    with ShareConsumer(config) as consumer:
        consumer.subscribe([topic])
        while not ended.is_set():
            messages = list(consumer.poll(0.1))
            for message in messages:
                raise_on_failure(message.error(), message)
            if not messages:
                continue
            print_event("received", records=[(it.partition(), it.offset(), it.delivery_count(), it.value().decode()) for it in messages])
            verbs = [perform_step(message) for message in messages]
            print_event("acknowledging", records=[(it.partition(), it.offset(), verb) for it, verb in zip(messages, verbs)])
            for message, verb in zip(messages, verbs):
                consumer.acknowledge(message, AcknowledgeType[verb.upper()])
            print_event("acknowledged", results=[(where.partition, str(error or "")) for where, error in consumer.commit_sync().items()])


def perform_step(message):
    """Performs the step of this delivery, and returns the type of its acknowledgement."""
    words = message.value().decode().split()
    step = words[min(message.delivery_count(), len(words) - 1)]
    if step == "slow":
        time.sleep(0.1)
        return "accept"
    return step


def committed(bootstrap, group_id, topic, partitions):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group_id})
    requested = [TopicPartition(topic, partition) for partition in range(int(partitions))]
    for committed_offset in consumer.committed(requested, timeout=30):
        print_line(partition=committed_offset.partition, offset=committed_offset.offset, metadata=getattr(committed_offset, "metadata", None))
    consumer.close()


def transform(bootstrap, group_id, source, target, transactional_id, timeout_ms, batch):
    transactional = {"transactional.id": transactional_id, "transaction.timeout.ms": timeout_ms}
    # send_offsets_to_transaction hangs if the group's coordinator has left the cluster, until any connection closes (librdkafka #5511).
    producer = Producer({"bootstrap.servers": bootstrap, "connections.max.idle.ms": 3000, **transactional})
    producer.init_transactions()
    config = {"bootstrap.servers": bootstrap, "group.id": group_id, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    # After an abort the consumer goes back, and has to wait for the fetch that is under way.
    consumer = Consumer(config | {"heartbeat.interval.ms": 200, "session.timeout.ms": 6000, "fetch.wait.max.ms": 50, "fetch.queue.backoff.ms": 10})
    messages = []
    # Records that were read before a rebalance are read again by the partitions' next owners.
    consumer.subscribe([source], on_revoke=lambda *_: messages.clear())
    ended, dice = input_end(), random.Random(transactional_id)
    while not ended.is_set():
        message = consumer.poll(0.05)
        if message is not None and not message.error():
            messages.append(message)
        if messages and (message is None or len(messages) >= int(batch)):
            if not copy(messages, consumer, producer, target, commits=dice.randrange(5) > 0):
                for partition, offset in {it.partition(): it.offset() for it in reversed(messages)}.items():
                    consumer.seek(TopicPartition(source, partition, offset))
            messages.clear()
    consumer.close()


def copy(messages, consumer, producer, target, commits):
    """Writes the records and their offsets in one transaction. Returns true if that was committed."""
    last = {(it.topic(), it.partition()): it.offset() for it in messages}
    offsets = [TopicPartition(topic, partition, offset + 1) for (topic, partition), offset in last.items()]
    try:
        producer.begin_transaction()
        for message in messages:
            producer.produce(target, message.value(), key=message.value())
        retry(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
        if commits:
            retry(producer.commit_transaction)
            return True
        producer.flush()
    except KafkaException as failure:
        if failure.args[0].fatal():
            raise
    retry(producer.abort_transaction)
    return False


def retry(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise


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
    {"produce": produce, "consume": consume, "group": group, "members": members, "committed": committed, "transform": transform, "login": log_in, "share": share}[sys.argv[1]](*sys.argv[2:])
