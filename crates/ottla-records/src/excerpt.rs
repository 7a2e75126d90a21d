//! [`excerpts`]: reads the records of a batch in bounded memory, however large they are, and also if only the start of the batch is there.

use std::ops::{ControlFlow, Range};

use ottla_base::{Offset, Timestamp};

use crate::compression::Decoder;
use crate::walk::{Cursor, RecordSource, StreamCursor};
use crate::{Header, RecordFault, RecordsError, TimestampType};

/// The most memory of a codec's block or window, in bytes, unless a record may take more. Only extreme settings of a producer need more.
const CODEC_BYTES_MAX: usize = 16 << 20;

/// The most bytes that a batch may decode to. Brokers accept no more.
const DECODED_BYTES_MAX: usize = 1 << 30;

/// The bytes that are left for headers after a key and a value have used up the limit.
const HEADER_BYTES_MIN: usize = 64 << 10;

/// The bytes that each header counts besides its key and value, so that empty ones are bounded too.
const HEADER_OVERHEAD: usize = 64;

/// A record, whose fields may be truncated.
#[derive(Debug)]
pub struct Excerpt<'a> {
    /// The record's offset.
    pub offset: Offset,
    /// The record's timestamp.
    pub timestamp: Timestamp,
    /// The key, if it has one.
    pub key: Option<Field<'a>>,
    /// The value; `None` is a tombstone.
    pub value: Option<Field<'a>>,
    /// The key and the value of each header.
    pub headers: Vec<(Field<'a>, Option<Field<'a>>)>,
    /// True if nothing is truncated and no header is missing.
    pub is_whole: bool,
}

/// The start of a key or a value.
#[derive(Clone, Copy, Debug)]
pub struct Field<'a> {
    /// The first bytes.
    pub bytes: &'a [u8],
    /// The whole field's length.
    pub len: usize,
    /// The field's position in the decompressed records of its batch: see [`decoded_range`].
    pub position: usize,
}

/// Passes the records of the batch with `header` to `visit`, until it breaks. About `bytes_max` of each record are kept.
///
/// Errors: the records are malformed, or `payload` ends before they do. A record whose value has begun by then is visited first.
pub fn excerpts(
    header: &Header,
    payload: &[u8],
    bytes_max: usize,
    mut visit: impl FnMut(&Excerpt<'_>) -> ControlFlow<()>,
) -> Result<(), RecordsError> {
    let cursor = open(header, payload, CODEC_BYTES_MAX.max(bytes_max))?;
    let mut reader = RecordReader { cursor, kept: Vec::new(), record: Spans::default() };
    for index in 0..header.record_count {
        let read = reader.read_record(bytes_max);
        if (read.is_ok() || reader.record.value.is_some()) && visit(&reader.excerpt(header, read.is_ok())).is_break() {
            break;
        }
        read.map_err(|fault| RecordsError::Record { index, fault })?;
    }
    Ok(())
}

/// The bytes `range` of the decompressed records of the batch with `header`. Errors: as [`excerpts`].
pub fn decoded_range(header: &Header, payload: &[u8], range: Range<usize>) -> Result<Vec<u8>, RecordsError> {
    let (mut cursor, mut bytes) = (open(header, payload, CODEC_BYTES_MAX)?, Vec::with_capacity(range.len()));
    let copied = cursor.skip(range.start).and_then(|()| cursor.copy(range.len(), &mut bytes));
    copied.map(|()| bytes).map_err(|fault| RecordsError::Record { index: 0, fault })
}

fn open<'a>(header: &Header, payload: &'a [u8], codec_bytes_max: usize) -> Result<StreamCursor<'a>, RecordsError> {
    let decoder = Decoder::within(header.attributes.compression()?, payload, DECODED_BYTES_MAX, codec_bytes_max);
    decoder.map(StreamCursor::new).map_err(|cause| RecordsError::Record { index: 0, fault: cause.into() })
}

struct RecordReader<'a> {
    cursor: StreamCursor<'a>,
    /// The kept bytes of the current record's fields, one after the other.
    kept: Vec<u8>,
    record: Spans,
}

/// The current record, as far as it has been read.
#[derive(Default)]
struct Spans {
    timestamp_delta: i64,
    offset_delta: i32,
    key: Option<Span>,
    value: Option<Span>,
    headers: Vec<(Span, Option<Span>)>,
    is_truncated: bool,
}

/// A [`Field`] whose bytes are in [`RecordReader::kept`].
struct Span {
    kept: Range<usize>,
    len: usize,
    position: usize,
}

