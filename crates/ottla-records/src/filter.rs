//! [`DecodedBatch`]: the keys of a batch's records, and the batch without some of them, for compaction.
//!
//! A filtered batch keeps its first and last offset, its producer and its sequence numbers, whichever records are left. Source: Kafka
//! `MemoryRecords.filterTo`.

use bytes::Bytes;
use ottla_base::{Offset, Timestamp};

use crate::compression::decompress_bytes;
use crate::varint::{varlong_len, write_varlong};
use crate::walk::{Cursor, SliceCursor};
use crate::{Batch, Compression, HEADER_LEN, Header, RecordFault, RecordsError, TimestampType, compress};

/// A batch whose records are decompressed.
#[derive(Debug)]
pub struct DecodedBatch {
    header: Header,
    compression: Compression,
    records: Bytes,
}

/// A record, decoded as far as its key.
#[derive(Clone, Copy, Debug)]
pub struct KeyedRecord<'a> {
    /// The record's offset.
    pub offset: Offset,
    /// The key, if it has one.
    pub key: Option<&'a [u8]>,
    /// True if the record has no value.
    pub is_tombstone: bool,
    attributes: u8,
    create_time: Timestamp,
    /// The encoded fields behind the timestamp.
    rest: &'a [u8],
}

impl DecodedBatch {
    /// Decompresses the records of `batch`, to `decoded_bytes_max` bytes at the most.
    pub fn new(batch: &Batch, decoded_bytes_max: usize) -> Result<DecodedBatch, RecordsError> {
        let header = *batch.header();
        let compression = header.attributes.compression()?;
        let records = decompress_bytes(compression, batch.payload_bytes(), decoded_bytes_max)
            .map_err(|cause| RecordsError::Record { index: 0, fault: cause.into() })?;
        Ok(DecodedBatch { header, compression, records })
    }

    /// The records, in order. The caller stops at the first error.
    pub fn records(&self) -> impl Iterator<Item = Result<KeyedRecord<'_>, RecordsError>> {
        let mut cursor = SliceCursor::new(&self.records);
        (0..self.header.record_count)
            .map(move |index| self.read(&mut cursor).map_err(|fault| RecordsError::Record { index, fault }))
    }

    /// The batch with those records whose place in `is_kept` is true, and with this [`Header::delete_horizon`].
    pub fn filtered(&self, is_kept: &[bool], delete_horizon: Option<Timestamp>) -> Result<Batch, RecordsError> {
        let mut header = Header { record_count: 0, ..self.header };
        header.attributes = header.attributes.with_delete_horizon(delete_horizon.is_some());
        let mut buffer = vec![0; HEADER_LEN];
        let mut newest = Timestamp::NONE;
        for (record, is_kept) in self.records().zip(is_kept) {
            let record = record?;
            if !is_kept {
                continue;
            }
            if header.record_count == 0 {
                header.base_timestamp = delete_horizon.unwrap_or(record.create_time);
            }
            header.record_count += 1;
            newest = newest.max(record.create_time);
            record.write(&mut buffer, header.base_timestamp);
        }
        if header.record_count == 0 {
            return Ok(Batch::without_records(&self.header));
        }
        if header.attributes.timestamp_type() == TimestampType::CreateTime {
            header.max_timestamp = newest;
        }
        if self.compression != Compression::None {
            let plain = std::mem::replace(&mut buffer, vec![0; HEADER_LEN]);
            compress(self.compression, &plain[HEADER_LEN..], &mut buffer);
        }
        Ok(Batch::assemble(header, buffer))
    }

    fn read(&self, records: &mut SliceCursor<'_>) -> Result<KeyedRecord<'_>, RecordFault> {
        let mut fields = records.take_record()?;
        let attributes = fields.byte()?;
        let create_time = Timestamp(self.header.base_timestamp.0.wrapping_add(fields.varlong()?));
        let rest = &self.records[fields.consumed()..records.consumed()];
        let offset = Offset(self.header.base_offset.0.wrapping_add(i64::from(fields.varint()?)));
        let key_len = usize::try_from(fields.varint()?).ok();
        let key_start = fields.consumed();
        fields.skip(key_len.unwrap_or(0))?;
        let key = key_len.map(|len| &self.records[key_start..key_start + len]);
        Ok(KeyedRecord { offset, key, is_tombstone: fields.varint()? < 0, attributes, create_time, rest })
    }
}

impl KeyedRecord<'_> {
    fn write(&self, out: &mut Vec<u8>, base_timestamp: Timestamp) {
        let timestamp_delta = self.create_time.0.wrapping_sub(base_timestamp.0);
        write_varlong(out, (1 + varlong_len(timestamp_delta) + self.rest.len()) as i64);
        out.push(self.attributes);
        write_varlong(out, timestamp_delta);
        out.extend_from_slice(self.rest);
    }
}

impl Batch {
    /// The batch of `header` without any record. Its max timestamp stays, because its producer expires by it.
    pub fn without_records(header: &Header) -> Batch {
        let attributes = header.attributes.with_compression(Compression::None).with_delete_horizon(false);
        let header = Header { attributes, base_timestamp: Timestamp::NONE, record_count: 0, ..*header };
        Batch::assemble(header, vec![0; HEADER_LEN])
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{LeaderEpoch, ProducerEpoch, ProducerId};
    use proptest::prelude::*;

    use super::*;
    use crate::{BatchBuilder, Record};

    fn records_of(batch: &Batch) -> Vec<Record> {
        batch.records(1 << 20).map(Result::unwrap).collect()
    }

    proptest! {
        #[test]
        fn a_filtered_batch_has_the_kept_records_unchanged(
            compression in prop::sample::select(&Compression::ALL[..]),
            records in prop::collection::vec((-1..i64::MAX, any::<[Option<Vec<u8>>; 2]>(), any::<bool>()), 1..8),
            delete_horizon in prop::option::of((0..=i64::MAX).prop_map(Timestamp)),
        ) {
            let builder = BatchBuilder::new(compression).position(Offset(70), LeaderEpoch(3));
            let mut builder = builder.producer(ProducerId(5), ProducerEpoch(1), 40);
            for (time, [key, value], _) in &records {
                builder.append_with_headers(Timestamp(*time), key.as_deref(), value.as_deref(), &[("h", None)]);
            }
            let (batch, is_kept) = (builder.build(), records.iter().map(|record| record.2).collect::<Vec<_>>());
            let decoded = DecodedBatch::new(&batch, 1 << 20).unwrap();
            let mut expected = records_of(&batch);
            let keys = decoded.records().map(Result::unwrap).map(|r| (r.offset, r.key, r.is_tombstone));
            prop_assert!(keys.eq(expected.iter().map(|r| (r.offset, r.key.as_deref(), r.value.is_none()))));

            let filtered = Batch::parse(decoded.filtered(&is_kept, delete_horizon).unwrap().bytes()).unwrap();
            expected.retain(|record| is_kept[(record.offset.0 - 70) as usize]);
            prop_assert!(filtered.crc_is_valid());
            prop_assert_eq!(&records_of(&filtered), &expected);
            let place = |h: &Header| (h.base_offset, h.last_offset(), h.leader_epoch, h.producer_id, h.last_sequence());
            prop_assert_eq!(place(filtered.header()), place(batch.header()));
            let newest = expected.iter().map(|record| record.timestamp).max();
            prop_assert_eq!(filtered.header().max_record_timestamp(), newest.unwrap_or(Timestamp::NONE));
            prop_assert_eq!(filtered.header().delete_horizon(), newest.and(delete_horizon));
        }
    }
}
