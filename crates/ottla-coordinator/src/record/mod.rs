//! [`Record`]: the records of groups and their offsets in `__consumer_offsets`, in Kafka's own schemas.
//!
//! A record's key begins with the number of its schema (Kafka's *key version*), its value with the version of that schema:
//!
//! | key | schema | value versions read | written |
//! |--:|---|---|---|
//! | 0, 1 | OffsetCommit | 0–4 | 4; 1 where the offset has an expiry of its own |
//! | 2 | GroupMetadata | 0–4 | 3 |
//! | 3, 5–8, 16 | those of consumer groups: `consumer.rs` | 0 | 0 |
//! | 10–15 | those of share groups: `share.rs` | 0 | 0 |
//! | 17, 19–23 | those of streams groups: `streams.rs`, `topology.rs` | 0 | 0 |
//!
//! The written versions are those of Kafka 4.3 (`GroupCoordinatorRecordHelpers`), so that its tools can read them. A record without a value
//! is a tombstone. A record that cannot be decoded is refused with a [`DecodeError`].

mod assigned;
mod codec;
mod consumer;
mod group_metadata;
mod offset_commit;
mod share;
mod streams;
mod topology;
mod transaction_log;

use std::sync::Arc;

use ottla_base::{PartitionIndex, TopicName, TopicPartition};
use ottla_protocol::fields::Reader;
pub(crate) use ottla_protocol::fields::STRING_LEN_MAX;

pub use assigned::{CurrentAssignment, GroupEpoch, GroupMember, GroupRecord, Progress, TargetEpoch};
pub use codec::DecodeError;
pub(crate) use codec::{decode_value, encode_value};
pub use consumer::{ClassicMember, ConsumerMember, ConsumerRecord, Held, ResolvedExpression};
pub use group_metadata::{GroupMetadata, MemberMetadata};
pub use offset_commit::CommittedOffset;
pub use share::{KnownTopic, QueueTopics, ShareAssignment, ShareMember, ShareRecord};
pub(crate) use streams::without_epochs;
pub use streams::{CurrentTasks, Endpoint, HeldTasks, StreamsMember, StreamsRecord};
pub use topology::{CopartitionGroup, InternalTopic, Subtopology, Topology};
pub use transaction_log::TransactionRecord;

const LEGACY_OFFSET_COMMIT: i16 = 0;
const OFFSET_COMMIT: i16 = 1;
const GROUP_METADATA: i16 = 2;

/// A record of `__consumer_offsets`. One without a value is a tombstone: it deletes the offset or the group that its key names.
///
/// The strings in it are at most 32,767 bytes long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The offset that a group has committed for a partition.
    OffsetCommit {
        /// The group.
        group_id: Arc<str>,
        /// The partition that the offset is of.
        topic_partition: TopicPartition,
        /// The offset.
        value: Option<CommittedOffset>,
    },
    /// A group's generation: its members, their subscriptions and assignments.
    GroupMetadata {
        /// The group.
        group_id: Arc<str>,
        /// The generation.
        value: Option<GroupMetadata>,
    },
    /// A part of a group whose coordinator assigns the partitions.
    Consumer {
        /// The group.
        group_id: Arc<str>,
        /// The part.
        record: ConsumerRecord,
    },
    /// A part of a share group.
    Share {
        /// The group.
        group_id: Arc<str>,
        /// The part.
        record: ShareRecord,
    },
    /// A part of a streams group.
    Streams {
        /// The group.
        group_id: Arc<str>,
        /// The part.
        record: StreamsRecord,
    },
}

/// The key and the value of a record, as bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encoded {
    /// The key.
    pub key: Vec<u8>,
    /// The value; none is a tombstone.
    pub value: Option<Vec<u8>>,
}

impl Record {
    /// The tombstone that deletes an offset.
    pub(crate) fn offset_tombstone(group_id: &Arc<str>, partition: &TopicPartition) -> Record {
        Record::OffsetCommit { group_id: group_id.clone(), topic_partition: partition.clone(), value: None }
    }

    /// A record that changes nothing, here and in Kafka: the tombstone of an offset for a partition that cannot exist.
    pub(crate) fn without_effect() -> Record {
        let topic = TopicName::new("__consumer_offsets").expect("the name is one that a topic can have");
        Record::offset_tombstone(&Arc::default(), &TopicPartition::new(topic, PartitionIndex(-1)))
    }