impl RecordReader<'_> {
    fn read_record(&mut self, bytes_max: usize) -> Result<(), RecordFault> {
        self.kept.clear();
        self.record = Spans::default();
        self.cursor.varint()?;
        self.cursor.byte()?;
        self.record.timestamp_delta = self.cursor.varlong()?;
        self.record.offset_delta = self.cursor.varint()?;
        let mut budget = bytes_max;
        self.record.key = self.read_field(&mut budget)?;
        self.record.value = self.begin_field(&mut budget)?;
        if let Some(Span { kept, len, .. }) = &self.record.value {
            self.finish_field(kept.len(), *len)?;
        }
        self.read_headers(budget.max(HEADER_BYTES_MIN))
    }

    fn read_headers(&mut self, mut budget: usize) -> Result<(), RecordFault> {
        for _ in 0..self.cursor.varint()? {
            let key = self.read_field(&mut budget)?.ok_or(RecordFault::NegativeHeaderKeyLength(-1))?;
            let value = self.read_field(&mut budget)?;
            match budget {
                0 => self.record.is_truncated = true,
                _ => self.record.headers.push((key, value)),
            }
            budget = budget.saturating_sub(HEADER_OVERHEAD);
        }
        Ok(())
    }

    fn read_field(&mut self, budget: &mut usize) -> Result<Option<Span>, RecordFault> {
        let Some(span) = self.begin_field(budget)? else { return Ok(None) };
        self.finish_field(span.kept.len(), span.len).map(|()| Some(span))
    }

    /// Reads a field's length, and takes the bytes to keep from `budget`. Returns `None` for null.
    fn begin_field(&mut self, budget: &mut usize) -> Result<Option<Span>, RecordFault> {
        let Ok(len) = usize::try_from(self.cursor.varint()?) else { return Ok(None) };
        let (start, kept_len) = (self.kept.len(), len.min(*budget));
        *budget -= kept_len;
        self.record.is_truncated |= kept_len < len;
        Ok(Some(Span { kept: start..start + kept_len, len, position: self.cursor.consumed() }))
    }

    fn finish_field(&mut self, kept_len: usize, len: usize) -> Result<(), RecordFault> {
        self.kept.reserve(kept_len);
        self.cursor.copy(kept_len, &mut self.kept)?;
        self.cursor.skip(len - kept_len)
    }

    fn excerpt(&self, header: &Header, is_complete: bool) -> Excerpt<'_> {
        let Spans { timestamp_delta, offset_delta, key, value, headers, is_truncated } = &self.record;
        let field = |Span { kept, len, position }: &Span| Field {
            // The payload may have ended within the field.
            bytes: &self.kept[kept.start..kept.end.min(self.kept.len())],
            len: *len,
            position: *position,
        };
        Excerpt {
            offset: Offset(header.base_offset.0.wrapping_add(i64::from(*offset_delta))),
            timestamp: match header.attributes.timestamp_type() {
                TimestampType::LogAppendTime => header.max_timestamp,
                TimestampType::CreateTime => Timestamp(header.base_timestamp.0.wrapping_add(*timestamp_delta)),
            },
            key: key.as_ref().map(field),
            value: value.as_ref().map(field),
            headers: headers.iter().map(|(key, value)| (field(key), value.as_ref().map(field))).collect(),
            is_whole: is_complete && !is_truncated,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{Batch, BatchBuilder, Compression};

    /// A small record, one with a value of 200,000 bytes and a header, and a tombstone.
    fn batch(compression: Compression) -> (Batch, Vec<u8>) {
        let large: Vec<u8> = (0..200_000_u32).map(|n| (n % 251) as u8).collect();
        let mut builder = BatchBuilder::new(compression);
        builder.append(Timestamp(10), Some(b"a"), Some(b"small"));
        builder.append_with_headers(Timestamp(12), Some(b"b"), Some(&large), &[("h", Some(b"x")), ("null", None)]);
        builder.append(Timestamp(11), None, None);
        (builder.build(), large)
    }

    /// The timestamp, the kept and the whole length of the value, the number of headers, and `is_whole`.
    type Seen = (i64, Option<(usize, usize)>, usize, bool);

    fn read(header: &Header, payload: &[u8], bytes_max: usize) -> (Vec<Seen>, bool) {
        let mut seen = Vec::new();
        let read = excerpts(header, payload, bytes_max, |record| {
            let value = record.value.map(|value| (value.bytes.len(), value.len));
            seen.push((record.timestamp.0, value, record.headers.len(), record.is_whole));
            ControlFlow::Continue(())
        });
        (seen, read.is_ok())
    }

    #[test]
    fn a_large_value_is_truncated_and_keeps_its_headers_and_successors() {
        for compression in Compression::ALL {
            let (batch, _) = batch(compression);
            let expected = [(10, Some((5, 5)), 0, true), (12, Some((99, 200_000)), 2, false), (11, None, 0, true)];
            assert_eq!(read(batch.header(), batch.payload(), 100), (expected.to_vec(), true), "{compression}");
            assert!(read(batch.header(), batch.payload(), 1 << 20).0.iter().all(|seen| seen.3), "{compression}");
        }
    }

    #[test]
    fn a_payload_that_ends_within_a_value_yields_its_start() {
        let (batch, _) = batch(Compression::None);
        let (seen, is_ok) = read(batch.header(), &batch.payload()[..1000], 1 << 20);
        assert!(matches!(seen[..], [(10, ..), (12, Some((900..1000, 200_000)), 0, false)]) && !is_ok, "{seen:?}");
    }

    #[test]
    fn the_position_of_a_value_finds_the_rest_of_it() {
        for compression in Compression::ALL {
            let ((batch, large), mut position) = (batch(compression), 0);
            let find = |record: &Excerpt<'_>| {
                position = record.value.map_or(position, |value| value.position);
                ControlFlow::Continue(())
            };
            excerpts(batch.header(), batch.payload(), 0, find).unwrap();
            let piece = decoded_range(batch.header(), batch.payload(), position + 70_000..position + 200_000);
            assert_eq!(piece.unwrap(), large[70_000..], "{compression}");
        }
    }

    fn small() -> Batch {
        let mut builder = BatchBuilder::default();
        builder.append(Timestamp(0), None, None);
        builder.build()
    }

    proptest! {
        #[test]
        fn no_payload_exceeds_the_limit(payload in proptest::collection::vec(any::<u8>(), 0..200), limit in 0..20_usize) {
            let header = Header { record_count: 50, ..*small().header() };
            let (seen, _) = read(&header, &payload, limit);
            prop_assert!(seen.iter().filter_map(|seen| seen.1).all(|(kept, len)| kept <= limit && kept <= len));
        }
    }
}
