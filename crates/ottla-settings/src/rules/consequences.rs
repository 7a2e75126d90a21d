//! Values that Kafka accepts although they close a node to its clients or delete their records. They are accepted here too, with a warning.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_base::memory;

use super::values::Values;
use crate::error::Origin;
use crate::layers::Layers;
use crate::typed::{CleanupPolicy, ProcessRoles, TimestampType};
use crate::warning::Warning;

/// A setting, the numbers that have a consequence, and the rest of the sentence that begins with setting and number.
type Row = (&'static str, RangeInclusive<i64>, &'static str);

const OF_BROKER: &[Row] = &[
    ("broker.session.timeout.ms", 0..=999, "fences brokers whose heartbeats are a little late"),
    ("connections.max.idle.ms", 0..=999, "disconnects clients that are idle for that many milliseconds"),
    (
        "default.replication.factor",
        2..=i64::MAX,
        "exceeds the number of brokers: until others join, topics need an explicit replication factor",
    ),
    (
        "group.initial.rebalance.delay.ms",
        60_000..=i64::MAX,
        "delays the first assignment of every new group by that many milliseconds",
    ),
    ("group.max.session.timeout.ms", 0..=44_999, "rejects consumers with the default session.timeout.ms of 45000"),
    (
        "group.min.session.timeout.ms",
        45_001..=i64::MAX,
        "rejects consumers with the default session.timeout.ms of 45000",
    ),
    (
        "log.dir.failure.timeout.ms",
        1..=999,
        "takes a log directory offline when a flush lasts longer, as on a busy disk",
    ),
    ("max.connections", 0..=0, "lets no client connect"),
    ("max.connections.per.ip", 0..=0, "lets no client connect: max.connections.per.ip.overrides has no effect yet"),
    ("num.partitions", 10_000..=i64::MAX, "is more than a topic can be created with"),
    ("offsets.retention.minutes", 1..=59, "deletes the offsets of a group that has been empty for that many minutes"),
    ("offsets.topic.num.partitions", 10_000..=i64::MAX, "is more than a topic can be created with: no group works"),
    (
        "offsets.topic.segment.bytes",
        1..=1_048_575,
        "is below the minimum segment size: log.segment.bytes is used instead",
    ),
    (
        "producer.id.expiration.ms",
        1..=119_999,
        "expires a producer id while the producer may still retry, which can duplicate records",
    ),
    ("replica.lag.time.max.ms", 0..=999, "removes idle followers from the ISR"),
    ("request.timeout.ms", 0..=999, "can be too short for the metadata quorum, without which the node does not start"),
    ("socket.request.max.bytes", 1..=4095, "is below the size of ordinary requests: their clients are disconnected"),
];

/// The names are those of a topic's configs. The broker settings that give their defaults have the same consequences.
const OF_TOPIC: &[Row] = &[
    ("max.message.bytes", 0..=1023, "rejects all but the smallest batches"),
    (
        "message.timestamp.before.max.ms",
        0..=999,
        "rejects records that arrive that many milliseconds after their timestamp",
    ),
    ("retention.bytes", 0..=0, "deletes all records but those in a partition's newest segment; for no limit, set -1"),
    ("retention.ms", 1..=999, "deletes records after that many milliseconds; for no limit, set -1"),
    ("segment.index.bytes", 0..=1023, "rolls a new segment after every few batches"),
    ("segment.ms", 1..=999, "rolls a new segment for nearly every batch"),
];

/// Kafka accepts this of a topic only.
const NO_RETENTION: Row = ("retention.ms", 0..=0, "deletes every record; for no limit, set -1");

/// The settings whose whole value a node may hold in memory.
const BUFFERS: [&str; 7] = [
    "backup.buffer.bytes",
    "backup.object.bytes",
    "log.cleaner.dedupe.buffer.size",
    "max.decompressed.message.bytes",
    "message.max.bytes",
    "queued.max.request.bytes",
    "tiering.cache.bytes",
];

