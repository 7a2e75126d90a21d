//! OffsetFetch (key 9): the offsets that groups have committed.
//!
//! Versions 1 to 10. 2 can request all offsets of a group and has an error for the whole response, 5 adds leader epochs (KIP-320), 6 is
//! flexible; 7 can request stable offsets only, and then gets UNSTABLE_OFFSET_COMMIT for those that an open transaction is about to replace
//! (KIP-447); 8 takes several groups (KIP-709), 9 has the member's id and epoch (KIP-848), 10 names topics by id.
//!
//! Repeated groups and partitions are answered once. A partition without an offset gets offset -1 and no error, as do all partitions of a
//! missing group. The same goes for an offset that was committed for a deleted topic, if another topic has its name now.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_base::{PartitionIndex, TopicName, TopicPartition};
use ottla_broker::coordinators::{Query, partition_of};
use ottla_broker::error::Failure;
use ottla_broker::reports::Rewind;
use ottla_broker::topics::internal::CONSUMER_OFFSETS;
use ottla_broker::{Broker, wire};
use ottla_coordinator::{CommittedOffset, FetchedOffset};
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use ottla_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use ottla_protocol::messages::{GroupId, OffsetFetchRequest, OffsetFetchResponse, Uuid};
use ottla_security::acl::{Resource, Rights};

use crate::api::access::Access;
use crate::api::common::queries::respond_to_all;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The first version that has a list of groups.
const MANY_GROUPS_FROM: i16 = 8;

/// The first version that names topics by id.
const TOPIC_IDS_FROM: i16 = 10;

impl Handler for OffsetFetchRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;

    fn error_codes(response: &mut OffsetFetchResponse) -> impl Iterator<Item = &mut i16> {
        // Version 1 has an error for each partition instead of one for the group.
        let partitions = response.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        let partitions = partitions.map(|partition| &mut partition.error_code);
        let groups = response.groups.iter_mut().map(|group| &mut group.error_code);
        partitions.chain(groups).chain([&mut response.error_code])
    }
}

/// The request for one group's offsets.
struct GroupRequest {
    group_id: String,
    /// The member of a consumer group that asks, if it says so, and its epoch.
    member: (Option<String>, i32),
    /// The requested partitions; `None` for all that the group has offsets for.
    topics: Option<Vec<Topic<PartitionIndex>>>,
}

/// A topic with an item for each of its partitions.
struct Topic<P> {
    /// Empty if the request has an id that no topic has.
    name: String,
    /// Nil in versions that have names.
    topic_id: Uuid,
    partitions: Vec<P>,
}

/// A partition with its committed offset, if there is one, or with its error.
type PartitionOffset = (PartitionIndex, Result<Option<CommittedOffset>, ErrorCode>);

/// A coordinator's reply for one group.
type Fetched = Result<Vec<FetchedOffset>, ottla_coordinator::Error>;

/// The offsets of one group by topic, or the coordinator's error.
type GroupOffsets = Result<Vec<Topic<PartitionOffset>>, ErrorCode>;

/// The circumstances that decide what a client is told of the offsets that a coordinator has.
struct View {
    image: Arc<Image>,
    rights: Rights,
    has_topic_ids: bool,
    requires_stable: bool,
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: OffsetFetchRequest) -> Outcome<OffsetFetchResponse> {
    let version = call.version;
    let view = View {
        image: broker.image(),
        rights: call.rights,
        has_topic_ids: version >= TOPIC_IDS_FROM,
        requires_stable: request.require_stable,
    };
    let groups = read(&view.image, version, request);
    let mut confirmed = BTreeSet::new();
    let query = |group: &GroupRequest| {
        let partitions = group.topics.as_deref().map(partitions);
        match view.rights.check(AclOperation::Describe, Resource::group(&group.group_id)) {
            Ok(()) => broker.query_group(&group.group_id, |shard, now| {
                let replicated = replicated_shard(&view.image, &group.group_id).filter(|_| view.requires_stable);
                if replicated.is_some_and(|index| confirmed.insert(index)) {
                    shard.confirm_leadership(now);
                }
                let (member_id, member_epoch) = &group.member;
                let checked = shard.check_fetching_member(&group.group_id, member_id.as_deref(), *member_epoch);
                shard.fetch_offsets(&group.group_id, partitions.as_deref()).map(|fetched| checked.map(|()| fetched))
            }),
            Err(code) => Query::rejected(code),
        }
    };
    let queries = Vec::from_iter(groups.iter().map(query));
    // Consumers name their partitions. A tool that lists offsets must work while a partition is offline.
    let needs_certainty = view.requires_stable || groups.iter().any(|group| group.topics.is_some());

    let response = move |replies: Vec<Result<Fetched, ErrorCode>>| {
        let mut results = groups.into_iter().zip(replies).map(|(group, reply)| {
            let fetched = reply.and_then(|fetched| fetched.map_err(|error| Failure::from(error).code));
            let offsets = fetched.map(|fetched| view.offsets(group.topics.as_deref(), fetched));
            (group, offsets)
        });
        if version >= MANY_GROUPS_FROM {
            return OffsetFetchResponse::default().with_groups(results.map(group_response).collect());
        }
        let (group, offsets) = results.next().expect("the request names one group");
        single_response(version, group, offsets)
    };

    let Some(rewind) = Rewind::new(&broker.reports, &broker.config) else { return respond_to_all(queries, response) };
    Outcome::begun(async move {
        let replies = Vec::from_iter(queries.into_iter().map(|query| rewound(query, &rewind, needs_certainty)));
        response(join_all(replies).await)
    })
}

