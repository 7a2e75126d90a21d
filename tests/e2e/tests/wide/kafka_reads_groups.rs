//! Kafka's tools work with Ottla's groups: the group tool lists, describes, resets and deletes them, and the log dumper decodes their
//! records on disk, and those of transactions.

use std::path::Path;
use std::time::Duration;

use e2e::{config, log_files, produce, samples};
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::{GroupId, OffsetCommitRequest};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::producer::{BaseProducer, Producer as _};
use rdkafka::{Offset, TopicPartitionList};
use serde_json::Value;
use testkit::{Broker, KafkaTools, Launcher, OttlaCli, requests, wait};

const GROUPS: &str = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand";
const OFFSETS_TOPIC: &str = "__consumer_offsets";
const TOPIC: &str = "orders";

/// Kafka's tool for groups, for one broker.
struct GroupTool<'a> {
    tools: &'a KafkaTools,
    bootstrap: &'a str,
}

impl GroupTool<'_> {
    /// Runs the tool, and splits each line of its output into words.
    fn run(&self, arguments: &[&str]) -> Vec<Vec<String>> {
        let server = ["--bootstrap-server", self.bootstrap];
        let printed = self.tools.run_class(GROUPS, &[&server, arguments].concat(), b"").expect("it succeeds");
        printed.lines().map(|line| line.split_whitespace().map(str::to_owned).collect()).collect()
    }

    /// Runs the tool, and returns the only line that begins with the words `beginning`.
    fn line(&self, arguments: &[&str], beginning: &[&str]) -> Vec<String> {
        let lines = self.run(arguments);
        let mut found = lines.iter().filter(|line| line.iter().take(beginning.len()).eq(beginning.iter()));
        let line = found.next().unwrap_or_else(|| panic!("{beginning:?} is not in {lines:?}"));
        assert_eq!(found.next(), None, "one line");
        line.clone()
    }
}

/// Commits an offset with metadata, as a client that is not a member.
fn commit(bootstrap: &str, group: &str, offset: i64, metadata: &str) {
    let consumer: BaseConsumer = config(bootstrap, &[("group.id", group)]).create().expect("a consumer");
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset(TOPIC, 0, Offset::Offset(offset)).expect("an offset");
    offsets.find_partition(TOPIC, 0).expect("it was added").set_metadata(metadata);
    consumer.commit(&offsets, CommitMode::Sync).expect("committed");
}

/// A static member that has its assignment.
fn member(bootstrap: &str, group: &str) -> BaseConsumer {
    reader(bootstrap, TOPIC, &[("group.id", group), ("group.instance.id", "desk-1"), ("client.id", "desk")])
}

/// A member with these settings that has the one partition of `subscription`.
fn reader(bootstrap: &str, subscription: &str, settings: &[(&str, &str)]) -> BaseConsumer {
    let consumer: BaseConsumer = config(bootstrap, settings).create().expect("a consumer");
    consumer.subscribe(&[subscription]).expect("it subscribes");
    wait::until("the member has its partition", || {
        // Polled records and errors do not matter here.
        let _ = consumer.poll(Duration::from_millis(20));
        (consumer.assignment().expect("its assignment").count() == 1).then_some(())
    });
    consumer
}

#[test]
fn kafkas_tools_manage_groups_and_decode_their_records() {
    let folder = tempfile::tempdir().expect("a folder");
    let broker = Launcher::default().data_dir(folder.path()).start().expect("the broker starts");
    let bootstrap = broker.bootstrap();
    let tools = KafkaTools::get().expect("Kafka's tools");
    produce(&bootstrap, TOPIC, 0, &[], &samples());
    commit(&bootstrap, "billing", 3, "checked by Ada");
    let reports = member(&bootstrap, "reports");
    over_the_wire(&GroupTool { tools: &tools, bootstrap: &bootstrap });
    drop(reports);
    upgrade(&GroupTool { tools: &tools, bootstrap: &bootstrap });
    commit_in_transaction(&bootstrap, "audit", 2);
    commit_with_retention(&broker, "legacy");
    on_disk(&tools, broker, folder.path());
    transactions_on_disk(&tools, folder.path());
}

