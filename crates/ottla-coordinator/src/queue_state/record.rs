//! The records of `__queue_state`. **This file shapes bytes on disk.** All numbers are big endian.
//!
//! | record | key | value |
//! |---|---|---|
//! | lease | version 0 as i16, topic id, partition i32 | version 0 as i16, leader epoch i32, token i64, sequence i64, metadata offset i64 |
//! | entry | the same, and then the entry's key, which is not empty | the entry's value |

use bytes::{Buf, BufMut, Bytes};
use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId, Uuid};

use crate::PartitionId;
use crate::record::{DecodeError, Encoded};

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
            Record::Lease(_, lease) => lease.map(|lease| {
                let mut value = VERSION.to_be_bytes().to_vec();
                value.put_i32(lease.leader_epoch.0);
                [lease.token, lease.sequence, lease.metadata_offset.0].into_iter().for_each(|it| value.put_i64(it));
                value
            }),
            Record::Entry(_, own_key, value) => {
                key.put_slice(own_key);
                value.as_deref().map(<[u8]>::to_vec)
            }
        };
        Encoded { key, value }
    }

    pub(super) fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Record, DecodeError> {
        let (version, key) = split_version(key.ok_or(DecodeError::NoKey)?)?;
        if version != VERSION {
            return Err(DecodeError::UnknownKeyVersion { version });
        }
        let (partition, own_key) = decode_key(key).ok_or(DecodeError::Truncated)?;
        if !own_key.is_empty() {
            return Ok(Record::Entry(partition, Bytes::copy_from_slice(own_key), value.map(Bytes::copy_from_slice)));
        }
        match value.map(split_version).transpose()? {
            None => Ok(Record::Lease(partition, None)),
            Some((VERSION, value)) => {
                Ok(Record::Lease(partition, Some(decode_lease(value).ok_or(DecodeError::Truncated)?)))
            }
            Some((version, _)) => Err(DecodeError::UnknownValueVersion { version }),
        }
    }
}

/// Splits the key of a record into its partition and the key of its entry, which is empty for a lease.
pub fn split_state_key(key: &[u8]) -> Option<(PartitionId, &[u8])> {
    decode_key(key.strip_prefix(&VERSION.to_be_bytes())?)
}

fn split_version(mut bytes: &[u8]) -> Result<(i16, &[u8]), DecodeError> {
    Ok((bytes.try_get_i16().map_err(|_| DecodeError::Truncated)?, bytes))
}

fn decode_key(key: &[u8]) -> Option<(PartitionId, &[u8])> {
    let (topic_id, mut rest) = key.split_first_chunk()?;
    let partition = PartitionIndex(rest.try_get_i32().ok()?);
    Some(((TopicId(Uuid(*topic_id)), partition), rest))
}

fn decode_lease(mut rest: &[u8]) -> Option<Lease> {
    Some(Lease {
        leader_epoch: LeaderEpoch(rest.try_get_i32().ok()?),
        token: rest.try_get_i64().ok()?,
        sequence: rest.try_get_i64().ok()?,
        metadata_offset: Offset(rest.try_get_i64().ok()?),
    })
}