/// Warnings about the configured settings of a broker.
pub(crate) fn broker_consequences(layers: &Layers) -> Vec<Warning> {
    let defaults = BTreeMap::new();
    let (broker, topic) = (Values::of_broker(layers), Values::of_topic(layers, &defaults));
    let of_broker = OF_BROKER.iter().filter_map(|row| consequence(broker, row));
    let of_topics = OF_TOPIC.iter().filter_map(|row| consequence(topic, row));
    let directories = ["log.dirs", "metadata.log.dir"].iter().filter_map(|name| literal_path(broker, name));
    let others = [large_batches(broker, topic), large_segments(topic), no_cleanup(topic), unknown_selector(broker)];
    let buffers = memory::limit().into_iter().flat_map(|limit| large_buffers(broker, limit));
    of_broker.chain(of_topics).chain(directories).chain(others.into_iter().flatten()).chain(buffers).collect()
}

/// Warnings about the configs that a topic itself has.
pub(crate) fn topic_consequences(layers: &Layers, configs: &BTreeMap<String, String>) -> Vec<Warning> {
    let (broker, topic) = (Values::of_broker(layers), Values::of_topic(layers, configs));
    let rows = OF_TOPIC.iter().chain([&NO_RETENTION]);
    let consequences =
        rows.filter_map(|row| consequence(topic, row)).chain(large_batches(broker, topic)).chain(large_segments(topic));
    consequences.filter(|warning| warning.origin == Origin::Request).collect()
}

fn consequence(values: Values<'_>, (name, numbers, statement): &Row) -> Option<Warning> {
    let applies = match *name {
        "retention.bytes" | "retention.ms" => values.read::<CleanupPolicy>("cleanup.policy")?.delete,
        "message.timestamp.before.max.ms" => {
            values.read::<TimestampType>("message.timestamp.type")? == TimestampType::CreateTime
        }
        "default.replication.factor" => is_alone(values),
        // Without overrides the node does not start.
        "max.connections.per.ip" => !values.read::<String>("max.connections.per.ip.overrides")?.is_empty(),
        _ => true,
    };
    (applies && numbers.contains(&values.number(name)?)).then(|| values.warning(name, statement))?
}

/// True if the node names no second controller, and is one itself.
fn is_alone(broker: Values<'_>) -> bool {
    let controllers = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];
    let names_one = controllers.iter().all(|name| broker.read::<Vec<String>>(name).is_none_or(|named| named.len() < 2));
    names_one && broker.read("process.roles").is_some_and(|roles: ProcessRoles| roles.controller)
}

/// Clients are told `max.message.bytes`, and no limit on requests: a producer that keeps to the one and exceeds the other is disconnected,
/// tries again, and gives up only after its delivery timeout.
fn large_batches(broker: Values<'_>, topic: Values<'_>) -> Option<Warning> {
    let (batch, request) = ("max.message.bytes", "socket.request.max.bytes");
    if topic.number(batch)? <= broker.number(request)? {
        return None;
    }
    let outcome = "a producer of larger batches is disconnected again and again until it times out";
    topic.warning(batch, &format!("is more than {}: {outcome}", broker.mention(request))).or_else(|| {
        broker.warning(request, &format!("is less than {}: {outcome}", broker.mention("message.max.bytes")))
    })
}

fn large_segments(topic: Values<'_>) -> Option<Warning> {
    let is_smaller = (1..topic.number("segment.bytes")?).contains(&topic.number("retention.bytes")?);
    let applies = is_smaller && topic.read::<CleanupPolicy>("cleanup.policy")?.delete;
    let statement = format!(
        "is less than {}: only whole segments are deleted, so a partition grows beyond it",
        topic.mention("segment.bytes")
    );
    applies.then(|| topic.warning("retention.bytes", &statement))?
}

