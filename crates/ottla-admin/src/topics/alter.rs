//! Adds partitions to topics, and changes their configs.

use std::ops::RangeInclusive;

use ottla_protocol::ApiKey;
use ottla_protocol::messages::CreatePartitionsRequest;
use ottla_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};

use super::{broker_ids, topic_name};
use crate::configs::{ConfigChange, Operation, Resource};
use crate::{Admin, Error, Rejection, Result};

const VERSIONS: RangeInclusive<i16> = 0..=3;

/// Partitions to add to a topic.
#[derive(Debug, Clone)]
pub struct NewPartitions {
    /// The topic's name.
    pub topic: String,
    /// The partition count afterwards.
    pub count: i32,
    /// The replicas of each added partition; `None` lets the controller assign them.
    pub assignment: Option<Vec<Vec<i32>>>,
}

/// The effect of [`Admin::alter_topic`].
#[derive(Debug)]
pub struct AlteredTopic {
    /// The new partition count.
    pub partitions: i32,
    /// The previous partition count.
    pub previous_partitions: i32,
    /// The changed configs; empty if the request was only validated.
    pub configs: Vec<ConfigChange>,
}

impl Admin {
    /// Raises the partition count of `topic`, and applies `operations` to its configs. The count is validated first and raised last, so
    /// that a mistake in either changes nothing. Errors: [`Error::UnknownTopic`], [`Error::FewerPartitions`].
    pub async fn alter_topic(
        &self,
        topic: &str,
        partitions: Option<i32>,
        operations: &[(String, Operation)],
        validate_only: bool,
    ) -> Result<AlteredTopic> {
        let count = self.topic(topic).await?.partitions.len();
        let previous_partitions = i32::try_from(count).map_err(|_| Error::InvalidResponse(ApiKey::Metadata))?;
        let partitions = partitions.unwrap_or(previous_partitions);
        if partitions < previous_partitions {
            return Err(Error::FewerPartitions { topic: topic.to_owned(), count });
        }
        let added = [NewPartitions { topic: topic.to_owned(), count: partitions, assignment: None }];
        let grows = partitions > previous_partitions;
        if grows {
            self.create_partitions(&added, true).await?;
        }
        let configs = self.change_configs(&Resource::Topic(topic.to_owned()), operations, validate_only).await?;
        if grows && !validate_only {
            self.create_partitions(&added, false).await?;
        }
        Ok(AlteredTopic { partitions, previous_partitions, configs })
    }

    /// Adds partitions to topics. Errors: the first rejection; other topics may have grown.
    pub async fn create_partitions(&self, topics: &[NewPartitions], validate_only: bool) -> Result<()> {
        let request = CreatePartitionsRequest::default()
            .with_topics(topics.iter().map(NewPartitions::to_wire).collect())
            .with_timeout_ms(self.timeout_ms())
            .with_validate_only(validate_only);
        self.retrying(|| async {
            let response = self.cluster.controller().await?.call(VERSIONS, &request).await?;
            for result in &response.results {
                Rejection::check(result.error_code, result.error_message.as_ref())?;
            }
            if response.results.len() < topics.len() {
                return Err(Error::InvalidResponse(ApiKey::CreatePartitions));
            }
            Ok(())
        })
        .await
    }
}

impl NewPartitions {
    fn to_wire(&self) -> CreatePartitionsTopic {
        let partition =
            |replicas: &Vec<i32>| CreatePartitionsAssignment::default().with_broker_ids(broker_ids(replicas));
        CreatePartitionsTopic::default()
            .with_name(topic_name(&self.topic))
            .with_count(self.count)
            .with_assignments(self.assignment.as_ref().map(|added| added.iter().map(partition).collect()))
    }
}
