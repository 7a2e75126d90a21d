//! [`Rebuild`]: the metadata of a single node, from its partition directories and what is readable of the old metadata.
//!
//! The readable part may lack any later change. So nothing in it is trusted that deletes records or grants access.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{
    BrokerId, CollectMap as _, DirectoryId, LeaderEpoch, Offset, PartitionIndex, Principal, ProducerId, Timestamp,
    TopicId, TopicName,
};

use super::levels::feature_level;
use super::settings::write_caching;
use super::{Bootstrap, Context, Decide, RestoreCluster, registry};
use crate::feature::{FOUNDING_FEATURE, newest_levels};
use crate::{
    Acl, AclOperation, AclPermission, AclResourceType, CLUSTER_NAME, ConfigRecord, ConfigResource, Image,
    METADATA_FEATURE, METADATA_LEVELS, Partition, PartitionRecord, PatternType, ProducerIdsRecord, Record, TopicRecord,
    Topics,
};

/// The settings under which a topic keeps all its records.
const KEEP_ALL: [(&str, &str); 3] = [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")];

/// The settings of a topic of which only the records are left. Without its `LogAppendTime`, the IDs of a stream would fall.
pub fn configs_of_found_topic(has_append_time: bool) -> BTreeMap<String, String> {
    let append_time = has_append_time.then_some(("message.timestamp.type", "LogAppendTime"));
    KEEP_ALL.into_iter().chain(append_time).map(|(name, value)| (name.to_owned(), value.to_owned())).collect_map()
}

/// A topic as the log directories show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebuiltTopic {
    /// Its name.
    pub name: TopicName,
    /// Its id.
    pub topic_id: TopicId,
    /// The log directory of each partition.
    pub directories: Vec<DirectoryId>,
    /// The settings with which brokers create it, if it is an internal topic.
    pub internal_configs: Option<BTreeMap<String, String>>,
}

/// The input of a rebuild. It is no request: the node is stopped, and the result replaces its metadata.
#[derive(Clone, Debug)]
pub struct Rebuild {
    /// The node.
    pub node_id: BrokerId,
    /// The cluster's id and format, in case that nothing is readable.
    pub bootstrap: Bootstrap,
    /// All topics.
    pub topics: Vec<RebuiltTopic>,
    /// Those whose last records have `LogAppendTime`.
    pub with_append_time: BTreeSet<TopicName>,
    /// The groups that have had queues.
    pub share_groups: BTreeSet<String>,
    /// The highest epoch in any log.
    pub leader_epoch_max: LeaderEpoch,
    /// The highest producer id in any log.
    pub producer_id_max: ProducerId,
    /// True if ACLs shall deny everything, because a resource without ACLs may be open to everyone.
    pub denies_all: bool,
    /// The wall clock.
    pub now: Timestamp,
}

impl Rebuild {
    /// The new image, at `metadata_offset`. The image of `context` is the readable part of the old metadata.
    pub fn image(&self, context: &Context<'_>, metadata_offset: Offset) -> Image {
        let old = context.image;
        let without_topics = Image { topics: Topics::default(), deleted_topics: Default::default(), ..old.clone() };
        let mut records = without_topics.snapshot();
        records.retain(|record| is_safe_if_outdated(old, record));
        records.extend(self.bootstrap.decide(context).records);
        records.extend(newest_features(old));
        records.extend(self.share_groups.iter().map(|group| start_at_earliest(group)));
        if self.denies_all {
            records.extend(
                AclResourceType::ALL.iter().map(|it| denial(*it)).filter(|it| !old.acls.contains(it)).map(Record::Acl),
            );
        }
        let next_producer_id = old.next_producer_id.max(ProducerId(self.producer_id_max.0 + 1));
        records.push(Record::ProducerIds(ProducerIdsRecord { next_producer_id }));

        let mut image = Image::from_snapshot(&records, metadata_offset);
        self.topics.iter().for_each(|topic| self.add_topic(context, &mut image, topic));
        let restored = RestoreCluster { now: self.now }.decide(&Context { image: &image, ..*context });
        image.apply(&restored.records, metadata_offset)
    }

    /// True for an ACL that [`Rebuild::denies_all`] adds.
    pub fn is_denial(acl: &Acl) -> bool {
        *acl == denial(acl.resource_type)
    }

    fn add_topic(&self, context: &Context<'_>, image: &mut Image, topic: &RebuiltTopic) {
        let RebuiltTopic { name, topic_id, .. } = topic.clone();
        let old = context.image.topics.by_id(topic_id);
        let mut records = vec![Record::Topic(TopicRecord { name: name.clone(), topic_id })];
        let mut configs = old.map(|old| BTreeMap::clone(&old.configs)).unwrap_or_default();
        match &topic.internal_configs {
            Some(internal) => {
                configs.extend(internal.clone());
                records.extend(registry::mark(name.as_str()));
            }
            None => configs.extend(configs_of_found_topic(self.with_append_time.contains(&name))),
        }

        let durable_acks = !write_caching(image, context.defaults, &configs);
        for (index, directory) in (0..).zip(&topic.directories) {
            let partition = PartitionIndex(index);
            let mut state = Partition::new(vec![self.node_id], vec![*directory], vec![self.node_id]);
            state.leader = None;
            state.leader_epoch = self.leader_epoch_max;
            state.durable_acks = durable_acks;
            if let Some(old) = context.image.partition(topic_id, partition) {
                state.leader_epoch = old.leader_epoch.max(self.leader_epoch_max);
                state.partition_epoch = old.partition_epoch;
            }
            records.push(Record::Partition(PartitionRecord { topic_id, partition, state }));
        }

        let resource = ConfigResource::Topic(name);
        for (name, value) in configs {
            records.push(Record::Config(ConfigRecord { resource: resource.clone(), name, value: Some(value) }));
        }
        records.iter().for_each(|record| image.apply_record(record));
        let added = image.topics.get_mut(topic_id).expect("it was just added");
        if let Some(old) = old {
            (added.mirror, added.log_starts) = (old.mirror.clone(), old.log_starts.clone());
        }
    }
}

