//! Requests and responses of groups, in versions that clients of different ages use.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_protocol::messages::describe_groups_response::DescribedGroup;
use ottla_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_protocol::messages::leave_group_request::MemberIdentity;
use ottla_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use ottla_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use ottla_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_protocol::messages::{
    DescribeGroupsRequest, FindCoordinatorRequest, GroupId, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest,
    OffsetCommitRequest, OffsetFetchRequest, OffsetFetchResponse, StrBytes, SyncGroupRequest,
};
use testkit::requests::topic_name;

use super::TopicPartition;

/// DescribeGroups with group instance ids.
pub(crate) const DESCRIBE_GROUPS: i16 = 4;

/// The newest StreamsGroupHeartbeat.
pub(crate) const STREAMS_HEARTBEAT: i16 = 1;

/// The assignment protocols that members support.
pub(crate) const PROTOCOLS: [&str; 3] = ["range", "roundrobin", "sticky"];

/// The partition of `__consumer_offsets` that has the records of a group; `None` if the topic has no partitions. Source: Kafka's
/// `GroupMetadataManager.partitionFor`, with Java's `String.hashCode`.
pub(crate) fn partition_of(group: &str, partitions: i32) -> Option<i32> {
    let hash = group.encode_utf16().fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    (hash & i32::MAX).checked_rem(partitions)
}

/// The versions of one client's requests.
#[derive(Clone, Copy, Debug)]
pub struct Versions {
    pub(crate) find: i16,
    pub(crate) join: i16,
    pub(crate) sync: i16,
    pub(crate) heartbeat: i16,
    pub(crate) leave: i16,
    pub(crate) commit: i16,
    pub(crate) fetch: i16,
}

impl Versions {
    /// From the oldest to the newest: a client that joins without a member id, librdkafka, a client with flexible versions, and the Java
    /// client.
    pub(crate) const ALL: [Versions; 4] = [
        Versions { find: 0, join: 1, sync: 1, heartbeat: 1, leave: 1, commit: 2, fetch: 2 },
        Versions { find: 2, join: 5, sync: 3, heartbeat: 3, leave: 1, commit: 7, fetch: 5 },
        Versions { find: 3, join: 7, sync: 5, heartbeat: 4, leave: 4, commit: 8, fetch: 7 },
        Versions { find: 4, join: 9, sync: 5, heartbeat: 4, leave: 5, commit: 9, fetch: 9 },
    ];

    /// The versions of the newest client.
    pub(crate) const NEWEST: Versions = Versions::ALL[3];

    /// True if the requests have a field for the group instance id.
    pub(crate) fn know_static_members(self) -> bool {
        self.join >= 5
    }
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

fn group_id(group: &str) -> GroupId {
    GroupId(text(group))
}

/// A FindCoordinator for a group.
pub(crate) fn find_coordinator(version: i16, group: &str) -> FindCoordinatorRequest {
    match version {
        4.. => FindCoordinatorRequest::default().with_coordinator_keys(vec![text(group)]),
        _ => FindCoordinatorRequest::default().with_key(text(group)),
    }
}

/// The group, member and generation in which a request is sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Actor<'a> {
    pub(crate) group: &'a str,
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a str>,
    pub(crate) generation: i32,
}

impl Actor<'_> {
    fn instance_id(&self) -> Option<StrBytes> {
        self.instance_id.map(text)
    }
}

/// A JoinGroup of a consumer that subscribes to `topics`. The first of `protocols` is preferred.
pub(crate) fn join(
    version: i16,
    actor: Actor<'_>,
    timeouts_ms: (i32, i32),
    protocols: &[usize],
    topics: &[String],
) -> JoinGroupRequest {
    let protocol = |place: &usize| {
        JoinGroupRequestProtocol::default().with_name(text(PROTOCOLS[*place])).with_metadata(subscription(topics))
    };
    let (session_timeout_ms, rebalance_timeout_ms) = timeouts_ms;
    let request = JoinGroupRequest::default()
        .with_group_id(group_id(actor.group))
        .with_member_id(text(actor.member_id))
        .with_session_timeout_ms(session_timeout_ms)
        .with_rebalance_timeout_ms(rebalance_timeout_ms)
        .with_protocol_type(text("consumer"))
        .with_protocols(protocols.iter().map(protocol).collect());
    if version >= 5 { request.with_group_instance_id(actor.instance_id()) } else { request }
}

