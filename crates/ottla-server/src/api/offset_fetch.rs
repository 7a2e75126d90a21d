//! OffsetFetch (key 9): the offsets that groups have committed.
//!
//! Versions 1 to 9. 2 can request all offsets of a group and has an error for the whole response, 5 adds leader epochs (KIP-320), 6 is
//! flexible, 7 can request stable offsets only (KIP-447), which all are because there are no transactions; 8 takes several groups
//! (KIP-709), 9 has the member id, which does not matter for a classic group.
//!
//! Repeated groups and partitions are answered once. A partition without an offset gets offset -1 and no error, as do all partitions of a
//! missing group. The same goes for an offset that was committed for a deleted topic, if another topic has its name now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::{PartitionIndex, TopicName, TopicPartition};
use ottla_coordinator::CommittedOffset;
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use ottla_protocol::messages::{GroupId, OffsetFetchRequest, OffsetFetchResponse};
use ottla_security::acl::{Resource, Rights};

use super::access::Access;
use super::handler::{Call, HandleFn, Handler, Outcome};
use crate::coordinators::{Query, respond_to_all};
use crate::{Broker, wire};

/// The first version that has a list of groups.
const MANY_GROUPS_FROM: i16 = 8;

pub(super) struct OffsetFetch;

impl Handler for OffsetFetch {
    type Request = OffsetFetchRequest;

    const ACCESS: Access<OffsetFetchRequest> = Access::ByHandler;
    const HANDLE: HandleFn<OffsetFetchRequest> = handle;

    fn error_codes(response: &mut OffsetFetchResponse) -> impl Iterator<Item = &mut i16> {
        // Version 1 has an error for each partition instead of one for the group.
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        let partitions = partitions.map(|partition| &mut partition.error_code);
        let groups = response.groups.iter_mut().map(|group| &mut group.error_code);
        partitions.chain(groups).chain([&mut response.error_code])
    }
}

/// The requested partitions, by topic.
type RequestedTopics = Vec<(String, Vec<PartitionIndex>)>;

/// The request for one group's offsets.
struct GroupRequest {
    group_id: String,
    /// The requested partitions; `None` for all that the group has offsets for.
    topics: Option<RequestedTopics>,
}

/// A partition, and its committed offset if there is one.
type PartitionOffset = (PartitionIndex, Option<CommittedOffset>);

/// A topic's name, the error of all its partitions, and their offsets.
type TopicOffsets = (String, ErrorCode, Vec<PartitionOffset>);

/// The offsets of one group by topic, or the coordinator's error.
type GroupOffsets = Result<Vec<TopicOffsets>, ErrorCode>;

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: OffsetFetchRequest) -> Outcome<OffsetFetchResponse> {
    let version = call.version;
    let groups = read(version, request);
    let image = broker.image();
    let query = |group: &GroupRequest| {
        let partitions = group.topics.as_ref().map(|topics| partitions(topics));
        match call.rights.check(AclOperation::Describe, Resource::group(&group.group_id)) {
            Ok(()) => Query::on_group(broker, &group.group_id, |shard, _| {
                shard.fetch_offsets(&group.group_id, partitions.as_deref())
            }),
            Err(code) => Query::refused(code),
        }
    };
    let queries = groups.iter().map(query).collect();
    let rights = call.rights;
    respond_to_all(queries, move |replies| {
        let mut results = groups.into_iter().zip(replies).map(|(group, reply)| {
            let offsets =
                reply.map(|offsets| visible(&rights, &group, by_topic(&image, group.topics.as_ref(), offsets)));
            (group, offsets)
        });
        if version >= MANY_GROUPS_FROM {
            return OffsetFetchResponse::default().with_groups(results.map(group_response).collect());
        }
        let (group, offsets) = results.next().expect("the request names one group");
        single_response(version, group, offsets)
    })
}

fn read(version: i16, request: OffsetFetchRequest) -> Vec<GroupRequest> {
    if version < MANY_GROUPS_FROM {
        let topics = request.topics.map(|topics| topics.into_iter().map(|t| (t.name.to_string(), t.partition_indexes)));
        return vec![GroupRequest { group_id: request.group_id.to_string(), topics: topics.map(distinct_partitions) }];
    }
    let groups = wire::distinct_by(request.groups, |group| group.group_id.clone());
    let group = |group: OffsetFetchRequestGroup| {
        let topics = group.topics.map(|topics| topics.into_iter().map(|t| (t.name.to_string(), t.partition_indexes)));
        GroupRequest { group_id: group.group_id.to_string(), topics: topics.map(distinct_partitions) }
    };
    groups.into_iter().map(group).collect()
}

fn distinct_partitions(topics: impl Iterator<Item = (String, Vec<i32>)>) -> RequestedTopics {
    let mut seen: BTreeMap<String, BTreeSet<i32>> = BTreeMap::new();
    let topic = |(name, indexes): (String, Vec<i32>)| {
        let seen = seen.entry(name.clone()).or_default();
        (name, indexes.into_iter().filter(|index| seen.insert(*index)).map(PartitionIndex).collect())
    };
    topics.map(topic).collect()
}

/// The partitions of `topics`, without those of invalid topic names, which cannot have offsets.
fn partitions(topics: &[(String, Vec<PartitionIndex>)]) -> Vec<TopicPartition> {
    let named = topics.iter().filter_map(|(name, indexes)| Some((TopicName::new(name).ok()?, indexes)));
    named
        .flat_map(|(name, indexes)| indexes.iter().map(move |index| TopicPartition::new(name.clone(), *index)))
        .collect()
}