    /// The tombstone that deletes a group.
    pub(crate) fn group_tombstone(group_id: &Arc<str>) -> Record {
        Record::GroupMetadata { group_id: group_id.clone(), value: None }
    }

    /// The records of a consumer group.
    pub(crate) fn of_consumers(group_id: &Arc<str>, records: Vec<ConsumerRecord>) -> Vec<Record> {
        records.into_iter().map(|record| Record::Consumer { group_id: group_id.clone(), record }).collect()
    }

    /// The records of a share group.
    pub(crate) fn of_shares(group_id: &Arc<str>, records: Vec<ShareRecord>) -> Vec<Record> {
        records.into_iter().map(|record| Record::Share { group_id: group_id.clone(), record }).collect()
    }

    /// The records of a streams group.
    pub(crate) fn of_streams(group_id: &Arc<str>, records: Vec<StreamsRecord>) -> Vec<Record> {
        records.into_iter().map(|record| Record::Streams { group_id: group_id.clone(), record }).collect()
    }

    /// Encodes the record, in the versions that the module's table names.
    pub fn encode(&self) -> Encoded {
        match self {
            Record::OffsetCommit { group_id, topic_partition, value } => Encoded {
                key: offset_commit::encode_key(OFFSET_COMMIT, group_id, topic_partition),
                value: value.as_ref().map(offset_commit::encode),
            },
            Record::GroupMetadata { group_id, value } => Encoded {
                key: codec::encode_key(GROUP_METADATA, group_id, None),
                value: value.as_ref().map(group_metadata::encode),
            },
            Record::Consumer { group_id, record } => record.encode(group_id),
            Record::Share { group_id, record } => record.encode(group_id),
            Record::Streams { group_id, record } => record.encode(group_id),
        }
    }