/// The consumer protocol's subscription, version 0.
fn subscription(topics: &[String]) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    bytes.put_i32(i32::try_from(topics.len()).expect("a few"));
    for topic in topics {
        bytes.put_i16(i16::try_from(topic.len()).expect("names are short"));
        bytes.put_slice(topic.as_bytes());
    }
    bytes.put_i32(-1);
    bytes.freeze()
}

/// A SyncGroup with the leader's `assignments`, by member id.
pub(crate) fn sync(
    version: i16,
    actor: Actor<'_>,
    protocol: Option<&str>,
    assignments: &[(String, Bytes)],
) -> SyncGroupRequest {
    let assignment = |(member_id, assignment): &(String, Bytes)| {
        SyncGroupRequestAssignment::default().with_member_id(text(member_id)).with_assignment(assignment.clone())
    };
    let request = SyncGroupRequest::default()
        .with_group_id(group_id(actor.group))
        .with_generation_id(actor.generation)
        .with_member_id(text(actor.member_id))
        .with_assignments(assignments.iter().map(assignment).collect());
    let request = if version >= 3 { request.with_group_instance_id(actor.instance_id()) } else { request };
    match version {
        5.. => request.with_protocol_type(Some(text("consumer"))).with_protocol_name(protocol.map(text)),
        _ => request,
    }
}

/// A Heartbeat of a member.
pub(crate) fn heartbeat(version: i16, actor: Actor<'_>) -> HeartbeatRequest {
    let request = HeartbeatRequest::default()
        .with_group_id(group_id(actor.group))
        .with_generation_id(actor.generation)
        .with_member_id(text(actor.member_id));
    if version >= 3 { request.with_group_instance_id(actor.instance_id()) } else { request }
}

/// A LeaveGroup of a member.
pub(crate) fn leave(version: i16, actor: Actor<'_>) -> LeaveGroupRequest {
    let request = LeaveGroupRequest::default().with_group_id(group_id(actor.group));
    match version {
        3.. => {
            let member = MemberIdentity::default().with_member_id(text(actor.member_id));
            request.with_members(vec![member.with_group_instance_id(actor.instance_id())])
        }
        _ => request.with_member_id(text(actor.member_id)),
    }
}

/// One offset to commit.
#[derive(Clone, Debug)]
pub(crate) struct Commit {
    pub(crate) topic_partition: TopicPartition,
    pub(crate) offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) metadata: String,
}

/// An OffsetCommit. Versions 2 to 4 include the retention in milliseconds; -1 uses the broker's setting.
pub(crate) fn commit(version: i16, actor: Actor<'_>, commits: &[Commit], retention_ms: i64) -> OffsetCommitRequest {
    let topics = commits.iter().map(|commit| {
        let partition = OffsetCommitRequestPartition::default()
            .with_partition_index(commit.topic_partition.partition)
            .with_committed_offset(commit.offset)
            .with_committed_metadata(Some(text(&commit.metadata)));
        let partition =
            if version >= 6 { partition.with_committed_leader_epoch(commit.leader_epoch) } else { partition };
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(&commit.topic_partition.topic))
            .with_partitions(vec![partition])
    });
    let request = OffsetCommitRequest::default()
        .with_group_id(group_id(actor.group))
        .with_generation_id_or_member_epoch(actor.generation)
        .with_member_id(text(actor.member_id))
        .with_topics(topics.collect());
    let request = if version >= 7 { request.with_group_instance_id(actor.instance_id()) } else { request };
    if version <= 4 { request.with_retention_time_ms(retention_ms) } else { request }
}

