//! [`ConsumerRecord`]: the records of groups whose coordinator assigns the partitions (KIP-848).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BufMut;
use ottla_base::{Offset, PartitionIndex, Timestamp, TopicId};
use ottla_protocol::fields::{FieldError, Reader};

use super::assigned::{indexes, put_indexes, put_target_epoch, target_epoch};
use super::codec::{
    decode_value, encode_key, encode_value, end, put_array, put_compact_bytes, put_compact_string, put_end, put_names,
    put_nullable,
};
use super::{CurrentAssignment, DecodeError, Encoded, GroupEpoch, GroupMember, GroupRecord, Progress};
use crate::Protocol;
use crate::partitions::{PartitionId, Partitions, by_topic};

const GROUP_EPOCH: i16 = 3;
const MEMBER: i16 = 5;
const TARGET_EPOCH: i16 = 6;
const TARGET: i16 = 7;
const CURRENT: i16 = 8;
const EXPRESSION: i16 = 16;

/// The numbers of the schemas.
pub(super) const SCHEMAS: [i16; 6] = [GROUP_EPOCH, MEMBER, TARGET_EPOCH, TARGET, CURRENT, EXPRESSION];

/// A record of a consumer group.
pub type ConsumerRecord = GroupRecord<ConsumerMember>;

impl GroupMember for ConsumerMember {
    type Target = Partitions;
    type Held = Held;
    /// Kafka's ConsumerGroupRegularExpression, of an expression.
    type Topics = (Arc<str>, Option<ResolvedExpression>);

    const FIRST_GROUP_EPOCH: i32 = 0;
    const FIRST_TARGET_EPOCH: i32 = 0;

    fn rebalance_timeout_ms(&self) -> i32 {
        self.rebalance_timeout_ms
    }

    fn classic(&self) -> Option<&ClassicMember> {
        self.classic.as_ref()
    }
}

/// What a member has said of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerMember {
    /// The `group.instance.id` of a static member.
    pub instance_id: Option<Arc<str>>,
    /// The client's `client.rack`.
    pub rack_id: Option<Arc<str>>,
    /// The client's `client.id`.
    pub client_id: Arc<str>,
    /// The address of the client.
    pub client_host: Arc<str>,
    /// The names of the topics that it subscribes to, in ascending order.
    pub topics: Arc<[Arc<str>]>,
    /// The regular expression for further topics; never empty.
    pub expression: Option<Arc<str>>,
    /// The time that the member may take to give up partitions.
    pub rebalance_timeout_ms: i32,
    /// The name of the assignor that it prefers.
    pub assignor: Option<Arc<str>>,
    /// Set if the member speaks the classic protocol.
    pub classic: Option<ClassicMember>,
}

/// What a member that speaks the classic protocol has said in its JoinGroup request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicMember {
    /// The time that the member may be silent before it is removed.
    pub session_timeout_ms: i32,
    /// Its protocols, the preferred first; never empty.
    pub protocols: Arc<[Protocol]>,
}

/// The partitions that a member holds, each with the member epoch from which it has held it (KIP-1251).
pub type Held = BTreeMap<PartitionId, i32>;

/// The topics that a regular expression matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedExpression {
    /// Their names, in ascending order.
    pub topics: Vec<Arc<str>>,
    /// The offset of the metadata in which they were found.
    pub metadata_offset: Offset,
    /// The time at which they were found.
    pub timestamp: Timestamp,
}

impl ConsumerRecord {
    pub(super) fn encode(&self, group_id: &str) -> Encoded {
        let (schema, name, value) = match self {
            ConsumerRecord::GroupEpoch(value) => (GROUP_EPOCH, None, encode_value(value, put_group_epoch)),
            ConsumerRecord::Member(id, value) => (MEMBER, Some(id), encode_value(value, |out, it| put_member(out, it))),
            ConsumerRecord::TargetEpoch(value) => (TARGET_EPOCH, None, encode_value(value, put_target_epoch)),
            ConsumerRecord::Target(id, value) => (TARGET, Some(id), encode_value(value, put_target)),
            ConsumerRecord::Current(id, value) => (CURRENT, Some(id), encode_value(value, put_current)),
            ConsumerRecord::Topics((text, value)) => (EXPRESSION, Some(text), encode_value(value, put_resolved)),
        };
        Encoded { key: encode_key(schema, group_id, name), value }
    }

