//! [`ShareRecord`]: the records of share groups (KIP-932).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BufMut;
use ottla_base::{CollectMap as _, TopicId};
use ottla_protocol::fields::{FieldError, Reader};

use super::assigned::{put_indexes, put_target_epoch, target_epoch};
use super::codec::{
    decode_value, encode_key, encode_value, end, put_array, put_compact_string, put_end, put_names, put_nullable,
};
use super::consumer::{put_target, target};
use super::{CurrentAssignment, DecodeError, Encoded, GroupEpoch, GroupMember, GroupRecord};
use crate::partitions::Partitions;

const MEMBER: i16 = 10;
const GROUP_EPOCH: i16 = 11;
const TARGET_EPOCH: i16 = 12;
const TARGET: i16 = 13;
const CURRENT: i16 = 14;
const TOPICS: i16 = 15;

/// The numbers of the schemas.
pub(super) const SCHEMAS: [i16; 6] = [MEMBER, GROUP_EPOCH, TARGET_EPOCH, TARGET, CURRENT, TOPICS];

/// A record of a share group.
pub type ShareRecord = GroupRecord<ShareMember>;

impl GroupMember for ShareMember {
    type Target = Partitions;
    type Held = Partitions;
    /// Kafka's ShareGroupStatePartitionMetadata.
    type Topics = Option<QueueTopics>;

    const FIRST_GROUP_EPOCH: i32 = 0;
    const FIRST_TARGET_EPOCH: i32 = 1;

    /// It never has to give up a partition.
    fn rebalance_timeout_ms(&self) -> i32 {
        0
    }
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

/// The assignment that a member of a share group was last told. It is always stable, and revokes nothing.
pub type ShareAssignment = CurrentAssignment<Partitions>;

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
            ShareRecord::Member(id, value) => (MEMBER, Some(id), encode_value(value, |out, it| put_member(out, it))),
            ShareRecord::GroupEpoch(value) => (GROUP_EPOCH, None, encode_value(value, put_group_epoch)),
            ShareRecord::TargetEpoch(value) => (TARGET_EPOCH, None, encode_value(value, put_target_epoch)),
            ShareRecord::Target(id, value) => (TARGET, Some(id), encode_value(value, put_target)),
            ShareRecord::Current(id, value) => (CURRENT, Some(id), encode_value(value, put_current)),
            ShareRecord::Topics(value) => (TOPICS, None, encode_value(value, put_topics)),
        };
        Encoded { key: encode_key(schema, group_id, member_id), value }
    }

    /// Decodes a record of `schema`. `key` is behind the group's id.
    pub(super) fn decode(schema: i16, key: &mut Reader<'_>, value: Option<&[u8]>) -> Result<ShareRecord, DecodeError> {
        Ok(match schema {
            MEMBER => ShareRecord::Member(key.string()?, decode_value(value, member)?.map(Arc::new)),
            GROUP_EPOCH => ShareRecord::GroupEpoch(decode_value(value, group_epoch)?),
            TARGET_EPOCH => ShareRecord::TargetEpoch(decode_value(value, target_epoch)?),
            TARGET => ShareRecord::Target(key.string()?, decode_value(value, target)?),
            CURRENT => ShareRecord::Current(key.string()?, decode_value(value, current)?),
            TOPICS => ShareRecord::Topics(decode_value(value, topics)?),
            version => return Err(DecodeError::UnknownKeyVersion { version }),
        })
    }
}

fn put_member(out: &mut Vec<u8>, member: &ShareMember) {
    put_nullable(out, member.rack_id.as_deref());
    put_compact_string(out, &member.client_id);
    put_compact_string(out, &member.client_host);
    put_names(out, &member.topics);
    put_end(out, None);
}

fn member(reader: &mut Reader<'_>) -> Result<ShareMember, FieldError> {
    let (rack_id, client_id, client_host) = (reader.nullable_string()?, reader.string()?, reader.string()?);
    let topics = reader.array(Reader::string)?.into();
    end(reader).map(|_| ShareMember { rack_id, client_id, client_host, topics })
}

