//! Key and value of the OffsetCommit schemas: [`CommittedOffset`].
//!
//! Writes value version 4, as Kafka 4.3 does, or version 1 for an offset with its own expiry time, for which later versions have no field.
//! Version 1 has none for the topic's id, which then follows the value, and is followed by the commit's epoch. Kafka and the previous
//! release skip unknown tags, and do not read beyond a value's fields.

use std::sync::Arc;

use bytes::BufMut;
use ottla_base::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition, Uuid};
use ottla_protocol::fields::{Reader, put_string};

use super::codec::{DecodeError, open_value, put_compact_string, put_tagged_fields};

const VALUE_VERSION: i16 = 4;
const VALUE_VERSION_WITH_EXPIRY: i16 = 1;
const TOPIC_ID_TAG: u32 = 0;

/// Far above Kafka's own tags.
const COMMIT_EPOCH_TAG: u32 = 10_000;

/// The offset from which a group goes on reading a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The next offset to read.
    pub offset: Offset,
    /// The leader epoch of the last record that was read, if the client sent it (KIP-320).
    pub leader_epoch: Option<LeaderEpoch>,
    /// The metadata that the client stores with the offset.
    pub metadata: Arc<str>,
    /// The time of the commit by the broker's clock.
    pub commit_timestamp: Timestamp,
    /// The time at which the offset expires, if the client set one (OffsetCommit versions 2 to 4). Such an offset has no leader epoch,
    /// because its record's version has no field for it.
    pub expire_timestamp: Option<Timestamp>,
    /// The id that the topic had at the commit. `None` in records that were written without it.
    pub topic_id: Option<TopicId>,
    /// The partition's leader epoch at the commit. It is stored only once a recovery has skipped epochs, and only with `topic_id`.
    pub commit_epoch: Option<LeaderEpoch>,
}

impl CommittedOffset {
    /// Returns false if the offset was committed for another topic than that of `topic_id`, which has had the same name.
    pub fn is_for(&self, topic_id: TopicId) -> bool {
        self.topic_id.is_none_or(|committed_for| committed_for == topic_id)
    }
}

pub(super) fn encode_key(schema: i16, group_id: &str, topic_partition: &TopicPartition) -> Vec<u8> {
    let mut out = Vec::with_capacity(10 + group_id.len() + topic_partition.topic.as_str().len());
    out.put_i16(schema);
    put_string(&mut out, group_id);
    put_string(&mut out, topic_partition.topic.as_str());
    out.put_i32(topic_partition.partition.0);
    out
}

pub(super) fn decode_key(reader: &mut Reader<'_>) -> Result<(Arc<str>, TopicPartition), DecodeError> {
    let group_id = reader.string()?;
    let topic = TopicName::new(&reader.string()?)?;
    let partition = PartitionIndex(reader.i32()?);
    Ok((group_id, TopicPartition { topic, partition }))
}

pub(super) fn encode(value: &CommittedOffset) -> Vec<u8> {
    let mut out = Vec::with_capacity(64 + value.metadata.len());
    match value.expire_timestamp {
        Some(expire_timestamp) => {
            out.put_i16(VALUE_VERSION_WITH_EXPIRY);
            out.put_i64(value.offset.0);
            put_string(&mut out, &value.metadata);
            out.put_i64(value.commit_timestamp.0);
            out.put_i64(expire_timestamp.0);
            if let Some(TopicId(Uuid(id))) = value.topic_id {
                out.put_slice(&id);
                out.extend(value.commit_epoch.into_iter().flat_map(|epoch| epoch.0.to_be_bytes()));
            }
        }
        None => {
            out.put_i16(VALUE_VERSION);
            out.put_i64(value.offset.0);
            out.put_i32(value.leader_epoch.unwrap_or(LeaderEpoch::NONE).0);
            put_compact_string(&mut out, &value.metadata);
            out.put_i64(value.commit_timestamp.0);
            let topic_id = value.topic_id.map(|TopicId(Uuid(id))| id.to_vec());
            let commit_epoch = value.topic_id.and(value.commit_epoch).map(|epoch| epoch.0.to_be_bytes().to_vec());
            put_tagged_fields(&mut out, &[(TOPIC_ID_TAG, topic_id), (COMMIT_EPOCH_TAG, commit_epoch)]);
        }
    }
    out
}

