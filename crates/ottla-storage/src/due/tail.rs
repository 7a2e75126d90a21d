//! [`Tail`]: the newest part of a due index, which is only in memory, and the indexing of batches.

use std::collections::BTreeSet;

use ottla_base::{DueKey, LeaderEpoch, Mark, Offset, Timestamp};
use ottla_records::{Batch, QueueHeaders, read_queue_headers};
use siphasher::sip128::SipHasher13;

use super::entry::{Marked, Sighting};
use super::keys;
use super::limits::{TAIL_ENTRIES, TAIL_LOG_BYTES};
use super::run::Span;
use super::unique::UniqueIds;

#[derive(Debug)]
pub(super) struct Tail {
    pub(super) span: Span,
    pub(super) marks: Vec<Marked>,
    pub(super) due: BTreeSet<DueKey>,
    sighting_count: usize,
    /// The number of times that the disk was too full for this tail's run.
    postponements: usize,
}

/// A record with queue headers.
pub(super) struct Job {
    offset: Offset,
    /// Its mark, unless it is a duplicate.
    mark: Option<Mark>,
    sighting: Option<Sighting>,
    /// The key of its id.
    pub(super) id: Option<Timestamp>,
    pub(super) id_unused_from: Option<Offset>,
    /// True if an earlier batch has used its id from `id_unused_from` on.
    pub(super) is_id_taken: bool,
}

impl Job {
    fn new(headers: QueueHeaders<'_>) -> Job {
        let QueueHeaders { offset, timestamp, due, unique_id, only_group, retry, id, id_unused_from, .. } = headers;
        let mark = match (only_group, due) {
            (Some(group_id), _) => Some(Mark::OnlyFor(Mark::group_hash(group_id))),
            (None, Some(at)) => Some(Mark::Due(at)),
            (None, None) => (retry.priority > 0).then_some(Mark::Priority(retry.priority)),
        };
        let sighting =
            unique_id.map(|id| Sighting { offset, timestamp, id_hash: SipHasher13::new().hash(id).as_u64() });
        Job { offset, mark, sighting, id: id.map(keys::of_id), id_unused_from, is_id_taken: false }
    }
}

impl Tail {
    /// An empty tail at `offset`, behind a record of `leader_epoch`.
    pub(super) fn new(offset: Offset, leader_epoch: LeaderEpoch) -> Tail {
        let span = Span { start: offset, end: offset, leader_epoch, log_bytes: 0, ids_from: offset };
        Tail { span, marks: Vec::new(), due: BTreeSet::new(), sighting_count: 0, postponements: 0 }
    }

    pub(super) fn entry_count(&self) -> usize {
        self.marks.len() + self.due.len() + self.sighting_count
    }

    /// True if the tail should become a run.
    pub(super) fn is_full(&self) -> bool {
        let times = self.postponements + 1;
        self.entry_count() >= times * TAIL_ENTRIES || self.span.log_bytes >= (times * TAIL_LOG_BYTES) as u64
    }

    /// Lets the tail grow further before it counts as full again.
    pub(super) fn postpone(&mut self) {
        while self.is_full() {
            self.postponements += 1;
        }
    }

    /// Makes a postponed tail count as full again.
    pub(super) fn retry_run(&mut self) {
        self.postponements = 0;
    }

    /// The records of `batch` that have queue headers and lie behind the tail's end.
    pub(super) fn read_jobs(&self, batch: &Batch) -> Vec<Job> {
        let mut unseen = self.span.end..batch.header().next_offset();
        let mut jobs = Vec::new();
        // Only a log from elsewhere can have a malformed record with a right CRC. It and the rest of its batch count as without headers.
        let _ = read_queue_headers(batch, |headers| {
            if unseen.contains(&headers.offset) {
                unseen.start = headers.offset + 1;
                jobs.push(Job::new(headers));
            }
        });
        jobs
    }

    /// Adds `batch`, which has these `jobs`.
    pub(super) fn add(&mut self, batch: &Batch, jobs: Vec<Job>, ids: &mut UniqueIds, unique_window_ms: i64) {
        for job in jobs {
            self.add_job(job, ids, unique_window_ms);
        }
        self.span.end = batch.header().next_offset();
        self.span.leader_epoch = batch.header().leader_epoch;
        self.span.log_bytes += batch.size_in_bytes() as u64;
    }

    fn add_job(&mut self, job: Job, ids: &mut UniqueIds, unique_window_ms: i64) {
        let Job { offset, mark, sighting, id, id_unused_from, is_id_taken } = job;
        self.sighting_count += usize::from(sighting.is_some());
        let is_repeat = sighting.is_some_and(|sighting| ids.is_repeat(sighting, unique_window_ms));
        let is_taken_in_batch = id.zip(id_unused_from).is_some_and(|(at, from)| {
            self.due.range(DueKey { at, offset: from }..).next().is_some_and(|key| key.at == at)
        });
        if is_repeat || is_id_taken || is_taken_in_batch {
            return self.marks.push((offset, Mark::Duplicate));
        }

        let of_mark = match mark {
            Some(Mark::Due(at)) => Some(at),
            Some(Mark::Priority(priority)) => Some(keys::of_priority(priority)),
            _ => None,
        };
        self.due.extend(of_mark.into_iter().chain(id).map(|at| DueKey { at, offset }));
        self.marks.extend(mark.map(|mark| (offset, mark)));
    }

    /// Removes the entries below `offset`, which is at most the tail's end.
    pub(super) fn trim_to(&mut self, offset: Offset) {
        if offset == self.span.end {
            *self = Tail::new(offset, self.span.leader_epoch);
        } else if offset > self.span.start {
            self.span.start = offset;
            self.marks.retain(|(marked, _)| *marked >= offset);
            self.due.retain(|key| key.offset >= offset);
        }
    }
}
