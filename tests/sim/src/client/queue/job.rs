//! The bytes of a job. Its key, its value and a header all follow from its number, so that any reader can check them.

use history::Value;
use ottla_base::Timestamp;
use ottla_records::{BatchBuilder, Record};

/// The header that a dead letter must keep.
const OWN_HEADER: &str = "job";

/// Appends the job `value` with the `extra` headers.
pub(super) fn append(builder: &mut BatchBuilder, time: Timestamp, value: Value, extra: &[(&str, String)]) {
    let key = value.0.to_be_bytes();
    let mut headers = vec![(OWN_HEADER, Some(&key[..]))];
    headers.extend(extra.iter().map(|(name, text)| (*name, Some(text.as_bytes()))));
    builder.append_with_headers(time, Some(&key), Some(&payload(value)), &headers);
}

/// The job that `record` is an intact copy of.
pub(super) fn value_of(record: &Record) -> Option<Value> {
    let key = record.key.as_deref()?;
    let value = Value(u64::from_be_bytes(key.try_into().ok()?));
    (header(record, OWN_HEADER)? == key && record.value.as_deref()? == payload(value)).then_some(value)
}

/// The value of the header `name`.
pub(super) fn header<'a>(record: &'a Record, name: &str) -> Option<&'a [u8]> {
    record.headers.iter().find(|header| header.key == name.as_bytes())?.value.as_deref()
}

fn payload(value: Value) -> Vec<u8> {
    value.0.to_be_bytes().repeat(1 + (value.0 % 23) as usize)
}
