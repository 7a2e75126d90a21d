//! The commands on single jobs, and the lists of waiting, delayed and completed ones. All of them block: they read the log and the
//! due index, and then take the queue's lock. Each returns `None` if the group has no queue.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ottla_base::{DueKey, Mark, Now, Offset, Timestamp};
use ottla_protocol::ErrorCode;
use ottla_protocol::job::{JobState, JobStatus};
use ottla_protocol::queue::{ListPlace, QueueReply};
use ottla_queue::{NoRoom, Queue};
use ottla_records::{batches, read_queue_headers};
use ottla_replica::{Isolation, Partition};

use super::commands::{end_offset, has_record, mark_of};
use super::leader::{LeaderQueues, isolation_of};
use super::measure::follow_log_start;
use crate::error::Failure;
use crate::partitions::is_void;

/// The entries of the due index that a list looks at besides those that it returns.
const PASSED_ENTRIES_MAX: usize = 4096;

/// The place of the first job that is listed by its due time.
const FIRST_DUE: ListPlace = ListPlace { due: Some(Timestamp(i64::MIN)), offset: Offset::ZERO };

/// A change of the job at an offset, which has this mark in the due index.
type JobChange = fn(&mut Queue, Offset, Option<Mark>, Now) -> Result<(), NoRoom>;

/// Applies `change` to the job at `offset`, and returns its status afterwards.
pub(super) fn change(
    leader: &LeaderQueues,
    group_id: &str,
    offset: Offset,
    change: JobChange,
) -> Result<Option<QueueReply>, Failure> {
    Ok(status_after(leader, group_id, offset, change)?.map(QueueReply::Job))
}

/// The status of the job at `offset`.
pub(super) fn status(leader: &LeaderQueues, group_id: &str, offset: Offset) -> Result<Option<JobStatus>, Failure> {
    status_after(leader, group_id, offset, |_, _, _, _| Ok(()))
}

/// Finds the latest job with `id`. Errors: OFFSET_NOT_AVAILABLE while the due index is behind.
pub(super) fn find(leader: &LeaderQueues, group_id: &str, id: &str) -> Result<Option<QueueReply>, Failure> {
    let Some(has_index) = leader.with_queue(group_id, |queue, _| queue.delayed_from().is_some()) else {
        return Ok(None);
    };
    let end = end_offset(leader)?;
    let (offset, searched_to) = if has_index { leader.partition.last_with_id(id.as_bytes())? } else { (None, end) };
    if searched_to < end {
        return Err(ErrorCode::OffsetNotAvailable.into());
    }
    let Some(offset) = offset else {
        // A dead job outlasts its record.
        return Ok(leader.with_queue(group_id, |queue, now| {
            let job = queue.find_dead(id.as_bytes()).map(|dead| (queue.job(dead.offset, None, now), dead.died_at));
            QueueReply::Found { job, searched_to }
        }));
    };

    // The index only has a hash of the id.
    let mut timestamp = None;
    let (bytes, _) = leader.partition.read_batches(offset..offset + 1, 0, Isolation::ReadUncommitted)?;
    for batch in batches(bytes).flatten() {
        let _ = read_queue_headers(&batch, |headers| {
            if (headers.offset, headers.id) == (offset, Some(id.as_bytes())) {
                timestamp = Some(headers.timestamp);
            }
        });
    }
    Ok(status(leader, group_id, offset)?.map(|job| QueueReply::Found { job: Some(job).zip(timestamp), searched_to }))
}

fn status_after(
    leader: &LeaderQueues,
    group_id: &str,
    offset: Offset,
    change: JobChange,
) -> Result<Option<JobStatus>, Failure> {
    let partition = &*leader.partition;
    let end = end_offset(leader)?;
    follow_log_start(leader, group_id);
    let facts = leader.with_queue(group_id, |queue, _| (isolation_of(queue.policy()), queue.delayed_from()));
    let Some((isolation, delayed_from)) = facts else { return Ok(None) };
    if let Some(state) = state_of_no_job(partition, offset, Offset::ZERO..end, isolation)? {
        return Ok(Some(JobStatus::new(offset, state, Some(0))));
    }
    let mark = if delayed_from.is_some() { mark_of(partition, offset)? } else { None };
    let changed = leader
        .with_queue(group_id, |queue, now| change(queue, offset, mark, now).map(|()| queue.job(offset, mark, now)));
    changed.transpose().map_err(|error| Failure::new(ErrorCode::PolicyViolation, error))
}