/// An OffsetFetch for `topic_partitions`, or for all offsets of the group.
pub(crate) fn fetch(version: i16, group: &str, topic_partitions: Option<&[TopicPartition]>) -> OffsetFetchRequest {
    if version >= 8 {
        let topic = |topic_partition: &TopicPartition| {
            OffsetFetchRequestTopics::default()
                .with_name(topic_name(&topic_partition.topic))
                .with_partition_indexes(vec![topic_partition.partition])
        };
        let topics = topic_partitions.map(|topic_partitions| topic_partitions.iter().map(topic).collect());
        let group = OffsetFetchRequestGroup::default().with_group_id(group_id(group)).with_topics(topics);
        return OffsetFetchRequest::default().with_groups(vec![group]);
    }
    let topic = |topic_partition: &TopicPartition| {
        OffsetFetchRequestTopic::default()
            .with_name(topic_name(&topic_partition.topic))
            .with_partition_indexes(vec![topic_partition.partition])
    };
    let topics = topic_partitions.map(|topic_partitions| topic_partitions.iter().map(topic).collect());
    OffsetFetchRequest::default().with_group_id(group_id(group)).with_topics(topics)
}

/// The committed offset of one partition in an OffsetFetch response.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fetched {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) error_code: i16,
    pub(crate) offset: i64,
    pub(crate) leader_epoch: i32,
    pub(crate) metadata: String,
}

/// The error code of an OffsetFetch response, and its partitions, for any version.
pub(crate) fn fetched(response: &OffsetFetchResponse) -> (i16, Vec<Fetched>) {
    let (mut error_code, mut all) = (response.error_code, Vec::new());
    for topic in &response.topics {
        all.extend(topic.partitions.iter().map(|partition| Fetched {
            topic: topic.name.to_string(),
            partition: partition.partition_index,
            error_code: partition.error_code,
            offset: partition.committed_offset,
            leader_epoch: partition.committed_leader_epoch,
            metadata: partition.metadata.as_deref().unwrap_or_default().to_owned(),
        }));
    }
    for group in &response.groups {
        error_code = group.error_code;
        for topic in &group.topics {
            all.extend(topic.partitions.iter().map(|partition| Fetched {
                topic: topic.name.to_string(),
                partition: partition.partition_index,
                error_code: partition.error_code,
                offset: partition.committed_offset,
                leader_epoch: partition.committed_leader_epoch,
                metadata: partition.metadata.as_deref().unwrap_or_default().to_owned(),
            }));
        }
    }
    (error_code, all)
}

/// A DescribeGroups of one group.
pub(crate) fn describe(group: &str) -> DescribeGroupsRequest {
    DescribeGroupsRequest::default().with_groups(vec![group_id(group)])
}

/// Formats a description so that two of them can be compared.
pub(crate) fn description(group: &DescribedGroup) -> String {
    let mut members: Vec<_> = group.members.iter().map(|member| format!("{member:?}")).collect();
    members.sort();
    let [state, kind, protocol]: [&str; 3] = [&group.group_state, &group.protocol_type, &group.protocol_data];
    format!("{state} {kind} {protocol} {}", members.join(" "))
}

/// The assignment that the leader of a generation makes for one member. `number` identifies the assignment of the whole group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) number: u64,
    pub(crate) topic_partitions: Vec<TopicPartition>,
}

impl Assignment {
    pub(crate) fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_u64(self.number);
        for topic_partition in &self.topic_partitions {
            bytes.put_u32(topic_partition.key.0);
            bytes.put_i32(topic_partition.partition);
            bytes.put_u16(u16::try_from(topic_partition.topic.len()).expect("names are short"));
            bytes.put_slice(topic_partition.topic.as_bytes());
        }
        bytes.freeze()
    }

    /// Returns `None` if the leader left the member out, or if the bytes are no assignment of this simulation.
    pub(crate) fn decode(mut bytes: Bytes) -> Option<Assignment> {
        let number = bytes.try_get_u64().ok()?;
        let mut topic_partitions = Vec::new();
        while bytes.has_remaining() {
            let (key, partition) = (bytes.try_get_u32().ok()?, bytes.try_get_i32().ok()?);
            let len = usize::from(bytes.try_get_u16().ok()?);
            if bytes.remaining() < len {
                return None;
            }
            let topic = String::from_utf8(bytes.split_to(len).to_vec()).ok()?;
            topic_partitions.push(TopicPartition { topic, partition, key: history::Key(key) });
        }
        Some(Assignment { number, topic_partitions })
    }
}
