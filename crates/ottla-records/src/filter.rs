//! [`DecodedBatch`]: the keys of a batch's records, and batches with only some of them, for compaction and for queues.
//!
//! A filtered batch keeps its first and last offset, its producer and its sequence numbers, whichever records are left. Source: Kafka
//! `MemoryRecords.filterTo`.

use std::iter;

use bytes::Bytes;
use ottla_base::{Offset, Timestamp};

use crate::compression::decompress_bytes;
use crate::varint::{varint_len, varlong_len, write_varint, write_varlong};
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
    /// The encoded key, value and headers.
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

    /// The size of the decompressed records.
    pub fn size_in_bytes(&self) -> usize {
        self.records.len()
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
            record.write(&mut buffer, &header);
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

    /// The records from the offset `from` on, as uncompressed batches with offsets and sequence numbers of their own. Each ends with the
    /// record that brings it to `piece_bytes`. The caller stops at the first error.
    pub fn pieces(&self, from: Offset, piece_bytes: usize) -> impl Iterator<Item = Result<Batch, RecordsError>> {
        let mut records = self.records().skip_while(move |record| record.as_ref().is_ok_and(|it| it.offset < from));
        iter::from_fn(move || Some(records.next()?.and_then(|first| self.piece(first, &mut records, piece_bytes))))
    }

    fn piece<'a>(
        &self,
        first: KeyedRecord<'a>,
        later: impl Iterator<Item = Result<KeyedRecord<'a>, RecordsError>>,
        piece_bytes: usize,
    ) -> Result<Batch, RecordsError> {
        let mut header = Header {
            base_offset: first.offset,
            base_sequence: self.header.sequence_at(first.offset_delta(&self.header)),
            attributes: self.header.attributes.with_compression(Compression::None),
            record_count: 0,
            ..self.header
        };

        let mut buffer = vec![0; HEADER_LEN];
        let mut newest = Timestamp::NONE;
        for record in iter::once(Ok(first)).chain(later) {
            let record = record?;
            header.record_count += 1;
            header.last_offset_delta = record.offset_delta(&header);
            newest = newest.max(record.create_time);
            record.write(&mut buffer, &header);
            if buffer.len() >= piece_bytes {
                break;
            }
        }

        if header.attributes.timestamp_type() == TimestampType::CreateTime {
            header.max_timestamp = newest;
        }
        buffer.shrink_to_fit();
        Ok(Batch::assemble(header, buffer))
    }

    fn read(&self, records: &mut SliceCursor<'_>) -> Result<KeyedRecord<'_>, RecordFault> {
        let mut fields = records.take_record()?;
        let attributes = fields.byte()?;
        let create_time = Timestamp(self.header.base_timestamp.0.wrapping_add(fields.varlong()?));
        let offset = Offset(self.header.base_offset.0.wrapping_add(i64::from(fields.varint()?)));
        let rest = &self.records[fields.consumed()..records.consumed()];
        let key_len = usize::try_from(fields.varint()?).ok();
        let key_start = fields.consumed();
        fields.skip(key_len.unwrap_or(0))?;
        let key = key_len.map(|len| &self.records[key_start..key_start + len]);
        Ok(KeyedRecord { offset, key, is_tombstone: fields.varint()? < 0, attributes, create_time, rest })
    }
}

impl KeyedRecord<'_> {
    fn offset_delta(&self, header: &Header) -> i32 {
        self.offset.0.wrapping_sub(header.base_offset.0) as i32
    }

    /// Encodes the record for the batch of `header`.
    fn write(&self, out: &mut Vec<u8>, header: &Header) {
        let timestamp_delta = self.create_time.0.wrapping_sub(header.base_timestamp.0);
        let offset_delta = self.offset_delta(header);
        let length = 1 + varlong_len(timestamp_delta) + varint_len(offset_delta) + self.rest.len();

        write_varlong(out, length as i64);
        out.push(self.attributes);
        write_varlong(out, timestamp_delta);
        write_varint(out, offset_delta);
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

        #[test]
        fn the_pieces_of_a_batch_have_its_later_records_unchanged(
            compression in prop::sample::select(&Compression::ALL[..]),
            records in prop::collection::vec((-1..i64::MAX, any::<[Option<Vec<u8>>; 2]>(), any::<bool>()), 1..100),
            from in (60..170_i64).prop_map(Offset),
            piece_bytes in 0..2000_usize,
        ) {
            let builder = BatchBuilder::new(compression).position(Offset(70), LeaderEpoch(3));
            let mut builder = builder.producer(ProducerId(5), ProducerEpoch(1), 40);
            for (time, [key, value], _) in &records {
                builder.append_with_headers(Timestamp(*time), key.as_deref(), value.as_deref(), &[("h", None)]);
            }
            let is_kept = Vec::from_iter(records.iter().map(|record| record.2));
            let compacted = DecodedBatch::new(&builder.build(), 1 << 20).unwrap().filtered(&is_kept, None).unwrap();

            let mut found = Vec::new();
            for piece in DecodedBatch::new(&compacted, 1 << 20).unwrap().pieces(from, piece_bytes) {
                let piece = Batch::parse(piece.unwrap().bytes()).unwrap();
                let (header, records) = (piece.header(), records_of(&piece));
                prop_assert!(piece.crc_is_valid());
                prop_assert!(piece.size_in_bytes() < piece_bytes + 400);
                prop_assert_eq!(header.base_offset, records[0].offset);
                prop_assert_eq!(header.last_offset(), records[records.len() - 1].offset);
                prop_assert_eq!(i64::from(header.base_sequence), header.base_offset.0 - 70 + 40);
                prop_assert_eq!(Some(header.max_timestamp), records.iter().map(|record| record.timestamp).max());
                found.extend(records);
            }

            let mut expected = records_of(&compacted);
            expected.retain(|record| record.offset >= from);
            prop_assert_eq!(found, expected);
        }
    }
}