    /// Decodes a record of `schema`. `key` is behind the group's id.
    pub(super) fn decode(
        schema: i16,
        key: &mut Reader<'_>,
        value: Option<&[u8]>,
    ) -> Result<ConsumerRecord, DecodeError> {
        Ok(match schema {
            GROUP_EPOCH => ConsumerRecord::GroupEpoch(decode_value(value, group_epoch)?),
            MEMBER => ConsumerRecord::Member(key.string()?, decode_value(value, member)?.map(Arc::new)),
            TARGET_EPOCH => ConsumerRecord::TargetEpoch(decode_value(value, target_epoch)?),
            TARGET => ConsumerRecord::Target(key.string()?, decode_value(value, target)?),
            CURRENT => ConsumerRecord::Current(key.string()?, decode_value(value, current)?),
            EXPRESSION => ConsumerRecord::Topics((key.string()?, decode_value(value, resolved)?)),
            version => return Err(DecodeError::UnknownKeyVersion { version }),
        })
    }
}

fn put_group_epoch(out: &mut Vec<u8>, value: &GroupEpoch) {
    out.put_i32(value.epoch);
    put_end(out, (value.topics_hash != 0).then(|| value.topics_hash.to_be_bytes().to_vec()));
}

fn group_epoch(reader: &mut Reader<'_>) -> Result<GroupEpoch, FieldError> {
    Ok(GroupEpoch::new(reader.i32()?, end(reader)?.map_or(Ok(0), |mut it| it.i64())?))
}

fn put_member(out: &mut Vec<u8>, member: &ConsumerMember) {
    put_nullable(out, member.instance_id.as_deref());
    put_nullable(out, member.rack_id.as_deref());
    put_compact_string(out, &member.client_id);
    put_compact_string(out, &member.client_host);
    put_names(out, &member.topics);
    put_compact_string(out, member.expression.as_deref().unwrap_or_default());
    out.put_i32(member.rebalance_timeout_ms);
    put_nullable(out, member.assignor.as_deref());
    put_end(out, member.classic.as_ref().map(encode_classic));
}

fn member(reader: &mut Reader<'_>) -> Result<ConsumerMember, FieldError> {
    Ok(ConsumerMember {
        instance_id: reader.nullable_string()?,
        rack_id: reader.nullable_string()?,
        client_id: reader.string()?,
        client_host: reader.string()?,
        topics: reader.array(Reader::string)?.into(),
        expression: reader.nullable_string()?.filter(|expression| !expression.is_empty()),
        rebalance_timeout_ms: reader.i32()?,
        assignor: reader.nullable_string()?,
        classic: end(reader)?.map_or(Ok(None), |mut field| classic(&mut field))?,
    })
}

fn encode_classic(classic: &ClassicMember) -> Vec<u8> {
    // A struct that may be null begins with a one if it is not.
    let mut out = vec![1];
    out.put_i32(classic.session_timeout_ms);
    put_array(&mut out, &classic.protocols, |out, protocol| {
        put_compact_string(out, &protocol.name);
        put_compact_bytes(out, &protocol.metadata);
        put_end(out, None);
    });
    put_end(&mut out, None);
    out
}

fn classic(reader: &mut Reader<'_>) -> Result<Option<ClassicMember>, FieldError> {
    if reader.unsigned_varint()? == 0 {
        return Ok(None);
    }
    let session_timeout_ms = reader.i32()?;
    let protocols = reader.array(|reader| {
        let protocol = Protocol { name: reader.string()?, metadata: reader.bytes()? };
        end(reader).map(|_| protocol)
    })?;
    if protocols.is_empty() {
        return Err(FieldError::InvalidLength);
    }
    Ok(Some(ClassicMember { session_timeout_ms, protocols: protocols.into() }))
}

pub(super) fn put_target(out: &mut Vec<u8>, partitions: &Partitions) {
    put_array(out, &by_topic(partitions), |out, (topic_id, indexes)| {
        out.put_slice(&topic_id.0.0);
        put_indexes(out, indexes, None);
    });
    put_end(out, None);
}

pub(super) fn target(reader: &mut Reader<'_>) -> Result<Partitions, FieldError> {
    let partitions = held(reader, 0)?.into_keys().collect();
    end(reader).map(|_| partitions)
}

fn put_current(out: &mut Vec<u8>, current: &CurrentAssignment<Held>) {
    out.put_i32(current.epoch);
    out.put_i32(current.previous_epoch);
    out.put_u8(current.progress as u8);
    put_held(out, &current.assigned);
    put_held(out, &current.revoking);
    put_end(out, None);
}

fn current(reader: &mut Reader<'_>) -> Result<CurrentAssignment<Held>, FieldError> {
    let (epoch, previous_epoch) = (reader.i32()?, reader.i32()?);
    // A state of a later version counts as the one in which the member is looked at anew, and gets nothing that it has not given up.
    let progress = match reader.unsigned_varint()? {
        0 => Progress::Stable,
        2 => Progress::Unreleased,
        _ => Progress::Unrevoked,
    };
    let (assigned, revoking) = (held(reader, epoch)?, held(reader, epoch)?);
    end(reader).map(|_| CurrentAssignment { epoch, previous_epoch, progress, assigned, revoking })
}

