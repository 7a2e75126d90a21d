//! [`scan_records`]: lends the keys, values and headers of a batch to a check that this crate does not know.

use super::{ValidationError, decoding_error, decompress_whole, record_error};
use crate::varint::{VARINT_LEN_MAX, VARLONG_LEN_MAX, unzigzag_32};
use crate::walk::{RecordSource, SliceCursor, decode_raw};
use crate::{Batch, RecordFault};

/// A record that is borrowed from its batch.
#[derive(Clone, Copy, Debug)]
pub struct RecordRef<'a> {
    /// The index in the batch, from 0.
    pub index: i32,
    /// The key, if it has one.
    pub key: Option<&'a [u8]>,
    /// The value, if it has one.
    pub value: Option<&'a [u8]>,
    /// The number of headers and the headers, still encoded.
    headers: &'a [u8],
}

/// Passes each record to `visit`, without allocating for it. A compressed batch is decompressed first, to
/// `decoded_bytes_max` bytes at the most.
///
/// This is no substitute for [`validate`](super::validate), which also finds the malformed batches that pass here.
/// Errors: `UnknownCompression`, `DecodedTooLarge`, `Record`.
pub fn scan_records(
    batch: &Batch,
    decoded_bytes_max: usize,
    mut visit: impl FnMut(RecordRef<'_>),
) -> Result<(), ValidationError> {
    let compression = batch.header().attributes.compression()?;
    let (_turn, raw) = decompress_whole(batch, compression, decoded_bytes_max).map_err(decoding_error)?;
    let mut rest = &raw[..];
    for index in 0..batch.header().record_count {
        let Some((record, after)) = RecordRef::read(rest, index) else { return Err(malformed(rest, index)) };
        visit(record);
        rest = after;
    }
    Ok(())
}

impl<'a> RecordRef<'a> {
    /// The value of the last header that has `key`; `None` also if that value is null.
    #[inline(always)]
    pub fn last_header(&self, key: &str) -> Option<&'a [u8]> {
        if matches!(self.headers, [0]) { None } else { find_last_header(self.headers, key) }
    }

    /// Returns the first record of `bytes`, and the bytes after it.
    #[inline(always)]
    fn read(mut bytes: &'a [u8], index: i32) -> Option<(RecordRef<'a>, &'a [u8])> {
        let (_attributes, mut fields) = take_field(&mut bytes)??.split_first()?;
        let _timestamp_delta = take_raw(&mut fields, VARLONG_LEN_MAX)?;
        let _offset_delta = take_raw(&mut fields, VARINT_LEN_MAX)?;
        let key = take_field(&mut fields)?;
        let value = take_field(&mut fields)?;
        Some((RecordRef { index, key, value, headers: fields }, bytes))
    }
}

fn find_last_header<'a>(mut headers: &'a [u8], key: &str) -> Option<&'a [u8]> {
    let mut last = None;
    for _ in 0..take_varint(&mut headers)? {
        let found = take_field(&mut headers)?;
        let value = take_field(&mut headers)?;
        if found == Some(key.as_bytes()) {
            last = value;
        }
    }
    last
}

/// The error of the record with which `bytes` begin.
#[cold]
fn malformed(bytes: &[u8], index: i32) -> ValidationError {
    record_error(index, SliceCursor::new(bytes).walk_record().err().unwrap_or(RecordFault::Truncated))
}

/// Takes a length and so many bytes; a negative length is null. The outer `None` means that `bytes` are malformed.
#[inline(always)]
fn take_field<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let Ok(length) = usize::try_from(take_varint(bytes)?) else { return Some(None) };
    let (field, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(Some(field))
}

#[inline(always)]
fn take_varint(bytes: &mut &[u8]) -> Option<i32> {
    take_raw(bytes, VARINT_LEN_MAX).map(|raw| unzigzag_32(raw as u32))
}

/// Takes a variable-length integer. Nearly all have one byte or two.
#[inline(always)]
fn take_raw(bytes: &mut &[u8], length_max: usize) -> Option<u64> {
    let (raw, rest) = match *bytes {
        [low @ ..0x80, rest @ ..] => (u64::from(*low), rest),
        [low, high @ ..0x80, rest @ ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, rest),
        longer => decode_raw(longer, length_max).ok().map(|(raw, length)| (raw, &longer[length..]))?,
    };
    *bytes = rest;
    Some(raw)
}

#[cfg(test)]
mod tests {
    use ottla_base::Timestamp;
    use proptest::prelude::*;

    use super::*;
    use crate::{BatchBuilder, Compression, HEADER_LEN};

    fn field() -> impl Strategy<Value = Option<Vec<u8>>> {
        prop::option::of(prop_oneof![9 => 0..100_usize, 1 => 8000..9000_usize].prop_map(|len| vec![len as u8; len]))
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        // Otherwise a producer could show one value to the check, and another to consumers.
        #[test]
        fn a_scan_sees_what_consumers_decode(
            records in prop::collection::vec((any::<i32>(), field(), field(), field()), 1..8),
            compression in prop::sample::select(vec![Compression::None, Compression::None, Compression::Lz4]),
            damage in prop::option::of((0..24_usize, any::<u8>())),
        ) {
            let mut builder = BatchBuilder::new(compression);
            for (time, key, value, header) in &records {
                let headers = [("h", Some(&b"first"[..])), ("h", header.as_deref()), ("other", None)];
                builder.append_with_headers(Timestamp(i64::from(*time)), key.as_deref(), value.as_deref(), &headers);
            }
            let mut bytes = builder.build().bytes().to_vec();
            if let Some((at, byte)) = damage {
                bytes[HEADER_LEN + at] = byte;
            }
            let batch = Batch::parse(bytes.into()).unwrap();
            let mut scanned = Vec::new();
            let result = scan_records(&batch, 1 << 20, |record| {
                scanned.push([record.key, record.value, record.last_header("h")].map(|it| it.map(<[u8]>::to_vec)));
            });
            let Ok(decoded) = batch.records(1 << 20).collect::<Result<Vec<_>, _>>() else {
                prop_assert!(damage.is_some());
                return Ok(());
            };
            let decoded = decoded.into_iter().map(|record| {
                let header = record.headers.into_iter().rfind(|header| header.key == "h").and_then(|it| it.value);
                [record.key, record.value, header].map(|it| it.map(Vec::from))
            });
            prop_assert_eq!((result, scanned), (Ok(()), Vec::from_iter(decoded)));
        }
    }
}