/// False for a record of `old` that grants access, which a lost change may have revoked, and for registrations.
fn is_safe_if_outdated(old: &Image, record: &Record) -> bool {
    match record {
        Record::Acl(acl) => acl.permission == AclPermission::Deny,
        Record::UserScramCredential(_) | Record::DelegationToken(_) => false,
        // The next start creates the initial users again, except those that are known to be deleted.
        Record::InitialUser(user) => old.credentials.user(&user.name).is_none(),
        Record::Config(ConfigRecord { name, value, .. }) if name.ends_with("ssl.client.auth") => {
            value.as_deref().is_some_and(|value| value.trim().eq_ignore_ascii_case("required"))
        }
        Record::Config(ConfigRecord { name, .. }) => !name.contains("ssl.") && !name.contains("sasl."),
        Record::RegisterBroker(_) | Record::RegisterController(_) => false,
        _ => true,
    }
}

/// An upgrade may be among the lost changes, and the logs may have records that depend on it.
fn newest_features(old: &Image) -> Vec<Record> {
    if old.metadata_level() < 2 {
        return vec![feature_level(FOUNDING_FEATURE, METADATA_LEVELS.max)];
    }
    let levels = newest_levels().chain([(METADATA_FEATURE, METADATA_LEVELS.max)]);
    levels.map(|(name, level)| feature_level(name, level)).collect()
}

/// A topic without a directory gets a new id, and so new queues. By default these would skip the jobs before their first worker.
fn start_at_earliest(group: &str) -> Record {
    let (name, value) = ("share.auto.offset.reset".to_owned(), Some("earliest".to_owned()));
    Record::Config(ConfigRecord { resource: ConfigResource::Group(group.into()), name, value })
}

fn denial(resource_type: AclResourceType) -> Acl {
    let resource_name = if resource_type == AclResourceType::Cluster { CLUSTER_NAME } else { Acl::WILDCARD };
    Acl {
        resource_type,
        resource_name: resource_name.to_owned(),
        pattern_type: PatternType::Literal,
        principal: Principal::everybody().clone(),
        host: Acl::WILDCARD.to_owned(),
        operation: AclOperation::All,
        permission: AclPermission::Deny,
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{SeededEntropy, Uuid};

    use super::*;
    use crate::{Defaults, InitialUserRecord, REGISTRY_TOPIC, check_invariants};

    fn rebuild(old: &Image) -> Image {
        let topic = |name: &str, id, internal_configs| RebuiltTopic {
            name: TopicName::new(name).unwrap(),
            topic_id: TopicId(Uuid([id; 16])),
            directories: vec![DirectoryId(Uuid([9; 16]))],
            internal_configs,
        };
        let rebuild = Rebuild {
            node_id: BrokerId(1),
            bootstrap: Bootstrap::default(),
            topics: vec![topic("t", 1, None), topic(REGISTRY_TOPIC, 2, Some(BTreeMap::new()))],
            with_append_time: BTreeSet::new(),
            share_groups: BTreeSet::new(),
            leader_epoch_max: LeaderEpoch(500_000),
            producer_id_max: ProducerId(1 << 50),
            denies_all: true,
            now: Timestamp(0),
        };
        let context = Context { image: old, entropy: &SeededEntropy::new(1), defaults: &Defaults::default() };
        let image = rebuild.image(&context, old.metadata_offset + 10);
        check_invariants(&image);
        image
    }

    #[test]
    fn ids_continue_beyond_the_logs_whatever_the_clock_says() {
        let image = rebuild(&Image::empty());
        assert!(image.next_producer_id > ProducerId(1 << 50));
        assert!(image.registry_topic().unwrap().partitions[0].leader_epoch > LeaderEpoch(500_000));
        assert!(image.is_deletion_paused());
    }

    #[test]
    fn outdated_metadata_neither_grants_nor_deletes() {
        let topic = ConfigResource::Topic(TopicName::new("t").unwrap());
        let broker = ConfigResource::Broker(BrokerId(1));
        let set = |resource: &ConfigResource, name: &str, value: &str| {
            Record::Config(ConfigRecord { resource: resource.clone(), name: name.into(), value: Some(value.into()) })
        };
        let changes = [
            set(&topic, "retention.ms", "1000"),
            set(&topic, "segment.ms", "7"),
            set(&broker, "listener.name.a.ssl.client.auth", "required"),
            set(&broker, "listener.name.b.ssl.client.auth", "none"),
            set(&broker, "listener.name.a.ssl.truststore.location", "old.pem"),
            Record::Acl(Acl { permission: AclPermission::Allow, ..denial(AclResourceType::Topic) }),
            Record::InitialUser(InitialUserRecord { name: "deleted".to_owned() }),
        ];
        let image = rebuild(&rebuild(&Image::empty()).apply(&changes, Offset(20)));

        assert_eq!(image.configs(&topic)["retention.ms"], "-1");
        assert_eq!(image.configs(&topic)["segment.ms"], "7");
        assert!(image.configs(&broker).keys().eq(["listener.name.a.ssl.client.auth"]));
        assert!(image.acls.iter().all(|acl| acl.permission == AclPermission::Deny));
        assert!(image.credentials.has_had_initial_user("deleted"));
    }
}
