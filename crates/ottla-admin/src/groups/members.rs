//! [`Membership`]: the state and the members of a group, as its coordinator describes them.

use std::ops::RangeInclusive;

use ottla_base::CollectMap as _;
use ottla_client::{BrokerClient, Topics, group_id};
use ottla_protocol::consumer::Assignment;
use ottla_protocol::messages::describe_groups_response::DescribedGroupMember;
use ottla_protocol::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest, StreamsGroupDescribeRequest,
    consumer_group_describe_response, share_group_describe_response, streams_group_describe_response,
};
use ottla_protocol::{ApiKey, ErrorCode};
use schemars::JsonSchema;
use serde::Serialize;

use super::topology::{NeededTopics, Sizes};
use crate::{Admin, Error, Partitions, Rejection, Result, TopicPartition};

/// In these versions a group that does not exist has the state `Dead`; in later ones it is an error.
const CLASSIC_VERSIONS: RangeInclusive<i16> = 0..=5;

const CONSUMER_VERSIONS: RangeInclusive<i16> = 0..=1;

const SHARE_VERSIONS: RangeInclusive<i16> = 1..=1;

const STREAMS_VERSIONS: RangeInclusive<i16> = 0..=1;

/// The state that DescribeGroups reports for a group that does not exist or is not classic.
const DEAD: &str = "Dead";

/// The state of a streams group whose topics are missing or have the wrong sizes.
const NOT_READY: &str = "NotReady";

/// The state and the members of a group.
#[derive(Debug)]
pub struct Membership {
    /// Kafka's name of the state: `Empty`, `Stable`, `PreparingRebalance`, `CompletingRebalance`, `Assigning`, `Reconciling`, `NotReady` or
    /// `Dead`.
    pub state: String,
    /// The rebalance protocol.
    pub group_type: GroupType,
    /// `consumer`, or the type of other members, such as `connect`.
    pub protocol_type: String,
    /// The protocol that the members agreed on: for consumers, the assignor.
    pub protocol: String,
    /// The members, sorted by id.
    pub members: Vec<Member>,
    /// The reason for which a streams group runs no task, with its remedy.
    pub obstacle: Option<String>,
}

/// The rebalance protocol of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum GroupType {
    /// The group's leader assigns the partitions.
    Classic,
    /// The coordinator assigns the partitions (KIP-848).
    Consumer,
    /// The members take single records of the partitions that they share (KIP-932).
    Share,
    /// The coordinator assigns the tasks of a Kafka Streams application (KIP-1071).
    Streams,
    /// A type that this version does not know.
    Other,
}

/// A member of a group.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct Member {
    /// The id that the coordinator knows the member by.
    pub member_id: String,
    /// The `group.instance.id` of a static member (KIP-345).
    pub group_instance_id: Option<String>,
    /// The member's `client.id`.
    pub client_id: String,
    /// The member's IP address.
    pub host: String,
    /// The assigned partitions; empty while a classic group rebalances. In a streams group, those that its active tasks read.
    pub partitions: Partitions,
}

impl Admin {
    /// Fetches the state and the members of `group`. A group that does not exist is `Dead`.
    pub async fn group_membership(&self, group: &str) -> Result<Membership> {
        let mut membership = self.retrying(|| self.fetch_membership(group)).await?;
        membership.members.sort_by(|one, other| one.member_id.cmp(&other.member_id));
        Ok(membership)
    }

    async fn fetch_membership(&self, group: &str) -> Result<Membership> {
        let coordinator = self.connect_to_group_coordinator(group).await?;
        let classic = describe_classic_group(&coordinator, group).await?;
        if !classic.is_dead() {
            return Ok(classic);
        }

        if let Some(membership) = if_supported(describe_consumer_group(&coordinator, group).await)? {
            return Ok(membership);
        }
        if let Some(membership) = if_supported(describe_share_group(&coordinator, group).await)? {
            return Ok(membership);
        }
        if let Some(membership) = if_supported(self.describe_streams_group(&coordinator, group).await)? {
            return Ok(membership);
        }

        // The group may have become a classic one between the requests.
        describe_classic_group(&coordinator, group).await
    }