pub(super) fn decode(bytes: &[u8]) -> Result<CommittedOffset, DecodeError> {
    let (version, mut reader) = open_value(bytes, 4, 4)?;
    let offset = Offset(reader.i64()?);
    let leader_epoch = if version >= 3 { LeaderEpoch(reader.i32()?) } else { LeaderEpoch::NONE };
    let metadata = reader.string()?;
    let commit_timestamp = Timestamp(reader.i64()?);
    let expire_timestamp = if version == 1 { Timestamp(reader.i64()?) } else { Timestamp::NONE };
    let mut topic_id = if version == 1 { reader.uuid().unwrap_or(Uuid::ZERO) } else { Uuid::ZERO };
    let mut commit_epoch = if version == 1 { reader.i32().ok() } else { None };
    reader.tagged_fields(|tag, mut field| {
        match tag {
            TOPIC_ID_TAG => topic_id = field.uuid()?,
            COMMIT_EPOCH_TAG => commit_epoch = Some(field.i32()?),
            _ => {}
        }
        Ok(())
    })?;

    let topic_id = Some(TopicId(topic_id)).filter(|id| id.0 != Uuid::ZERO);
    Ok(CommittedOffset {
        offset,
        leader_epoch: Some(leader_epoch).filter(|epoch| *epoch != LeaderEpoch::NONE),
        metadata,
        commit_timestamp,
        expire_timestamp: Some(expire_timestamp).filter(|timestamp| *timestamp != Timestamp::NONE),
        topic_id,
        commit_epoch: topic_id.and(commit_epoch).map(LeaderEpoch),
    })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use proptest::prelude::*;

    pub(crate) fn values() -> impl Strategy<Value = CommittedOffset> {
        let expiry = prop::option::of((0..i64::MAX).prop_map(Timestamp));
        let topic_id = prop::option::of(any::<[u8; 16]>().prop_map(|mut id| {
            id[0] |= 1;
            TopicId(Uuid(id))
        }));
        let epoch = || prop::option::of(0..i32::MAX);
        (any::<i64>(), epoch(), ".{0,20}", any::<i64>(), expiry, topic_id, epoch()).prop_map(
            |(offset, leader_epoch, metadata, commit_timestamp, expire_timestamp, topic_id, commit_epoch)| {
                CommittedOffset {
                    offset: Offset(offset),
                    leader_epoch: leader_epoch.map(LeaderEpoch).filter(|_| expire_timestamp.is_none()),
                    metadata: metadata.into(),
                    commit_timestamp: Timestamp(commit_timestamp),
                    expire_timestamp,
                    topic_id,
                    commit_epoch: topic_id.and(commit_epoch).map(LeaderEpoch),
                }
            },
        )
    }

    fn value() -> CommittedOffset {
        CommittedOffset {
            offset: Offset(7),
            leader_epoch: None,
            metadata: "m".into(),
            commit_timestamp: Timestamp(9),
            expire_timestamp: None,
            topic_id: None,
            commit_epoch: None,
        }
    }

    fn fields(version: i16, parts: &[&[u8]]) -> Vec<u8> {
        [&version.to_be_bytes()[..], &parts.concat()].concat()
    }

    #[test]
    fn values_are_encoded_as_kafka_does() {
        let (offset, commit_timestamp) = (7_i64.to_be_bytes(), 9_i64.to_be_bytes());
        let plain = fields(4, &[&offset, &(-1_i32).to_be_bytes(), b"\x02m", &commit_timestamp, &[0]]);
        assert_eq!(encode(&value()), plain);

        let id = [5; 16];
        let with_id = fields(4, &[&offset, &3_i32.to_be_bytes(), b"\x02m", &commit_timestamp, &[1, 0, 16], &id]);
        let value_with_id =
            CommittedOffset { leader_epoch: Some(LeaderEpoch(3)), topic_id: Some(TopicId(Uuid(id))), ..value() };
        assert_eq!(encode(&value_with_id), with_id);

        let expiring = fields(1, &[&offset, b"\x00\x01m", &commit_timestamp, &11_i64.to_be_bytes()]);
        assert_eq!(encode(&CommittedOffset { expire_timestamp: Some(Timestamp(11)), ..value() }), expiring);
        let both = CommittedOffset { expire_timestamp: Some(Timestamp(11)), leader_epoch: None, ..value_with_id };
        assert_eq!(encode(&both), [&expiring[..], &id].concat());
        assert_eq!(decode(&expiring).map(|it| it.topic_id), Ok(None));
    }

    #[test]
    fn older_versions_are_read() {
        let (offset, commit_timestamp) = (7_i64.to_be_bytes(), 9_i64.to_be_bytes());
        for version in [0, 2] {
            assert_eq!(decode(&fields(version, &[&offset, b"\x00\x01m", &commit_timestamp])), Ok(value()));
        }
        let third = fields(3, &[&offset, &3_i32.to_be_bytes(), b"\x00\x01m", &commit_timestamp]);
        assert_eq!(decode(&third), Ok(CommittedOffset { leader_epoch: Some(LeaderEpoch(3)), ..value() }));
    }

    #[test]
    fn unknown_tagged_fields_are_skipped() {
        let (offset, commit_timestamp) = (7_i64.to_be_bytes(), 9_i64.to_be_bytes());
        let tagged = fields(4, &[&offset, &(-1_i32).to_be_bytes(), b"\x02m", &commit_timestamp, b"\x01\x09\x02xy"]);
        assert_eq!(decode(&tagged), Ok(value()));
    }

    #[test]
    fn a_commit_epoch_without_a_topic_id_is_ignored() {
        for expire_timestamp in [None, Some(Timestamp(11))] {
            let plain = CommittedOffset { expire_timestamp, ..value() };
            let (topic_id, commit_epoch) = (Some(TopicId(Uuid::ZERO)), Some(LeaderEpoch(3)));
            assert_eq!(decode(&encode(&CommittedOffset { topic_id, commit_epoch, ..plain.clone() })), Ok(plain));
        }
    }

    #[test]
    fn unknown_versions_are_refused() {
        assert_eq!(decode(&fields(5, &[])), Err(DecodeError::UnknownValueVersion { version: 5 }));
    }
}
