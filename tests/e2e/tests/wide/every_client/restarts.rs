//! Committed offsets and their metadata survive a stop and a kill of the broker.

use std::collections::BTreeMap;

use e2e::{Group, Sample, consumer, produce};
use rdkafka::consumer::Consumer as _;
use rdkafka::{Offset, TopicPartitionList};
use serde_json::Value;
use testkit::{Broker, ClientProgram, requests, wait};

const PARTITIONS: i32 = 3;
const RECORDS: i64 = 4;

fn write(broker: &Broker, topic: &str) {
    let record = Sample { key: None, value: Some(b"work".to_vec()), headers: Vec::new(), timestamp: None };
    let records = vec![record; usize::try_from(RECORDS).expect("not negative")];
    for partition in 0..PARTITIONS {
        for delivery in produce(&broker.bootstrap(), topic, partition, &[], &records) {
            delivery.expect("every record is delivered");
        }
    }
}

/// The committed offset and metadata of each partition.
type Commits = BTreeMap<i32, (i64, Option<String>)>;

/// The commits that `member` has made after `rounds` calls of `write`.
fn commits(program: ClientProgram, rounds: i64, member: &str) -> Commits {
    let metadata = program.has_metadata().then(|| format!("read by {member}"));
    (0..PARTITIONS).map(|partition| (partition, (rounds * RECORDS, metadata.clone()))).collect()
}

/// Fetches the committed offsets with the same client program.
fn fetched_by_program(program: ClientProgram, broker: &Broker, group: &str, topic: &str) -> Commits {
    let partitions = PARTITIONS.to_string();
    let lines = program.run(&["committed", &broker.bootstrap(), group, topic, &partitions], b"").expect("it looks");
    let parse = |line: &str| {
        let fetched: Value = serde_json::from_str(line).expect("a line of JSON");
        let partition = fetched["partition"].as_i64().and_then(|number| i32::try_from(number).ok());
        let offset = fetched["offset"].as_i64().expect("an offset");
        (partition.expect("a partition"), (offset, fetched["metadata"].as_str().map(str::to_owned)))
    };
    lines.lines().map(parse).collect()
}

/// Fetches the committed offsets with librdkafka, which shows missing metadata as an empty string. confluent-kafka includes the terminating
/// zero of the C string in the metadata that it commits.
fn fetched_by_rdkafka(broker: &Broker, group: &str, topic: &str) -> Commits {
    let consumer = consumer(&broker.bootstrap(), topic, 0, Offset::Beginning, &[("group.id", group)]);
    let mut requested = TopicPartitionList::new();
    requested.add_partition_range(topic, 0, PARTITIONS - 1);
    let fetched = consumer.committed_offsets(requested, wait::TIMEOUT).expect("committed offsets");
    let commit = |element: &rdkafka::topic_partition_list::TopicPartitionListElem<'_>| {
        let offset = element.offset().to_raw().expect("an offset");
        let metadata = element.metadata().trim_end_matches('\0');
        (element.partition(), (offset, Some(metadata.to_owned()).filter(|metadata| !metadata.is_empty())))
    };
    fetched.elements().iter().map(commit).collect()
}

#[track_caller]
fn assert_committed(program: ClientProgram, broker: &Broker, group: &Group, topic: &str, expected: &Commits) {
    assert_eq!(fetched_by_rdkafka(broker, group.name(), topic), *expected);
    assert_eq!(fetched_by_program(program, broker, group.name(), topic), *expected);
}

fn ends(rounds: i64) -> BTreeMap<i32, i64> {
    (0..PARTITIONS).map(|partition| (partition, rounds * RECORDS)).collect()
}

fn committed_offsets_survive_every_restart(program: ClientProgram) {
    let mut broker = Broker::start_default().expect("the broker starts");
    let topic = "orders";
    requests::make_topic(&mut broker.client().expect("it listens"), topic, PARTITIONS, &[]);
    write(&broker, topic);
    let mut group = Group::new(program, &broker.bootstrap(), "billing", topic);
    group.join("first");
    group.wait_until_committed(&ends(1));
    group.leave("first");

    broker.stop().expect("it stops");
    broker.start().expect("it starts again");
    assert_committed(program, &broker, &group, topic, &commits(program, 1, "first"));

    // The next member resumes at the committed offsets.
    write(&broker, topic);
    group.join("second");
    group.wait_until_committed(&ends(2));
    assert_eq!(i64::try_from(group.read().len()), Ok(2 * RECORDS * i64::from(PARTITIONS)), "no record is read again");
    broker.kill().expect("it is killed");
    group.crash("second");
    broker.start().expect("it starts again");
    assert_committed(program, &broker, &group, topic, &commits(program, 2, "second"));
}

with_every_client!(committed_offsets_survive_every_restart);