    /// Returns `None` if the coordinator has no streams group with this id.
    async fn describe_streams_group(&self, coordinator: &BrokerClient, group: &str) -> Result<Option<Membership>> {
        let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![group_id(group)]);
        let response = coordinator.call(STREAMS_VERSIONS, &request).await?;
        let described = response.groups.first().ok_or(Error::InvalidResponse(ApiKey::StreamsGroupDescribe))?;
        if described.error_code == ErrorCode::GroupIdNotFound.code() {
            return Ok(None);
        }
        Rejection::check(described.error_code, described.error_message.as_ref())?;

        let subtopologies = described.topology.as_ref().and_then(|it| it.subtopologies.as_deref()).unwrap_or_default();
        let needed = NeededTopics::read(subtopologies);
        let topics = self.metadata(Topics::Named(&needed.names())).await?.topics;
        let existing = topics.iter().filter(|topic| !topic.partitions.is_empty());
        let sizes = existing.filter_map(|it| Some((it.name.as_ref()?.as_str(), it.partitions.len()))).collect_map();

        Ok(Some(Membership {
            state: described.group_state.to_string(),
            group_type: GroupType::Streams,
            protocol_type: "streams".to_owned(),
            protocol: described.assignor_name.as_deref().unwrap_or_default().to_owned(),
            members: described
                .members
                .iter()
                .map(|member| Member::read_streams(member, subtopologies, &sizes))
                .collect(),
            obstacle: (described.group_state.as_str() == NOT_READY).then(|| needed.obstacle(&sizes)),
        }))
    }
}

impl Membership {
    /// Returns true if the group does not exist, or is of an unknown type.
    pub fn is_dead(&self) -> bool {
        self.state == DEAD
    }
}

/// A broker that lacks a type of group has no group of that type.
fn if_supported(described: Result<Option<Membership>>) -> Result<Option<Membership>> {
    described.or_else(|error| if error.is_unsupported() { Ok(None) } else { Err(error) })
}

async fn describe_classic_group(coordinator: &BrokerClient, group: &str) -> Result<Membership> {
    let request = DescribeGroupsRequest::default().with_groups(vec![group_id(group)]);
    let response = coordinator.call(CLASSIC_VERSIONS, &request).await?;
    let described = response.groups.first().ok_or(Error::InvalidResponse(ApiKey::DescribeGroups))?;
    Rejection::check(described.error_code, described.error_message.as_ref())?;
    Ok(Membership {
        state: described.group_state.to_string(),
        group_type: GroupType::Classic,
        protocol_type: described.protocol_type.to_string(),
        protocol: described.protocol_data.to_string(),
        members: described.members.iter().map(Member::read_classic).collect(),
        obstacle: None,
    })
}

/// Returns `None` if the coordinator has no KIP-848 group with this id.
async fn describe_consumer_group(coordinator: &BrokerClient, group: &str) -> Result<Option<Membership>> {
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id(group)]);
    let response = coordinator.call(CONSUMER_VERSIONS, &request).await?;
    let described = response.groups.first().ok_or(Error::InvalidResponse(ApiKey::ConsumerGroupDescribe))?;
    if described.error_code == ErrorCode::GroupIdNotFound.code() {
        return Ok(None);
    }
    Rejection::check(described.error_code, described.error_message.as_ref())?;
    Ok(Some(Membership {
        state: described.group_state.to_string(),
        group_type: GroupType::Consumer,
        protocol_type: "consumer".to_owned(),
        protocol: described.assignor_name.to_string(),
        members: described.members.iter().map(Member::read_consumer).collect(),
        obstacle: None,
    }))
}

