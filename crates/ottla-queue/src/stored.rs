//! The keys and values of queues in `__queue_state`. **This file shapes bytes on disk.**
//!
//! | entry | key, big endian | value, in protobuf |
//! |---|---|---|
//! | head | 0 as u8, group id | [`StoredHead`] |
//! | page | 1 as u8, page number as i64, group id | [`StoredPage`]; an empty page has no entry |
//! | note | 2 as u8, offset as i64, group id | [`StoredNote`] |
//! | override | 3 as u8, offset as i64, group id | [`StoredOverride`] |
//! | lanes | 4 as u8, group id | [`StoredLanes`]; a queue without lanes has no entry |
//! | dead jobs | that of a page from [`FIRST_DEAD_PAGE`] on, by the offsets of their letters | see `stored_dead.rs` |
//!
//! The numbers of fields never change, and a new field must be one that the previous release can ignore.

use std::time::Duration;

use ottla_base::{DueKey, LeaderEpoch, Now, Offset, PartitionIndex, RetryOverride, Timestamp, TopicId, Uuid};
use ottla_protocol::dead::Keep;
use prost::Message;

use crate::history::{Note, Outcome};
use crate::open_set::{Cause, Condition, OpenSet, PAGE_OFFSETS, State};
use crate::queue::{Cursors, Head, Lane, Lanes, LetterLog, Override, monotonic_time, wall_time};

/// The page number from which pages hold dead jobs. No record has such an offset.
pub(crate) const FIRST_DEAD_PAGE: i64 = 1 << 54;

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
    pub(crate) part: Part,
}

/// A part of a queue's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Head,
    Lanes,
    Page(i64),
    Note(Offset),
    Override(Offset),
    Dead(Offset),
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
    /// The epoch of the leader that wrote the head. Its log had every offset below the offset cursor, and those of
    /// all overrides.
    #[prost(int32, tag = "6")]
    leader_epoch: i32,
    #[prost(int64, optional, tag = "7")]
    history_from: Option<i64>,
    #[prost(message, optional, tag = "8")]
    letter_log: Option<StoredLetterLog>,
    /// The fields of a [`Keep`].
    #[prost(uint64, optional, tag = "9")]
    keep_count: Option<u64>,
    #[prost(uint64, optional, tag = "10")]
    keep_age_ms: Option<u64>,
    #[prost(bool, tag = "11")]
    tracks_all_letters: bool,
}

#[derive(Clone, PartialEq, Message)]
struct StoredLetterLog {
    /// Empty if it is not known.
    #[prost(bytes, tag = "1")]
    topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(int64, tag = "3")]
    tracked_from: i64,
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
    /// The fields of a [`RetryOverride`].
    #[prost(uint32, optional, tag = "8")]
    attempts: Option<u32>,
    #[prost(uint32, optional, tag = "9")]
    backoff_ms: Option<u32>,
    #[prost(bool, tag = "10")]
    is_backoff_fixed: bool,
    /// The last delivery that has ended had no acknowledgement.
    #[prost(bool, tag = "11")]
    was_abandoned: bool,
    /// A ready run with a priority waits for its turn again after a load.
    #[prost(uint32, tag = "12")]
    priority: u32,
}

