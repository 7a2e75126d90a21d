//! [`ShareRecord`]: the records of share groups (KIP-932).
//!
//! All values have version 0, which is flexible. Each record says everything about its key, so that a group is the same whichever earlier
//! records compaction has removed.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BufMut;
use ottla_base::{CollectMap as _, TopicId, Uuid};

use super::codec::{DecodeError, Reader, put_compact_string, put_string};
use super::consumer::{
    array, decode, encode, end, put_array, put_end, put_nullable, put_target, put_target_epoch, target, target_epoch,
};
use super::{Encoded, GroupEpoch, TargetEpoch};
use crate::partitions::Partitions;

const MEMBER: i16 = 10;
const GROUP_EPOCH: i16 = 11;
const TARGET_EPOCH: i16 = 12;
const TARGET: i16 = 13;
const CURRENT: i16 = 14;
const TOPICS: i16 = 15;

/// The numbers of the schemas.
pub(super) const SCHEMAS: [i16; 6] = [MEMBER, GROUP_EPOCH, TARGET_EPOCH, TARGET, CURRENT, TOPICS];

/// A record of a share group, without the group's id. One without a value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShareRecord {
    /// Kafka's ShareGroupMemberMetadata, of a member id.
    Member(Arc<str>, Option<Arc<ShareMember>>),
    /// Kafka's ShareGroupMetadata.
    GroupEpoch(Option<GroupEpoch>),
    /// Kafka's ShareGroupTargetAssignmentMetadata.
    TargetEpoch(Option<TargetEpoch>),
    /// Kafka's ShareGroupTargetAssignmentMember: the partitions that a member is to have.
    Target(Arc<str>, Option<Partitions>),
    /// Kafka's ShareGroupCurrentMemberAssignment, of a member id.
    Current(Arc<str>, Option<ShareAssignment>),
    /// Kafka's ShareGroupStatePartitionMetadata.
    Topics(Option<QueueTopics>),
}

/// What a member of a share group has said of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareMember {
    /// The client's `client.rack`.
    pub rack_id: Option<Arc<str>>,
    /// The client's `client.id`.
    pub client_id: Arc<str>,
    /// The address of the client.
    pub client_host: Arc<str>,
    /// The names of the topics that it subscribes to, in ascending order.
    pub topics: Arc<[Arc<str>]>,
}

/// The assignment that a member of a share group was last told.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShareAssignment {
    /// The member epoch, which is that of the target assignment.
    pub epoch: i32,
    /// The epoch that the member still has if responses were lost.
    pub previous_epoch: i32,
    /// The partitions.
    pub partitions: Partitions,
}

/// The topics in which a share group may have queues.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueTopics {
    /// The topics that members may read.
    pub known: BTreeMap<TopicId, KnownTopic>,
    /// The names of the topics whose queues are being deleted.
    pub deleting: BTreeMap<TopicId, Arc<str>>,
}

/// A topic that the members of a share group may read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownTopic {
    /// Its name.
    pub name: Arc<str>,
    /// The number of partitions that may be assigned. Any further ones were added later, and need their queues first.
    pub partition_count: i32,
}

impl ShareRecord {
    pub(super) fn encode(&self, group_id: &str) -> Encoded {
        let (schema, member_id, value) = match self {
            ShareRecord::Member(id, value) => (MEMBER, Some(id), encode(value, |out, it| put_member(out, it))),
            ShareRecord::GroupEpoch(value) => (GROUP_EPOCH, None, encode(value, put_group_epoch)),
            ShareRecord::TargetEpoch(value) => (TARGET_EPOCH, None, encode(value, put_target_epoch)),
            ShareRecord::Target(id, value) => (TARGET, Some(id), encode(value, put_target)),
            ShareRecord::Current(id, value) => (CURRENT, Some(id), encode(value, put_current)),
            ShareRecord::Topics(value) => (TOPICS, None, encode(value, put_topics)),
        };
        let mut key = schema.to_be_bytes().to_vec();
        put_string(&mut key, group_id);
        member_id.inspect(|member_id| put_string(&mut key, member_id));
        Encoded { key, value }
    }

    /// Decodes a record of `schema`. `key` is behind the group's id.
    pub(super) fn decode(schema: i16, key: &mut Reader<'_>, value: Option<&[u8]>) -> Result<ShareRecord, DecodeError> {
        Ok(match schema {
            MEMBER => ShareRecord::Member(key.string()?, decode(value, member)?.map(Arc::new)),
            GROUP_EPOCH => ShareRecord::GroupEpoch(decode(value, group_epoch)?),
            TARGET_EPOCH => ShareRecord::TargetEpoch(decode(value, target_epoch)?),
            TARGET => ShareRecord::Target(key.string()?, decode(value, target)?),
            CURRENT => ShareRecord::Current(key.string()?, decode(value, current)?),
            TOPICS => ShareRecord::Topics(decode(value, topics)?),
            version => return Err(DecodeError::UnknownKeyVersion { version }),
        })
    }
}

fn put_member(out: &mut Vec<u8>, member: &ShareMember) {
    put_nullable(out, member.rack_id.as_deref());
    put_compact_string(out, &member.client_id);
    put_compact_string(out, &member.client_host);
    put_array(out, &member.topics, |out, topic| put_compact_string(out, topic));
    put_end(out, None);
}

fn member(reader: &mut Reader<'_>) -> Result<ShareMember, DecodeError> {
    let (rack_id, client_id, client_host) = (reader.nullable_string()?, reader.string()?, reader.string()?);
    let topics = array(reader, |reader| reader.string())?.into();
    end(reader).map(|_| ShareMember { rack_id, client_id, client_host, topics })
}