/// Has a member of the newer protocol, with a regular expression, take the place of a classic one in the group `shipping`.
fn upgrade(groups: &GroupTool<'_>) {
    drop(member(groups.bootstrap, "shipping"));
    let settings = [("group.id", "shipping"), ("group.instance.id", "desk-1"), ("group.protocol", "consumer")];
    let _newer = reader(groups.bootstrap, "^ord.*", &settings);
    let state = groups.line(&["--describe", "--group", "shipping", "--state"], &["shipping"]);
    assert_eq!(state[state.len() - 3..], ["uniform", "Stable", "1"]);
}

/// Commits an offset in a transaction of the id `payments`, and waits until that is complete.
fn commit_in_transaction(bootstrap: &str, group: &str, offset: i64) {
    const TIMEOUT: Duration = Duration::from_secs(30);
    let consumer: BaseConsumer = config(bootstrap, &[("group.id", group)]).create().expect("a consumer");
    let producer: BaseProducer = config(bootstrap, &[("transactional.id", "payments")]).create().expect("a producer");
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset(TOPIC, 0, Offset::Offset(offset)).expect("an offset");
    producer.init_transactions(TIMEOUT).and_then(|()| producer.begin_transaction()).expect("it begins");
    let metadata = consumer.group_metadata().expect("it has a group");
    producer.send_offsets_to_transaction(&offsets, &metadata, TIMEOUT).expect("sent");
    producer.commit_transaction(TIMEOUT).expect("committed");
    let describe = || OttlaCli::new(bootstrap).run(&["transaction", "describe", "payments"], b"").expect("described");
    wait::until("the markers are written", || describe().contains("CompleteCommit").then_some(()));
}

/// Commits an offset with a retention time of its own, whose record is followed by the topic's id.
fn commit_with_retention(broker: &Broker, group: &'static str) {
    let topic = OffsetCommitRequestTopic::default()
        .with_name(requests::topic_name(TOPIC))
        .with_partitions(vec![OffsetCommitRequestPartition::default().with_committed_offset(4)]);
    let request = OffsetCommitRequest::default().with_group_id(GroupId(group.into())).with_retention_time_ms(600_000);
    let response = broker.client().expect("it listens").call(2, &request.with_topics(vec![topic])).expect("answered");
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}

fn over_the_wire(groups: &GroupTool<'_>) {
    let end = samples().len().to_string();
    let list = groups.run(&["--list", "--state"]);
    let states: Vec<_> = list.iter().filter(|line| ["billing", "reports"].contains(&line[0].as_str())).collect();
    assert!(states.contains(&&vec!["billing".to_owned(), "Empty".to_owned()]), "{list:?}");
    assert!(states.contains(&&vec!["reports".to_owned(), "Stable".to_owned()]), "{list:?}");

    let described = groups.line(&["--describe", "--group", "billing"], &["billing", TOPIC, "0"]);
    let lag = (samples().len() - 3).to_string();
    assert_eq!(described[3..6], ["3".to_owned(), end.clone(), lag]);

    let member = groups.line(&["--describe", "--group", "reports", "--members", "--verbose"], &["reports"]);
    assert!(member[1].starts_with("desk-1-"), "{member:?}");
    assert_eq!(member[2..6], ["desk-1", "/127.0.0.1", "desk", "1"]);
    assert!(member.contains(&format!("{TOPIC}:0")), "{member:?}");

    let reset = ["--reset-offsets", "--group", "billing", "--topic", TOPIC, "--to-latest", "--execute"];
    assert_eq!(groups.line(&reset, &["billing", TOPIC, "0"])[3], end);
    let described = groups.line(&["--describe", "--group", "billing"], &["billing", TOPIC, "0"]);
    assert_eq!(described[3..6], [end.clone(), end, "0".to_owned()]);

    groups.run(&["--delete", "--group", "billing"]);
    assert!(!groups.run(&["--list"]).contains(&vec!["billing".to_owned()]));
}

