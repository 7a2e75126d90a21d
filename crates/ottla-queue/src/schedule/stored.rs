//! The keys and values of schedules in `__queue_state`. **This file shapes bytes on disk.**
//!
//! | entry | key, big endian | value, in protobuf |
//! |---|---|---|
//! | definition | 8 as u8, length of the group id as u16, group id, name | [`StoredDefinition`] |
//! | progress | the same with 9 | [`StoredProgress`] |
//!
//! They are apart so that a tick does not write the job's value again. The numbers of fields never change, and a new field
//! must be one that the previous release can ignore.

use ottla_base::{Offset, Timestamp};
use ottla_protocol::schedule::{Owner, Schedule, Timing};
use prost::Message;

use super::{Intent, Progress, ScheduleId};
use crate::Malformed;

/// The first bytes of keys.
pub(super) const DEFINITION: u8 = 8;
pub(super) const PROGRESS: u8 = 9;

#[derive(Clone, PartialEq, Message)]
struct StoredDefinition {
    /// The interval; absent for a cron expression.
    #[prost(uint64, optional, tag = "1")]
    every_ms: Option<u64>,
    #[prost(string, tag = "2")]
    expression: String,
    #[prost(string, tag = "3")]
    zone: String,
    #[prost(string, tag = "4")]
    value: String,
    #[prost(message, repeated, tag = "5")]
    headers: Vec<StoredHeader>,
    #[prost(message, optional, tag = "6")]
    owner: Option<StoredOwner>,
    #[prost(bool, tag = "7")]
    skip_if_waiting: bool,
}

#[derive(Clone, PartialEq, Message)]
struct StoredOwner {
    #[prost(string, tag = "1")]
    principal: String,
    #[prost(string, tag = "2")]
    address: String,
    #[prost(bool, tag = "3")]
    is_scram_user: bool,
}

#[derive(Clone, PartialEq, Message)]
struct StoredHeader {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

#[derive(Clone, PartialEq, Message)]
struct StoredProgress {
    #[prost(int64, tag = "1")]
    reached: i64,
    #[prost(message, optional, tag = "2")]
    intent: Option<StoredTick>,
    #[prost(message, optional, tag = "3")]
    last_job: Option<StoredTick>,
    #[prost(message, optional, tag = "4")]
    gap: Option<StoredSpan>,
    #[prost(message, optional, tag = "5")]
    used: Option<StoredSpan>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredSpan {
    #[prost(int64, tag = "1")]
    start: i64,
    #[prost(int64, tag = "2")]
    end: i64,
}

#[derive(Clone, PartialEq, Message)]
struct StoredTick {
    #[prost(int64, tag = "1")]
    tick: i64,
    #[prost(int64, tag = "2")]
    offset: i64,
}

pub(super) fn encode_key(kind: u8, id: &ScheduleId) -> Vec<u8> {
    let length = u16::try_from(id.group_id.len()).expect("the id of a group with a queue is short");
    [&[kind], &length.to_be_bytes()[..], id.group_id.as_bytes(), id.name.as_bytes()].concat()
}

pub(super) fn decode_key(bytes: &[u8]) -> Result<(u8, ScheduleId), Malformed> {
    let (&[kind, high, low], rest) = bytes.split_first_chunk::<3>().ok_or(Malformed)?;
    let (group_id, name) = rest.split_at_checked(u16::from_be_bytes([high, low]).into()).ok_or(Malformed)?;
    let text = |bytes| str::from_utf8(bytes).map_err(|_| Malformed);
    Ok((kind, ScheduleId::new(text(group_id)?, text(name)?)))
}

pub(super) fn encode_definition(schedule: &Schedule, owner: Option<&Owner>) -> Vec<u8> {
    let (every_ms, expression, zone) = match schedule.timing.clone() {
        Timing::Cron { expression, zone } => (None, expression, zone),
        Timing::Every { millis } => (Some(millis), String::new(), String::new()),
    };
    let headers = schedule.headers.iter().cloned().map(|(name, value)| StoredHeader { name, value }).collect();
    let owner = owner.map(|it| StoredOwner {
        principal: it.principal.to_string(),
        address: it.address.to_string(),
        is_scram_user: it.is_scram_user,
    });
    let (value, skip_if_waiting) = (schedule.value.clone(), schedule.skip_if_waiting);
    StoredDefinition { every_ms, expression, zone, value, headers, owner, skip_if_waiting }.encode_to_vec()
}

pub(super) fn decode_definition(name: &str, bytes: &[u8]) -> Result<(Schedule, Option<Owner>), Malformed> {
    let StoredDefinition { every_ms, expression, zone, value, headers, owner, skip_if_waiting } =
        StoredDefinition::decode(bytes).map_err(|_| Malformed)?;
    let timing = every_ms.map_or(Timing::Cron { expression, zone }, |millis| Timing::Every { millis });
    let headers = headers.into_iter().map(|header| (header.name, header.value)).collect();
    Ok((
        Schedule { name: name.to_owned(), timing, value, headers, skip_if_waiting },
        owner.map(decode_owner).transpose()?,
    ))
}

fn decode_owner(StoredOwner { principal, address, is_scram_user }: StoredOwner) -> Result<Owner, Malformed> {
    Ok(Owner {
        principal: principal.parse().map_err(|_| Malformed)?,
        address: address.parse().map_err(|_| Malformed)?,
        is_scram_user,
    })
}

pub(super) fn encode_progress(progress: &Progress) -> Vec<u8> {
    let span = |(start, end): (Timestamp, Timestamp)| StoredSpan { start: start.0, end: end.0 };
    let stored = StoredProgress {
        gap: progress.gap.map(span),
        used: progress.used.map(span),
        reached: progress.reached.0,
        intent: progress.intent.map(|intent| StoredTick { tick: intent.tick.0, offset: intent.from.0 }),
        last_job: progress.last_job.map(|(tick, offset)| StoredTick { tick: tick.0, offset: offset.0 }),
    };
    stored.encode_to_vec()
}

pub(super) fn decode_progress(bytes: &[u8]) -> Result<Progress, Malformed> {
    let stored = StoredProgress::decode(bytes).map_err(|_| Malformed)?;
    let span = |it: StoredSpan| (Timestamp(it.start), Timestamp(it.end));
    Ok(Progress {
        gap: stored.gap.map(span),
        used: stored.used.map(span),
        reached: Timestamp(stored.reached),
        intent: stored.intent.map(|it| Intent { tick: Timestamp(it.tick), from: Offset(it.offset) }),
        last_job: stored.last_job.map(|it| (Timestamp(it.tick), Offset(it.offset))),
    })
}