fn put_group_epoch(out: &mut Vec<u8>, value: &GroupEpoch) {
    out.put_i32(value.epoch);
    out.put_i64(value.topics_hash);
    put_end(out, None);
}

fn group_epoch(reader: &mut Reader<'_>) -> Result<GroupEpoch, DecodeError> {
    let value = GroupEpoch { epoch: reader.i32()?, topics_hash: reader.i64()? };
    end(reader).map(|_| value)
}

fn put_current(out: &mut Vec<u8>, current: &ShareAssignment) {
    out.put_i32(current.epoch);
    out.put_i32(current.previous_epoch);
    // The member's state is always Kafka's `STABLE`, and the rest is as in a target.
    out.put_u8(0);
    put_target(out, &current.partitions);
}

fn current(reader: &mut Reader<'_>) -> Result<ShareAssignment, DecodeError> {
    let (epoch, previous_epoch, [_state]) = (reader.i32()?, reader.i32()?, reader.array::<1>()?);
    Ok(ShareAssignment { epoch, previous_epoch, partitions: target(reader)? })
}

fn put_topics(out: &mut Vec<u8>, topics: &QueueTopics) {
    // No topic is ever among Kafka's `InitializingTopics`: the partitions that wait for a queue follow from the metadata.
    put_array(out, &[(); 0], |_, ()| {});
    put_array(out, &Vec::from_iter(&topics.known), |out, (topic_id, topic)| {
        out.put_slice(&topic_id.0.0);
        put_compact_string(out, &topic.name);
        put_array(out, &Vec::from_iter(0..topic.partition_count), |out, index| out.put_i32(*index));
        put_end(out, None);
    });
    put_array(out, &Vec::from_iter(&topics.deleting), |out, (topic_id, name)| {
        out.put_slice(&topic_id.0.0);
        put_compact_string(out, name);
        put_end(out, None);
    });
    put_end(out, None);
}

fn topics(reader: &mut Reader<'_>) -> Result<QueueTopics, DecodeError> {
    let (initializing, initialized) = (array(reader, known_topic)?, array(reader, known_topic)?);
    let deleting = array(reader, |reader| {
        let topic = (TopicId(Uuid(reader.uuid()?)), reader.string()?);
        end(reader).map(|_| topic)
    })?;
    let known = initializing.into_iter().chain(initialized).collect_map();
    end(reader).map(|_| QueueTopics { known, deleting: deleting.collect_map() })
}

fn known_topic(reader: &mut Reader<'_>) -> Result<(TopicId, KnownTopic), DecodeError> {
    let (topic_id, name) = (TopicId(Uuid(reader.uuid()?)), reader.string()?);
    let indexes = array(reader, |reader| reader.i32())?;
    let partition_count = i32::try_from(indexes.len()).map_err(|_| DecodeError::InvalidLength)?;
    end(reader).map(|_| (topic_id, KnownTopic { name, partition_count }))
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_base::{PartitionIndex, Timestamp};
    use proptest::collection::{btree_map, btree_set, vec};
    use proptest::option;
    use proptest::prelude::*;

    use super::*;

    pub(in crate::record) fn records() -> impl Strategy<Value = ShareRecord> {
        let text = || ".{0,9}".prop_map(Arc::<str>::from);
        let topic_id = || any::<u8>().prop_map(|byte| TopicId(Uuid([byte; 16])));
        let partitions = || btree_set((topic_id(), any::<i32>().prop_map(PartitionIndex)), 0..4);
        let member = (option::of(text()), text(), text(), vec(text(), 0..3)).prop_map(
            |(rack_id, client_id, client_host, it)| {
                Arc::new(ShareMember { rack_id, client_id, client_host, topics: it.into() })
            },
        );
        let group_epoch = any::<(i32, i64)>().prop_map(|(epoch, topics_hash)| GroupEpoch { epoch, topics_hash });
        let target_epoch = any::<(i32, i64)>().prop_map(|(epoch, at)| TargetEpoch { epoch, timestamp: Timestamp(at) });
        let current = (any::<(i32, i32)>(), partitions())
            .prop_map(|((epoch, previous_epoch), partitions)| ShareAssignment { epoch, previous_epoch, partitions });
        let known = (text(), 0..5).prop_map(|(name, partition_count)| KnownTopic { name, partition_count });
        let topics = (btree_map(topic_id(), known, 0..3), btree_map(topic_id(), text(), 0..3))
            .prop_map(|(known, deleting)| QueueTopics { known, deleting });
        prop_oneof![
            (text(), option::of(member)).prop_map(|(id, value)| ShareRecord::Member(id, value)),
            option::of(group_epoch).prop_map(ShareRecord::GroupEpoch),
            option::of(target_epoch).prop_map(ShareRecord::TargetEpoch),
            (text(), option::of(partitions())).prop_map(|(id, value)| ShareRecord::Target(id, value)),
            (text(), option::of(current)).prop_map(|(id, value)| ShareRecord::Current(id, value)),
            option::of(topics).prop_map(ShareRecord::Topics),
        ]
    }

    #[test]
    fn the_topics_follow_kafkas_schema() {
        let known = BTreeMap::from([(TopicId(Uuid([7; 16])), KnownTopic { name: "a".into(), partition_count: 2 })]);
        let deleting = BTreeMap::from([(TopicId(Uuid([8; 16])), "b".into())]);
        let Encoded { key, value } = ShareRecord::Topics(Some(QueueTopics { known, deleting })).encode("g");
        let expected = [&b"\0\0\x01\x02"[..], &[7; 16], b"\x02a\x03\0\0\0\0\0\0\0\x01\0\x02", &[8; 16], b"\x02b\0\0"];
        assert_eq!((&key[..], value), (&b"\0\x0f\0\x01g"[..], Some(expected.concat())));
    }
}
