//! [`TransactionRecord`]: the records of `__transaction_state`, in Kafka's schemas TransactionLogKey and TransactionLogValue.
//!
//! Reads value versions 0 and 1, and writes 1.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::BufMut;
use ottla_base::{PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicName, TopicPartition};
use ottla_protocol::fields::Reader;

use super::Encoded;
use super::codec::{
    DecodeError, encode_key, end, open_value, put_array, put_compact_string, put_end, put_tagged_fields,
};
use crate::Producer;
use crate::transaction::{Transaction, TransactionState, TransactionVersion};

const KEY_VERSION: i16 = 0;
const VALUE_VERSION: i16 = 1;
const PREVIOUS_PRODUCER_ID_TAG: u32 = 0;
const NEXT_PRODUCER_ID_TAG: u32 = 1;
const CLIENT_VERSION_TAG: u32 = 2;
const NULL_ARRAY: u8 = 0;

/// The state of a transactional id. Without a value it is a tombstone: the id has expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionRecord {
    /// The key.
    pub transactional_id: Arc<str>,
    /// `None` in a tombstone.
    pub value: Option<Transaction>,
}

impl TransactionRecord {
    pub(crate) fn encode(&self) -> Encoded {
        Encoded { key: encode_key(KEY_VERSION, &self.transactional_id, None), value: self.value.as_ref().map(encode) }
    }

    /// Decodes the key and the value of a record.
    pub fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<TransactionRecord, DecodeError> {
        let mut reader = Reader::new(key.ok_or(DecodeError::NoKey)?);
        match reader.i16()? {
            KEY_VERSION => {
                Ok(TransactionRecord { transactional_id: reader.string()?, value: value.map(decode).transpose()? })
            }
            version => Err(DecodeError::UnknownKeyVersion { version }),
        }
    }
}

fn encode(value: &Transaction) -> Vec<u8> {
    let mut out = Vec::with_capacity(128);
    out.put_i16(VALUE_VERSION);
    out.put_i64(value.producer.id.0);
    out.put_i16(value.producer.epoch.0);
    out.put_i32(value.timeout_ms);
    let status = TransactionState::ALL.iter().position(|state| *state == value.state);
    out.put_u8(status.expect("every state is listed") as u8);
    match value.state {
        TransactionState::Empty => out.put_u8(NULL_ARRAY),
        _ => put_partitions(&mut out, &value.partitions),
    }
    out.put_i64(value.updated_at.0);
    out.put_i64(value.started_at.0);
    let encode_id = |id: ProducerId| id.0.to_be_bytes().to_vec();
    let fields = [
        (PREVIOUS_PRODUCER_ID_TAG, value.previous_producer_id.map(encode_id)),
        (NEXT_PRODUCER_ID_TAG, value.next_producer_id.map(encode_id)),
        (CLIENT_VERSION_TAG, (value.version == TransactionVersion::V2).then(|| vec![0, 2])),
    ];
    put_tagged_fields(&mut out, &fields);
    out
}

fn put_partitions(out: &mut Vec<u8>, partitions: &BTreeSet<TopicPartition>) {
    let partitions: Vec<_> = partitions.iter().collect();
    let topics = Vec::from_iter(partitions.chunk_by(|a, b| a.topic == b.topic));
    put_array(out, &topics, |out, of_topic| {
        put_compact_string(out, of_topic[0].topic.as_str());
        put_array(out, of_topic, |out, partition| out.put_i32(partition.partition.0));
        put_end(out, None);
    });
}