/// Lists the waiting jobs: by offset those that are open or unread, and then those that only the due index knows.
pub(super) fn list_waiting(
    leader: &LeaderQueues,
    group_id: &str,
    from: Option<ListPlace>,
    count: usize,
) -> Result<Option<QueueReply>, Failure> {
    follow_log_start(leader, group_id);
    match from {
        Some(from @ ListPlace { due: Some(_), .. }) => list_by_due_time(leader, group_id, from, count, true),
        _ => list_by_offset(leader, group_id, from.map_or(Offset::ZERO, |from| from.offset.max(Offset::ZERO)), count),
    }
}

/// Lists the delayed jobs, the soonest first.
pub(super) fn list_delayed(
    leader: &LeaderQueues,
    group_id: &str,
    from: Option<ListPlace>,
    count: usize,
) -> Result<Option<QueueReply>, Failure> {
    let first = ListPlace { due: Some(Timestamp(leader.now().wall.0.saturating_add(1))), offset: Offset::ZERO };
    list_by_due_time(leader, group_id, from.map_or(first, |from| from.max(first)), count, false)
}

/// Lists the jobs that the queue remembers as completed, from the highest offset.
pub(super) fn list_completed(
    leader: &LeaderQueues,
    group_id: &str,
    from: Option<ListPlace>,
    count: usize,
) -> Result<Option<QueueReply>, Failure> {
    let mirrored = |offset: Offset| Offset(i64::MAX - 1 - offset.0.clamp(0, i64::MAX - 1));
    let place = |offset| ListPlace { due: None, offset: mirrored(offset) };

    follow_log_start(leader, group_id);
    let facts =
        leader.with_queue(group_id, |queue, _| (queue.remembered_offsets(), queue.cursors(), queue.delayed_from()));
    let Some((remembered, cursors, delayed_from)) = facts else { return Ok(None) };
    let end = from.map_or(remembered.end, |from| remembered.end.min(mirrored(from.offset) + 1));
    let span = count + PASSED_ENTRIES_MAX;
    let start = remembered.start.max(end + -(span as i64));

    let ahead = delayed_from.map(|_| leader.partition.look_ahead(start, span + 1, cursors.time, 0)).transpose()?;
    if ahead.as_ref().is_some_and(|ahead| ahead.marks_end < end) {
        return Err(ErrorCode::OffsetNotAvailable.into());
    }
    let marks = BTreeMap::from_iter(ahead.into_iter().flat_map(|ahead| ahead.marks));

    let rest = (remembered.start < start).then(|| place(start + -1));
    Ok(leader.with_queue(group_id, |queue, now| {
        let jobs = (start.0..end.0).rev().map(Offset).map(|offset| queue.job(offset, marks.get(&offset).copied(), now));
        let completed = jobs.filter(|job| job.state == JobState::Completed);
        page(completed.map(|job| (place(job.offset), job)), count, rest)
    }))
}

/// The state of an offset that is no job of any queue. The log's offsets are `written`.
fn state_of_no_job(
    partition: &Partition,
    offset: Offset,
    written: Range<Offset>,
    isolation: Isolation,
) -> Result<Option<JobState>, Failure> {
    if !written.contains(&offset) {
        return Ok(Some(JobState::Missing));
    }
    if offset < partition.log_start_offset() {
        return Ok(None);
    }
    // The outcome of an open transaction is not known yet.
    let isolation = if offset < partition.visible_end(isolation) { isolation } else { Isolation::ReadUncommitted };
    let (bytes, aborted) = partition.read_batches(offset..offset + 1, 0, isolation)?;
    let batch = batches(bytes).next().ok_or(ErrorCode::OffsetNotAvailable)?.map_err(|_| ErrorCode::CorruptMessage)?;
    if batch.header().attributes.is_control() || !has_record(partition, offset)? {
        return Ok(Some(JobState::Missing));
    }
    Ok(is_void(batch.header(), &aborted).then_some(JobState::Skipped))
}

