//! AlterConfigs: sets and removes dynamic settings one by one (KIP-339).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::election::Change;
use super::migrate::end_migration_pause;
use super::settings::write_caching;
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX, registry};
use crate::{ConfigRecord, ConfigResource, DELETION_PAUSED, Error, Image, Record, Topic};

/// The most groups that have settings, and the most bytes of all their settings. A group need not exist to have some, and keeps them when
/// it is deleted, so nothing else bounds them.
const GROUPS_MAX: usize = 10_000;
const GROUP_BYTES_MAX: usize = 4 << 20;

/// Changes dynamic settings. Each resource succeeds or fails by itself. The caller has validated names and values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterConfigs {
    /// The resources, each at most once.
    pub resources: Vec<ResourceChange>,
    /// Returns the response, but changes nothing.
    pub validate_only: bool,
}

/// One resource of [`AlterConfigs`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceChange {
    /// The owner of the settings.
    pub resource: ConfigResource,
    /// The changes, in order.
    pub changes: Vec<ConfigChange>,
    /// The settings from which the caller has computed and validated the changes. If the resource has others by now, the result is
    /// [`Error::StaleConfigs`]. `None` changes them whatever they are.
    pub based_on: Option<BTreeMap<String, String>>,
}

/// One setting of a [`ResourceChange`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigChange {
    /// The setting's name.
    pub name: String,
    /// The new value. `None` removes the setting, which is no error if it is not set.
    pub value: Option<String>,
}

impl Decide for AlterConfigs {
    /// One result for each resource, in the order of the request.
    type Response = Vec<Result<(), Error>>;

    /// The same entry marks partitions whose acks become cached, and updates the eligible leader replicas for a new `min.insync.replicas`.
    fn decide(&self, context: &Context<'_>) -> Decision<Self::Response> {
        let mut records = Vec::new();
        let mut of_groups = None;
        let alter = |resource: &ResourceChange| {
            let changed = alter_resource(context, resource)?;
            if records.len() + changed.len() > RECORDS_PER_REQUEST_MAX {
                return Err(Error::TooLarge);
            }
            if let ConfigResource::Group(group) = &resource.resource {
                of_groups.get_or_insert_with(|| GroupUsage::of(context.image)).count(context.image, group, resource)?;
            }
            records.extend(changed);
            Ok(())
        };
        let response = self.resources.iter().map(alter).collect();
        let follow_up = if records.is_empty() { Vec::new() } else { partition_changes(context, &records) };
        records.extend(follow_up);
        if self.validate_only {
            records.clear();
        }
        Decision { records, response }
    }
}

fn alter_resource(context: &Context<'_>, change: &ResourceChange) -> Result<Vec<Record>, Error> {
    match &change.resource {
        ConfigResource::Topic(name) if context.image.topics.by_name(name.as_str()).is_none() => {
            return Err(Error::UnknownTopic { name: name.clone() });
        }
        ConfigResource::Broker(broker_id) if context.image.brokers.get(*broker_id).is_none() => {
            return Err(Error::UnknownBroker { broker_id: *broker_id });
        }
        _ => {}
    }
    let current = context.image.configs(&change.resource);
    if change.based_on.as_ref().is_some_and(|based_on| *based_on != *current) {
        return Err(Error::StaleConfigs);
    }
    let differs = |config: &&ConfigChange| current.get(&config.name) != config.value.as_ref();
    if let ConfigResource::Topic(name) = &change.resource
        && change.changes.iter().filter(differs).any(|config| config.name == "cleanup.policy")
    {
        registry::protect(context.image, name.as_str())?;
    }
    let record = |config: &ConfigChange| {
        let ConfigChange { name, value } = config.clone();
        Record::Config(ConfigRecord { resource: change.resource.clone(), name, value })
    };
    let mut records = Vec::from_iter(change.changes.iter().filter(differs).map(record));
    if change.resource == ConfigResource::ClusterDefault && change.changes.iter().any(|it| it.name == DELETION_PAUSED) {
        records.extend(end_migration_pause(context.image));
    }
    Ok(records)
}

/// The room that the settings of groups take.
#[derive(Clone, Copy)]
struct GroupUsage {
    groups: usize,
    bytes: usize,
}