fn decode(bytes: &[u8]) -> Result<Transaction, DecodeError> {
    let (_, mut reader) = open_value(bytes, VALUE_VERSION, 1)?;
    let producer = Producer { id: ProducerId(reader.i64()?), epoch: ProducerEpoch(reader.i16()?) };
    let timeout_ms = reader.i32()?;
    let [status] = reader.fixed()?;
    let mut value = Transaction {
        producer,
        previous_producer_id: None,
        next_producer_id: None,
        timeout_ms,
        state: *TransactionState::ALL.get(usize::from(status)).ok_or(DecodeError::UnknownState { state: status })?,
        partitions: partitions(&mut reader)?,
        updated_at: Timestamp(reader.i64()?),
        started_at: Timestamp(reader.i64()?),
        version: TransactionVersion::V1,
    };
    if value.state.is_idle() {
        value.partitions.clear();
    }
    reader.tagged_fields(|tag, mut field| {
        let named = |id| (id >= 0).then_some(ProducerId(id));
        match tag {
            PREVIOUS_PRODUCER_ID_TAG => value.previous_producer_id = named(field.i64()?),
            NEXT_PRODUCER_ID_TAG => value.next_producer_id = named(field.i64()?),
            CLIENT_VERSION_TAG if field.i16()? >= 2 => value.version = TransactionVersion::V2,
            _ => {}
        }
        Ok(())
    })?;
    Ok(value)
}

fn partitions(reader: &mut Reader<'_>) -> Result<BTreeSet<TopicPartition>, DecodeError> {
    let mut partitions = BTreeSet::new();
    for _ in 0..reader.nullable_len()?.unwrap_or(0) {
        let topic = TopicName::new(&reader.string()?)?;
        for _ in 0..reader.length()? {
            partitions.insert(TopicPartition::new(topic.clone(), PartitionIndex(reader.i32()?)));
        }
        end(reader)?;
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use ottla_records::TransactionResult;
    use proptest::prelude::*;

    use super::*;
    use crate::testing::partition;

    fn values() -> impl Strategy<Value = Transaction> {
        let id = || prop::option::of((0..i64::MAX).prop_map(ProducerId));
        let partitions = prop::collection::btree_set(("[a-c]", 0..300).prop_map(|(it, i)| partition(&it, i)), 0..200);
        (any::<(i64, i16, i32, i64, i64, bool)>(), id(), id(), 0..6_usize, partitions).prop_map(
            |((id, epoch, timeout_ms, started_at, updated_at, is_v2), previous, next, state, partitions)| {
                let state = TransactionState::ALL[state];
                Transaction {
                    producer: Producer { id: ProducerId(id), epoch: ProducerEpoch(epoch) },
                    previous_producer_id: previous,
                    next_producer_id: next,
                    timeout_ms,
                    state,
                    partitions: if state.is_idle() { BTreeSet::new() } else { partitions },
                    started_at: Timestamp(started_at),
                    updated_at: Timestamp(updated_at),
                    version: if is_v2 { TransactionVersion::V2 } else { TransactionVersion::V1 },
                }
            },
        )
    }

    #[test]
    fn version_0_is_read() {
        let fields: [&[u8]; 8] = [
            b"\0\0",
            &7_i64.to_be_bytes(),
            b"\0\x03",
            &60_000_i32.to_be_bytes(),
            b"\x02",
            b"\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\x05",
            &20_i64.to_be_bytes(),
            &10_i64.to_be_bytes(),
        ];
        let expected = Transaction {
            producer: Producer { id: ProducerId(7), epoch: ProducerEpoch(3) },
            previous_producer_id: None,
            next_producer_id: None,
            timeout_ms: 60_000,
            state: TransactionState::Prepare(TransactionResult::Commit),
            partitions: [partition("orders", 5)].into(),
            started_at: Timestamp(10),
            updated_at: Timestamp(20),
            version: TransactionVersion::V1,
        };
        assert_eq!(decode(&fields.concat()), Ok(expected));
    }

    proptest! {
        #[test]
        fn records_round_trip(id in ".{1,20}", value in prop::option::of(values())) {
            let record = TransactionRecord { transactional_id: id.into(), value };
            let Encoded { key, value } = record.encode();
            prop_assert_eq!(TransactionRecord::decode(Some(&key), value.as_deref()), Ok(record));
        }

        #[test]
        fn damaged_values_are_refused_or_round_trip(value in values(), at in any::<prop::sample::Index>(), byte: u8) {
            let mut bytes = encode(&value);
            let at = at.index(bytes.len());
            bytes[at] = byte;
            if let Ok(damaged) = decode(&bytes) {
                prop_assert_eq!(decode(&encode(&damaged)), Ok(damaged));
            }
            prop_assert!(decode(&bytes[..at]).is_err());
        }
    }
}
