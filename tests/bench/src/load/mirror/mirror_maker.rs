//! MirrorMaker 2, tuned for throughput.

use std::net::SocketAddr;

use anyhow::Result;
use testkit::{KafkaApplication, KafkaTools};

const MAIN: &str = "org.apache.kafka.connect.mirror.MirrorMaker";

/// The collector that costs the least, and a heap whose first touch falls into no window.
const JVM: [&str; 4] = ["-Xms2g", "-Xmx2g", "-XX:+UseParallelGC", "-XX:+AlwaysPreTouch"];

const SETTINGS: &str = "
    clusters=kafka,ottla
    kafka->ottla.enabled=true
    replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy

    # The destination has one node.
    replication.factor=1
    checkpoints.topic.replication.factor=1
    heartbeats.topic.replication.factor=1
    offset-syncs.topic.replication.factor=1
    config.storage.replication.factor=1
    offset.storage.replication.factor=1
    status.storage.replication.factor=1

    # Next to no work besides the records.
    sync.topic.acls.enabled=false
    emit.heartbeats.enabled=false
    offset-syncs.topic.location=target
    offset.lag.max=1000000

    kafka.consumer.max.partition.fetch.bytes=8388608
    kafka.consumer.max.poll.records=2000
    kafka.consumer.receive.buffer.bytes=-1
    ottla.producer.compression.type=lz4
    ottla.producer.batch.size=524288
    ottla.producer.linger.ms=100
    ottla.producer.max.request.size=8388608
    ottla.producer.buffer.memory=67108864
    ottla.producer.send.buffer.bytes=-1
    # Several requests in flight keep their order only with idempotence.
    ottla.producer.enable.idempotence=true
    ottla.producer.max.in.flight.requests.per.connection=5";

/// Starts a MirrorMaker that copies `topic`. Each of its `tasks` has one connection to the source.
pub(super) fn start(
    source: SocketAddr,
    destination: SocketAddr,
    topic: &str,
    tasks: usize,
) -> Result<KafkaApplication> {
    let settings = [
        SETTINGS.to_owned(),
        format!("kafka.bootstrap.servers={source}"),
        format!("ottla.bootstrap.servers={destination}"),
        format!("topics={topic}"),
        format!("tasks.max={tasks}"),
    ];
    KafkaApplication::start_in(&KafkaTools::with_applications()?, &JVM, MAIN, &settings.join("\n"))
}

/// The last lines of its log, which explain a failed turn.
pub(super) fn log_tail(mirror_maker: &KafkaApplication) -> String {
    let log = mirror_maker.log();
    let lines = Vec::from_iter(log.lines());
    format!("MirrorMaker's log ends with:\n{}\n", lines[lines.len().saturating_sub(10)..].join("\n"))
}
