//! Listing, describing and aborting transactions, and what the other commands make of them.

use std::fs::OpenOptions;
use std::io::{BufRead as _, BufReader, Write as _};
use std::time::Duration;

use e2e::{config, log_files};
use ottla_base::{LeaderEpoch, ProducerEpoch, ProducerId, Timestamp};
use ottla_records::BatchBuilder;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};
use rdkafka::{Offset, TopicPartitionList};
use serde_json::json;
use testkit::{Broker, Cluster, ClusterPlan, KafkaTools, Launcher, OttlaCli, wait};

use super::groups::run_json;

const TIMEOUT: Duration = Duration::from_secs(30);
const KAFKAS_TOOL: &str = "org.apache.kafka.tools.TransactionsCommand";
const READ_COMMITTED: [&str; 5] = ["consume", "orders", "--exit", "--isolation", "read_committed"];

/// A broker with the topic `orders`. Its internal topics have one partition.
fn start(launcher: Launcher) -> (Broker, OttlaCli) {
    let launcher =
        launcher.setting("offsets.topic.num.partitions", "1").setting("transaction.state.log.num.partitions", "1");
    let broker = launcher.start().expect("the broker starts");
    let cli = OttlaCli::new(broker.bootstrap());
    cli.run(&["topic", "create", "orders", "--partitions", "1"], b"").expect("created");
    (broker, cli)
}

/// Begins a transaction that writes `value` to `orders`, and commits `offset` of it for the group `billing`.
fn begin(bootstrap: &str, producer: &BaseProducer, value: &str, offset: i64) {
    producer.begin_transaction().expect("it begins");
    producer.send(BaseRecord::<(), str>::to("orders").payload(value)).expect("queued");
    producer.flush(TIMEOUT).expect("written");
    let consumer: BaseConsumer = config(bootstrap, &[("group.id", "billing")]).create().expect("a consumer");
    let mut offsets = TopicPartitionList::new();
    offsets.add_partition_offset("orders", 0, Offset::Offset(offset)).expect("an offset");
    let group = consumer.group_metadata().expect("it has a group");
    producer.send_offsets_to_transaction(&offsets, &group, TIMEOUT).expect("sent");
}

fn producer(bootstrap: &str) -> BaseProducer {
    let producer: BaseProducer = config(bootstrap, &[("transactional.id", "payments")]).create().expect("a producer");
    producer.init_transactions(TIMEOUT).expect("it has an id");
    producer
}

/// A controller and the brokers 1 and 2, with `orders` on both, and a producer. The internal topics have one partition.
fn start_two_brokers() -> (Cluster, OttlaCli, BaseProducer) {
    let plan = ClusterPlan::dedicated(2, 1).setting("offsets.topic.num.partitions", 1);
    let cluster = plan.setting("transaction.state.log.num.partitions", 1).start().expect("the cluster starts");
    let cli = OttlaCli::new(cluster.bootstrap());
    cli.run(&["topic", "create", "orders", "--partitions", "1", "--replication-factor", "2"], b"").expect("created");
    let producer = producer(&cluster.bootstrap());
    (cluster, cli, producer)
}

#[test]
fn a_member_waits_for_offsets_that_are_pending_in_a_transaction() {
    let (broker, cli) = start(Launcher::default());
    cli.run(&["produce", "orders"], b"skipped\n").expect("written");
    let producer = producer(&broker.bootstrap());
    begin(&broker.bootstrap(), &producer, "paid", 1);
    let mut member = cli.spawn(&["consume", "orders", "--group", "billing", "--exit"]).expect("it runs");
    let mut notes = BufReader::new(member.stderr());
    let mut note = String::new();
    notes.read_line(&mut note).expect("a line");
    assert!(note.contains("waiting for an open transaction"), "{note}");
    producer.commit_transaction(TIMEOUT).expect("committed");
    let shown = std::io::read_to_string(member.stdout()).expect("its output");
    assert_eq!((shown.as_str(), member.end().expect("it ends").code), ("paid\n", Some(0)));
}

#[test]
fn transactions_go_on_while_one_of_two_brokers_is_stopped() {
    let (mut cluster, cli, producer) = start_two_brokers();
    begin(&cluster.bootstrap(), &producer, "paid", 1);
    cluster.node(2).stop().expect("it stops");
    producer.commit_transaction(TIMEOUT).expect("committed");
    wait::until("the record is shown", || cli.run(&READ_COMMITTED, b"").ok().filter(|shown| shown == "paid\n"));
}

#[test]
fn a_transaction_whose_coordinator_is_away_is_not_taken_for_hanging() {
    let (mut cluster, cli, producer) = start_two_brokers();
    cli.run(&["topic", "alter", "__transaction_state", "--replication-factor", "1", "--yes"], b"").expect("altered");
    begin(&cluster.bootstrap(), &producer, "doubtful", 1);
    let coordinator = cluster.leader("__transaction_state", 0);
    cluster.node(coordinator).stop().expect("it stops");
    let abort = "transaction abort --topic orders --partition 0 --start-offset 0 --timeout 3";
    let refusal = cli.refusal(&Vec::from_iter(abort.split(' ')), b"").expect("it could be torn");
    assert!(
        refusal
            .starts_with("ottla: cannot query all transaction coordinators, and an unavailable one may still commit: "),
        "{refusal}"
    );
}

#[test]
fn a_committed_reader_that_begins_at_the_end_gets_the_transaction_that_is_open() {
    let (broker, cli) = start(Launcher::default());
    cli.run(&["produce", "orders"], b"old\n").expect("written");
    let producer = producer(&broker.bootstrap());
    begin(&broker.bootstrap(), &producer, "paid", 1);
    let from_end = [&READ_COMMITTED[..], &["--group", "audit", "--from", "end"]].concat();
    assert_eq!(cli.run(&from_end, b"").expect("read"), "");
    producer.commit_transaction(TIMEOUT).expect("committed");
    wait::until("the record is shown", || cli.run(&from_end, b"").ok().filter(|shown| shown == "paid\n"));
}

