//! Names of settings that Kafka had once and has no more. Files that were written for an older Kafka contain them, so they are accepted
//! without effect, as Kafka itself ignores them.
//!
//! Sources: the settings of Kafka 0.8 to 3.9 that Kafka 4.3 lacks, and Kafka's upgrade notes.

/// The prefixes of retired names, each with the reason why these have no effect.
const PREFIXES: &[(&str, &str)] = &[
    ("authorizer.zookeeper.", "Kafka 4.0 removed ZooKeeper, and the node keeps the cluster's metadata itself"),
    ("kafka.csv.metrics.", "metrics are served at /metrics on admin.listeners"),
    ("password.encoder.", "removed in Kafka 4.0, which has no passwords in ZooKeeper"),
    ("zookeeper.", "Kafka 4.0 removed ZooKeeper, and the node keeps the cluster's metadata itself"),
];

/// The retired names of brokers' settings, each with the reason why it has no effect.
const BROKER: &[(&str, &str)] = &[
    ("advertised.host.name", "replaced in Kafka 3.0 by advertised.listeners, which has host and port"),
    ("advertised.port", "replaced in Kafka 3.0 by advertised.listeners, which has host and port"),
    ("auto.include.jmx.reporter", "removed in Kafka 4.0; metrics are served at /metrics on admin.listeners"),
    ("broker.id.generation.enable", "removed in Kafka 4.0; set node.id"),
    ("control.plane.listener.name", "removed in Kafka 4.0; use controller.listener.names"),
    ("controlled.shutdown.max.retries", "removed in Kafka 4.0; a node that stops finishes its work first"),
    ("controlled.shutdown.retry.backoff.ms", "removed in Kafka 4.0; a node that stops finishes its work first"),
    ("controller.message.queue.size", "removed in Kafka 0.9, and nothing replaces it"),
    ("delegation.token.master.key", "removed in Kafka 4.0 for delegation.token.secret.key"),
    ("eligible.leader.replicas.enable", "removed in Kafka 4.0; eligible leader replicas are always enabled"),
    ("group.coordinator.new.enable", "removed in Kafka 4.0, as there is only one coordinator left"),
    ("group.share.enable", "replaced in Kafka 4.1 by a feature level of the cluster"),
    ("group.share.max.groups", "replaced in Kafka 4.1 by group.share.max.share.sessions"),
    ("host.name", "replaced in Kafka 3.0 by listeners, which has host and port"),
    ("inter.broker.protocol.version", "removed in Kafka 4.0; nodes agree on their versions themselves"),
    ("leader.imbalance.per.broker.percentage", "leadership returns to the preferred replicas at any imbalance"),
    ("log.cleanup.interval.mins", "replaced in Kafka 0.8.1 by log.retention.check.interval.ms"),
    ("log.flush.interval.ms.per.topic", "removed in Kafka 0.8.1; set flush.ms on the topic"),
    ("log.max.id.map.snapshots", "removed in Kafka 3.5, and nothing replaces it"),
    ("log.message.downconversion.enable", "removed in Kafka 4.0; records are never converted to older formats"),
    ("log.message.format.version", "removed in Kafka 4.0; records always have the newest format"),
    (
        "log.message.timestamp.difference.max.ms",
        "replaced in Kafka 4.0 by log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
    ),
    ("log.retention.bytes.per.topic", "removed in Kafka 0.8.1; set retention.bytes on the topic"),
    ("log.retention.hours.per.topic", "removed in Kafka 0.8.1; set retention.ms on the topic"),
    ("log.roll.hours.per.topic", "removed in Kafka 0.8.1; set segment.ms on the topic"),
    ("log.segment.bytes.per.topic", "removed in Kafka 0.8.1; set segment.bytes on the topic"),
    ("metadata.log.segment.min.bytes", "removed in Kafka 4.0, and nothing replaces it"),
    ("offsets.commit.required.acks", "removed in Kafka 4.0; a commit waits for all in-sync replicas"),
    ("port", "replaced in Kafka 3.0 by listeners, which has host and port"),
    ("quota.consumer.default", "removed in Kafka 3.0; `ottla quota set --client-default` sets a quota for all clients"),
    ("quota.producer.default", "removed in Kafka 3.0; `ottla quota set --client-default` sets a quota for all clients"),
    ("replica.lag.max.messages", "removed in Kafka 0.9; replica.lag.time.max.ms alone determines the ISR"),
    ("reserved.broker.max.id", "removed in Kafka 4.0; set node.id"),
    ("unstable.metadata.versions.enable", "replaced in Kafka 3.8 by unstable.feature.versions.enable"),
];

/// The retired names of topics' settings, each with the reason why it has no effect.
const TOPIC: &[(&str, &str)] = &[
    ("message.downconversion.enable", "removed in Kafka 4.0; records are never converted to older formats"),
    ("message.format.version", "removed in Kafka 4.0; records always have the newest format"),
    (
        "message.timestamp.difference.max.ms",
        "replaced in Kafka 4.0 by message.timestamp.before.max.ms and message.timestamp.after.max.ms",
    ),
];

/// The reason why `name`, a retired setting of topics, has no effect.
pub(crate) fn retired_from_topics(name: &str) -> Option<&'static str> {
    find(TOPIC, name)
}

/// The reason why `name`, a retired setting of brokers or topics, has no effect in the configuration of a node.
pub(crate) fn retired(name: &str) -> Option<&'static str> {
    let prefixed = PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix)).map(|(_, why)| *why);
    prefixed.or_else(|| find(BROKER, name)).or_else(|| retired_from_topics(name))
}

/// Every retired name, or prefix with an asterisk, with its reason, for the reference.
pub(crate) fn all() -> impl Iterator<Item = (String, &'static str)> {
    let prefixes = PREFIXES.iter().map(|(prefix, why)| (format!("{prefix}*"), *why));
    prefixes.chain(BROKER.iter().chain(TOPIC).map(|(name, why)| ((*name).to_owned(), *why)))
}

fn find(names: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    names.iter().find(|(retired, _)| *retired == name).map(|(_, why)| *why)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Table;

    #[test]
    fn a_retired_name_is_no_setting_any_more() {
        let table = Table::new();
        for (name, _) in BROKER.iter().chain(TOPIC) {
            assert!(table.broker(name).is_none() && table.topic(name).is_none(), "{name}");
        }
        for (prefix, _) in PREFIXES {
            assert!(!table.broker_settings().any(|setting| setting.name.starts_with(prefix)), "{prefix}");
        }
    }

    #[test]
    fn a_reason_names_only_settings_that_exist() {
        let table = Table::new();
        let is_name = |word: &&str| word.split('.').count() > 1 && !word.starts_with(|c: char| c.is_ascii_digit());
        for (name, why) in all() {
            let words = why.split([' ', ',', ';', '/']).filter(is_name);
            words.for_each(|word| assert!(table.broker(word).or(table.topic(word)).is_some(), "{name}: {word}"));
        }
    }
}