async fn rewound(query: Query<Fetched>, rewind: &Rewind, needs_certainty: bool) -> Result<Fetched, ErrorCode> {
    let mut reply = query.acknowledged().await?;
    if let Ok(fetched) = &mut reply
        && !rewind.apply(fetched).await
        && needs_certainty
    {
        return Err(ErrorCode::CoordinatorLoadInProgress);
    }
    Ok(reply)
}

/// The partition that holds a group, if it has further replicas, one of which may have become the coordinator.
fn replicated_shard(image: &Image, group_id: &str) -> Option<PartitionIndex> {
    let index = partition_of(CONSUMER_OFFSETS, group_id, image)?;
    (image.topics.by_name(CONSUMER_OFFSETS)?.partition(index)?.replicas.len() > 1).then_some(index)
}

fn read(image: &Image, version: i16, request: OffsetFetchRequest) -> Vec<GroupRequest> {
    if version < MANY_GROUPS_FROM {
        let topic = |it: OffsetFetchRequestTopic| (it.name.to_string(), Uuid::nil(), it.partition_indexes);
        let topics = request.topics.map(|topics| distinct_partitions(topics.into_iter().map(topic)));
        return vec![GroupRequest { group_id: request.group_id.to_string(), member: (None, -1), topics }];
    }
    let topic = |it: OffsetFetchRequestTopics| {
        let name = match version {
            ..TOPIC_IDS_FROM => it.name.as_str(),
            _ => wire::name_of_topic(image, it.topic_id).unwrap_or_default(),
        };
        (name.to_owned(), it.topic_id, it.partition_indexes)
    };
    let group = |group: OffsetFetchRequestGroup| GroupRequest {
        group_id: group.group_id.to_string(),
        member: (group.member_id.map(|id| id.to_string()), group.member_epoch),
        topics: group.topics.map(|topics| distinct_partitions(topics.into_iter().map(topic))),
    };
    wire::distinct_by(request.groups, |group| group.group_id.clone()).into_iter().map(group).collect()
}

fn distinct_partitions(topics: impl Iterator<Item = (String, Uuid, Vec<i32>)>) -> Vec<Topic<PartitionIndex>> {
    let mut seen: BTreeMap<(String, Uuid), BTreeSet<i32>> = BTreeMap::new();
    let topic = |(name, topic_id, indexes): (String, Uuid, Vec<i32>)| {
        let seen = seen.entry((name.clone(), topic_id)).or_default();
        let partitions = indexes.into_iter().filter(|index| seen.insert(*index)).map(PartitionIndex).collect();
        Topic { name, topic_id, partitions }
    };
    topics.map(topic).collect()
}

/// The partitions of `topics`, without those of invalid topic names, which cannot have offsets.
fn partitions(topics: &[Topic<PartitionIndex>]) -> Vec<TopicPartition> {
    let named = topics.iter().filter_map(|topic| Some((TopicName::new(&topic.name).ok()?, &topic.partitions)));
    named
        .flat_map(|(name, indexes)| indexes.iter().map(move |index| TopicPartition::new(name.clone(), *index)))
        .collect()
}

impl Topic<PartitionIndex> {
    /// The topic with the answer that `offset` has for each partition.
    fn answered(
        &self,
        offset: impl Fn(PartitionIndex) -> Result<Option<CommittedOffset>, ErrorCode>,
    ) -> Topic<PartitionOffset> {
        let partitions = self.partitions.iter().map(|index| (*index, offset(*index))).collect();
        Topic { name: self.name.clone(), topic_id: self.topic_id, partitions }
    }
}

