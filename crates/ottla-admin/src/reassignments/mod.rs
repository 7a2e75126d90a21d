//! Partition reassignments (KIP-455): the requests, a planner, and the execution of plans.
//!
//! ```text
//!   Admin::topology_with_cordons ──► Admin::plan_reassignment ──► Admin::start_plan ──► Execution::wait ──► Execution::finish
//!   topology.rs, cordon.rs           sizes.rs, planner/, plan.rs   cordon, throttle,     progress.rs         remove throttles,
//!                                    a front previews the Plan     submit all moves                          elect leaders
//! ```
//!
//! The cluster receives all moves at once and completes them on its own, so a caller keeps no state and may stop at any point. A second
//! plan for the same goal starts from the target replicas of the moves in progress. It finds nothing new to move, and resumes the first.

pub mod balancing;
mod cordon;
mod execution;
mod plan;
mod planner;
mod priorities;
mod progress;
mod proposal;
mod sizes;
mod throttle;
mod topology;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_client::BrokerClient;
use ottla_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use ottla_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId, ListPartitionReassignmentsRequest};
use schemars::JsonSchema;
use serde::Serialize;

pub use self::cordon::CORDON_CONFIG;
pub use self::execution::{Event, Execution};
pub use self::plan::{BrokerImpact, Load, Plan, TopicImpact, Warning};
pub use self::planner::Goal;
pub use self::progress::{Outlook, Progress};
pub use self::throttle::ThrottleRemoval;
pub use self::topology::{Broker, Move, Partition, Topology};
use crate::error::comma_separated;
use crate::topics::topic_name;
use crate::{Admin, Rejection, Result, TopicPartition};

/// All versions: the field that version 1 adds is not used.
const ALTER_VERSIONS: RangeInclusive<i16> = 0..=1;

const LIST_VERSIONS: RangeInclusive<i16> = 0..=0;

/// The maximum number of partitions or topics in one request.
const BATCH_LEN: usize = 500;

/// The timeout of a request that a plan can do without, so that planning does not wait for a broker that has just died.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The target replicas of a partition, the preferred leader first; `None` cancels the reassignment in progress.
pub type Target = Option<Vec<i32>>;

/// The controller's verdict on each partition of a request: a rejection, or `None` if it was accepted.
pub type Outcomes = Vec<(TopicPartition, Option<Rejection>)>;

/// A reassignment in progress.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Reassignment {
    /// The partition.
    #[serde(flatten)]
    pub partition: TopicPartition,
    /// All current replicas, old and new.
    pub replicas: Vec<i32>,
    /// The new replicas, which are catching up.
    pub adding: Vec<i32>,
    /// The replicas that are removed once the new ones are in the ISR.
    pub removing: Vec<i32>,
}

/// The reason why a reassignment cannot be planned, or did not reach its goal.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A broker to drain is neither registered nor assigned any replicas.
    #[error("there is no broker {id} (registered brokers: {})", comma_separated(.registered))]
    UnknownBroker {
        /// The requested id.
        id: i32,
        /// The ids of the registered brokers.
        registered: Vec<i32>,
    },
    /// A partition to move does not exist.
    #[error("partition {0} does not exist")]
    UnknownPartition(TopicPartition),
    /// A rebalance needs all brokers that host replicas.
    #[error("broker {0} hosts replicas but is not running")]
    BrokerDown(i32),
    /// Too few brokers can host the replicas of a topic.
    #[error(
        "replication factor {replication_factor} of topic {topic} exceeds the number of available brokers ({available})"
    )]
    NotEnoughBrokers {
        /// The topic.
        topic: String,
        /// The target replication factor.
        replication_factor: usize,
        /// The number of brokers that can host a replica.
        available: usize,
    },
    /// The goal has a replication factor of 0.
    #[error("partition {0} needs at least one replica")]
    NoReplicas(TopicPartition),
    /// This many moves ended on other replicas than planned.
    #[error("another client cancelled or changed {0} of the reassignments")]
    Superseded(usize),
    /// A broker hosts replicas after it was drained.
    #[error("broker {0} was assigned new replicas in the meantime")]
    NotDrained(i32),
}

impl Admin {
    /// Starts, changes or cancels reassignments. Each succeeds or fails independently.
    pub async fn alter_reassignments(&self, targets: &[(TopicPartition, Target)]) -> Result<Outcomes> {
        if targets.is_empty() {
            return Ok(Vec::new());
        }
        let request = AlterPartitionReassignmentsRequest::default()
            .with_timeout_ms(self.timeout_ms())
            .with_topics(request_topics(targets));
        self.retrying(|| async {
            let response = self.cluster.controller().await?.call(ALTER_VERSIONS, &request).await?;
            Rejection::check(response.error_code, response.error_message.as_ref())?;
            let outcomes = response.responses.iter().flat_map(|topic| {
                topic.partitions.iter().map(|result| {
                    let partition = TopicPartition::new(topic.name.as_str(), result.partition_index);
                    (partition, Rejection::of(result.error_code, result.error_message.as_ref()))
                })
            });
            Ok(outcomes.collect())
        })
        .await
    }

    /// Lists the reassignments in progress, sorted by partition.
    pub async fn list_reassignments(&self) -> Result<Vec<Reassignment>> {
        self.retrying(|| self.try_list_reassignments()).await
    }

    /// A single attempt of [`Admin::list_reassignments`].
    pub(crate) async fn try_list_reassignments(&self) -> Result<Vec<Reassignment>> {
        self.reassignments_known_to(&self.cluster.controller().await?).await
    }

    async fn reassignments_known_to(&self, broker: &BrokerClient) -> Result<Vec<Reassignment>> {
        let request = ListPartitionReassignmentsRequest::default().with_timeout_ms(self.timeout_ms()).with_topics(None);
        let response = broker.call(LIST_VERSIONS, &request).await?;
        Rejection::check(response.error_code, response.error_message.as_ref())?;
        let mut reassignments = Vec::from_iter(response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| Reassignment {
                partition: TopicPartition::new(topic.name.as_str(), partition.partition_index),
                replicas: ids(&partition.replicas),
                adding: ids(&partition.adding_replicas),
                removing: ids(&partition.removing_replicas),
            })
        }));
        reassignments.sort_by(|one, other| one.partition.cmp(&other.partition));
        Ok(reassignments)
    }
}

fn request_topics(targets: &[(TopicPartition, Target)]) -> Vec<ReassignableTopic> {
    let mut topics = BTreeMap::<&str, Vec<ReassignablePartition>>::new();
    for (TopicPartition { topic, partition }, target) in targets {
        let replicas = target.as_ref().map(|brokers| brokers.iter().copied().map(BrokerId).collect());
        let partition = ReassignablePartition::default().with_partition_index(*partition).with_replicas(replicas);
        topics.entry(topic).or_default().push(partition);
    }
    let topics = topics.into_iter();
    topics
        .map(|(name, partitions)| ReassignableTopic::default().with_name(topic_name(name)).with_partitions(partitions))
        .collect()
}

fn ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|broker| broker.0).collect()
}