fn put_held(out: &mut Vec<u8>, held: &Held) {
    put_array(out, &by_topic(held.keys()), |out, (topic_id, indexes)| {
        out.put_slice(&topic_id.0.0);
        let epochs = indexes.iter().map(|index| held[&(*topic_id, PartitionIndex(*index))]);
        put_indexes(out, indexes, Some(epochs.collect()));
    });
}

/// Reads partitions by topic. Those without an epoch of their own get `member_epoch`.
fn held(reader: &mut Reader<'_>, member_epoch: i32) -> Result<Held, FieldError> {
    let mut held = Held::new();
    for _ in 0..reader.length()? {
        let topic_id = TopicId(reader.uuid()?);
        let indexes = indexes(reader, member_epoch)?;
        held.extend(indexes.into_iter().map(|(index, epoch)| ((topic_id, PartitionIndex(index)), epoch)));
    }
    Ok(held)
}

fn put_resolved(out: &mut Vec<u8>, resolved: &ResolvedExpression) {
    put_names(out, &resolved.topics);
    out.put_i64(resolved.metadata_offset.0);
    out.put_i64(resolved.timestamp.0);
    put_end(out, None);
}

fn resolved(reader: &mut Reader<'_>) -> Result<ResolvedExpression, FieldError> {
    let topics = reader.array(Reader::string)?;
    let (metadata_offset, timestamp) = (Offset(reader.i64()?), Timestamp(reader.i64()?));
    end(reader).map(|_| ResolvedExpression { topics, metadata_offset, timestamp })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::TargetEpoch;
    use ottla_base::Uuid;
    use proptest::collection::{btree_map, vec};
    use proptest::option;
    use proptest::prelude::*;

    fn text() -> impl Strategy<Value = Arc<str>> {
        ".{1,12}".prop_map(Arc::from)
    }

    fn held() -> impl Strategy<Value = Held> {
        let partition =
            (0_u8..3, any::<i32>()).prop_map(|(id, index)| (TopicId(Uuid([id; 16])), PartitionIndex(index)));
        btree_map(partition, any::<i32>(), 0..6)
    }

    fn members() -> impl Strategy<Value = Arc<ConsumerMember>> {
        let protocol = (text(), vec(any::<u8>(), 0..200)).prop_map(|(name, it)| Protocol { name, metadata: it.into() });
        let classic = (any::<i32>(), vec(protocol, 1..3))
            .prop_map(|(session_timeout_ms, it)| ClassicMember { session_timeout_ms, protocols: it.into() });
        let names = (prop::array::uniform4(option::of(text())), text(), text(), vec(text(), 0..4));
        (names, any::<i32>(), option::of(classic)).prop_map(|(names, rebalance_timeout_ms, classic)| {
            let ([instance_id, rack_id, expression, assignor], client_id, client_host, topics) = names;
            let topics = topics.into();
            let member = ConsumerMember { instance_id, rack_id, client_id, client_host, topics, ..Default::default() };
            Arc::new(ConsumerMember { expression, rebalance_timeout_ms, assignor, classic, ..member })
        })
    }

    fn currents() -> impl Strategy<Value = CurrentAssignment<Held>> {
        let progress = prop::sample::select(vec![Progress::Stable, Progress::Unrevoked, Progress::Unreleased]);
        (any::<(i32, i32)>(), progress, held(), held()).prop_map(
            |((epoch, previous_epoch), progress, assigned, revoking)| CurrentAssignment {
                epoch,
                previous_epoch,
                progress,
                assigned,
                revoking,
            },
        )
    }

    pub(in crate::record) fn records() -> impl Strategy<Value = ConsumerRecord> {
        let group_epoch = any::<(i32, i64)>().prop_map(|(epoch, topics_hash)| GroupEpoch::new(epoch, topics_hash));
        let target_epoch = any::<(i32, i64)>().prop_map(|(epoch, ms)| TargetEpoch { epoch, timestamp: Timestamp(ms) });
        let target = held().prop_map(|held| held.into_keys().collect());
        let resolved = (vec(text(), 0..4), any::<(i64, i64)>()).prop_map(|(topics, (offset, ms))| ResolvedExpression {
            topics,
            metadata_offset: Offset(offset),
            timestamp: Timestamp(ms),
        });
        prop_oneof![
            option::of(group_epoch).prop_map(ConsumerRecord::GroupEpoch),
            option::of(target_epoch).prop_map(ConsumerRecord::TargetEpoch),
            (text(), option::of(members())).prop_map(|(id, value)| ConsumerRecord::Member(id, value)),
            (text(), option::of(target)).prop_map(|(id, value)| ConsumerRecord::Target(id, value)),
            (text(), option::of(currents())).prop_map(|(id, value)| ConsumerRecord::Current(id, value)),
            (text(), option::of(resolved)).prop_map(|(text, value)| ConsumerRecord::Topics((text, value))),
        ]
    }
}
