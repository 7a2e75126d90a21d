//! [`SourceCluster`]: an Apache Kafka with a backlog, which Ottla's mirror or MirrorMaker copies to a new node.

mod mirror_maker;
mod records;

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use testkit::{CpuTime, DelayingProxy};

use self::records::Backlog;
use super::{Driver, Idle, VOLUME_PER_SECOND};
use crate::case::{Mirror, Site};
use crate::cluster::{Cluster, free_address, wait_for};
use crate::data::DataDirectory;
use crate::meter::Meter;
use crate::metric::{Metric, Round};
use crate::options::Turn;
use crate::subject::Subject;
use crate::topic::Topic;

/// The name of the mirror and of its source.
const NAME: &str = "kafka";

const ROUND_TRIP: Duration = Duration::from_millis(100);
/// The source's `socket.send.buffer.bytes`. Over a distance it limits the bytes in flight on each connection.
const SEND_BUFFER_BYTES: usize = 2 << 20;

/// Asking the destination more often for its progress would show in its CPU time.
const POLL_PAUSE: Duration = Duration::from_millis(10);

/// One source serves all turns of a case.
pub(crate) struct SourceCluster {
    kafka: Cluster,
    relay: Option<DelayingProxy>,
    /// The name of its case, and the length of the windows for which it has records.
    purpose: (String, f64),
    load: Mirror,
    topic: String,
    backlog: Backlog,
}

impl SourceCluster {
    /// Starts Kafka, and writes the records for turns like `turn`.
    pub(crate) fn start(turn: Turn<'_>, load: Mirror, directory: &DataDirectory) -> Result<SourceCluster> {
        let mut settings = vec![format!("socket.send.buffer.bytes={SEND_BUFFER_BYTES}")];
        let relay = (load == Mirror::Distant).then(|| start_relay(&mut settings)).transpose()?;
        let kafka = Cluster::kafka(Site::OneNode, false, &settings, directory)?;
        let topic = Topic::for_case(&kafka, turn.case)?;
        // The first half warms up.
        let bytes = if load == Mirror::CaughtUp { 0.0 } else { 2.0 * turn.seconds * VOLUME_PER_SECOND };
        let backlog = records::fill(&topic, bytes as u64)?;
        let topic = topic.name;
        Ok(SourceCluster { kafka, relay, purpose: (turn.case.name.clone(), turn.seconds), load, topic, backlog })
    }

    pub(crate) fn serves(&self, turn: Turn<'_>) -> bool {
        self.purpose.0 == turn.case.name && self.purpose.1 == turn.seconds
    }

    /// Starts a node of `binary`, and lets the subject of `turn` copy the topic to it.
    pub(crate) fn take(&self, turn: Turn<'_>, binary: &Path, directory: &DataDirectory) -> Result<Round> {
        let source = format!("mirror.source.{NAME}.bootstrap.servers={}", self.address());
        let destination = Cluster::ottla(binary, turn.case, &[source], directory)?;
        let copy = Topic { cluster: &destination, name: self.topic.clone(), partitions: turn.case.partitions };
        // Over a distance, each partition gets a connection of its own.
        let connections = (self.load == Mirror::Distant).then_some(copy.partitions);
        if turn.subject == Subject::MirrorMaker {
            let tasks = connections.unwrap_or(thread::available_parallelism()?.get());
            let process = mirror_maker::start(self.address(), destination.nodes[0].address, &copy.name, tasks)?;
            let pids = [destination.nodes[0].pid, process.pid()];
            return self.measure_second_half(&copy, &pids).with_context(|| mirror_maker::log_tail(&process));
        }
        create_mirror(binary, &copy, connections)?;
        if self.load != Mirror::CaughtUp {
            return self.measure_second_half(&copy, &destination.pids());
        }
        wait_for_records(&copy, self.records(&copy))?;
        let mut idle = Idle(&destination);
        idle.warm_up(turn.seconds)?;
        idle.turn(&Meter::default(), turn.seconds)
    }

    /// The address for those who copy.
    fn address(&self) -> SocketAddr {
        self.relay.as_ref().map_or(self.kafka.nodes[0].address, DelayingProxy::address)
    }

    fn records(&self, copy: &Topic<'_>) -> u64 {
        self.backlog.records_per_partition * copy.partitions as u64
    }

    /// The copy is under way when the window begins, so this meter must not wait for a sync first.
    fn measure_second_half(&self, copy: &Topic<'_>, pids: &[u32]) -> Result<Round> {
        let records = self.records(copy);
        let source_cpu = || CpuTime::without_jit(self.kafka.nodes[0].pid);
        wait_for_records(copy, records / 2)?;
        let source_before = source_cpu()?;
        let (count, mut usage) = Meter::default().measure(pids, || {
            let before = wait_for_records(copy, records / 2)?;
            Ok(wait_for_records(copy, records)? - before)
        })?;
        let source_seconds = source_cpu()?.since(&source_before).as_secs_f64();
        let ends = Vec::from_iter(copy.positions()?.iter().map(|position| position.end_offset as u64));
        ensure!(ends.iter().all(|end| *end == self.backlog.records_per_partition), "the copy ends at {ends:?}");
        ensure!(count > 0, "the backlog is too small to measure a rate");
        let bytes = count as f64 * self.backlog.bytes_per_record;
        usage.add_count(Metric::RecordsPerS, Metric::CpuUsPerRecord, count);
        usage.add_bytes(bytes as u64);
        usage.add(Metric::SourceCpuSPerGb, source_seconds * 1e9 / bytes);
        Ok(usage.round)
    }
}

/// Gives an ordinary `topic` the records of [`Mirror::CaughtUp`].
pub(super) fn unmirrored<'c>(topic: &Topic<'c>) -> Result<Idle<'c>> {
    records::fill(topic, 0)?;
    Ok(Idle(topic.cluster))
}

/// Starts the way to a distant Kafka, and adds to its `settings` a listener behind it. The benchmark's own clients ignore
/// the advertised addresses, and stay near.
fn start_relay(settings: &mut Vec<String>) -> Result<DelayingProxy> {
    let listener = free_address()?;
    let relay = DelayingProxy::with_window(listener, ROUND_TRIP / 2, SEND_BUFFER_BYTES)?;
    settings.extend([
        format!("listeners+=FAR://{listener}"),
        format!("advertised.listeners=PLAINTEXT://{0},FAR://{0}", relay.address()),
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT".to_owned(),
    ]);
    Ok(relay)
}

fn create_mirror(binary: &Path, copy: &Topic<'_>, connections: Option<usize>) -> Result<()> {
    let mut command = Command::new(binary);
    command.args(["mirror", "create", NAME, "--topic", &copy.name]);
    command.arg(format!("--bootstrap-server={}", copy.cluster.nodes[0].address));
    command.args(connections.map(|count| format!("--connections={count}")));
    let output = command.output().context("run ottla")?;
    ensure!(output.status.success(), "create the mirror: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Waits until `copy` has at least so many records, and returns their number.
fn wait_for_records(copy: &Topic<'_>, least: u64) -> Result<u64> {
    let mut clients = [copy.cluster.connect(0)?];
    wait_for("the copy", || {
        let positions = copy.try_positions(&mut clients)?.unwrap_or_default();
        let records: u64 = positions.iter().map(|position| position.end_offset as u64).sum();
        if records < least {
            thread::sleep(POLL_PAUSE);
        }
        Ok((records >= least).then_some(records))
    })
}
