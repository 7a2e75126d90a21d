//! AlterConfigs: sets and removes dynamic settings one by one (KIP-339).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::election::Change;
use super::levels::require_level_3;
use super::settings::write_caching;
use super::{Context, Decide, Decision, RECORDS_PER_REQUEST_MAX};
use crate::{ConfigRecord, ConfigResource, Error, Record, Topic};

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
        let alter = |resource: &ResourceChange| {
            let changed = alter_resource(context, resource)?;
            if records.len() + changed.len() > RECORDS_PER_REQUEST_MAX {
                return Err(Error::TooLarge);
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
        ConfigResource::Group(_) | ConfigResource::ClientMetrics(_) => require_level_3(context)?,
        ConfigResource::Topic(_) | ConfigResource::Broker(_) | ConfigResource::ClusterDefault => {}
    }
    let current = context.image.configs(&change.resource);
    if change.based_on.as_ref().is_some_and(|based_on| *based_on != *current) {
        return Err(Error::StaleConfigs);
    }
    let differs = |config: &&ConfigChange| current.get(&config.name) != config.value.as_ref();
    let record = |config: &ConfigChange| {
        let ConfigChange { name, value } = config.clone();
        Record::Config(ConfigRecord { resource: change.resource.clone(), name, value })
    };
    Ok(change.changes.iter().filter(differs).map(record).collect())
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