/// A warning for each buffer that is set to more than half of the memory, or else one if they take that together.
fn large_buffers(broker: Values<'_>, memory_limit: u64) -> Vec<Warning> {
    // Of these, only `queued.max.request.bytes` can be 0 or -1, which is no limit.
    let bytes_of = |name| broker.number(name).map(|bytes| if bytes > 0 { bytes as u64 } else { 4 << 30 });
    let configured = BUFFERS.into_iter().filter(|name| broker.configured(name).is_some());
    let mut buffers = Vec::from_iter(configured.filter_map(|name| Some((bytes_of(name)?, name))));
    buffers.sort();
    let outcome = format!("more than half of the memory limit of {} MiB: the node may be killed", memory_limit >> 20);

    let large = buffers.iter().filter(|(bytes, _)| *bytes > memory_limit / 2);
    let mut warnings = Vec::from_iter(large.filter_map(|(_, name)| broker.warning(name, &format!("allows {outcome}"))));
    if let [others @ .., (_, largest)] = &buffers[..]
        && warnings.is_empty()
        && buffers.iter().map(|(bytes, _)| bytes).sum::<u64>() > memory_limit / 2
    {
        let others = Vec::from_iter(others.iter().map(|(_, name)| *name)).join(" and ");
        warnings.extend(broker.warning(largest, &format!("allows, together with {others}, {outcome}")));
    }
    warnings
}

/// Other classes than Kafka's own are not known here.
fn unknown_selector(broker: Values<'_>) -> Option<Warning> {
    let class: String = broker.read("replica.selector.class")?;
    let is_known =
        ["RackAwareReplicaSelector", "LeaderSelector", ""].iter().any(|known| class.rsplit('.').next() == Some(known));
    let statement = "is a Java class, and there is no JVM to load it: consumers read from the leaders";
    (!is_known).then(|| broker.warning("replica.selector.class", statement))?
}

/// An empty policy is allowed, and what an unset variable of a template leaves.
fn no_cleanup(topic: Values<'_>) -> Option<Warning> {
    let policy: CleanupPolicy = topic.read("cleanup.policy")?;
    let is_off = !policy.delete && !policy.compact;
    is_off.then(|| topic.warning("cleanup.policy", "is empty: no record is ever deleted, and the disk fills up"))?
}