/// Checks the dumper's output for the group's records.
fn on_disk(tools: &KafkaTools, mut broker: Broker, data_dir: &Path) {
    broker.stop().expect("it stops");
    let words = tools.dump_log(&["--offsets-decoder"], &log_files(data_dir, OFFSETS_TOPIC, "log"));
    let words = words.expect("it is decoded");
    let batches: Vec<_> = words.lines().filter(|line| line.starts_with("baseOffset:")).collect();
    assert!(!batches.is_empty() && batches.iter().all(|batch| batch.contains("isvalid: true")), "{words}");
    let records: Vec<(Value, &str)> = words.lines().filter_map(record).collect();

    let of = |kind: &'static str, group: &'static str| {
        let is_match = move |key: &Value| key["type"] == kind && key["data"]["group"] == group;
        records.iter().filter(move |(key, _)| is_match(key)).map(|(_, payload)| *payload)
    };
    let commits: Vec<&str> = of("1", "billing").collect();
    assert!(commits[0].contains("\"offset\":3,") && commits[0].contains("checked by Ada"), "{commits:?}");
    assert_eq!(commits.last(), Some(&"<DELETE>"), "{commits:?}");
    assert!(of("1", "audit").any(|commit| commit.contains("\"offset\":2,")) && words.contains("endTxnMarker: COMMIT"));
    assert!(of("1", "legacy").any(|commit| commit.contains("\"offset\":4,") && commit.contains("expireTimestamp")));
    let stable = of("2", "reports").find(|payload| payload.contains("desk-1-")).expect("the member is recorded");
    for part in ["\"protocolType\":\"consumer\"", "\"groupInstanceId\":\"desk-1\"", "\"topics\":[\"orders\"]"] {
        assert!(stable.contains(part), "{part} is not in {stable}");
    }
    let of_consumers = [
        ("3", "\"metadataHash\":"),
        ("5", "\"sessionTimeoutMs\":45000"),
        ("6", "\"assignmentTimestamp\":"),
        ("7", "\"partitions\":[0]"),
        ("8", "\"assignmentEpochs\":[1]"),
        ("16", "\"topics\":[\"orders\"]"),
    ];
    for (kind, part) in of_consumers {
        let is_of_kind = |key: &Value| key["type"] == kind && key["data"]["groupId"] == "shipping";
        assert!(
            records.iter().any(|(key, payload)| is_of_kind(key) && payload.contains(part)),
            "{part} is not in {words}"
        );
    }
}

/// Checks the dumper's output for the records of the transaction.
fn transactions_on_disk(tools: &KafkaTools, data_dir: &Path) {
    let words = tools.dump_log(&["--transaction-log-decoder"], &log_files(data_dir, "__transaction_state", "log"));
    let words = words.expect("it is decoded");
    let value = |(key, payload): (Value, &str)| {
        assert_eq!(key["data"]["transactionalId"], "payments");
        serde_json::from_str::<Value>(payload).expect("a value that is decoded")["data"].take()
    };
    let values: Vec<Value> = words.lines().filter_map(record).map(value).collect();
    let states: Vec<_> = values.iter().map(|value| &value["transactionStatus"]).collect();
    assert_eq!(states[..3], ["Empty", "Ongoing", "PrepareCommit"], "{words}");
    assert_eq!(values[1]["transactionPartitions"][0]["topic"], OFFSETS_TOPIC);
}

/// Parses `| offset: 0 ... key: {...} payload: {...}`.
fn record(line: &str) -> Option<(Value, &str)> {
    let (_, rest) = line.strip_prefix("| ")?.split_once(" key: ")?;
    let (key, payload) = rest.split_once(" payload: ")?;
    Some((serde_json::from_str(key).expect("a key that is decoded"), payload))
}