impl GroupUsage {
    fn of(image: &Image) -> GroupUsage {
        let bytes = image.group_configs.iter().map(|(group, configs)| GroupUsage::of_one(group, configs).bytes);
        GroupUsage { groups: image.group_configs.len(), bytes: bytes.sum() }
    }

    /// Each record of a setting repeats the group's id.
    fn of_one(group: &str, configs: &BTreeMap<String, String>) -> GroupUsage {
        let bytes = configs.iter().map(|(name, value)| group.len() + name.len() + value.len());
        GroupUsage { groups: usize::from(!configs.is_empty()), bytes: bytes.sum() }
    }

    /// Counts the `change` of one group. Errors: it needs more room, and there is none.
    fn count(&mut self, image: &Image, group: &str, change: &ResourceChange) -> Result<(), Error> {
        let mut configs = BTreeMap::clone(&image.configs(&change.resource));
        let before = GroupUsage::of_one(group, &configs);
        for ConfigChange { name, value } in change.changes.iter().cloned() {
            match value {
                Some(value) => configs.insert(name, value),
                None => configs.remove(&name),
            };
        }
        let after = GroupUsage::of_one(group, &configs);
        let groups = (self.groups + after.groups).saturating_sub(before.groups);
        let bytes = (self.bytes + after.bytes).saturating_sub(before.bytes);
        if groups > GROUPS_MAX.max(self.groups) || bytes > GROUP_BYTES_MAX.max(self.bytes) {
            return Err(Error::TooManyGroupConfigs);
        }
        *self = GroupUsage { groups, bytes };
        Ok(())
    }
}

/// The changes of partitions that follow from the new settings.
fn partition_changes(context: &Context<'_>, settings: &[Record]) -> Vec<Record> {
    let after = context.image.apply(settings, context.image.metadata_offset);
    let before = context.image;
    let are_all_altered =
        before.configs(&ConfigResource::ClusterDefault) != after.configs(&ConfigResource::ClusterDefault);
    let is_altered = |topic: &Topic| {
        are_all_altered || before.topics.by_id(topic.topic_id).is_some_and(|older| older.configs != topic.configs)
    };
    let context = Context { image: &after, ..*context };
    let mut records = Vec::new();
    for topic in after.topics.iter().filter(|topic| is_altered(topic)) {
        let is_cached = write_caching(&after, context.defaults, &topic.configs);
        for (index, partition) in topic.indexed_partitions() {
            let mut change = Change::of(&context, topic, index, partition);
            if is_cached {
                change.set_durable_acks(false);
            }
            let built = change.build(&after);
            records.extend(built.map(Record::PartitionChange));
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Cluster;

    fn change(group: usize, value: Option<&str>) -> ResourceChange {
        let changes = vec![ConfigChange { name: "n".to_owned(), value: value.map(str::to_owned) }];
        ResourceChange { resource: ConfigResource::Group(group.to_string()), changes, based_on: None }
    }

    fn alter(cluster: &mut Cluster, resources: impl IntoIterator<Item = ResourceChange>) -> Vec<Result<(), Error>> {
        cluster.submit(&AlterConfigs { resources: Vec::from_iter(resources), validate_only: false })
    }

    #[test]
    fn the_number_of_groups_with_settings_is_limited() {
        let mut cluster = Cluster::of(1);
        assert!(alter(&mut cluster, (1..GROUPS_MAX).map(|group| change(group, Some("1")))).iter().all(Result::is_ok));
        let outcomes =
            alter(&mut cluster, [change(0, Some("1")), change(GROUPS_MAX, Some("1")), change(1, Some("22"))]);
        assert_eq!(outcomes, [Ok(()), Err(Error::TooManyGroupConfigs), Ok(())]);
        assert_eq!(alter(&mut cluster, [change(0, None), change(GROUPS_MAX, Some("1"))]), [Ok(()), Ok(())]);
    }

    #[test]
    fn the_bytes_of_the_settings_of_groups_are_limited() {
        let half = "1".repeat(GROUP_BYTES_MAX / 2);
        let outcomes =
            alter(&mut Cluster::of(1), [change(0, Some(&half)), change(1, Some(&half)), change(2, Some("1"))]);
        assert_eq!(outcomes, [Ok(()), Err(Error::TooManyGroupConfigs), Ok(())]);
    }
}