fn put_group_epoch(out: &mut Vec<u8>, value: &GroupEpoch) {
    out.put_i32(value.epoch);
    out.put_i64(value.topics_hash);
    put_end(out, None);
}

fn group_epoch(reader: &mut Reader<'_>) -> Result<GroupEpoch, FieldError> {
    let value = GroupEpoch::new(reader.i32()?, reader.i64()?);
    end(reader).map(|_| value)
}

fn put_current(out: &mut Vec<u8>, current: &ShareAssignment) {
    out.put_i32(current.epoch);
    out.put_i32(current.previous_epoch);
    // The member's state is always Kafka's `STABLE`, and the rest is as in a target.
    out.put_u8(0);
    put_target(out, &current.assigned);
}

fn current(reader: &mut Reader<'_>) -> Result<ShareAssignment, FieldError> {
    let (epoch, previous_epoch, [_state]) = (reader.i32()?, reader.i32()?, reader.fixed::<1>()?);
    Ok(ShareAssignment { epoch, previous_epoch, assigned: target(reader)?, ..Default::default() })
}

fn put_topics(out: &mut Vec<u8>, topics: &QueueTopics) {
    // No topic is ever among Kafka's `InitializingTopics`: the partitions that wait for a queue follow from the metadata.
    put_array(out, &[(); 0], |_, ()| {});
    put_array(out, &Vec::from_iter(&topics.known), |out, (topic_id, topic)| {
        out.put_slice(&topic_id.0.0);
        put_compact_string(out, &topic.name);
        put_indexes(out, &Vec::from_iter(0..topic.partition_count), None);
    });
    put_array(out, &Vec::from_iter(&topics.deleting), |out, (topic_id, name)| {
        out.put_slice(&topic_id.0.0);
        put_compact_string(out, name);
        put_end(out, None);
    });
    put_end(out, None);
}

fn topics(reader: &mut Reader<'_>) -> Result<QueueTopics, FieldError> {
    let (initializing, initialized) = (reader.array(known_topic)?, reader.array(known_topic)?);
    let deleting = reader.array(|reader| {
        let topic = (TopicId(reader.uuid()?), reader.string()?);
        end(reader).map(|_| topic)
    })?;
    let known = initializing.into_iter().chain(initialized).collect_map();
    end(reader).map(|_| QueueTopics { known, deleting: deleting.collect_map() })
}

fn known_topic(reader: &mut Reader<'_>) -> Result<(TopicId, KnownTopic), FieldError> {
    let (topic_id, name) = (TopicId(reader.uuid()?), reader.string()?);
    let indexes = reader.array(Reader::i32)?;
    let partition_count = i32::try_from(indexes.len()).map_err(|_| FieldError::InvalidLength)?;
    end(reader).map(|_| (topic_id, KnownTopic { name, partition_count }))
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_base::{PartitionIndex, Timestamp, Uuid};
    use proptest::collection::{btree_map, btree_set, vec};
    use proptest::option;
    use proptest::prelude::*;

    use super::*;
    use crate::TargetEpoch;

    pub(in crate::record) fn records() -> impl Strategy<Value = ShareRecord> {
        let text = || ".{0,9}".prop_map(Arc::<str>::from);
        let topic_id = || any::<u8>().prop_map(|byte| TopicId(Uuid([byte; 16])));
        let partitions = || btree_set((topic_id(), any::<i32>().prop_map(PartitionIndex)), 0..4);
        let member = (option::of(text()), text(), text(), vec(text(), 0..3)).prop_map(
            |(rack_id, client_id, client_host, it)| {
                Arc::new(ShareMember { rack_id, client_id, client_host, topics: it.into() })
            },
        );
        let group_epoch = any::<(i32, i64)>().prop_map(|(epoch, topics_hash)| GroupEpoch::new(epoch, topics_hash));
        let target_epoch = any::<(i32, i64)>().prop_map(|(epoch, at)| TargetEpoch { epoch, timestamp: Timestamp(at) });
        let current = (any::<(i32, i32)>(), partitions()).prop_map(|((epoch, previous_epoch), assigned)| {
            ShareAssignment { epoch, previous_epoch, assigned, ..Default::default() }
        });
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