/// A directory may have any name, such as `~` or `C:`. Nearly always something was to replace that, or quotes to be removed.
fn literal_path(values: Values<'_>, name: &str) -> Option<Warning> {
    let is_literal =
        |path: &str| path.starts_with(['~', '"', '\'']) || path.contains(['$', '\\']) || path.get(1..2) == Some(":");
    let paths = &values.configured(name)?.text;
    let is_any = paths.split(',').any(|path| is_literal(path.trim()));
    is_any
        .then(|| values.warning(name, "is used literally, with its quotes, ~, $, \\ or colon: write the full path"))?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load;

    fn texts(warnings: &[Warning]) -> Vec<String> {
        warnings.iter().map(ToString::to_string).collect()
    }

    fn check(overrides: &[&str], expected: &[&str]) {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        assert_eq!(texts(&broker_consequences(&load(None, &overrides).unwrap().layers)), expected, "{overrides:?}");
    }

    #[test]
    fn a_setting_that_closes_the_node_or_deletes_its_records_warns() {
        check(&["max.connections=0"], &["--override: max.connections (0) lets no client connect"]);
        let expected =
            "--override: log.retention.ms (999) deletes records after that many milliseconds; for no limit, set -1";
        check(&["log.retention.ms=999"], &[expected]);
        check(&["log.retention.ms=999", "log.cleanup.policy=compact"], &[]);
        check(&["log.retention.ms=1000", "log.retention.bytes=-1", "log.roll.ms=1000", "max.connections=1"], &[]);
        check(&["log.message.timestamp.before.max.ms=0", "log.message.timestamp.type=LogAppendTime"], &[]);
    }

    #[test]
    fn a_log_that_is_never_cleaned_warns() {
        let expected = "--override: log.cleanup.policy () is empty: no record is ever deleted, and the disk fills up";
        check(&["log.cleanup.policy="], &[expected]);
        check(&["log.cleanup.policy=compact"], &[]);
    }

    #[test]
    fn a_selector_of_somebody_else_warns() {
        let expected = "--override: replica.selector.class (org.example.Nearest) is a Java class, and there is no JVM to load it: consumers read \
            from the leaders";
        check(&["replica.selector.class=org.example.Nearest"], &[expected]);
        check(&["replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector"], &[]);
    }

    #[test]
    fn a_path_that_nothing_resolves_warns() {
        for path in ["~/data", "$HOME/data", "/data,${DATA}", r"C:\data", "C:/data", r#""/data""#, "'/a','/b'"] {
            let expected = format!(
                "--override: log.dirs ({path}) is used literally, with its quotes, ~, $, \\ or colon: write the full path"
            );
            check(&[&format!("log.dirs={path}")], &[&expected]);
        }
        check(&["log.dirs=/data/a:b,data~1,bob's"], &[]);
    }

    #[test]
    fn batches_that_no_request_can_carry_warn() {
        let outcome = "a producer of larger batches is disconnected again and again until it times out";
        let batch =
            "--override: message.max.bytes (104857601) is more than socket.request.max.bytes (104857600 by default)";
        check(&["message.max.bytes=104857601"], &[&format!("{batch}: {outcome}")]);
        let request =
            "--override: socket.request.max.bytes (1048587) is less than message.max.bytes (1048588 by default)";
        check(&["socket.request.max.bytes=1048587"], &[&format!("{request}: {outcome}")]);
        check(&["message.max.bytes=104857600"], &[]);
    }

    #[test]
    fn a_topic_warns_about_its_own_configs_only() {
        let layers = load(None, &["log.retention.ms=1".to_owned()]).unwrap().layers;
        let of_topic = |name: &str, value: &str| {
            texts(&topic_consequences(&layers, &BTreeMap::from([(name.to_owned(), value.to_owned())])))
        };
        assert_eq!(of_topic("segment.ms", "1"), ["segment.ms (1) rolls a new segment for nearly every batch"]);
        assert_eq!(of_topic("segment.ms", "1000"), [""; 0]);
        assert_eq!(of_topic("retention.ms", "0"), ["retention.ms (0) deletes every record; for no limit, set -1"]);
        let expected = "max.message.bytes (104857601) is more than socket.request.max.bytes (104857600 by default)";
        assert!(of_topic("max.message.bytes", "104857601")[0].starts_with(expected));
    }

    #[test]
    fn a_retention_below_one_segment_warns() {
        let expected = "--override: log.retention.bytes (5000000) is less than segment.bytes (1073741824 by default): only whole segments \
            are deleted, so a partition grows beyond it";
        check(&["log.retention.bytes=5000000"], &[expected]);
        check(&["log.retention.bytes=5000000", "log.segment.bytes=2000000"], &[]);
    }

    #[test]
    fn only_buffers_that_are_set_beyond_half_of_the_memory_warn() {
        let warns = |overrides: &[&str]| {
            let layers = load(None, &Vec::from_iter(overrides.iter().map(|it| (*it).to_owned()))).unwrap().layers;
            [128, 256, 16 << 10].map(|mib: u64| large_buffers(Values::of_broker(&layers), mib << 20).len())
        };
        assert_eq!(warns(&[]), [0, 0, 0]);
        assert_eq!(warns(&["queued.max.request.bytes=110000000"]), [1, 0, 0]);
        assert_eq!(warns(&["queued.max.request.bytes=-1"]), [1, 1, 0]);
        assert_eq!(warns(&["log.cleaner.dedupe.buffer.size=60000000", "message.max.bytes=60000000"]), [1, 0, 0]);
    }
}
