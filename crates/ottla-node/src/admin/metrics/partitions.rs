//! Metrics of partitions, their logs and their traffic.

use std::sync::Arc;

use ottla_base::{BrokerId, TopicName};
use ottla_http::monitoring::{Exposition, Kind};
use ottla_metadata::Image;
use ottla_replica::{Error, Partition, Traffic};

use super::cap::Cap;
use crate::admin::NodeView;
use crate::logs::DirectoryLogs;

/// The number of topics that are named for each log directory.
const LARGEST_TOPICS: usize = 10;

/// Metrics of a topic, summed over its partitions on this node.
struct TopicMetrics {
    topic: TopicName,
    traffic: Traffic,
    log_bytes: u64,
}

/// Metrics summed over all partitions on this node.
#[derive(Default)]
struct Totals {
    log_bytes: u64,
    records_not_durable: u64,
    led: usize,
    offline: usize,
    other: usize,
}

/// A family of bytes or records: its name over all topics, its name by topic, its help text, and the function that reads its value.
type TrafficFamily = (&'static str, &'static str, &'static str, fn(&Traffic) -> u64);

const TRAFFIC: [TrafficFamily; 4] = [
    (
        "ottla_appended_bytes_total",
        "ottla_topic_appended_bytes_total",
        "Bytes of record batches appended by producers, as stored in the log.",
        |traffic| traffic.appended_bytes,
    ),
    (
        "ottla_appended_records_total",
        "ottla_topic_appended_records_total",
        "Records appended by producers.",
        |traffic| traffic.appended_records,
    ),
    (
        "ottla_fetched_bytes_total",
        "ottla_topic_fetched_bytes_total",
        "Bytes of record batches sent to consumers.",
        |traffic| traffic.read_bytes,
    ),
    (
        "ottla_fetched_records_total",
        "ottla_topic_fetched_records_total",
        "Records in the batches sent to consumers.",
        |traffic| traffic.read_records,
    ),
];

pub(super) fn write(text: &mut Exposition, cap: &mut Cap, node: &NodeView) {
    let image = node.image();
    let (mut topics, totals) = gather(node, &image);
    cap.keep_worst("topic", &mut topics, |it| {
        [it.log_bytes, it.traffic.appended_bytes, it.traffic.read_bytes].map(|bytes| bytes as f64)
    });
    write_traffic(text, &node.storage.replicas.traffic(), &topics);
    write_logs(text, &topics, &totals, node.storage.logs.all());
    write_largest_topics(text, node);
    write_strays(text, node);
    write_losses(text, node);
    let help = "Replicas assigned to this broker, by state: leader (led), offline, or other.";
    text.family("ottla_partitions", Kind::Gauge, help)
        .sample(&[("state", "led")], totals.led)
        .sample(&[("state", "offline")], totals.offline)
        .sample(&[("state", "other")], totals.other);
    let help = "Leader partitions with a transaction that is open for longer than the maximum transaction timeout.";
    text.gauge(
        "ottla_partitions_with_late_transactions",
        help,
        node.server.transactions.partitions_with_late_transactions(),
    );
    text.gauge("ottla_topics", "Topics in the cluster.", image.topics.iter().count());
}

/// Returns the metrics of the topics, ordered by name, and the sums over all partitions.
fn gather(node: &NodeView, image: &Image) -> (Vec<TopicMetrics>, Totals) {
    let mut topics: Vec<TopicMetrics> = Vec::new();
    let mut totals = Totals::default();
    let partitions = node.storage.replicas.all();
    for partition in &partitions {
        let topic = &partition.topic_partition().topic;
        if topics.last().is_none_or(|last| last.topic != *topic) {
            topics.push(TopicMetrics { topic: topic.clone(), traffic: Traffic::default(), log_bytes: 0 });
        }
        let metrics = topics.last_mut().expect("it was just added where it was missing");
        let log_bytes = partition.log().size_in_bytes();
        metrics.traffic += partition.traffic();
        metrics.log_bytes += log_bytes;
        totals.log_bytes += log_bytes;
        totals.add(partition);
    }
    // Partitions that could not be opened are assigned to this node, and have no replica here.
    totals.offline += assigned(image, node.context.node_id).saturating_sub(partitions.len());
    (topics, totals)
}

fn assigned(image: &Image, broker_id: BrokerId) -> usize {
    let partitions = image.topics.iter().flat_map(|topic| topic.indexed_partitions());
    partitions.filter(|(_, partition)| partition.replicas.contains(&broker_id)).count()
}

impl Totals {
    fn add(&mut self, partition: &Partition) {
        let log = partition.log();
        // The durable offset is read first, so that it cannot have passed the log end offset.
        let durable_offset = log.durable_offset();
        let not_durable = log.log_end_offset().0 - durable_offset.0;
        self.records_not_durable += u64::try_from(not_durable).unwrap_or(0);
        match partition.leader_epoch() {
            Ok(_) => self.led += 1,
            Err(Error::DirectoryOffline(_)) => self.offline += 1,
            Err(_) => self.other += 1,
        }
    }
}

fn write_traffic(text: &mut Exposition, total: &Traffic, topics: &[TopicMetrics]) {
    for (of_all, of_topic, help, value) in TRAFFIC {
        text.counter(of_all, help, value(total));
        let mut family = text.family(of_topic, Kind::Counter, &by_topic(help));
        for metrics in topics {
            family.sample(&[("topic", metrics.topic.as_str())], value(&metrics.traffic));
        }
    }
}

fn by_topic(help: &str) -> String {
    format!("{help} By topic.")
}

fn write_logs(text: &mut Exposition, topics: &[TopicMetrics], totals: &Totals, directories: &[Arc<DirectoryLogs>]) {
    text.gauge("ottla_log_size_bytes", "Bytes of all logs on this node.", totals.log_bytes);
    let help = by_topic("Bytes of logs on this node.");
    let mut family = text.family("ottla_topic_log_size_bytes", Kind::Gauge, &help);
    for metrics in topics {
        family.sample(&[("topic", metrics.topic.as_str())], metrics.log_bytes);
    }
    text.gauge(
        "ottla_records_not_durable",
        "Records appended and not yet flushed to disk.",
        totals.records_not_durable,
    );
    let help = "Duration of the log directory's flushes, each of which covers all dirty logs.";
    let mut family = text.family("ottla_log_sync_duration_seconds", Kind::Histogram, help);
    for logs in directories {
        let path = logs.directory().path().display().to_string();
        family.durations(&[("directory", &path)], &logs.flusher().sync_times());
    }
    let help = "1 if the log directory is online, 0 if it has failed.";
    let mut family = text.family("ottla_log_directory_online", Kind::Gauge, help);
    for logs in directories {
        let path = logs.directory().path().display().to_string();
        family.sample(&[("directory", &path)], u8::from(logs.directory().health().failure().is_none()));
    }
    write_disk_space(text, directories);
}

/// Writes the space on the directories' disks. A directory whose space was never measured, as if its disk hangs, has no bytes.
fn write_disk_space(text: &mut Exposition, directories: &[Arc<DirectoryLogs>]) {
    let disks: Vec<_> = directories
        .iter()
        .map(|logs| (logs.directory().path().display().to_string(), logs.directory().health().room()))
        .collect();
    let help = "1 if the log directory's disk is full and writes are rejected, else 0.";
    let mut family = text.family("ottla_log_directory_full", Kind::Gauge, help);
    for (path, room) in &disks {
        family.sample(&[("directory", path)], u8::from(room.full.is_some()));
    }
    let help = "Free disk space below which the log directory rejects writes.";
    let mut family = text.family("ottla_log_directory_min_free_bytes", Kind::Gauge, help);
    for (path, room) in &disks {
        family.sample(&[("directory", path)], room.kept_free());
    }
    let spaces = || disks.iter().filter_map(|(path, room)| Some((path, room.space?)));
    let help = "Disk space available to the node in the log directory.";
    let mut family = text.family("ottla_log_directory_free_bytes", Kind::Gauge, help);
    for (path, space) in spaces() {
        family.sample(&[("directory", path)], space.free);
    }
    let help = "Size of the log directory's disk in bytes, other programs' files included.";
    let mut family = text.family("ottla_log_directory_capacity_bytes", Kind::Gauge, help);
    for (path, space) in spaces() {
        family.sample(&[("directory", path)], space.total);
    }
}

fn write_strays(text: &mut Exposition, node: &NodeView) {
    let help = "Bytes in stray directories: records removed from live partitions, or unassigned replicas.";
    let mut family = text.family("ottla_log_directory_stray_bytes", Kind::Gauge, help);
    for (directory, findings) in node.server.log_dirs.findings() {
        let path = directory.path().display().to_string();
        for (kind, has_reason) in [("removed", true), ("unassigned", false)] {
            let strays = findings.strays.iter().filter(|stray| stray.reason.is_some() == has_reason);
            family.sample(&[("directory", &path), ("kind", kind)], strays.map(|stray| stray.bytes).sum::<u64>());
        }
    }
}

fn write_losses(text: &mut Exposition, node: &NodeView) {
    let help = "Replicas in the log directory with lost records that no operator has acknowledged.";
    let mut family = text.family("ottla_log_directory_replicas_with_losses", Kind::Gauge, help);
    for logs in node.storage.logs.all() {
        let path = logs.directory().path().display().to_string();
        let count = logs.partitions(&node.storage.replicas).iter().filter(|it| !it.losses().is_empty()).count();
        family.sample(&[("directory", &path)], count as u64);
    }
}

fn write_largest_topics(text: &mut Exposition, node: &NodeView) {
    let help = format!("Bytes of the {LARGEST_TOPICS} largest topics in the log directory.");
    let mut family = text.family("ottla_log_directory_topic_size_bytes", Kind::Gauge, &help);
    for logs in node.storage.logs.all() {
        let path = logs.directory().path().display().to_string();
        for (bytes, topic) in logs.topic_sizes(&node.storage.replicas).into_iter().take(LARGEST_TOPICS) {
            family.sample(&[("directory", &path), ("topic", topic.as_str())], bytes);
        }
    }
}