#[test]
fn an_open_transaction_is_shown_and_aborted() {
    let (broker, cli) = start(Launcher::default());
    assert_eq!(cli.run(&["transaction", "list"], b"").expect("listed"), "there are no transactional ids\n");
    let bootstrap = broker.bootstrap();
    let producer = producer(&bootstrap);
    begin(&bootstrap, &producer, "paid", 1);
    producer.commit_transaction(TIMEOUT).expect("committed");
    begin(&bootstrap, &producer, "doubtful", 2);

    let listed = run_json(&cli, &["transaction", "list", "--open"]);
    assert_eq!((&listed[0]["transactional_id"], &listed[0]["state"]), (&json!("payments"), &json!("Ongoing")));
    let described = run_json(&cli, &["transaction", "describe", "payments"])[0].take();
    assert_eq!(described["partitions"], json!({"__consumer_offsets": [0], "orders": [0]}));
    assert_eq!(described["producer_id"], listed[0]["producer_id"]);
    let text = cli.run(&["transaction", "describe", "payments"], b"").expect("described");
    assert!(text.starts_with("transaction payments: Ongoing, producer ") && text.contains(", open for "), "{text}");
    let committed = || run_json(&cli, &["group", "describe", "billing"])[0]["partitions"][0]["committed_offset"].take();
    assert_eq!(committed(), 1, "a report does not wait for the transaction");

    assert_eq!(run_json(&cli, &["transaction", "find-hanging", "--idle-since", "0s"]), json!([]));
    let in_one = ["transaction", "abort", "--topic", "orders", "--partition", "0", "--start-offset", "2"];
    let refusal = cli.refusal(&in_one, b"").expect("it would be torn");
    assert_eq!(refusal, "ottla: the transaction is not hanging: `ottla transaction abort payments` aborts all of it\n");

    let aborted = cli.run(&["transaction", "abort", "payments"], b"").expect("aborted");
    assert_eq!(aborted, "aborted the transaction of payments, and fenced its producer\n");
    producer.commit_transaction(TIMEOUT).expect_err("it is fenced");
    cli.run(&["produce", "orders"], b"later\n").expect("written");
    assert_eq!(cli.run(&READ_COMMITTED, b"").expect("read"), "paid\nlater\n");
    assert_eq!(committed(), 1);
    assert_eq!(run_json(&cli, &["transaction", "list", "--open"]), json!([]));
    let again = cli.refusal(&["transaction", "abort", "payments"], b"").expect("nothing is open");
    assert_eq!(again, "ottla: payments has no transaction that can be aborted: its state is Empty\n");
    let missing = cli.refusal(&["transaction", "abort", "nobody"], b"").expect("there is none");
    assert!(missing.starts_with("ottla: transactional id nobody does not exist"), "{missing}");
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test writes to a file of a broker that has stopped")]
fn a_hanging_transaction_is_found_and_aborted() {
    let folder = tempfile::tempdir().expect("a folder");
    let (mut broker, cli) = start(Launcher::default().data_dir(folder.path()));
    cli.run(&["produce", "orders"], b"before\n").expect("written");
    // A broker takes no batch of a transaction that its coordinator does not know. A log that comes from an older Kafka may have one.
    broker.kill().expect("it ends");
    let mut batch = BatchBuilder::default().producer(ProducerId(77), ProducerEpoch(3), 0).transactional();
    batch.append(Timestamp(1), None, Some(b"hanging"));
    let segment = log_files(folder.path(), "orders", "log").remove(0);
    let mut segment = OpenOptions::new().append(true).open(segment).expect("the segment is there");
    segment.write_all(&batch.build().with_position(ottla_base::Offset(1), LeaderEpoch(0)).bytes()).expect("written");
    broker.start().expect("it starts again");
    cli.run(&["produce", "orders"], b"after\n").expect("written");
    assert_eq!(cli.run(&READ_COMMITTED, b"").expect("read"), "before\n");

    let expected = json!([{
        "topic": "orders", "partition": 0, "start_offset": 1,
        "producer_id": 77, "producer_epoch": 3, "coordinator_epoch": -1, "last_timestamp": 1
    }]);
    assert_eq!(run_json(&cli, &["transaction", "find-hanging"]), expected);
    assert_eq!(run_json(&cli, &["transaction", "find-hanging", "orders", "--idle-since", "@0"]), json!([]));
    let find = ["--bootstrap-server", &broker.bootstrap(), "find-hanging", "--topic", "orders"];
    let found = KafkaTools::get().and_then(|tools| tools.run_class(KAFKAS_TOOL, &find, b"")).expect("it succeeds");
    let words: Vec<&str> = found.lines().last().expect("a row").split_whitespace().collect();
    assert_eq!(words[..6], ["orders", "0", "77", "3", "-1", "1"], "Kafka's tool finds the same: {found}");

    let abort = |offset| ["transaction", "abort", "--topic", "orders", "--partition", "0", "--start-offset", offset];
    let refusal = cli.refusal(&abort("0"), b"").expect("that is another record");
    assert_eq!(refusal, "ottla: no open transaction starts at offset 0 in partition 0 of orders\n");
    assert_eq!(run_json(&cli, &abort("1"))["producer_id"], 77);
    assert_eq!(cli.run(&READ_COMMITTED, b"").expect("read"), "before\nafter\n");
    assert_eq!(cli.run(&["transaction", "find-hanging"], b"").expect("asked"), "there are no hanging transactions\n");
}
