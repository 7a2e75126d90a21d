//! Creates topics.

use std::ops::RangeInclusive;

use ottla_protocol::ApiKey;
use ottla_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use ottla_protocol::messages::{CreateTopicsRequest, StrBytes};

use super::{broker_ids, topic_name};
use crate::{Admin, Error, Rejection, Result};

/// Begins with the first version that lets the broker choose partition count and replication factor, and returns its choice.
const VERSIONS: RangeInclusive<i16> = 5..=7;

/// A topic to create.
#[derive(Debug, Clone, Default)]
pub struct NewTopic {
    /// The topic's name.
    pub name: String,
    /// The partition count; `None` for the broker's default.
    pub partitions: Option<i32>,
    /// The replication factor; `None` for the broker's default.
    pub replication_factor: Option<i16>,
    /// The replicas of each partition from 0 on, the preferred leader first. If it is empty, the controller assigns them.
    pub assignment: Vec<Vec<i32>>,
    /// The config overrides, as names and values.
    pub configs: Vec<(String, String)>,
}

/// A topic as the broker created it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CreatedTopic {
    /// The partition count.
    pub partitions: i32,
    /// The replication factor.
    pub replication_factor: i16,
}

impl Admin {
    /// Creates a topic. An existing topic is rejected with `TOPIC_ALREADY_EXISTS`.
    pub async fn create_topic(&self, topic: &NewTopic) -> Result<CreatedTopic> {
        self.send_create_topic(topic, false).await
    }

    /// Returns what [`Admin::create_topic`] would, and creates nothing.
    pub async fn validate_topic(&self, topic: &NewTopic) -> Result<CreatedTopic> {
        self.send_create_topic(topic, true).await
    }

    async fn send_create_topic(&self, topic: &NewTopic, validate_only: bool) -> Result<CreatedTopic> {
        let request = CreateTopicsRequest::default()
            .with_topics(vec![topic.to_wire()])
            .with_timeout_ms(self.timeout_ms())
            .with_validate_only(validate_only);
        self.retrying(|| async {
            let response = self.cluster.controller().await?.call(VERSIONS, &request).await?;
            let result = response.topics.first().ok_or(Error::InvalidResponse(ApiKey::CreateTopics))?;
            Rejection::check(result.error_code, result.error_message.as_ref())?;
            Ok(CreatedTopic { partitions: result.num_partitions, replication_factor: result.replication_factor })
        })
        .await
    }
}

impl NewTopic {
    fn to_wire(&self) -> CreatableTopic {
        let config = |(name, value): &(String, String)| {
            let value = StrBytes::from_string(value.clone());
            CreatableTopicConfig::default().with_name(StrBytes::from_string(name.clone())).with_value(Some(value))
        };
        let partition = |(index, replicas): (i32, &Vec<i32>)| {
            CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(broker_ids(replicas))
        };
        CreatableTopic::default()
            .with_name(topic_name(&self.name))
            .with_num_partitions(self.partitions.unwrap_or(-1))
            .with_replication_factor(self.replication_factor.unwrap_or(-1))
            .with_assignments((0..).zip(&self.assignment).map(partition).collect())
            .with_configs(self.configs.iter().map(config).collect())
    }
}