    /// Decodes a record. Copies the bytes that it keeps.
    pub fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Record, DecodeError> {
        let mut reader = Reader::new(key.ok_or(DecodeError::NoKey)?);
        match reader.i16()? {
            LEGACY_OFFSET_COMMIT | OFFSET_COMMIT => {
                let (group_id, topic_partition) = offset_commit::decode_key(&mut reader)?;
                let value = value.map(offset_commit::decode).transpose()?;
                Ok(Record::OffsetCommit { group_id, topic_partition, value })
            }
            GROUP_METADATA => {
                let group_id = reader.string()?;
                let value = value.map(group_metadata::decode).transpose()?;
                Ok(Record::GroupMetadata { group_id, value })
            }
            schema if consumer::SCHEMAS.contains(&schema) => {
                let group_id = reader.string()?;
                Ok(Record::Consumer { group_id, record: ConsumerRecord::decode(schema, &mut reader, value)? })
            }
            schema if share::SCHEMAS.contains(&schema) => {
                let group_id = reader.string()?;
                Ok(Record::Share { group_id, record: ShareRecord::decode(schema, &mut reader, value)? })
            }
            schema if streams::SCHEMAS.contains(&schema) => {
                let group_id = reader.string()?;
                Ok(Record::Streams { group_id, record: StreamsRecord::decode(schema, &mut reader, value)? })
            }
            version => Err(DecodeError::UnknownKeyVersion { version }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn records() -> impl Strategy<Value = Record> {
        let topic_partition = ("[a-z._-]{3,20}", any::<i32>()).prop_map(|(topic, partition)| TopicPartition {
            topic: ottla_base::TopicName::new(&topic).unwrap(),
            partition: ottla_base::PartitionIndex(partition),
        });
        prop_oneof![
            (".{0,20}", topic_partition, prop::option::of(offset_commit::tests::values())).prop_map(
                |(group_id, topic_partition, value)| Record::OffsetCommit {
                    group_id: group_id.into(),
                    topic_partition,
                    value
                }
            ),
            (".{0,20}", prop::option::of(group_metadata::tests::values()))
                .prop_map(|(group_id, value)| Record::GroupMetadata { group_id: group_id.into(), value }),
            (".{0,20}", consumer::tests::records())
                .prop_map(|(group_id, record)| Record::Consumer { group_id: group_id.into(), record }),
            (".{0,20}", share::tests::records())
                .prop_map(|(group_id, record)| Record::Share { group_id: group_id.into(), record }),
            (".{0,20}", streams::tests::records())
                .prop_map(|(group_id, record)| Record::Streams { group_id: group_id.into(), record }),
        ]
    }

    /// The size of the topic id and the epoch that follow a committed offset of version 1. Kafka writes that value without them.
    fn optional_bytes(record: &Record) -> usize {
        match record {
            Record::OffsetCommit { value: Some(value), .. } if value.expire_timestamp.is_some() => {
                value.topic_id.map_or(0, |_| 16) + value.commit_epoch.map_or(0, |_| 4)
            }
            _ => 0,
        }
    }

    #[test]
    fn decode_refuses_unknown_key_versions() {
        for version in [-1, 4, 9, 18, 24, i16::MAX] {
            let key = [&version.to_be_bytes()[..], b"anything"].concat();
            assert_eq!(Record::decode(Some(&key), None), Err(DecodeError::UnknownKeyVersion { version }));
        }
    }

    #[test]
    fn assignments_follow_kafkas_schemas() {
        fn current<H: Default>(assigned: H) -> Option<CurrentAssignment<H>> {
            let progress = Progress::Unrevoked;
            Some(CurrentAssignment { epoch: 2, previous_epoch: 1, progress, assigned, revoking: H::default() })
        }
        let epochs = &b"\0\0\0\0\0\x02\0\0\0\x01"[..];
        let index_and_epoch = b"\x02\0\0\0\x03\x01\0\x05\x02\0\0\0\x02";

        let partition = (ottla_base::TopicId(ottla_base::Uuid([7; 16])), PartitionIndex(3));
        let Encoded { key, value } = ConsumerRecord::Current("m".into(), current([(partition, 2)].into())).encode("g");
        assert_eq!(key, b"\0\x08\0\x01g\0\x01m");
        assert_eq!(value, Some([epochs, b"\x01\x02", &[7; 16], index_and_epoch, b"\x01\0"].concat()));

        let held = HeldTasks::from([(crate::Task { subtopology: "a".into(), partition: 3 }, (crate::Role::Active, 2))]);
        let value = StreamsRecord::Current("m".into(), current(held)).encode("g").value;
        assert_eq!(value, Some([epochs, b"\x02\x02\x02a", index_and_epoch, &[1; 5], b"\0"].concat()));
    }

    #[test]
    fn the_epoch_of_a_streams_group_follows_kafkas_schema() {
        let value = StreamsRecord::GroupEpoch(Some(GroupEpoch::new(2, 0))).encode("g").value;
        let tagged = b"\x02\0\x04\xff\xff\xff\xff\x01\x19\x02\x15num.standby.replicas\x020\0";
        assert_eq!(value, Some([&b"\0\0\0\0\0\x02"[..], &[0; 8], tagged].concat()));
    }

    #[test]
    fn decode_refuses_a_record_without_a_key() {
        assert_eq!(Record::decode(None, Some(b"value")), Err(DecodeError::NoKey));
    }

    proptest! {
        #[test]
        fn records_round_trip(record in records()) {
            let Encoded { key, value } = record.encode();
            prop_assert_eq!(Record::decode(Some(&key), value.as_deref()), Ok(record));
        }

        #[test]
        fn arbitrary_bytes_are_refused_or_round_trip(
            version in 0_i16..24,
            key in prop::collection::vec(any::<u8>(), 0..40),
            value in prop::option::of(prop::collection::vec(any::<u8>(), 0..200)),
        ) {
            let key = [&version.to_be_bytes()[..], &key].concat();
            if let Ok(record) = Record::decode(Some(&key), value.as_deref()) {
                let Encoded { key, value } = record.encode();
                prop_assert_eq!(Record::decode(Some(&key), value.as_deref()), Ok(record));
            }
        }

        #[test]
        fn damaged_records_are_refused_or_round_trip(record in records(), at in any::<prop::sample::Index>(), byte: u8) {
            let Encoded { key, value: Some(mut value) } = record.encode() else { return Ok(()) };
            let at = at.index(value.len());
            value[at] = byte;
            if let Ok(damaged) = Record::decode(Some(&key), Some(&value)) {
                let Encoded { key, value } = damaged.encode();
                prop_assert_eq!(Record::decode(Some(&key), value.as_deref()), Ok(damaged));
            }
            prop_assert!(at + optional_bytes(&record) >= value.len() || Record::decode(Some(&key), Some(&value[..at])).is_err());
        }
    }
}