impl View {
    /// The offsets by topic, in the order of the request; as in Kafka, topics that are refused come last. If the request names no topics,
    /// they are sorted by name, and those that would be refused are left out.
    fn offsets(
        &self,
        requested: Option<&[Topic<PartitionIndex>]>,
        fetched: Vec<FetchedOffset>,
    ) -> Vec<Topic<PartitionOffset>> {
        let mut by_name: BTreeMap<String, BTreeMap<_, _>> = BTreeMap::new();
        for FetchedOffset { topic_partition: TopicPartition { topic, partition }, committed, is_pending } in fetched {
            let offset = match committed.filter(|offset| self.is_of_current_topic(&topic, offset)) {
                _ if is_pending && self.requires_stable => Err(ErrorCode::UnstableOffsetCommit),
                Some(offset) => Ok(Some(offset)),
                None => continue,
            };
            by_name.entry(topic.to_string()).or_default().insert(partition, offset);
        }
        let Some(requested) = requested else {
            let listed = by_name.into_iter().filter_map(|(name, offsets)| {
                Some(Topic { topic_id: self.listed_id(&name)?, name, partitions: offsets.into_iter().collect() })
            });
            return listed.collect();
        };
        let (mut answered, mut refused) = (Vec::new(), Vec::new());
        for topic in requested {
            let offset = |index| by_name.get(&topic.name).and_then(|offsets| offsets.get(&index)).cloned();
            match self.check(&topic.name) {
                Ok(()) => answered.push(topic.answered(|index| offset(index).unwrap_or(Ok(None)))),
                Err(code) => refused.push(topic.answered(|_| Err(code))),
            }
        }
        answered.into_iter().chain(refused).collect()
    }

    /// Checks a topic that the request names.
    fn check(&self, name: &str) -> Result<(), ErrorCode> {
        if self.has_topic_ids && name.is_empty() {
            return Err(ErrorCode::UnknownTopicId);
        }
        self.rights.check(AclOperation::Describe, Resource::topic(name))
    }

    /// The id under which a topic is listed; `None` if it is left out, because the client may not see it, or needs an id and there is none.
    fn listed_id(&self, name: &str) -> Option<Uuid> {
        let topic_id = match self.has_topic_ids {
            true => wire::topic_id(self.image.topics.by_name(name)?.topic_id),
            false => Uuid::nil(),
        };
        self.rights.allows(AclOperation::Describe, Resource::topic(name)).then_some(topic_id)
    }

    /// Returns false if the offset was committed for an earlier topic of the same name.
    fn is_of_current_topic(&self, name: &TopicName, offset: &CommittedOffset) -> bool {
        self.image.topics.by_name(name.as_str()).is_none_or(|topic| offset.is_for(topic.topic_id))
    }
}

fn group_response((group, offsets): (GroupRequest, GroupOffsets)) -> OffsetFetchResponseGroup {
    let response = OffsetFetchResponseGroup::default().with_group_id(GroupId(wire::text(group.group_id)));
    let partition = |(index, offset): PartitionOffset| {
        let Fields { offset, leader_epoch, metadata, code } = fields(offset);
        OffsetFetchResponsePartitions::default()
            .with_partition_index(index.0)
            .with_committed_offset(offset)
            .with_committed_leader_epoch(leader_epoch)
            .with_metadata(Some(wire::text(metadata)))
            .with_error_code(code.code())
    };
    let topic = |Topic { name, topic_id, partitions }: Topic<PartitionOffset>| {
        OffsetFetchResponseTopics::default()
            .with_name(wire::topic_name(name))
            .with_topic_id(topic_id)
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
        Err(code) => group.topics.iter().flatten().map(|topic| topic.answered(|_| Err(code))).collect(),
    };
    let partition = |(index, offset): PartitionOffset| {
        let Fields { offset, leader_epoch, metadata, code } = fields(offset);
        OffsetFetchResponsePartition::default()
            .with_partition_index(index.0)
            .with_committed_offset(offset)
            .with_committed_leader_epoch(leader_epoch)
            .with_metadata(Some(wire::text(metadata)))
            .with_error_code(code.code())
    };
    let topic = |topic: Topic<PartitionOffset>| {
        OffsetFetchResponseTopic::default()
            .with_name(wire::topic_name(topic.name))
            .with_partitions(topic.partitions.into_iter().map(partition).collect())
    };
    OffsetFetchResponse::default().with_topics(topics.into_iter().map(topic).collect())
}

/// The fields of a committed offset in a message. The offset and the epoch are -1 if there is none.
struct Fields {
    offset: i64,
    leader_epoch: i32,
    metadata: String,
    code: ErrorCode,
}

fn fields(offset: Result<Option<CommittedOffset>, ErrorCode>) -> Fields {
    let none = |code| Fields { offset: -1, leader_epoch: -1, metadata: String::new(), code };
    match offset {
        Ok(Some(CommittedOffset { offset, leader_epoch, metadata, .. })) => Fields {
            offset: offset.0,
            leader_epoch: leader_epoch.map_or(-1, |epoch| epoch.0),
            metadata: metadata.to_string(),
            code: ErrorCode::None,
        },
        Ok(None) => none(ErrorCode::None),
        Err(code) => none(code),
    }
}
