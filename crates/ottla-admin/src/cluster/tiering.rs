//! The step by which a cluster begins to keep older records only in its bucket.

use std::collections::BTreeMap;

use ottla_settings::{Layers, TopicSettings};
use serde::Serialize;

use crate::configs::{Operation, Resource};
use crate::topics::Topic;
use crate::{Admin, Result};

/// A topic with `remote.storage.enable=true`.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct TieredTopic {
    /// Its name.
    pub topic: String,
    /// The age at which its segments leave the disks, if there is one.
    pub local_retention_ms: Option<u64>,
    /// The size to which its partitions are reduced, if there is one.
    pub local_retention_bytes: Option<u64>,
    /// The config for which it evicts nothing, if it has one.
    pub stays_local: Option<&'static str>,
}

impl TieredTopic {
    /// `None` if the topic with these `configs` does not want tiered storage.
    pub fn of(topic: &str, configs: &BTreeMap<String, String>) -> Option<TieredTopic> {
        let (settings, _) = TopicSettings::of_existing(&Layers::default(), configs);
        let is_frozen = settings.remote_log_copy_disable.then_some("remote.log.copy.disable=true");
        settings.remote_storage_enable.then(|| TieredTopic {
            topic: topic.to_owned(),
            local_retention_ms: settings.local_retention_ms,
            local_retention_bytes: settings.local_retention_bytes,
            stays_local: settings.obstacle_to_tiering().or(is_frozen),
        })
    }
}

impl Admin {
    /// The topics with `remote.storage.enable=true`, of those that the user can describe.
    pub async fn tiered_topics(&self) -> Result<Vec<TieredTopic>> {
        let mut tiered = Vec::new();
        for Topic { name, .. } in self.list_topics().await? {
            let configs = self.describe_configs(&Resource::Topic(name.clone())).await?;
            let values = configs.into_iter().filter_map(|config| Some((config.name, config.value?))).collect();
            tiered.extend(TieredTopic::of(&name, &values));
        }
        Ok(tiered)
    }

    /// Lets those topics, and later ones, evict the segments that the bucket has.
    pub async fn enable_tiering(&self, validate_only: bool) -> Result<()> {
        let operations = [("tiering.enable".to_owned(), Operation::Set("true".to_owned()))];
        self.alter_configs(&Resource::Cluster, &operations, validate_only).await
    }
}
