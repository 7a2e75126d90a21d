//! Leader elections that an operator triggers (KIP-460).

use std::ops::RangeInclusive;

use ottla_protocol::ErrorCode;
use ottla_protocol::messages::ElectLeadersRequest;
use ottla_protocol::messages::elect_leaders_request::TopicPartitions;

use crate::partition::by_topic;
use crate::topics::topic_name;
use crate::{Admin, Rejection, Result, TopicPartition};

/// Begins with the first version that has an election type.
const VERSIONS: RangeInclusive<i16> = 1..=2;

/// The type of an election. Source: Kafka `ElectionType`.
#[derive(Debug, Clone, Copy)]
pub enum ElectionType {
    /// Elects the first replica, if it is in the ISR.
    Preferred = 0,
    /// Elects any live replica of an offline partition, which can lose acknowledged records.
    Unclean = 1,
}

/// The outcome of the election for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ElectionOutcome {
    /// The partition has a new leader.
    Elected,
    /// The partition already had a valid leader.
    NotNeeded,
    /// The controller could not elect a leader.
    Rejected(Rejection),
}

impl Admin {
    /// Elects the leaders of `partitions`, or of all partitions that need an election. Each succeeds or fails independently.
    pub async fn elect_leaders(
        &self,
        election_type: ElectionType,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<Vec<(TopicPartition, ElectionOutcome)>> {
        let request = ElectLeadersRequest::default()
            .with_election_type(election_type as i8)
            .with_timeout_ms(self.timeout_ms())
            .with_topic_partitions(partitions.map(request_topics));
        self.retrying(|| async {
            let response = self.cluster.controller().await?.call(VERSIONS, &request).await?;
            Rejection::check(response.error_code, None)?;
            let mut outcomes = Vec::new();
            for topic in &response.replica_election_results {
                for result in &topic.partition_result {
                    let outcome = match Rejection::of(result.error_code, result.error_message.as_ref()) {
                        None => ElectionOutcome::Elected,
                        Some(it) if it.code() == Some(ErrorCode::ElectionNotNeeded) => ElectionOutcome::NotNeeded,
                        Some(rejection) => ElectionOutcome::Rejected(rejection),
                    };
                    outcomes.push((TopicPartition::new(topic.topic.as_str(), result.partition_id), outcome));
                }
            }
            Ok(outcomes)
        })
        .await
    }
}

impl ElectionOutcome {
    /// The controller's rejection, if the election failed.
    pub fn rejection(&self) -> Option<&Rejection> {
        match self {
            ElectionOutcome::Rejected(rejection) => Some(rejection),
            ElectionOutcome::Elected | ElectionOutcome::NotNeeded => None,
        }
    }
}

fn request_topics(partitions: &[TopicPartition]) -> Vec<TopicPartitions> {
    let topics = by_topic(partitions).into_iter();
    topics
        .map(|(topic, numbers)| TopicPartitions::default().with_topic(topic_name(&topic)).with_partitions(numbers))
        .collect()
}
