//! The records of `__queue_state`. **This file shapes bytes on disk.** All numbers are big endian.
//!
//! | record | key | value |
//! |---|---|---|
//! | lease | version 0 as i16, topic id, partition i32 | version 0 as i16, leader epoch i32, token i64, sequence i64, metadata offset i64 |
//! | entry | the same, and then the entry's key, which is not empty | the entry's value |

use bytes::{BufMut, Bytes};
use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use ottla_protocol::fields::{FieldError, Reader};

use crate::PartitionId;
use crate::record::{DecodeError, Encoded, decode_value, encode_value};

const VERSION: i16 = 0;

/// The right to write the entries of a partition. The leader that has loaded them last has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    pub(super) leader_epoch: LeaderEpoch,
    /// Differs from the tokens of all earlier loads.
    pub(super) token: i64,
    /// The number of the last write with this token.
    pub(super) sequence: i64,
    /// An offset of the metadata log at which the partition existed.
    pub(super) metadata_offset: Offset,
}

/// A change of a partition's state. `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    Lease(PartitionId, Option<Lease>),
    Entry(PartitionId, Bytes, Option<Bytes>),
}

impl Record {
    pub(super) fn encode(&self) -> Encoded {
        let (Record::Lease((topic_id, partition), _) | Record::Entry((topic_id, partition), ..)) = self;
        let mut key = [&VERSION.to_be_bytes()[..], &topic_id.0.0, &partition.0.to_be_bytes()].concat();
        let value = match self {
            Record::Lease(_, lease) => encode_value(lease, |out, lease| {
                out.put_i32(lease.leader_epoch.0);
                [lease.token, lease.sequence, lease.metadata_offset.0].into_iter().for_each(|it| out.put_i64(it));
            }),
            Record::Entry(_, own_key, value) => {
                key.put_slice(own_key);
                value.as_deref().map(<[u8]>::to_vec)
            }
        };
        Encoded { key, value }
    }

    pub(super) fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Record, DecodeError> {
        let (partition, own_key) = decode_key(key.ok_or(DecodeError::NoKey)?)?;
        if !own_key.is_empty() {
            return Ok(Record::Entry(partition, Bytes::copy_from_slice(own_key), value.map(Bytes::copy_from_slice)));
        }
        Ok(Record::Lease(partition, decode_value(value, lease)?))
    }
}

/// Splits the key of a record into its partition and the key of its entry, which is empty for a lease.
pub fn split_state_key(key: &[u8]) -> Option<(PartitionId, &[u8])> {
    decode_key(key).ok()
}

fn decode_key(key: &[u8]) -> Result<(PartitionId, &[u8]), DecodeError> {
    let mut key = Reader::new(key);
    match key.i16()? {
        VERSION => Ok(((TopicId(key.uuid()?), PartitionIndex(key.i32()?)), key.rest())),
        version => Err(DecodeError::UnknownKeyVersion { version }),
    }
}

fn lease(reader: &mut Reader<'_>) -> Result<Lease, FieldError> {
    Ok(Lease {
        leader_epoch: LeaderEpoch(reader.i32()?),
        token: reader.i64()?,
        sequence: reader.i64()?,
        metadata_offset: Offset(reader.i64()?),
    })
}
