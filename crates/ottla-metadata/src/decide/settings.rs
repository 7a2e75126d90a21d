//! The few settings that decisions depend on, and the order in which their values apply.
//!
//! From metadata level 2 on they are the cluster's: a value that the metadata does not have is the same on every node. At level 1 the only
//! node has them in its own configuration.

use std::collections::BTreeMap;
use std::str::FromStr;

use ottla_base::CollectMap as _;

use super::cordons::cordoned;
use crate::{ConfigResource, Image, Partition, Topic};

/// The settings of the controller's own configuration that decisions depend on, by their names on brokers. What the configuration leaves
/// out is not here, even if it equals the default: at metadata level 2 it follows the size of the cluster.
///
/// Decisions use them at level 1 if nothing is set dynamically. When the metadata gets level 2, they become the cluster's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Defaults(pub(super) BTreeMap<String, String>);

impl Defaults {
    /// Takes from the names and values of a configuration those that decisions depend on.
    pub fn of<'a>(configured: impl IntoIterator<Item = (&'a str, &'a str)>) -> Defaults {
        let own = configured.into_iter().filter(|(name, _)| SHARED.contains(name));
        Defaults(own.map(|(name, value)| (name.to_owned(), value.to_owned())).collect_map())
    }
}

/// A setting's name on a topic and on brokers.
struct Name {
    topic: &'static str,
    broker: &'static str,
}

const MIN_INSYNC_REPLICAS: Name = Name { topic: "min.insync.replicas", broker: "min.insync.replicas" };
const WRITE_CACHING: Name = Name { topic: "write.caching", broker: "log.write.caching" };
const UNCLEAN_ELECTION: Name =
    Name { topic: "unclean.leader.election.enable", broker: "unclean.leader.election.enable" };
const NUM_PARTITIONS: &str = "num.partitions";
const REPLICATION_FACTOR: &str = "default.replication.factor";

/// The broker settings of which a cluster has one value.
pub(super) const SHARED: [&str; 5] =
    [NUM_PARTITIONS, REPLICATION_FACTOR, MIN_INSYNC_REPLICAS.broker, WRITE_CACHING.broker, UNCLEAN_ELECTION.broker];

/// The largest number of replicas of a topic for which nothing is set.
const REPLICATION_FACTOR_MAX: usize = 3;

/// The number of replicas, including the leader, that must be in sync before acks=all is acknowledged: the topic's `min.insync.replicas`,
/// limited to the number of replicas. Unset, it is 2 for three replicas or more, else 1.
///
/// Source: Kafka `getTopicEffectiveMinIsr`.
pub fn effective_min_isr(image: &Image, defaults: &Defaults, topic: &Topic, partition: &Partition) -> usize {
    let factor = partition.replication_factor();
    let unset = if image.metadata_level() >= 2 && factor >= 3 { 2 } else { 1 };
    resolve(image, defaults, &topic.configs, &MIN_INSYNC_REPLICAS).unwrap_or(unset).min(factor).max(1)
}

/// True if acks are cached on a topic with these dynamic settings.
pub(super) fn write_caching(image: &Image, defaults: &Defaults, topic_configs: &BTreeMap<String, String>) -> bool {
    resolve(image, defaults, topic_configs, &WRITE_CACHING).unwrap_or(false)
}

/// True if a replica without everything that was acknowledged may lead the topic when no other can.
pub(super) fn unclean_election(image: &Image, defaults: &Defaults, topic: &Topic) -> bool {
    resolve(image, defaults, &topic.configs, &UNCLEAN_ELECTION).unwrap_or(false)
}

/// True if a client has accepted that unclean elections lose records of `topic`. The cluster's default does not count,
/// because it may stem from the file of the one node that has bootstrapped the cluster.
pub fn accepts_unclean_losses(topic: &Topic) -> bool {
    parsed(&topic.configs, UNCLEAN_ELECTION.topic).unwrap_or(false)
}

/// The number of partitions of a topic whose creator does not say it.
pub(super) fn num_partitions(image: &Image, defaults: &Defaults) -> i32 {
    of_brokers(image, defaults, NUM_PARTITIONS).unwrap_or(1)
}

/// The number of replicas of a topic whose creator does not say it. Unset, it is that of the nodes, up to 3.
pub(super) fn replication_factor(image: &Image, defaults: &Defaults) -> i16 {
    // A cluster begins with its controllers, and may have lost some later.
    let nodes = image.controllers.len().max(image.brokers.len()).clamp(1, REPLICATION_FACTOR_MAX);
    of_brokers(image, defaults, REPLICATION_FACTOR).unwrap_or(nodes as i16)
}

/// The number of replicas of an internal topic, of which `configured` is the least. Settings that were made for one node say 1, and then
/// all groups would end with that node.
pub fn internal_replication_factor(image: &Image, configured: i16) -> i16 {
    let brokers = if image.metadata_level() < 2 { image.brokers.len() } else { image.expected_brokers() };
    let brokers = brokers - cordoned(image).count();
    let usual = brokers.min(REPLICATION_FACTOR_MAX) as i16;
    configured.max(usual).min(i16::try_from(brokers).unwrap_or(i16::MAX)).max(1)
}

/// The value for a topic: its own, or else that of the brokers.
fn resolve<T: FromStr>(
    image: &Image,
    defaults: &Defaults,
    topic_configs: &BTreeMap<String, String>,
    name: &Name,
) -> Option<T> {
    parsed(topic_configs, name.topic).or_else(|| of_brokers(image, defaults, name.broker))
}

/// The value for all brokers: the dynamic one, or else that of the only node.
fn of_brokers<T: FromStr>(image: &Image, defaults: &Defaults, name: &str) -> Option<T> {
    let dynamic = parsed(&image.configs(&ConfigResource::ClusterDefault), name);
    dynamic.or_else(|| if image.metadata_level() < 2 { parsed(&defaults.0, name) } else { None })
}

/// Reads a value as Kafka does, which allows spaces around it and `TRUE`. One that does not parse is ignored, because it was validated when
/// it was set.
fn parsed<T: FromStr>(settings: &BTreeMap<String, String>, name: &str) -> Option<T> {
    settings.get(name)?.trim().to_ascii_lowercase().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_the_user_wrote_them() {
        let image = Image::empty();
        let defaults = Defaults::of([("log.write.caching", "TRUE"), ("num.partitions", " 3 "), ("node.id", "1")]);
        let caching = |topic: &[(&str, &str)]| {
            let configs = topic.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            write_caching(&image, &defaults, &configs)
        };
        assert!(caching(&[]));
        assert!(!caching(&[("write.caching", "False")]));
        assert_eq!(num_partitions(&image, &defaults), 3);
        assert_eq!(defaults.0.len(), 2, "only what decisions depend on");
    }
}
