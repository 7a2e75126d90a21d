//! The keys and values of queues in `__queue_state`. **This file shapes bytes on disk.**
//!
//! | entry | key, big endian | value, in protobuf |
//! |---|---|---|
//! | head | 0 as u8, group id | [`StoredHead`] |
//! | page | 1 as u8, page number as i64, group id | [`StoredPage`]; an empty page has no entry |
//!
//! The numbers of fields never change, and a new field must be one that older versions can ignore.

use std::time::Duration;

use ottla_base::{DueKey, LeaderEpoch, Now, Offset, Timestamp};
use prost::Message;

use crate::open_set::{Cause, Condition, OpenSet, PAGE_OFFSETS, State};
use crate::queue::{Cursors, Head, monotonic_time, wall_time};

/// A key, and its new value or `None` to delete it.
pub type Change = (Vec<u8>, Option<Vec<u8>>);

/// An entry that this version cannot read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the stored state of a queue is malformed, or of a newer version")]
pub struct Malformed;

/// The subject of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key<'a> {
    pub(crate) group_id: &'a str,
    /// `None` for the head.
    pub(crate) page: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredHead {
    #[prost(int64, tag = "1")]
    floor: i64,
    #[prost(int64, tag = "2")]
    offset_cursor: i64,
    #[prost(int64, tag = "3")]
    time_cursor_at: i64,
    #[prost(int64, tag = "4")]
    time_cursor_offset: i64,
    #[prost(bool, tag = "5")]
    obeys_headers: bool,
    /// The epoch of the leader that wrote the head. Its log had every offset below the offset cursor.
    #[prost(int32, tag = "6")]
    leader_epoch: i32,
}

#[derive(Clone, PartialEq, Message)]
struct StoredPage {
    #[prost(message, repeated, tag = "1")]
    runs: Vec<StoredRun>,
    /// The wall-clock time of the write.
    #[prost(int64, tag = "2")]
    written_at: i64,
}

#[derive(Clone, PartialEq, Message)]
struct StoredRun {
    /// The first offset and the end, from the page's first offset.
    #[prost(int64, tag = "1")]
    start: i64,
    #[prost(int64, tag = "2")]
    end: i64,
    #[prost(uint32, tag = "3")]
    delivery_count: u32,
    /// One of the constants below.
    #[prost(uint32, tag = "4")]
    state: u32,
    #[prost(string, tag = "5")]
    owner: String,
    /// The milliseconds from the write to the end of the lock or the backoff.
    #[prost(int64, tag = "6")]
    remaining_ms: i64,
    /// The due time of a record that is ready only from then on.
    #[prost(int64, optional, tag = "7")]
    due: Option<i64>,
}

const READY: u32 = 0;
const HELD: u32 = 1;
const PAUSED: u32 = 2;
const REJECTED: u32 = 3;
const EXHAUSTED: u32 = 4;

impl<'a> Key<'a> {
    pub(crate) fn encode(self) -> Vec<u8> {
        match self.page {
            None => [&[0], self.group_id.as_bytes()].concat(),
            Some(page) => [&[1], &page.to_be_bytes()[..], self.group_id.as_bytes()].concat(),
        }
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Key<'a>, Malformed> {
        let (page, group_id) = match bytes.split_first() {
            Some((0, rest)) => (None, rest),
            Some((1, rest)) => {
                let (page, rest) = rest.split_first_chunk().ok_or(Malformed)?;
                (Some(i64::from_be_bytes(*page)), rest)
            }
            _ => return Err(Malformed),
        };
        Ok(Key { group_id: str::from_utf8(group_id).map_err(|_| Malformed)?, page })
    }
}

pub(crate) fn encode_head(head: &Head, leader_epoch: LeaderEpoch) -> Vec<u8> {
    let stored = StoredHead {
        floor: head.floor.0,
        offset_cursor: head.cursors.offset.0,
        time_cursor_at: head.cursors.time.at.0,
        time_cursor_offset: head.cursors.time.offset.0,
        obeys_headers: head.obeys_headers,
        leader_epoch: leader_epoch.0,
    };
    stored.encode_to_vec()
}

pub(crate) fn decode_head(bytes: &[u8]) -> Result<(Head, LeaderEpoch), Malformed> {
    let stored = StoredHead::decode(bytes).map_err(|_| Malformed)?;
    let time = DueKey { at: Timestamp(stored.time_cursor_at), offset: Offset(stored.time_cursor_offset) };
    let cursors = Cursors { offset: Offset(stored.offset_cursor), time };
    let head = Head { floor: Offset(stored.floor), cursors, obeys_headers: stored.obeys_headers };
    Ok((head, LeaderEpoch(stored.leader_epoch)))
}

/// The value of `page`; `None` if it has no open record. Granted records get a lock of `lock_duration`.
pub(crate) fn encode_page(open: &OpenSet, page: i64, lock_duration: Duration, now: Now) -> Option<Vec<u8>> {
    let first = Offset(page * PAGE_OFFSETS);
    let runs = open.within(first..first + PAGE_OFFSETS).map(|(offsets, condition)| {
        let (state, owner, until) = match &condition.state {
            State::Ready | State::Reserved(_) | State::Early { .. } => (READY, "", now.monotonic),
            State::Granted { owner, .. } => (HELD, &**owner, now.monotonic + lock_duration),
            State::Held { owner, until, .. } => (HELD, &**owner, *until),
            State::Paused { until } => (PAUSED, "", *until),
            State::DlqPending(Cause::Rejected) => (REJECTED, "", now.monotonic),
            State::DlqPending(Cause::Exhausted) => (EXHAUSTED, "", now.monotonic),
        };
        StoredRun {
            start: offsets.start - first,
            end: offsets.end - first,
            delivery_count: condition.count.into(),
            state,
            owner: owner.to_owned(),
            remaining_ms: wall_time(until, now).0 - now.wall.0,
            due: if let State::Early { due, .. } = condition.state { Some(due.0) } else { None },
        }
    });
    let stored = StoredPage { runs: runs.collect(), written_at: now.wall.0 };
    (!stored.runs.is_empty()).then(|| stored.encode_to_vec())
}

/// Adds the records of `page` to `open`, which has none of that page.
pub(crate) fn decode_page(open: &mut OpenSet, page: i64, bytes: &[u8], now: Now) -> Result<(), Malformed> {
    let stored = StoredPage::decode(bytes).map_err(|_| Malformed)?;
    if !(0..i64::MAX / PAGE_OFFSETS).contains(&page) {
        return Err(Malformed);
    }
    // A clock that is behind the writer's does not make a lock longer than it was then.
    let written_at = stored.written_at.min(now.wall.0);
    let (first, mut previous_end) = (Offset(page * PAGE_OFFSETS), 0);
    for run in stored.runs {
        if !(previous_end <= run.start && run.start < run.end && run.end <= PAGE_OFFSETS) {
            return Err(Malformed);
        }
        previous_end = run.end;
        let until = monotonic_time(Timestamp(written_at.saturating_add(run.remaining_ms)), now);
        let state = match run.state {
            READY => run.due.map_or(State::Ready, |due| State::due_at(Timestamp(due), now)),
            HELD => State::Held { owner: run.owner.into(), since: now.monotonic, until },
            PAUSED => State::Paused { until },
            REJECTED => State::DlqPending(Cause::Rejected),
            EXHAUSTED => State::DlqPending(Cause::Exhausted),
            _ => return Err(Malformed),
        };
        let count = run.delivery_count.try_into().map_err(|_| Malformed)?;
        open.insert(first + run.start..first + run.end, Condition { count, state });
    }
    Ok(())
}