#[derive(Clone, PartialEq, Message)]
struct StoredLanes {
    #[prost(message, repeated, tag = "1")]
    lanes: Vec<StoredLane>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredLane {
    #[prost(uint32, tag = "1")]
    priority: u32,
    #[prost(int64, tag = "2")]
    from: i64,
    #[prost(uint64, tag = "3")]
    count: u64,
}

#[derive(Clone, PartialEq, Message)]
struct StoredNote {
    /// The index in [`OUTCOMES`].
    #[prost(uint32, tag = "1")]
    outcome: u32,
    #[prost(uint32, tag = "2")]
    attempts: u32,
    #[prost(string, optional, tag = "3")]
    text: Option<String>,
    #[prost(uint64, tag = "4")]
    sequence: u64,
    #[prost(string, optional, tag = "5")]
    progress: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
struct StoredOverride {
    #[prost(bool, tag = "1")]
    is_cancelled: bool,
    #[prost(int64, optional, tag = "2")]
    due: Option<i64>,
    #[prost(bool, tag = "3")]
    has_priority: bool,
}

const OUTCOMES: [Option<Outcome>; 4] = [None, Some(Outcome::Completed), Some(Outcome::Dead), Some(Outcome::Cancelled)];

const READY: u32 = 0;
const HELD: u32 = 1;
const PAUSED: u32 = 2;
const REJECTED: u32 = 3;
const EXHAUSTED: u32 = 4;

impl<'a> Key<'a> {
    pub(crate) fn encode(self) -> Vec<u8> {
        let (kind, number) = match self.part {
            Part::Head => return [&[0], self.group_id.as_bytes()].concat(),
            Part::Lanes => return [&[4], self.group_id.as_bytes()].concat(),
            Part::Page(page) => (1, page),
            Part::Note(offset) => (2, offset.0),
            Part::Override(offset) => (3, offset.0),
            Part::Dead(first_letter) => (1, FIRST_DEAD_PAGE + first_letter.0 / PAGE_OFFSETS),
        };
        [&[kind], &number.to_be_bytes()[..], self.group_id.as_bytes()].concat()
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Key<'a>, Malformed> {
        let (kind, rest) = bytes.split_first().ok_or(Malformed)?;
        let numbered = rest.split_first_chunk().map(|(number, rest)| (i64::from_be_bytes(*number), rest));
        let (part, group_id) = match (kind, numbered) {
            (0, _) => (Part::Head, rest),
            (1, Some((page @ FIRST_DEAD_PAGE.., rest))) => {
                (Part::Dead(Offset((page - FIRST_DEAD_PAGE).checked_mul(PAGE_OFFSETS).ok_or(Malformed)?)), rest)
            }
            (1, Some((page, rest))) => (Part::Page(page), rest),
            (2, Some((offset, rest))) => (Part::Note(Offset(offset)), rest),
            (3, Some((offset, rest))) => (Part::Override(Offset(offset)), rest),
            (4, _) => (Part::Lanes, rest),
            _ => return Err(Malformed),
        };
        Ok(Key { group_id: str::from_utf8(group_id).map_err(|_| Malformed)?, part })
    }
}

/// The key that the state of a partition has if the group has a queue in it.
pub fn head_key(group_id: &str) -> Vec<u8> {
    Key { group_id, part: Part::Head }.encode()
}

/// The offset that the partition had reached, as far as this one entry proves it.
pub fn reached_offset(key: &[u8], value: &[u8]) -> Option<Offset> {
    match Key::decode(key).ok()?.part {
        Part::Head => Some(decode_head(value).ok()?.0.cursors.offset),
        Part::Note(offset) | Part::Override(offset) => offset.0.checked_add(1).map(Offset),
        Part::Lanes | Part::Page(_) | Part::Dead(_) => None,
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
        history_from: head.history_from.map(|offset| offset.0),
        letter_log: head.letter_log.map(|log| StoredLetterLog {
            topic_id: log.topic_id.map(|id| id.0.0.to_vec()).unwrap_or_default(),
            partition: log.partition.0,
            tracked_from: log.tracked_from.0,
        }),
        keep_count: head.keep.count,
        keep_age_ms: head.keep.age_ms,
        tracks_all_letters: head.tracks_all_letters,
    };
    stored.encode_to_vec()
}

pub(crate) fn decode_head(bytes: &[u8]) -> Result<(Head, LeaderEpoch), Malformed> {
    let stored = StoredHead::decode(bytes).map_err(|_| Malformed)?;
    let time = DueKey { at: Timestamp(stored.time_cursor_at), offset: Offset(stored.time_cursor_offset) };
    let head = Head {
        floor: Offset(stored.floor),
        cursors: Cursors { offset: Offset(stored.offset_cursor), time },
        obeys_headers: stored.obeys_headers,
        history_from: stored.history_from.map(Offset),
        letter_log: stored.letter_log.map(|log| LetterLog {
            topic_id: log.topic_id.try_into().ok().map(|id| TopicId(Uuid(id))),
            partition: PartitionIndex(log.partition),
            tracked_from: Offset(log.tracked_from),
        }),
        tracks_all_letters: stored.tracks_all_letters,
        keep: Keep { count: stored.keep_count, age_ms: stored.keep_age_ms },
    };
    Ok((head, LeaderEpoch(stored.leader_epoch)))
}

/// `None` if there are no lanes.
pub(crate) fn encode_lanes(lanes: &Lanes) -> Option<Vec<u8>> {
    let stored = |(priority, lane): (&u8, &Lane)| StoredLane {
        priority: (*priority).into(),
        from: lane.from.0,
        count: lane.count,
    };
    (!lanes.is_empty()).then(|| StoredLanes { lanes: lanes.iter().map(stored).collect() }.encode_to_vec())
}

pub(crate) fn decode_lanes(bytes: &[u8]) -> Result<Lanes, Malformed> {
    let mut lanes = Lanes::new();
    for StoredLane { priority, from, count } in StoredLanes::decode(bytes).map_err(|_| Malformed)?.lanes {
        lanes.insert(priority.try_into().map_err(|_| Malformed)?, Lane { from: Offset(from), count });
    }
    Ok(lanes)
}

pub(crate) fn encode_note(note: &Note) -> Vec<u8> {
    let outcome = OUTCOMES.iter().position(|it| *it == note.outcome).expect("every outcome is listed") as u32;
    let (text, progress) = (note.text.clone(), note.progress.clone());
    StoredNote { outcome, attempts: note.attempts.into(), text, sequence: note.sequence, progress }.encode_to_vec()
}

pub(crate) fn decode_note(bytes: &[u8]) -> Result<Note, Malformed> {
    let StoredNote { outcome, attempts, text, sequence, progress } =
        StoredNote::decode(bytes).map_err(|_| Malformed)?;
    let outcome = *OUTCOMES.get(outcome as usize).ok_or(Malformed)?;
    Ok(Note { outcome, attempts: attempts.try_into().map_err(|_| Malformed)?, text, progress, sequence })
}

pub(crate) fn encode_override(it: &Override) -> Vec<u8> {
    let Override { is_cancelled, due, has_priority } = *it;
    StoredOverride { is_cancelled, due: due.map(|due| due.0), has_priority }.encode_to_vec()
}

pub(crate) fn decode_override(bytes: &[u8]) -> Result<Override, Malformed> {
    let StoredOverride { is_cancelled, due, has_priority } = StoredOverride::decode(bytes).map_err(|_| Malformed)?;
    Ok(Override { is_cancelled, due: due.map(Timestamp), has_priority })
}

/// The value of `page`; `None` if it has no open record. Granted records get a lock of `lock_duration`.
pub(crate) fn encode_page(open: &OpenSet, page: i64, lock_duration: Duration, now: Now) -> Option<Vec<u8>> {
    let first = Offset(page * PAGE_OFFSETS);
    let runs = open.within(first..first + PAGE_OFFSETS).map(|(offsets, condition)| {
        let (state, owner, until) = match &condition.state {
            State::Blocked | State::Outranked | State::Ready | State::Reserved(_) | State::Early { .. } => {
                (READY, "", now.monotonic)
            }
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
            attempts: condition.retry.attempts.map(u32::from),
            backoff_ms: condition.retry.backoff_ms,
            is_backoff_fixed: condition.retry.is_fixed,
            was_abandoned: condition.was_abandoned,
            priority: condition.retry.priority.into(),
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
            READY if run.priority > 0 => State::Outranked,
            READY => run.due.map_or(State::Ready, |due| State::due_at(Timestamp(due), now)),
            HELD => State::Held { owner: run.owner.into(), since: now.monotonic, until },
            PAUSED => State::Paused { until },
            REJECTED => State::DlqPending(Cause::Rejected),
            EXHAUSTED => State::DlqPending(Cause::Exhausted),
            _ => return Err(Malformed),
        };
        let count = run.delivery_count.try_into().map_err(|_| Malformed)?;
        let attempts = run.attempts.map(u16::try_from).transpose().map_err(|_| Malformed)?;
        let priority = run.priority.try_into().map_err(|_| Malformed)?;
        let retry = RetryOverride { attempts, backoff_ms: run.backoff_ms, is_fixed: run.is_backoff_fixed, priority };
        open.insert(
            first + run.start..first + run.end,
            Condition { count, state, retry, was_abandoned: run.was_abandoned },
        );
    }
    Ok(())
}