/// The offsets by topic, in the order of the request. If that names no topics, they are sorted by name.
fn by_topic(
    image: &Image,
    requested: Option<&RequestedTopics>,
    offsets: Vec<(TopicPartition, Option<CommittedOffset>)>,
) -> Vec<(String, Vec<PartitionOffset>)> {
    let mut by_name: BTreeMap<String, BTreeMap<PartitionIndex, CommittedOffset>> = BTreeMap::new();
    for (TopicPartition { topic, partition }, offset) in offsets {
        if let Some(offset) = offset.filter(|offset| is_of_current_topic(image, &topic, offset)) {
            by_name.entry(topic.to_string()).or_default().insert(partition, offset);
        }
    }
    match requested {
        None => by_name
            .into_iter()
            .map(|(name, offsets)| (name, offsets.into_iter().map(|(index, offset)| (index, Some(offset))).collect()))
            .collect(),
        Some(requested) => requested
            .iter()
            .map(|(name, indexes)| {
                let offsets = by_name.get(name);
                let offset = |index: &PartitionIndex| (*index, offsets.and_then(|offsets| offsets.get(index)).cloned());
                (name.clone(), indexes.iter().map(offset).collect())
            })
            .collect(),
    }
}

/// Hides the offsets of topics that the client may not describe. Those that it has named get an error, and come last as in Kafka.
fn visible(
    rights: &Rights,
    group: &GroupRequest,
    mut topics: Vec<(String, Vec<PartitionOffset>)>,
) -> Vec<TopicOffsets> {
    if group.topics.is_none() {
        topics.retain(|(name, _)| rights.allows(AclOperation::Describe, Resource::topic(name)));
    }
    let checked =
        topics.into_iter().map(|(name, offsets)| match rights.check(AclOperation::Describe, Resource::topic(&name)) {
            Ok(()) => (name, ErrorCode::None, offsets),
            Err(code) => (name, code, offsets.into_iter().map(|(index, _)| (index, None)).collect()),
        });
    let mut checked: Vec<_> = checked.collect();
    checked.sort_by_key(|(_, code, _)| *code);
    checked
}

/// Returns false if the offset was committed for an earlier topic of the same name.
fn is_of_current_topic(image: &Image, name: &TopicName, offset: &CommittedOffset) -> bool {
    match (offset.topic_id, image.topics.by_name(name.as_str())) {
        (Some(committed_for), Some(topic)) => topic.topic_id == committed_for,
        _ => true,
    }
}

fn group_response((group, offsets): (GroupRequest, GroupOffsets)) -> OffsetFetchResponseGroup {
    let response = OffsetFetchResponseGroup::default().with_group_id(GroupId(wire::text(group.group_id)));
    let topic = |(name, code, partitions): TopicOffsets| {
        let partition = |(index, offset): PartitionOffset| {
            let Fields { offset, leader_epoch, metadata } = fields(offset);
            OffsetFetchResponsePartitions::default()
                .with_partition_index(index.0)
                .with_committed_offset(offset)
                .with_committed_leader_epoch(leader_epoch)
                .with_metadata(Some(wire::text(metadata)))
                .with_error_code(code.code())
        };
        OffsetFetchResponseTopics::default()
            .with_name(wire::topic_name(name))
            .with_partitions(partitions.into_iter().map(partition).collect())
    };
    match offsets {
        Ok(topics) => response.with_topics(topics.into_iter().map(topic).collect()),
        Err(code) => response.with_error_code(code.code()),
    }
}

/// The response in a version that has one group. Version 1 has no error for the whole response, so each partition gets the error.
fn single_response(version: i16, group: GroupRequest, offsets: GroupOffsets) -> OffsetFetchResponse {
    let topics = match offsets {
        Ok(topics) => topics,
        Err(code) if version >= 2 => return OffsetFetchResponse::default().with_error_code(code.code()),
        Err(code) => {
            let requested = group.topics.unwrap_or_default().into_iter();
            let without_offsets =
                requested.map(|(name, indexes)| (name, code, indexes.into_iter().map(|index| (index, None)).collect()));
            without_offsets.collect()
        }
    };
    let topic = |(name, code, partitions): TopicOffsets| {
        let partition = |(index, offset): PartitionOffset| {
            let Fields { offset, leader_epoch, metadata } = fields(offset);
            OffsetFetchResponsePartition::default()
                .with_partition_index(index.0)
                .with_committed_offset(offset)
                .with_committed_leader_epoch(leader_epoch)
                .with_metadata(Some(wire::text(metadata)))
                .with_error_code(code.code())
        };
        OffsetFetchResponseTopic::default()
            .with_name(wire::topic_name(name))
            .with_partitions(partitions.into_iter().map(partition).collect())
    };
    OffsetFetchResponse::default().with_topics(topics.into_iter().map(topic).collect())
}

/// The fields of a committed offset in a message. The offset and the epoch are -1 if there is none.
struct Fields {
    offset: i64,
    leader_epoch: i32,
    metadata: String,
}

fn fields(offset: Option<CommittedOffset>) -> Fields {
    match offset {
        Some(CommittedOffset { offset, leader_epoch, metadata, .. }) => Fields {
            offset: offset.0,
            leader_epoch: leader_epoch.map_or(-1, |epoch| epoch.0),
            metadata: metadata.to_string(),
        },
        None => Fields { offset: -1, leader_epoch: -1, metadata: String::new() },
    }
}