/// Returns `None` if the coordinator has no share group with this id.
async fn describe_share_group(coordinator: &BrokerClient, group: &str) -> Result<Option<Membership>> {
    let request = ShareGroupDescribeRequest::default().with_group_ids(vec![group_id(group)]);
    let response = coordinator.call(SHARE_VERSIONS, &request).await?;
    let described = response.groups.first().ok_or(Error::InvalidResponse(ApiKey::ShareGroupDescribe))?;
    if described.error_code == ErrorCode::GroupIdNotFound.code() {
        return Ok(None);
    }
    Rejection::check(described.error_code, described.error_message.as_ref())?;
    Ok(Some(Membership {
        state: described.group_state.to_string(),
        group_type: GroupType::Share,
        protocol_type: "share".to_owned(),
        protocol: described.assignor_name.to_string(),
        members: described.members.iter().map(Member::read_share).collect(),
        obstacle: None,
    }))
}

impl Member {
    /// Returns true if the partition is assigned to this member.
    pub(super) fn owns(&self, name: &TopicPartition) -> bool {
        self.partitions.get(&name.topic).is_some_and(|partitions| partitions.contains(&name.partition))
    }

    fn read_classic(member: &DescribedGroupMember) -> Member {
        Member {
            member_id: member.member_id.to_string(),
            group_instance_id: member.group_instance_id.as_ref().map(|id| id.to_string()),
            client_id: member.client_id.to_string(),
            host: host(&member.client_host),
            // Members that are not consumers have other assignment formats.
            partitions: Assignment::partitions_of(&member.member_assignment).unwrap_or_default(),
        }
    }

    fn read_consumer(member: &consumer_group_describe_response::Member) -> Member {
        let topic = |topic: &consumer_group_describe_response::TopicPartitions| {
            let mut partitions = topic.partitions.clone();
            partitions.sort_unstable();
            (topic.topic_name.to_string(), partitions)
        };
        Member {
            member_id: member.member_id.to_string(),
            group_instance_id: member.instance_id.as_ref().map(|id| id.to_string()),
            client_id: member.client_id.to_string(),
            host: host(&member.client_host),
            partitions: member.assignment.topic_partitions.iter().map(topic).collect_map(),
        }
    }

    fn read_streams(
        member: &streams_group_describe_response::Member,
        subtopologies: &[streams_group_describe_response::Subtopology],
        sizes: &Sizes<'_>,
    ) -> Member {
        let mut partitions = Partitions::new();
        for tasks in &member.assignment.active_tasks {
            let Some(subtopology) = subtopologies.iter().find(|it| it.subtopology_id == tasks.subtopology_id) else {
                continue;
            };
            let mut numbers = tasks.partitions.clone();
            numbers.sort_unstable();
            let inputs =
                subtopology.source_topics.iter().chain(subtopology.repartition_source_topics.iter().map(|it| &it.name));
            for name in inputs {
                // A subtopology has as many tasks as its widest input has partitions, so some tasks have none in its other inputs.
                let size = sizes.get(name.as_str()).copied().unwrap_or(0);
                let existing = numbers.iter().filter(|number| usize::try_from(**number).is_ok_and(|it| it < size));
                partitions.insert(name.to_string(), existing.copied().collect());
            }
        }
        partitions.retain(|_, numbers| !numbers.is_empty());

        Member {
            member_id: member.member_id.to_string(),
            group_instance_id: member.instance_id.as_ref().map(|id| id.to_string()),
            client_id: member.client_id.to_string(),
            host: host(&member.client_host),
            partitions,
        }
    }

    fn read_share(member: &share_group_describe_response::Member) -> Member {
        let topic = |topic: &share_group_describe_response::TopicPartitions| {
            let mut partitions = topic.partitions.clone();
            partitions.sort_unstable();
            (topic.topic_name.to_string(), partitions)
        };
        Member {
            member_id: member.member_id.to_string(),
            group_instance_id: None,
            client_id: member.client_id.to_string(),
            host: host(&member.client_host),
            partitions: member.assignment.topic_partitions.iter().map(topic).collect_map(),
        }
    }
}

/// Strips the slash that Java writes before an address without a host name.
fn host(client_host: &str) -> String {
    client_host.trim_start_matches('/').to_owned()
}
