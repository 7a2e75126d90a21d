//! [`RecordWalk`], the single pass over the records of a batch, and [`renumber`], which makes offset deltas consecutive.

use ottla_base::Timestamp;

use super::{RecordError, RecordErrorCause, Rules, ValidationError, record_error};
use crate::varint::{varint_len, write_varint};
use crate::walk::{CommonRun, Cursor, RecordSource, SliceCursor};
use crate::{Header, RecordFault};

/// The most records of a batch that an error lists. The whole batch is refused anyway, and the response must not be larger than the
/// request.
const RECORD_ERRORS_MAX: usize = 1024;

/// The result of a walk over all records of a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RecordSummary {
    /// The largest timestamp, -1 if no record has one.
    pub(super) max_timestamp: Timestamp,
    /// The offset delta of the first record with that timestamp.
    pub(super) offset_delta_of_max_timestamp: i32,
    /// True if the offset deltas are 0, 1, 2 and so on.
    pub(super) offsets_are_consecutive: bool,
}

/// A walk over the records of a batch, in any number of steps.
pub(super) struct RecordWalk<R> {
    records: R,
    run: CommonRun,
    offsets_are_consecutive: bool,
    errors: Vec<RecordError>,
    /// The error that ended the walk early.
    fault: Option<ValidationError>,
}

impl<R: RecordSource> RecordWalk<R> {
    pub(super) fn new(records: R, header: &Header, rules: &Rules, now: Timestamp) -> RecordWalk<R> {
        let run = CommonRun {
            base_timestamp: header.base_timestamp,
            window: rules.timestamp_window(now),
            needs_key: rules.is_compacted,
            record_count: header.record_count,
            index: 0,
            max_timestamp: Timestamp::NONE,
            index_of_max_timestamp: 0,
        };
        RecordWalk { records, run, offsets_are_consecutive: true, errors: Vec::new(), fault: None }
    }

    /// Walks on over the records that begin in the first `until` bytes. [`RecordWalk::finish`] returns the errors.
    pub(super) fn advance(&mut self, until: usize) {
        while self.fault.is_none() {
            self.records.walk_common(&mut self.run, until);
            if self.run.index >= self.run.record_count || self.records.consumed() >= until {
                return;
            }
            self.fault = self.walk_one().err();
        }
    }

    /// Walks one record of any kind.
    #[cold]
    fn walk_one(&mut self) -> Result<(), ValidationError> {
        let CommonRun { index, window: (earliest, latest), .. } = self.run;
        let shape = self.records.walk_record().map_err(|fault| record_error(index, fault))?;
        let timestamp = Timestamp(self.run.base_timestamp.0.wrapping_add(shape.timestamp_delta));
        if timestamp > self.run.max_timestamp {
            (self.run.max_timestamp, self.run.index_of_max_timestamp) = (timestamp, index);
        }
        self.offsets_are_consecutive &= shape.offset_delta == index;
        let is_out_of_range = (timestamp < earliest || timestamp > latest) && timestamp != Timestamp::NONE;
        let lacks_key = self.run.needs_key && !shape.has_key;
        if (is_out_of_range || lacks_key) && self.errors.len() < RECORD_ERRORS_MAX {
            let cause = match lacks_key {
                true => RecordErrorCause::MissingKey,
                false => RecordErrorCause::Timestamp { timestamp, earliest, latest },
            };
            self.errors.push(RecordError { index, cause });
        }
        self.run.index += 1;
        Ok(())
    }

    /// Walks the remaining records and returns the result.
    pub(super) fn finish(mut self) -> Result<RecordSummary, ValidationError> {
        self.advance(usize::MAX);
        if let Some(fault) = self.fault {
            return Err(fault);
        }
        let last = self.run.record_count - 1;
        if !self.records.is_at_end().map_err(|fault| record_error(last, fault))? {
            return Err(record_error(last, RecordFault::TrailingBytes));
        }
        check_no_errors(self.errors)?;
        Ok(RecordSummary {
            max_timestamp: self.run.max_timestamp,
            offset_delta_of_max_timestamp: self.run.index_of_max_timestamp,
            offsets_are_consecutive: self.offsets_are_consecutive,
        })
    }
}

/// Returns an error if records are refused: `InvalidTimestamp` if at least one is refused for its timestamp. Source: Kafka
/// `LogValidator.processRecordErrors`.
fn check_no_errors(errors: Vec<RecordError>) -> Result<(), ValidationError> {
    if errors.is_empty() {
        return Ok(());
    }
    let is_timestamp = |error: &RecordError| matches!(error.cause, RecordErrorCause::Timestamp { .. });
    Err(match errors.iter().any(is_timestamp) {
        true => ValidationError::InvalidTimestamp(errors),
        false => ValidationError::InvalidRecords(errors),
    })
}

