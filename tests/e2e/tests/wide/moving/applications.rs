//! Kafka's own applications against three nodes. Each line of text passes through all of them:
//!
//! ```text
//!   Apache Kafka ─► MirrorMaker 2 ─► old.text ─► Connect's sink ─► a file ─► Connect's source ─► lines ─► Streams ─► counts
//! ```

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use testkit::{Cluster, ClusterPlan, Kafka, KafkaApplication, KafkaTools, OttlaCli, Page, free_port, proof, wait};

use super::support::{ottla, succeed};

const LINES_A_SECOND: u64 = 500;

/// The time for four JVMs to start on a small machine, and for a line to pass through them.
const PATIENCE: Duration = Duration::from_secs(240);

type Counts = BTreeMap<String, u64>;

#[test]
#[ignore = "takes minutes: `cargo xtask soak moving-in`"]
fn mirror_maker_connect_and_streams_count_every_word_and_log_no_error() {
    let seconds = if proof::is_full_size() { 300 } else { 30 };
    let tools = KafkaTools::with_applications().expect("Kafka's applications");
    let (old, cluster) = (
        Kafka::start_small_cluster(&tools, 1, "").expect("Kafka starts").remove(0),
        ClusterPlan::combined(3).start().expect("it starts"),
    );
    let (old_cli, folder) = (OttlaCli::new(old.bootstrap()), tempfile::tempdir().expect("a folder"));
    old_cli.run(&["topic", "create", "text", "--partitions", "3"], b"").expect("Kafka creates it");
    ottla(&cluster, "topic create lines --partitions 3");
    ottla(&cluster, "topic create counts --partitions 3 --config cleanup.policy=compact");

    let mirror_maker = mirror_maker(&tools, &old, &cluster);
    let is_mirrored = wait::for_up_to(PATIENCE, || cluster.partitions(1, "old.text").ok());
    assert!(is_mirrored.is_some(), "{}", mirror_maker.log());
    let mut applications = [mirror_maker, connect(&tools, &cluster, folder.path()), streams(&tools, &cluster)];

    let mut recount = Counts::new();
    // The time counts from when all applications work.
    for seconds in [1, seconds] {
        write_text(&old_cli, seconds, &mut recount);
        wait::for_up_to(PATIENCE, || (counts(&cluster) == recount).then_some(()));
        applications.iter_mut().for_each(KafkaApplication::assert_healthy);
        assert_eq!(counts(&cluster), recount);
    }
    proof::report("words counted", recount.values().sum::<u64>().into());

    // Settings and consumer groups move in, too.
    old_cli.run(&["topic", "alter", "text", "--set", "retention.ms=123456789"], b"").expect("Kafka alters it");
    old_cli.run(&["consume", "text", "--group", "readers", "--exit"], b"").expect("a group reads from Kafka");
    for (command, expected) in [("topic describe old.text", "123456789"), ("group list", "readers")] {
        wait::until(expected, || ottla(&cluster, command).contains(expected).then_some(()));
    }
    applications.iter_mut().for_each(KafkaApplication::assert_healthy);
}

/// Writes lines to Kafka at a steady rate, and adds their words to `recount`.
fn write_text(kafka: &OttlaCli, seconds: u64, recount: &mut Counts) {
    for second in 0..seconds {
        let mut producer = kafka.spawn(&["produce", "text"]).expect("ottla runs");
        let mut input = producer.stdin();
        for line in second * LINES_A_SECOND..(second + 1) * LINES_A_SECOND {
            let words = [7, 101, 997].map(|modulus| format!("w{}", line * line % modulus));
            writeln!(input, "{}", words.join(" ")).expect("the producer reads");
            words.into_iter().for_each(|word| *recount.entry(word).or_default() += 1);
        }
        drop(input);
        wait::observe(Duration::from_secs(1), || None::<()>);
        succeed(producer);
    }
}

/// The last count of each word.
fn counts(cluster: &Cluster) -> Counts {
    let mut counts = Counts::new();
    for line in ottla(cluster, "consume counts --exit").lines() {
        let (word, count) = line.split_once(' ').expect("a word and its count");
        counts.insert(word.to_owned(), count.parse().expect("a number"));
    }
    counts
}

fn mirror_maker(tools: &KafkaTools, old: &Kafka, new: &Cluster) -> KafkaApplication {
    let (old, new) = (old.bootstrap(), new.bootstrap());
    // The old cluster has one node, and so one replica of MirrorMaker's own topics.
    let settings = format!(
        "clusters=old,new
         old.bootstrap.servers={old}
         new.bootstrap.servers={new}
         old->new.enabled=true
         replication.factor=3
         sync.group.offsets.enabled=true
         sync.group.offsets.interval.seconds=2
         sync.topic.configs.interval.seconds=2
         refresh.topics.interval.seconds=2
         refresh.groups.interval.seconds=2
         emit.checkpoints.interval.seconds=2
         offset-syncs.topic.replication.factor=1
         new->old.heartbeats.topic.replication.factor=1
         old.config.storage.replication.factor=1
         old.offset.storage.replication.factor=1
         old.status.storage.replication.factor=1"
    );
    KafkaApplication::start(tools, "org.apache.kafka.connect.mirror.MirrorMaker", &settings).expect("it starts")
}

fn connect(tools: &KafkaTools, cluster: &Cluster, folder: &Path) -> KafkaApplication {
    let (bootstrap, rest) =
        (cluster.bootstrap(), SocketAddr::from((Ipv4Addr::LOCALHOST, free_port().expect("a port"))));
    let settings = format!(
        "bootstrap.servers={bootstrap}
         listeners=http://{rest}
         group.id=connect
         config.storage.topic=connect-configs
         offset.storage.topic=connect-offsets
         status.storage.topic=connect-status
         offset.flush.interval.ms=1000
         plugin.discovery=service_load
         key.converter=org.apache.kafka.connect.storage.StringConverter
         value.converter=org.apache.kafka.connect.storage.StringConverter"
    );
    let worker = KafkaApplication::start(tools, "org.apache.kafka.connect.cli.ConnectDistributed", &settings)
        .expect("it starts");
    let has_started = wait::for_up_to(PATIENCE, || worker.log().contains("Kafka Connect started").then_some(()));
    assert!(has_started.is_some(), "{}", worker.log());
    let file = folder.join("text");
    for (name, connector) in [
        ("sink", json!({ "connector.class": "FileStreamSink", "topics": "old.text", "file": file })),
        ("source", json!({ "connector.class": "FileStreamSource", "topic": "lines", "file": file })),
    ] {
        let put = || Page::put_json(rest, &format!("/connectors/{name}/config"), &connector.to_string()).ok();
        wait::until("Connect takes the connector", || put().filter(|page| page.status < 300));
    }
    worker
}

fn streams(tools: &KafkaTools, cluster: &Cluster) -> KafkaApplication {
    let settings =
        format!("bootstrap.servers={}\napplication.id=word-count\ncommit.interval.ms=1000", cluster.bootstrap());
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/wide/moving/WordCount.java");
    KafkaApplication::start(tools, source, &settings).expect("it starts")
}