fn list_by_offset(
    leader: &LeaderQueues,
    group_id: &str,
    from: Offset,
    count: usize,
) -> Result<Option<QueueReply>, Failure> {
    let facts = leader.with_queue(group_id, |queue, _| {
        (queue.cursors(), *queue.policy(), queue.delayed_from(), queue.lanes().map(|(_, lane)| lane.from).min())
    });
    let Some((cursors, policy, delayed_from, lanes_from)) = facts else { return Ok(None) };
    let unread = from.max(lanes_from.unwrap_or(cursors.offset))..leader.partition.visible_end(isolation_of(&policy));
    let look_ahead = |_| leader.partition.look_ahead(unread.start, count + PASSED_ENTRIES_MAX, cursors.time, 0);
    let ahead = delayed_from.map(look_ahead).transpose()?;
    let known_end = ahead.as_ref().map_or(unread.end, |ahead| ahead.marks_end.min(unread.end));
    if known_end <= unread.start && !unread.is_empty() {
        return Err(ErrorCode::OffsetNotAvailable.into());
    }
    let marks = ahead.map(|ahead| ahead.marks).unwrap_or_default();
    let mark_at = |offset| marks.binary_search_by_key(&offset, |(offset, _)| *offset).ok().map(|index| marks[index].1);
    let place = |offset| ListPlace { due: None, offset };
    let rest = if known_end < unread.end { Some(place(known_end)) } else { delayed_from.map(|_| FIRST_DUE) };
    Ok(leader.with_queue(group_id, |queue, now| {
        let cursor = queue.cursors().offset;
        let open =
            queue.open_waiting(from).take(count + 1).filter(|offset| *offset < known_end || known_end == unread.end);
        let prioritized = marks.iter().filter(|(offset, mark)| *offset < cursor && matches!(mark, Mark::Priority(_)));
        let passed = BTreeSet::from_iter(open.chain(prioritized.map(|(offset, _)| *offset)));
        let offsets = passed.into_iter().chain((unread.start.max(cursor).0..known_end.0).map(Offset));
        let jobs = offsets.map(|offset| (place(offset), queue.job(offset, mark_at(offset), now)));
        page(jobs.filter(|(_, job)| job.state == JobState::Waiting), count, rest)
    }))
}

/// Lists jobs that the time cursor has not passed: those that are due if `wants_due`, and otherwise the delayed ones.
fn list_by_due_time(
    leader: &LeaderQueues,
    group_id: &str,
    from: ListPlace,
    count: usize,
    wants_due: bool,
) -> Result<Option<QueueReply>, Failure> {
    let facts = leader.with_queue(group_id, |queue, _| (queue.cursors(), queue.delayed_from()));
    let Some((cursors, delayed_from)) = facts else { return Ok(None) };
    let at = from.due.unwrap_or(DueKey::MIN.at);
    let after = cursors.time.max(DueKey { at, offset: Offset(from.offset.0.saturating_sub(1)) });
    let keys_max = count + PASSED_ENTRIES_MAX;
    let ahead =
        delayed_from.map(|_| leader.partition.look_ahead(cursors.offset, 0, after, keys_max + 1)).transpose()?;
    let mut keys = ahead.map(|ahead| ahead.due).unwrap_or_default();
    Ok(leader.with_queue(group_id, |queue, now| {
        keys.retain(|key| (key.at <= now.wall) == wants_due);
        let place = |key: &DueKey| ListPlace { due: Some(key.at), offset: key.offset };
        let listed = keys.iter().take(keys_max).filter(|key| !wants_due || queue.awaits_time_cursor(**key));
        let jobs = listed.map(|key| (place(key), queue.job(key.offset, Some(Mark::Due(key.at)), now)));
        let jobs = jobs.filter(|(_, job)| wants_due || matches!(job.state, JobState::Delayed { .. }));
        page(jobs, count, keys.get(keys_max).map(place))
    }))
}

/// The first `count` of `jobs`. The list goes on at `rest` after all of them.
fn page(jobs: impl Iterator<Item = (ListPlace, JobStatus)>, count: usize, rest: Option<ListPlace>) -> QueueReply {
    let mut jobs = jobs.map(|(place, job)| (place, JobStatus::new(job.offset, job.state, job.attempts)));
    let listed = jobs.by_ref().take(count).collect();
    QueueReply::Jobs { jobs: listed, next: jobs.next().map(|(place, _)| place).or(rest) }
}