/// Copies the records of `raw`, with the offset deltas 0, 1, 2 and so on. Does not fail for records that were walked before.
pub(super) fn renumber(raw: &[u8], record_count: i32) -> Result<Vec<u8>, RecordFault> {
    let mut renumbered = Vec::with_capacity(raw.len());
    let mut cursor = SliceCursor::new(raw);
    for offset_delta in 0..record_count {
        let mut record = cursor.take_record()?;
        let start = record.consumed();
        record.byte()?;
        record.varlong()?;
        let attributes_and_timestamp = &raw[start..record.consumed()];
        record.varint()?;
        let rest = &raw[record.consumed()..cursor.consumed()];

        let length = attributes_and_timestamp.len() + varint_len(offset_delta) + rest.len();
        write_varint(&mut renumbered, length as i32);
        renumbered.extend_from_slice(attributes_and_timestamp);
        write_varint(&mut renumbered, offset_delta);
        renumbered.extend_from_slice(rest);
    }
    Ok(renumbered)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compression::spare::BUFFER_LEN;
    use crate::compression::{Decoder, compress};
    use crate::walk::{RecordShape, StreamCursor};
    use crate::{Batch, BatchBuilder, Compression};
    use proptest::prelude::*;

    const NOW: Timestamp = Timestamp(1_700_000_000_000);

    /// A source that walks every record by itself, without the fast walk over common records.
    struct OneByOne<'a>(SliceCursor<'a>);

    impl RecordSource for OneByOne<'_> {
        fn walk_record(&mut self) -> Result<RecordShape, RecordFault> {
            self.0.walk_record()
        }

        fn consumed(&self) -> usize {
            self.0.consumed()
        }

        fn is_at_end(&mut self) -> Result<bool, RecordFault> {
            self.0.is_at_end()
        }
    }

    /// A record: the distance of its timestamp from `NOW`, whether it has a key, whether it has headers, and the length of its value.
    fn record() -> impl Strategy<Value = (i64, bool, bool, usize)> {
        let off = prop_oneof![4 => Just(0_i64), 2 => -20..20_i64, 1 => -9_000_000..9_000_000_i64];
        (off, prop::bool::weighted(0.2), prop::bool::weighted(0.1), prop_oneof![3 => Just(30_usize), 1 => 0..300_usize])
    }

    /// Records of all kinds, or many that are similar.
    fn records() -> impl Strategy<Value = Vec<(i64, bool, bool, usize)>> {
        let similar = (1..200_usize, -20..20_i64, 0..200_usize);
        let similar = similar.prop_map(|(count, off, value_len)| vec![(off, false, false, value_len); count]);
        prop_oneof![prop::collection::vec(record(), 1..150), similar]
    }

    fn with_records(mut builder: BatchBuilder, records: &[(i64, bool, bool, usize)]) -> Batch {
        for (off, has_key, has_headers, value_len) in records {
            let (key, value) = (has_key.then_some(&b"key"[..]), vec![1; *value_len]);
            let headers: &[(&str, Option<&[u8]>)] = if *has_headers { &[("h", None)] } else { &[] };
            builder.append_with_headers(Timestamp(NOW.0 + off), key, Some(&value), headers);
        }
        builder.build()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(512))]

        #[test]
        fn a_walk_in_steps_gives_the_same_result_as_record_by_record(
            records in records(),
            steps in prop::collection::vec(any::<prop::sample::Index>(), 0..6),
            record_count_error in prop_oneof![8 => Just(0_i32), 1 => -2..3_i32],
            is_compacted in prop::bool::weighted(0.2),
            damage in prop::option::weighted(0.4, (any::<prop::sample::Index>(), any::<u8>())),
        ) {
            let batch = with_records(BatchBuilder::new(Compression::None), &records);
            let mut payload = batch.payload().to_vec();
            if let Some((at, byte)) = damage {
                let at = at.index(payload.len());
                payload[at] = byte;
            }
            let header = Header { record_count: batch.header().record_count + record_count_error, ..*batch.header() };
            let rules = Rules { is_compacted, ..Rules::default() };

            let expected = RecordWalk::new(OneByOne(SliceCursor::new(&payload)), &header, &rules, NOW).finish();
            let mut walk = RecordWalk::new(SliceCursor::new(&payload), &header, &rules, NOW);
            steps.iter().for_each(|step| walk.advance(step.index(payload.len())));
            prop_assert_eq!(walk.finish(), expected);
        }

        #[test]
        fn the_end_of_a_decoders_buffer_may_divide_any_record(records in records(), room in 0..600_usize, is_compacted: bool) {
            let mut builder = BatchBuilder::new(Compression::None);
            builder.append(NOW, None, Some(&vec![0; BUFFER_LEN - room]));
            let batch = with_records(builder, &records);
            let mut compressed = Vec::new();
            compress(Compression::Lz4, batch.payload(), &mut compressed);
            let rules = Rules { is_compacted, ..Rules::default() };

            let expected = RecordWalk::new(OneByOne(SliceCursor::new(batch.payload())), batch.header(), &rules, NOW).finish();
            let stream = StreamCursor::new(Decoder::new(Compression::Lz4, &compressed, usize::MAX).unwrap());
            prop_assert_eq!(RecordWalk::new(stream, batch.header(), &rules, NOW).finish(), expected);
        }
    }
}
