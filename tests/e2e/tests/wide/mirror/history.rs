//! The records and groups of a source, which is one node of Apache Kafka or of Ottla, and the checks of their copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::process::Command;
use std::thread;

use bytes::Bytes;
use e2e::{EAGER_TOPIC, Group, Sample, config, fetch_all, produce, read_messages, samples};
use ottla_base::{Offset, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::{Batch, BatchBuilder, Compression};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use rdkafka::{Message as _, TopicPartitionList};
use testkit::wait::{self, TIMEOUT};
use testkit::{Client, ClientProgram, Kcat, OttlaCli, requests};

use super::logs;

/// The topics, with their numbers of partitions.
const TOPICS: [(&str, i32); 6] =
    [("codecs", 1), ("compacted", 1), ("payments", 1), ("trimmed", 2), ("collisions", 1), ("clicks", CLICKS)];

/// The number of partitions of the topic that the groups read.
const CLICKS: i32 = 3;

const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

/// The number of producer ids that a broker takes from the controller at a time.
const PRODUCER_ID_BLOCK: i64 = 1000;

/// A member that prints two offsets and stops. The rdkafka crate cannot do that: it consumes records while it closes.
const READ_TWO: &str = "
import sys, confluent_kafka
it = confluent_kafka.Consumer({'bootstrap.servers': sys.argv[1], 'group.id': sys.argv[2], 'auto.offset.reset': 'earliest'})
it.subscribe(['backlog'])
print([it.poll(30).offset() for _ in range(2)])
it.close()";

/// Fills the `source`, which must have [`e2e::EAGER_CLEANER`]. Each of `programs` leaves a group that has records to read.
pub(crate) fn write(source: &str, programs: &[ClientProgram]) {
    let mut client = Client::connect(source.parse().expect("one address")).expect("the source listens");
    for (topic, partitions) in TOPICS {
        // The records have old timestamps.
        let settings: &[_] = if topic == "compacted" { &EAGER_TOPIC } else { &[("retention.ms", "-1")] };
        requests::make_topic(&mut client, topic, partitions, settings);
    }
    at_once(CODECS, |codec| {
        deliver(source, "codecs", &[("compression.codec", codec), ("enable.idempotence", "true")], &samples());
    });
    write_compacted(source, &mut client);
    transact(source, "payments");
    write_trimmed(source, &mut client);
    write_collisions(&mut client);
    write_clicks(&mut client);
    programs.iter().for_each(|program| assert_group_reads(*program, source, 0..2));
    write_clicks(&mut client);
    // A mirror that takes the offset 0 for a missing one makes this group skip everything (KAFKA-10048).
    commit(source, "at-zero", "codecs", (0, 0));
}

/// Writes the topic of [`assert_groups_stop_midway`].
pub(crate) fn write_backlog(source: &str) {
    let mut client = Client::connect(source.parse().expect("one address")).expect("the source listens");
    requests::make_topic(&mut client, "backlog", 1, &[("retention.ms", "-1")]);
    append(&mut client, "backlog", 0, plain_batch(100));
}

/// Leaves gaps within batches and between them, and tombstones.
fn write_compacted(source: &str, client: &mut Client) {
    // Kafka does not compact its active segment, so the last batch has only keys of its own.
    let key = |number: i64| if number % 10 == 3 || number >= 90 { number } else { number % 3 };
    let sample = |number: i64| Sample {
        key: Some(key(number).to_string().into()),
        value: (number % 11 != 0).then(|| number.to_string().repeat(50).into()),
        headers: Vec::new(),
        timestamp: Some(1_700_000_000_000 + number),
    };
    let settings = [("compression.codec", "lz4"), ("enable.idempotence", "true"), ("batch.num.messages", "7")];
    deliver(source, "compacted", &settings, &Vec::from_iter((0..100).map(sample)));
    let keys = BTreeSet::from_iter((0..100).map(key)).len();
    wait::until("the source has compacted", || fetch_all(client, "compacted").filter(|left| left.len() == keys));
}

/// Partition 0 begins inside a batch, and partition 1 is empty at an offset above 0.
fn write_trimmed(source: &str, client: &mut Client) {
    for (partition, before) in [(0, "15"), (1, "end")] {
        (0..3).for_each(|_| append(client, "trimmed", partition, plain_batch(10)));
        let command = format!("topic delete-records trimmed --partition {partition} --before {before} --yes");
        OttlaCli::new(source).run(&Vec::from_iter(command.split(' ')), b"").expect("the records are deleted");
    }
}

/// Writes the first batch of each producer id that three new brokers give out first.
fn write_collisions(client: &mut Client) {
    for producer_id in (0..3).flat_map(|block| (0..12).map(move |id| ProducerId(block * PRODUCER_ID_BLOCK + id))) {
        let mut batch = BatchBuilder::default().producer(producer_id, ProducerEpoch(0), 0);
        batch.append(Timestamp(1), None, Some(b"mirrored"));
        append(client, "collisions", 0, batch.build().bytes());
    }
}

fn write_clicks(client: &mut Client) {
    (0..CLICKS).for_each(|partition| append(client, "clicks", partition, plain_batch(2)));
}

/// Commits an offset for a `group` without members.
pub(super) fn commit(cluster: &str, group: &str, topic: &str, (partition, offset): (i32, i64)) {
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset(topic, partition, rdkafka::Offset::Offset(offset)).expect("an offset");
    member_of(cluster, group).commit(&offsets, CommitMode::Sync).expect("the offset is committed");
}

fn member_of(cluster: &str, group: &str) -> BaseConsumer {
    let settings = [("group.id", group), ("enable.auto.commit", "false"), ("auto.offset.reset", "latest")];
    config(cluster, &settings).create().expect("a consumer")
}

/// Asserts that `copy` has every record of `source` at its offset, in the same batch. It must not be promoted yet.
pub(crate) fn assert_same_batches(source: &str, copy: &str) {
    // Each cluster compacts for itself, which changes batches.
    for (topic, partition) in partitions().filter(|(topic, _)| *topic != "compacted") {
        let bytes = |cluster| {
            let (log_start, batches) = logs::batches(cluster, topic, partition);
            (log_start, Vec::from_iter(batches.iter().map(Batch::bytes)))
        };
        assert!(bytes(copy) == bytes(source), "{topic}-{partition} differs");
    }
    let codec = |batch: &Batch| batch.header().attributes.compression().expect("a known codec");
    assert_eq!(BTreeSet::from_iter(logs::batches(copy, "codecs", 0).1.iter().map(codec)).len(), CODECS.len());
    assert_eq!([0, 1].map(|partition| logs::batches(copy, "trimmed", partition).0), [Offset(15), Offset(30)]);
}

/// Asserts that consumers read the same records at the same offsets from both clusters.
pub(crate) fn assert_same_records(source: &str, copy: &str) {
    let reads = partitions().flat_map(|partition| [(partition, "read_committed"), (partition, "read_uncommitted")]);
    at_once(reads, |((topic, partition), isolation_level)| {
        let read = |cluster| logs::records(cluster, topic, partition, isolation_level);
        assert_eq!(read(copy), read(source), "{topic}-{partition}, {isolation_level}");
    });
    assert_eq!(logs::values(copy, "payments", "read_committed"), ["first", "last"]);
    assert_eq!(logs::values(copy, "payments", "read_uncommitted"), ["first", "aborted", "last"]);
}

/// Asserts that each group reads exactly the records that it has not read in the source.
pub(crate) fn assert_groups_resume(copy: &str, programs: &[ClientProgram]) {
    for program in programs {
        let committed = program.run(&["committed", copy, program.name(), "clicks", &CLICKS.to_string()], b"");
        let committed = committed.expect("the group has offsets");
        assert_eq!(committed.matches("read by member").count(), CLICKS as usize, "{committed}");
        assert_group_reads(*program, copy, 2..4);
    }
    let member = member_of(copy, "at-zero");
    member.subscribe(&["codecs"]).expect("it subscribes");
    assert_eq!(read_messages(&member, 1, |message| message.offset()), [0]);
}

/// Asserts that librdkafka's automatic commits skip nothing when a consumer stops after it has prefetched the marker of the
/// promotion. That is a race in the client, so several groups try.
pub(crate) fn assert_groups_stop_midway(copy: &str) {
    let marker = logs::batches(copy, "backlog", 0).1.pop().expect("a batch");
    assert_eq!(marker.header().record_count, 0, "consumers get the marker's record");

    at_once(0..4, |number| {
        let group = &format!("midway-{number}");
        let read_with = |program| run_python(program, READ_TWO, &[copy, group]);
        let kcat = Kcat::new(copy).with(["auto.offset.reset=earliest"]);
        let read_with_kcat = || kcat.run_text(&["-G", group, "-e", "-c", "2", "-f", "%o ", "backlog"], b"");

        assert_eq!(read_with(ClientProgram::ConfluentKafka), "[0, 1]");
        assert_eq!(read_with_kcat().expect("kcat reads"), "2 3 ");
        assert_eq!(read_with(ClientProgram::ConfluentKafkaOfDebian), "[4, 5]");
        assert_eq!(read_with_kcat().expect("kcat reads"), "6 7 ");
    });
}

/// Runs `script` with the library of `program`, and returns its output.
pub(super) fn run_python(program: ClientProgram, script: &str, arguments: &[&str]) -> String {
    let mut python = Command::new(program.interpreter().expect("the library is installed"));
    let output = python.args(["-c", script]).args(arguments).output().expect("Python runs");
    assert!(output.status.success(), "{}: {}", program.name(), String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Asserts that the group of `program` reads these `offsets` of each partition, once.
fn assert_group_reads(program: ClientProgram, cluster: &str, offsets: Range<i64>) {
    let mut group = Group::new(program, cluster, program.name(), "clicks");
    group.join("member");
    group.wait_until_committed(&BTreeMap::from_iter((0..CLICKS).map(|partition| (partition, offsets.end))));
    group.leave_all();
    let mut read = group.read();
    read.sort_unstable();
    let expected = (0..CLICKS).flat_map(|partition| offsets.clone().map(move |offset| (partition, offset)));
    assert_eq!(read, Vec::from_iter(expected), "{}", program.name());
}

/// Asserts that new producers lose nothing in the promoted `copy`, although mirrored batches have their ids and sequences.
pub(crate) fn assert_new_producers_lose_nothing(copy: &str) {
    let mut expected = logs::values(copy, "collisions", "read_committed");
    let mirrored_count = expected.len();
    deliver(copy, "collisions", &[("enable.idempotence", "true")], &[record("idempotent")]);
    transact(copy, "collisions");
    expected.extend(["idempotent", "first", "last"].map(str::to_owned));
    // The last marker follows the response to the commit.
    let mut read = Vec::new();
    wait::for_up_to(TIMEOUT, || {
        read = logs::values(copy, "collisions", "read_committed");
        (read == expected).then_some(())
    });
    assert_eq!(read, expected);

    let (_, batches) = logs::batches(copy, "collisions", 0);
    let with_data = batches.iter().map(Batch::header).filter(|it| it.record_count > 0 && !it.attributes.is_control());
    let producer_ids = Vec::from_iter(with_data.map(|header| header.producer_id));
    let (mirrored, new) = producer_ids.split_at(mirrored_count);
    assert!(new.iter().all(|producer_id| mirrored.contains(producer_id)), "{new:?} do not collide");
}

/// Commits `first`, aborts `aborted` and commits `last`.
fn transact(cluster: &str, topic: &str) {
    let producer = transactional_producer(cluster);
    for value in ["first", "aborted", "last"] {
        begin_with(&producer, topic, value);
        let ended = match value {
            "aborted" => producer.abort_transaction(TIMEOUT),
            _ => producer.commit_transaction(TIMEOUT),
        };
        ended.expect("the transaction ends");
    }
}

/// A producer that has no transaction yet.
pub(super) fn transactional_producer(cluster: &str) -> BaseProducer {
    let producer: BaseProducer = config(cluster, &[("transactional.id", "shop")]).create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("it gets an id");
    producer
}

/// Begins a transaction, and writes `value` in it.
pub(super) fn begin_with(producer: &BaseProducer, topic: &str, value: &str) {
    producer.begin_transaction().expect("a transaction begins");
    let record = BaseRecord::<str, str>::to(topic).partition(0).payload(value);
    producer.send(record).map_err(|(error, _)| error).expect("the record is queued");
    producer.flush(TIMEOUT).expect("the record is sent");
}

/// A record without a key.
pub(super) fn record(value: &str) -> Sample {
    Sample { key: None, value: Some(value.into()), headers: Vec::new(), timestamp: None }
}

fn partitions() -> impl Iterator<Item = (&'static str, i32)> {
    TOPICS.into_iter().flat_map(|(topic, count)| (0..count).map(move |partition| (topic, partition)))
}

/// Runs `work` on each item in a thread of its own, because a new client of librdkafka idles for half a second.
pub(super) fn at_once<T: Send>(items: impl IntoIterator<Item = T>, work: impl Fn(T) + Sync) {
    let work = &work;
    thread::scope(|scope| {
        for item in items {
            scope.spawn(move || work(item));
        }
    });
}

fn plain_batch(records: usize) -> Bytes {
    requests::batch(Compression::None, vec![b"value".as_slice(); records])
}

fn deliver(cluster: &str, topic: &str, settings: &[(&str, &str)], samples: &[Sample]) {
    for delivery in produce(cluster, topic, 0, settings, samples) {
        delivery.expect("every record is delivered");
    }
}

/// Writes exactly this `batch`, which a client library would not promise.
fn append(client: &mut Client, topic: &str, partition: i32, batch: Bytes) {
    let request = requests::produce(topic, partition, batch, -1);
    // Kafka names a leader shortly before that accepts records.
    wait::until("the batch is appended", || {
        let response = client.call(requests::PRODUCE_VERSION, &request).expect("Produce gets a response");
        (response.responses[0].partition_responses[0].error_code == 0).then_some(())
    });
}
