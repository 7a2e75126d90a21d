//! [`Members`]: the state of a group and its members, as its coordinator describes them.

use std::ops::RangeInclusive;

use anyhow::Context;
use ottla_client::BrokerClient;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use ottla_protocol::messages::{ConsumerGroupDescribeRequest, DescribeGroupsRequest, consumer_group_describe_response};
use serde::Serialize;

use super::group_id;
use crate::cli::connect::Session;
use crate::cli::consumer_protocol::{Partitions, assigned_partitions};
use crate::cli::refusal::{Refusal, is_not_served};

/// In these versions a group that does not exist has the state `Dead`; in later ones it is an error.
const CLASSIC_VERSIONS: RangeInclusive<i16> = 0..=5;

/// All versions of ConsumerGroupDescribe.
const CONSUMER_VERSIONS: RangeInclusive<i16> = 0..=1;

/// The state that a coordinator returns for a group that it does not have, or that is not a classic one.
const DEAD: &str = "Dead";

/// A group and its members.
#[derive(Debug)]
pub(in crate::cli) struct Members {
    /// Kafka's name of its state: `Empty`, `Stable`, `PreparingRebalance` or `CompletingRebalance`, `Assigning` or `Reconciling`.
    pub(in crate::cli) state: String,
    /// `classic`, or `consumer` if the coordinator assigns the partitions (KIP-848).
    pub(super) group_type: &'static str,
    /// `consumer`, or the type of its other members.
    pub(super) protocol_type: String,
    /// The protocol that the members have agreed upon: for consumers, the assignor of partitions.
    pub(in crate::cli) protocol: String,
    /// Sorted by member id.
    pub(in crate::cli) members: Vec<Member>,
}

/// One member.
#[derive(Debug, Clone, Serialize)]
pub(in crate::cli) struct Member {
    pub(in crate::cli) member_id: String,
    /// Set for a static member (KIP-345).
    pub(super) group_instance_id: Option<String>,
    pub(in crate::cli) client_id: String,
    pub(in crate::cli) host: String,
    /// The partitions assigned to it, by topic; empty while a classic group rebalances.
    pub(in crate::cli) partitions: Partitions,
}

impl Members {
    /// Fetches the description from the group's coordinator.
    pub(in crate::cli) async fn of(session: &Session, group: &str) -> anyhow::Result<Members> {
        let describe = async || {
            let coordinator = session.coordinator(group).await?;
            let classic = Members::of_classic_group(&coordinator, group).await?;
            if !classic.is_dead() {
                return Ok(classic);
            }
            match Members::of_consumer_group(&coordinator, group).await {
                Ok(Some(members)) => Ok(members),
                // Its members may have made it a classic group just now.
                Ok(None) => Members::of_classic_group(&coordinator, group).await,
                Err(error) if is_not_served(&error) => Ok(classic),
                Err(error) => Err(error),
            }
        };
        let mut described = session.retrying(describe).await?;
        described.members.sort_by(|one, other| one.member_id.cmp(&other.member_id));
        Ok(described)
    }

    /// Returns true if the coordinator has no such group, or if it is a group of shares or of streams.
    pub(super) fn is_dead(&self) -> bool {
        self.state == DEAD
    }

    async fn of_classic_group(coordinator: &BrokerClient, group: &str) -> anyhow::Result<Members> {
        let request = DescribeGroupsRequest::default().with_groups(vec![group_id(group)]);
        let response = coordinator.call(CLASSIC_VERSIONS, &request).await?;
        let described = response.groups.first().context("the broker tells nothing of the group")?;
        Refusal::check(described.error_code, described.error_message.as_ref())?;
        Ok(Members::read(described))
    }

    /// Returns `None` if the coordinator has no group of this name whose partitions it assigns.
    async fn of_consumer_group(coordinator: &BrokerClient, group: &str) -> anyhow::Result<Option<Members>> {
        let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id(group)]);
        let response = coordinator.call(CONSUMER_VERSIONS, &request).await?;
        let described = response.groups.first().context("the broker tells nothing of the group")?;
        if described.error_code == ErrorCode::GroupIdNotFound.code() {
            return Ok(None);
        }
        Refusal::check(described.error_code, described.error_message.as_ref())?;
        Ok(Some(Members {
            state: described.group_state.to_string(),
            group_type: "consumer",
            protocol_type: "consumer".to_owned(),
            protocol: described.assignor_name.to_string(),
            members: described.members.iter().map(Member::read_consumer).collect(),
        }))
    }

    fn read(described: &DescribedGroup) -> Members {
        Members {
            state: described.group_state.to_string(),
            group_type: "classic",
            protocol_type: described.protocol_type.to_string(),
            protocol: described.protocol_data.to_string(),
            members: described.members.iter().map(Member::read).collect(),
        }
    }
}

impl Member {
    fn read(described: &DescribedGroupMember) -> Member {
        Member {
            member_id: described.member_id.to_string(),
            group_instance_id: described.group_instance_id.as_ref().map(|id| id.to_string()),
            client_id: described.client_id.to_string(),
            host: host(&described.client_host),
            // Members that are no consumers have other formats of assignments.
            partitions: assigned_partitions(&described.member_assignment).unwrap_or_default(),
        }
    }

    fn read_consumer(described: &consumer_group_describe_response::Member) -> Member {
        let topic = |topic: &consumer_group_describe_response::TopicPartitions| {
            let mut partitions = topic.partitions.clone();
            partitions.sort_unstable();
            (topic.topic_name.to_string(), partitions)
        };
        Member {
            member_id: described.member_id.to_string(),
            group_instance_id: described.instance_id.as_ref().map(|id| id.to_string()),
            client_id: described.client_id.to_string(),
            host: host(&described.client_host),
            partitions: described.assignment.topic_partitions.iter().map(topic).collect(),
        }
    }

    /// Returns true if the partition is assigned to this member.
    pub(in crate::cli) fn reads(&self, topic: &str, partition: i32) -> bool {
        self.partitions.get(topic).is_some_and(|partitions| partitions.contains(&partition))
    }
}

/// Java writes an address without a host name with a leading slash.
fn host(client_host: &str) -> String {
    client_host.trim_start_matches('/').to_owned()
}
