//! The bytes of a job. Its value and a header follow from its number, and another header repeats its key, so that any
//! reader can check them. The number of a schedule's job follows from the schedule and the tick.

use std::str::FromStr;

use history::Value;
use ottla_base::{Timestamp, queue_headers};
use ottla_protocol::schedule::{Schedule, Timing};
use ottla_records::{BatchBuilder, Record};

/// The header that a dead letter must keep.
const OWN_HEADER: &str = "job";

/// The header with a copy of the key.
const KEY_HEADER: &str = "job-key";

/// One in so many jobs has no key, unless it shares one.
const KEYLESS_ONE_IN: u64 = 7;

/// The low bits of the number of a schedule's job, which hold the tick. Producers count from 0, and never pass them.
const TICK_BITS: u32 = 44;

/// Appends the job `value` with the `extra` headers. Without a `shared_key`, no other job has its key.
pub(super) fn append(
    builder: &mut BatchBuilder,
    time: Timestamp,
    value: Value,
    shared_key: Option<u64>,
    extra: &[(&str, String)],
) {
    let number = value.0.to_be_bytes();
    let own_key = (!value.0.is_multiple_of(KEYLESS_ONE_IN)).then(|| number.to_vec());
    let key = shared_key.map(|key| format!("key-{key}").into_bytes()).or(own_key);
    let mut headers = vec![(OWN_HEADER, Some(&number[..])), (KEY_HEADER, key.as_deref())];
    headers.extend(extra.iter().map(|(name, text)| (*name, Some(text.as_bytes()))));
    builder.append_with_headers(time, key.as_deref(), Some(&payload(value)), &headers);
}

/// The schedule with `number`.
pub(super) fn schedule(number: usize, timing: Timing) -> Schedule {
    let name = schedule_name(number);
    Schedule {
        timing,
        value: name.repeat(2),
        headers: vec![(KEY_HEADER.to_owned(), name.clone())],
        name,
        skip_if_waiting: false,
    }
}

pub(super) fn schedule_name(number: usize) -> String {
    format!("schedule-{number}")
}

pub(super) fn schedule_number(name: &str) -> Option<usize> {
    name.strip_prefix("schedule-")?.parse().ok()
}

/// The job that `record` is an intact copy of.
pub(super) fn value_of(record: &Record) -> Option<Value> {
    if header(record, KEY_HEADER) != record.key.as_deref() {
        return None;
    }
    let Some(number) = header(record, OWN_HEADER) else { return scheduled_value_of(record) };
    let value = Value(u64::from_be_bytes(number.try_into().ok()?));
    (record.value.as_deref()? == payload(value)).then_some(value)
}

/// The number of the schedule and the tick of the job `value`; `None` if it is a producer's.
pub(super) fn tick_of(value: Value) -> Option<(usize, Timestamp)> {
    let number = (value.0 >> TICK_BITS).checked_sub(1)?;
    Some((number as usize, Timestamp((value.0 % (1 << TICK_BITS)).cast_signed())))
}

/// The value of the header `name`, which is text.
pub(super) fn parsed_header<T: FromStr>(record: &Record, name: &str) -> Option<T> {
    str::from_utf8(header(record, name)?).ok()?.parse().ok()
}

fn scheduled_value_of(record: &Record) -> Option<Value> {
    let name: String = parsed_header(record, queue_headers::SCHEDULE)?;
    let tick: u64 = parsed_header(record, queue_headers::TICK)?;
    let value = Value(((schedule_number(&name)? as u64 + 1) << TICK_BITS) + tick);
    let is_intact = record.key.as_deref()? == name.as_bytes() && record.value.as_deref()? == name.repeat(2).as_bytes();
    is_intact.then_some(value)
}

fn header<'a>(record: &'a Record, name: &str) -> Option<&'a [u8]> {
    record.headers.iter().find(|header| header.key == name.as_bytes())?.value.as_deref()
}

fn payload(value: Value) -> Vec<u8> {
    value.0.to_be_bytes().repeat(1 + (value.0 % 23) as usize)
}
