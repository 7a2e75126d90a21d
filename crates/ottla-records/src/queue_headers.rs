//! [`read_queue_headers`]: the record headers that queues obey, read in bounded memory. [`check_queue_headers`] is the check of a leader.

use ottla_base::queue_headers::{
    ATTEMPTS, ATTEMPTS_MAX, BACKOFF_MS, BACKOFF_TYPE, DELAY_MS, DELIVER_AT, ID, ID_UNUSED_FROM, ONLY_GROUP, PRIORITY,
    UNIQUE,
};
use ottla_base::{Offset, RetryOverride, Timestamp};
use thiserror::Error;

use crate::compression::Decoder;
use crate::walk::{Cursor, SliceCursor, StreamCursor};
use crate::{Batch, Compression, Header, RecordError, RecordErrorCause, RecordFault, RecordsError};
use crate::{TimestampType, ValidationError};

/// The keys, in the order of [`RecordReader::values`].
const KEYS: [&str; 10] =
    [DELIVER_AT, DELAY_MS, UNIQUE, ONLY_GROUP, ATTEMPTS, BACKOFF_MS, BACKOFF_TYPE, PRIORITY, ID, ID_UNUSED_FROM];

/// The longest backoff of a job: 30 days.
const BACKOFF_MS_MAX: u32 = 30 * 24 * 3600 * 1000;

/// The longest value, which is the longest group id.
const VALUE_BYTES_MAX: usize = i16::MAX as usize;

/// The most bytes that a batch may decode to. Brokers accept no more.
const DECODED_BYTES_MAX: usize = 1 << 30;

/// The most records of a batch that an error lists.
const RECORD_ERRORS_MAX: usize = 64;

/// The queue headers of one record. A header with a fault counts as absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueHeaders<'a> {
    /// The record's offset.
    pub offset: Offset,
    /// The record's timestamp.
    pub timestamp: Timestamp,
    /// The due time, from `ottla-deliver-at` or `ottla-delay-ms`.
    pub due: Option<Timestamp>,
    /// The value of `ottla-unique`.
    pub unique_id: Option<&'a [u8]>,
    /// The value of `ottla-only-group`. A record with one has no due time.
    pub only_group: Option<&'a [u8]>,
    /// The value of `ottla-id`.
    pub id: Option<&'a [u8]>,
    /// The value of `ottla-id-unused-from`.
    pub id_unused_from: Option<Offset>,
    /// The retry settings and the priority.
    pub retry: RetryOverride,
    /// The first fault of the headers.
    pub fault: Option<QueueHeaderFault>,
}

