//! Metrics of partitions, their logs and their traffic.

use ottla_base::{BrokerId, TopicName};
use ottla_metadata::Image;
use ottla_replica::{Error, Partition, Traffic};

use super::SERIES_MAX;
use super::exposition::{Exposition, Kind};
use crate::admin::{Directory, Observed};

/// The number of topics that are named for each log directory.
const LARGEST_TOPICS: usize = 10;

/// Figures of a topic, summed over its partitions on this node.
struct TopicFigures {
    topic: TopicName,
    traffic: Traffic,
    log_bytes: u64,
}

/// Figures summed over all partitions on this node.
#[derive(Default)]
struct Sums {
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

pub(super) fn write(text: &mut Exposition, node: &Observed) {
    let image = node.published.get();
    let (topics, sums) = gather(node, &image);
    write_traffic(text, &node.replicas.traffic(), &topics);
    write_logs(text, &topics, &sums, &node.directories);
    write_largest_topics(text, node);
    let help = "Replicas assigned to this broker, by state: leader (led), offline, or other.";
    text.family("ottla_partitions", Kind::Gauge, help)
        .sample(&[("state", "led")], sums.led)
        .sample(&[("state", "offline")], sums.offline)
        .sample(&[("state", "other")], sums.other);
    let help = "Leader partitions with a transaction that is open for longer than the maximum transaction timeout.";
    text.gauge("ottla_partitions_with_late_transactions", help, node.broker.partitions_with_late_transactions());
    text.gauge("ottla_topics", "Topics in the cluster.", image.topics.iter().count());
}

/// Returns the figures of the topics, ordered by name, and the sums over all partitions.
fn gather(node: &Observed, image: &Image) -> (Vec<TopicFigures>, Sums) {
    let mut topics: Vec<TopicFigures> = Vec::new();
    let mut sums = Sums::default();
    let partitions = node.replicas.all();
    for partition in &partitions {
        let topic = &partition.topic_partition().topic;
        if topics.last().is_none_or(|last| last.topic != *topic) {
            topics.push(TopicFigures { topic: topic.clone(), traffic: Traffic::default(), log_bytes: 0 });
        }
        let figures = topics.last_mut().expect("it was just added where it was missing");
        let log_bytes = partition.log().size_in_bytes();
        figures.traffic += partition.traffic();
        figures.log_bytes += log_bytes;
        sums.log_bytes += log_bytes;
        sums.add(partition);
    }
    // Partitions that could not be opened are assigned to this node, and have no replica here.
    sums.offline += assigned(image, node.broker_id).saturating_sub(partitions.len());
    (topics, sums)
}

fn assigned(image: &Image, broker_id: BrokerId) -> usize {
    let partitions = image.topics.iter().flat_map(|topic| topic.indexed_partitions());
    partitions.filter(|(_, partition)| partition.replicas.contains(&broker_id)).count()
}

impl Sums {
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

fn write_traffic(text: &mut Exposition, total: &Traffic, topics: &[TopicFigures]) {
    for (of_all, of_topic, help, value) in TRAFFIC {
        text.counter(of_all, help, value(total));
        let mut family = text.family(of_topic, Kind::Counter, &by_topic(help));
        for figures in topics.iter().take(SERIES_MAX) {
            family.sample(&[("topic", figures.topic.as_str())], value(&figures.traffic));
        }
    }
}

fn by_topic(help: &str) -> String {
    format!("{help} By topic, for the first {SERIES_MAX} by name.")
}

fn write_logs(text: &mut Exposition, topics: &[TopicFigures], sums: &Sums, directories: &[Directory]) {
    text.gauge("ottla_log_size_bytes", "Bytes of all logs on this node.", sums.log_bytes);
    let help = by_topic("Bytes of logs on this node.");
    let mut family = text.family("ottla_topic_log_size_bytes", Kind::Gauge, &help);
    for figures in topics.iter().take(SERIES_MAX) {
        family.sample(&[("topic", figures.topic.as_str())], figures.log_bytes);
    }
    text.gauge(
        "ottla_records_not_durable",
        "Records written to the page cache and not yet flushed to disk.",
        sums.records_not_durable,
    );
    let help = "Duration of the log directory's flushes, each of which covers all dirty logs.";
    let mut family = text.family("ottla_log_sync_duration_seconds", Kind::Histogram, help);
    for directory in directories {
        let path = directory.path.display().to_string();
        family.durations(&[("directory", &path)], &directory.logs.flusher().sync_times());
    }
    let help = "1 if the log directory is online, 0 if it has failed.";
    let mut family = text.family("ottla_log_directory_online", Kind::Gauge, help);
    for directory in directories {
        let path = directory.path.display().to_string();
        family.sample(&[("directory", &path)], u8::from(directory.health.failure().is_none()));
    }
    write_room(text, directories);
}

/// Writes the room on the directories' disks. A directory whose space was never measured, as if its disk hangs, has no bytes.
fn write_room(text: &mut Exposition, directories: &[Directory]) {
    let rooms: Vec<_> =
        directories.iter().map(|directory| (directory.path.display().to_string(), directory.health.room())).collect();
    let help = "1 if the log directory's disk is full and writes are rejected, else 0.";
    let mut family = text.family("ottla_log_directory_full", Kind::Gauge, help);
    for (path, room) in &rooms {
        family.sample(&[("directory", path)], u8::from(room.full.is_some()));
    }
    let help = "Free disk space below which the log directory rejects writes.";
    let mut family = text.family("ottla_log_directory_min_free_bytes", Kind::Gauge, help);
    for (path, room) in &rooms {
        family.sample(&[("directory", path)], room.kept_free());
    }
    let spaces = || rooms.iter().filter_map(|(path, room)| Some((path, room.space?)));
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

fn write_largest_topics(text: &mut Exposition, node: &Observed) {
    let help = format!("Bytes of the {LARGEST_TOPICS} largest topics in the log directory.");
    let mut family = text.family("ottla_log_directory_topic_size_bytes", Kind::Gauge, &help);
    for directory in &node.directories {
        let path = directory.path.display().to_string();
        for (bytes, topic) in directory.logs.topic_sizes(&node.replicas).into_iter().take(LARGEST_TOPICS) {
            family.sample(&[("directory", &path), ("topic", topic.as_str())], bytes);
        }
    }
}