/// The reason why a queue header is not acceptable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum QueueHeaderFault {
    /// The record has this header more than once.
    #[error("header {0} occurs more than once")]
    Repeated(&'static str),
    /// The value of this header is null, empty or too long.
    #[error("header {0} needs a value of 1 to {VALUE_BYTES_MAX} bytes")]
    Length(&'static str),
    /// The value of this header is not a number.
    #[error("header {0} needs a whole number of milliseconds as decimal text, such as 5000")]
    NotMillis(&'static str),
    /// The value of this header is not a number in this range.
    #[error("header {0} needs a whole number from {1} to {2} as decimal text")]
    OutOfRange(&'static str, u32, u32),
    /// The value of `ottla-backoff-type` is unknown.
    #[error("header {BACKOFF_TYPE} needs the value exponential or fixed")]
    UnknownBackoffType,
    /// The record has both of these headers.
    #[error("headers {0} and {1} cannot be combined")]
    Conflict(&'static str, &'static str),
    /// This header refers to the record's timestamp, and it has none.
    #[error("header {0} needs a record with a timestamp")]
    NoTimestamp(&'static str),
    /// An aborted record would make later ones with its id count as duplicates.
    #[error("header {0} cannot be used in a transaction")]
    InTransaction(&'static str),
    /// The value of `ottla-id-unused-from` is not a number.
    #[error("header {ID_UNUSED_FROM} needs an offset as decimal text")]
    NotOffset,
    /// The due time is too far ahead.
    #[error("the record is due in {delay_ms} ms, which exceeds queue.delay.max.ms ({delay_max_ms})")]
    TooLate {
        /// The time from the leader's clock to the due time.
        delay_ms: i64,
        /// `queue.delay.max.ms`.
        delay_max_ms: i64,
    },
}

/// Checks the queue headers of a validated batch. Errors: `InvalidRecords`.
pub fn check_queue_headers(batch: &Batch, delay_max_ms: i64, now: Timestamp) -> Result<(), ValidationError> {
    let mut errors = Vec::new();
    let read = read_queue_headers(batch, |headers| {
        let delay_ms = headers.due.map(|due| due.0.saturating_sub(now.0)).filter(|delay_ms| *delay_ms > delay_max_ms);
        let too_late = delay_ms.map(|delay_ms| QueueHeaderFault::TooLate { delay_ms, delay_max_ms });
        if let Some(fault) = headers.fault.or(too_late).filter(|_| errors.len() < RECORD_ERRORS_MAX) {
            let index = (headers.offset - batch.header().base_offset) as i32;
            errors.push(RecordError { index, cause: RecordErrorCause::QueueHeader(fault) });
        }
    });
    match read {
        Err(RecordsError::UnknownCompression(unknown)) => Err(unknown.into()),
        Err(RecordsError::Record { index, fault }) => Err(ValidationError::Record { index, fault }),
        Ok(()) if errors.is_empty() => Ok(()),
        Ok(()) => Err(ValidationError::InvalidRecords(errors)),
    }
}

/// Passes the queue headers of each record that has any to `visit`. Errors: a record is malformed; those before it were visited.
pub fn read_queue_headers(batch: &Batch, visit: impl FnMut(QueueHeaders<'_>)) -> Result<(), RecordsError> {
    let header = batch.header();
    match header.attributes.compression()? {
        _ if header.attributes.is_control() => Ok(()),
        Compression::None => RecordReader::new(SliceCursor::new(batch.payload())).read_all(header, visit),
        compression => {
            let decoder = Decoder::new(compression, batch.payload(), DECODED_BYTES_MAX);
            let decoder = decoder.map_err(|cause| RecordsError::Record { index: 0, fault: cause.into() })?;
            RecordReader::new(StreamCursor::new(decoder)).read_all(header, visit)
        }
    }
}

/// The records of a stored batch that have retry settings or a priority, ascending.
pub fn retry_overrides(batch: &Batch) -> Vec<(Offset, RetryOverride)> {
    let mut found = Vec::new();
    // A record that cannot be read fails in its worker, under the group's settings.
    let _ = read_queue_headers(batch, |headers| {
        found.extend((headers.retry != RetryOverride::default()).then_some((headers.offset, headers.retry)));
    });
    found
}

struct RecordReader<C> {
    cursor: C,
    key: Vec<u8>,
    /// The current record's headers with the [`KEYS`].
    values: [Value; KEYS.len()],
}

#[derive(Default)]
struct Value {
    occurrences: u32,
    /// The last value; empty if it is null or too long.
    bytes: Vec<u8>,
}

impl<C: Cursor> RecordReader<C> {
    fn new(cursor: C) -> RecordReader<C> {
        RecordReader { cursor, key: Vec::new(), values: Default::default() }
    }

    fn read_all(mut self, header: &Header, mut visit: impl FnMut(QueueHeaders<'_>)) -> Result<(), RecordsError> {
        for index in 0..header.record_count {
            let (timestamp_delta, offset_delta) =
                self.read_record().map_err(|fault| RecordsError::Record { index, fault })?;
            if self.values.iter().any(|value| value.occurrences > 0) {
                let offset = Offset(header.base_offset.0.wrapping_add(i64::from(offset_delta)));
                let timestamp = match header.attributes.timestamp_type() {
                    TimestampType::LogAppendTime => header.max_timestamp,
                    TimestampType::CreateTime => Timestamp(header.base_timestamp.0.wrapping_add(timestamp_delta)),
                };
                visit(self.interpret(offset, timestamp, header.attributes.is_transactional()));
            }
        }
        Ok(())
    }

    /// Returns the deltas of the record's timestamp and offset.
    fn read_record(&mut self) -> Result<(i64, i32), RecordFault> {
        self.values.iter_mut().for_each(|value| value.occurrences = 0);
        self.cursor.varint()?;
        self.cursor.byte()?;
        let deltas = (self.cursor.varlong()?, self.cursor.varint()?);
        for _key_and_value in 0..2 {
            let len = self.field_len()?;
            self.cursor.skip(len)?;
        }
        for _ in 0..self.cursor.varint()? {
            self.read_header()?;
        }
        Ok(deltas)
    }

    fn read_header(&mut self) -> Result<(), RecordFault> {
        let key_len = self.field_len()?;
        self.key.clear();
        match KEYS.iter().any(|key| key.len() == key_len) {
            true => self.cursor.copy(key_len, &mut self.key)?,
            false => self.cursor.skip(key_len)?,
        }
        let len = self.field_len()?;
        let Some(at) = KEYS.iter().position(|key| key.as_bytes() == self.key) else { return self.cursor.skip(len) };
        let value = &mut self.values[at];
        value.occurrences += 1;
        value.bytes.clear();
        if len > VALUE_BYTES_MAX { self.cursor.skip(len) } else { self.cursor.copy(len, &mut value.bytes) }
    }

    /// Reads the length of a field; 0 for null.
    fn field_len(&mut self) -> Result<usize, RecordFault> {
        Ok(usize::try_from(self.cursor.varint()?).unwrap_or(0))
    }

    fn interpret(&self, offset: Offset, timestamp: Timestamp, is_transactional: bool) -> QueueHeaders<'_> {
        let [deliver_at, delay, unique_id, only_group, attempts, backoff, backoff_type, priority, id, unused_from] =
            std::array::from_fn(|at| self.values[at].get(KEYS[at]));
        let retry = attempts.and_then(|attempts| retry_override(attempts, backoff?, backoff_type?));
        let unique_id = unique_id.and_then(|id| match id {
            Some(_) if is_transactional => Err(QueueHeaderFault::InTransaction(UNIQUE)),
            Some(_) if timestamp < Timestamp(0) => Err(QueueHeaderFault::NoTimestamp(UNIQUE)),
            id => Ok(id),
        });
        let priority = priority.and_then(|text| text.map_or(Ok(0), |text| within(PRIORITY, text, 0, u8::MAX.into())));
        let id = id.and_then(|id| match id {
            Some(_) if is_transactional => Err(QueueHeaderFault::InTransaction(ID)),
            id => Ok(id),
        });
        let unused_from =
            unused_from.and_then(|text| text.map(|text| decimal(text).ok_or(QueueHeaderFault::NotOffset)).transpose());
        let has_group = matches!(only_group, Ok(Some(_)));
        let due = deliver_at.and_then(|deliver_at| due_time(deliver_at, delay?, has_group, timestamp));
        let faults =
            [due.err(), unique_id.err(), only_group.err(), retry.err(), priority.err(), id.err(), unused_from.err()];
        QueueHeaders {
            offset,
            timestamp,
            due: due.unwrap_or(None),
            unique_id: unique_id.unwrap_or(None),
            only_group: only_group.unwrap_or(None),
            id: id.unwrap_or(None),
            id_unused_from: unused_from.unwrap_or(None).map(Offset),
            retry: RetryOverride { priority: priority.unwrap_or(0) as u8, ..retry.unwrap_or_default() },
            fault: faults.into_iter().flatten().next(),
        }
    }
}

impl Value {
    fn get(&self, key: &'static str) -> Result<Option<&[u8]>, QueueHeaderFault> {
        match self.occurrences {
            0 => Ok(None),
            1 if self.bytes.is_empty() => Err(QueueHeaderFault::Length(key)),
            1 => Ok(Some(&self.bytes)),
            _ => Err(QueueHeaderFault::Repeated(key)),
        }
    }
}

fn due_time(
    deliver_at: Option<&[u8]>,
    delay: Option<&[u8]>,
    has_group: bool,
    timestamp: Timestamp,
) -> Result<Option<Timestamp>, QueueHeaderFault> {
    let (key, text, base) = match (deliver_at, delay) {
        (None, None) => return Ok(None),
        (Some(_), Some(_)) => return Err(QueueHeaderFault::Conflict(DELIVER_AT, DELAY_MS)),
        (Some(text), None) => (DELIVER_AT, text, 0),
        (None, Some(_)) if timestamp < Timestamp(0) => return Err(QueueHeaderFault::NoTimestamp(DELAY_MS)),
        (None, Some(text)) => (DELAY_MS, text, timestamp.0),
    };
    if has_group {
        return Err(QueueHeaderFault::Conflict(key, ONLY_GROUP));
    }
    let millis = decimal(text).ok_or(QueueHeaderFault::NotMillis(key))?;
    Ok(Some(Timestamp(base.saturating_add(millis))))
}

fn retry_override(
    attempts: Option<&[u8]>,
    backoff: Option<&[u8]>,
    backoff_type: Option<&[u8]>,
) -> Result<RetryOverride, QueueHeaderFault> {
    let attempts = attempts.map(|text| within(ATTEMPTS, text, 1, ATTEMPTS_MAX.into())).transpose()?;
    let backoff_ms = backoff.map(|text| within(BACKOFF_MS, text, 0, BACKOFF_MS_MAX)).transpose()?;
    let is_fixed = match backoff_type {
        None | Some(b"exponential") => false,
        Some(b"fixed") => true,
        Some(_) => return Err(QueueHeaderFault::UnknownBackoffType),
    };
    Ok(RetryOverride { attempts: attempts.map(|attempts| attempts as u16), backoff_ms, is_fixed, priority: 0 })
}

fn within(key: &'static str, text: &[u8], min: u32, max: u32) -> Result<u32, QueueHeaderFault> {
    let number = decimal(text).and_then(|number| u32::try_from(number).ok());
    number.filter(|number| (min..=max).contains(number)).ok_or(QueueHeaderFault::OutOfRange(key, min, max))
}

/// The number in `text`, which has nothing but digits.
fn decimal(text: &[u8]) -> Option<i64> {
    text.iter()
        .try_fold(0_i64, |number, byte| number.checked_mul(10)?.checked_add(char::from(*byte).to_digit(10)?.into()))
}

#[cfg(test)]
mod tests {
    use ottla_base::{ProducerEpoch, ProducerId};

    use super::*;
    use crate::{BatchBuilder, Rules, validate};

    const NOW: Timestamp = Timestamp(1000);

    type Headers<'a> = &'a [(&'a str, Option<&'a [u8]>)];

    /// A batch whose second record has `headers`.
    fn batch_of(mut builder: BatchBuilder, timestamp: Timestamp, headers: Headers<'_>) -> Batch {
        builder.append_with_headers(timestamp, Some(b"key"), None, &[("twelve-bytes", Some(b"x")), ("", None)]);
        builder.append_with_headers(timestamp, None, Some(&[7; 100_000]), headers);
        builder.build()
    }

    fn plain(headers: Headers<'_>) -> Batch {
        batch_of(BatchBuilder::new(Compression::None), NOW, headers)
    }

    fn due_times(batch: &Batch) -> Vec<Option<i64>> {
        let mut times = Vec::new();
        read_queue_headers(batch, |headers| times.push(headers.due.map(|due| due.0))).unwrap();
        times
    }

    fn fault(batch: &Batch) -> String {
        let Err(ValidationError::InvalidRecords(errors)) = check_queue_headers(batch, 500, NOW) else {
            panic!("the batch is accepted");
        };
        assert_eq!(errors.iter().map(|error| error.index).collect::<Vec<_>>(), [1]);
        errors[0].cause.to_string()
    }

    #[test]
    fn headers_are_read_with_every_codec() {
        for codec in [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
            let headers: Headers<'_> = &[(UNIQUE, Some(b"id")), ("own", Some(b"1")), (DELAY_MS, Some(b"0250"))];
            let mut visits = 0;
            let visit = |headers: QueueHeaders<'_>| {
                let (due, unique_id) = (Some(Timestamp(1250)), Some(&b"id"[..]));
                let expected = QueueHeaders {
                    offset: Offset(1),
                    timestamp: NOW,
                    due,
                    unique_id,
                    only_group: None,
                    id: None,
                    id_unused_from: None,
                    retry: RetryOverride::default(),
                    fault: None,
                };
                assert_eq!(headers, expected);
                visits += 1;
            };
            read_queue_headers(&batch_of(BatchBuilder::new(codec), NOW, headers), visit).unwrap();
            assert_eq!(visits, 1, "{codec:?}");
        }
    }

    #[test]
    fn a_delay_counts_from_the_time_of_the_append_if_that_is_the_timestamp() {
        let rules = Rules { timestamp_type: TimestampType::LogAppendTime, ..Rules::default() };
        let validated = validate(plain(&[(DELAY_MS, Some(b"5"))]).bytes(), &rules, Timestamp(7000)).unwrap();
        assert_eq!(due_times(&validated.batch), [Some(7005)]);
    }

    #[test]
    fn a_due_time_may_be_past_and_at_most_the_longest_delay_ahead() {
        for header in [(DELIVER_AT, "0"), (DELIVER_AT, "1500"), (DELAY_MS, "500")] {
            assert_eq!(check_queue_headers(&plain(&[(header.0, Some(header.1.as_bytes()))]), 500, NOW), Ok(()));
        }
        let too_late = "the record is due in 501 ms, which exceeds queue.delay.max.ms (500)";
        assert_eq!(fault(&plain(&[(DELIVER_AT, Some(b"1501"))])), too_late);
        assert!(fault(&plain(&[(DELAY_MS, Some(b"9223372036854775807"))])).contains("exceeds queue.delay.max.ms"));
    }

    #[test]
    fn a_malformed_delay_is_rejected_and_counts_as_absent() {
        let check = |headers: Headers<'_>, expected: &str| {
            assert_eq!((fault(&plain(headers)).as_str(), due_times(&plain(headers))), (expected, vec![None]));
        };
        let not_millis = "header ottla-delay-ms needs a whole number of milliseconds as decimal text, such as 5000";
        for text in [&b"-1"[..], b"+1", b"1.5", b" 1", b"5s", b"9223372036854775808", &5_u64.to_be_bytes()] {
            check(&[(DELAY_MS, Some(text))], not_millis);
        }
        let one = Some(&b"1"[..]);
        check(&[(DELIVER_AT, None)], "header ottla-deliver-at needs a value of 1 to 32767 bytes");
        check(&[(DELAY_MS, one), (DELAY_MS, one)], "header ottla-delay-ms occurs more than once");
        check(&[(DELAY_MS, one), (DELIVER_AT, one)], "headers ottla-deliver-at and ottla-delay-ms cannot be combined");
        check(&[(DELAY_MS, one), (ONLY_GROUP, one)], "headers ottla-delay-ms and ottla-only-group cannot be combined");
        let timeless = batch_of(BatchBuilder::new(Compression::None), Timestamp::NONE, &[(DELAY_MS, one)]);
        assert_eq!(fault(&timeless), "header ottla-delay-ms needs a record with a timestamp");
    }

    #[test]
    fn retry_settings_are_read_within_their_limits() {
        let batch = plain(&[(ATTEMPTS, Some(b"3")), (BACKOFF_MS, Some(b"0")), (BACKOFF_TYPE, Some(b"fixed"))]);
        let expected = RetryOverride { attempts: Some(3), backoff_ms: Some(0), is_fixed: true, priority: 0 };
        assert_eq!(retry_overrides(&batch), [(Offset(1), expected)]);
        for (key, value, needs) in [
            (ATTEMPTS, "0", "a whole number from 1 to 1000 as decimal text"),
            (ATTEMPTS, "65537", "a whole number from 1 to 1000 as decimal text"),
            (BACKOFF_MS, "2s", "a whole number from 0 to 2592000000 as decimal text"),
            (PRIORITY, "256", "a whole number from 0 to 255 as decimal text"),
            (ID_UNUSED_FROM, "-1", "an offset as decimal text"),
            (BACKOFF_TYPE, "linear", "the value exponential or fixed"),
        ] {
            let batch = plain(&[(key, Some(value.as_bytes()))]);
            assert_eq!((fault(&batch), retry_overrides(&batch)), (format!("header {key} needs {needs}"), vec![]));
        }
    }

    #[test]
    fn a_unique_id_needs_a_length_and_no_transaction() {
        let length = "header ottla-unique needs a value of 1 to 32767 bytes";
        assert_eq!(fault(&plain(&[(UNIQUE, Some(b""))])), length);
        assert_eq!(fault(&plain(&[(UNIQUE, Some(&[1; VALUE_BYTES_MAX + 1]))])), length);
        let builder = BatchBuilder::new(Compression::None).producer(ProducerId(1), ProducerEpoch(0), 0).transactional();
        let batch = batch_of(builder, NOW, &[(UNIQUE, Some(b"id")), (DELAY_MS, Some(b"1"))]);
        assert_eq!(fault(&batch), "header ottla-unique cannot be used in a transaction");
        assert_eq!(due_times(&batch), [Some(1001)]);
    }
}
