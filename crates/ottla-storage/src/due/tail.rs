//! [`Tail`]: the newest part of a due index, which is only in memory, and the indexing of batches.

use std::collections::BTreeSet;

use ottla_base::{DueKey, LeaderEpoch, Mark, Offset};
use ottla_records::{Batch, QueueHeaders, read_queue_headers};
use siphasher::sip128::SipHasher13;

use super::entry::{Marked, Sighting};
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

    /// Adds the records of `batch` that lie behind the tail's end.
    pub(super) fn add(&mut self, batch: &Batch, ids: &mut UniqueIds, unique_window_ms: i64) {
        let header = batch.header();
        let mut unseen = self.span.end..header.next_offset();
        // Only a log from elsewhere can have a malformed record with a right CRC. It and the rest of its batch count as without headers.
        let _ = read_queue_headers(batch, |headers| {
            if unseen.contains(&headers.offset) {
                unseen.start = headers.offset + 1;
                self.add_record(headers, ids, unique_window_ms);
            }
        });
        self.span.end = header.next_offset();
        self.span.leader_epoch = header.leader_epoch;
        self.span.log_bytes += batch.size_in_bytes() as u64;
    }

    fn add_record(&mut self, headers: QueueHeaders<'_>, ids: &mut UniqueIds, unique_window_ms: i64) {
        let QueueHeaders { offset, timestamp, due, unique_id, only_group, .. } = headers;
        self.sighting_count += usize::from(unique_id.is_some());
        let is_duplicate = unique_id.is_some_and(|id| {
            let id_hash = SipHasher13::new().hash(id).as_u64();
            ids.is_repeat(Sighting { offset, timestamp, id_hash }, unique_window_ms)
        });
        let mark = match (only_group, due) {
            _ if is_duplicate => Mark::Duplicate,
            (Some(group_id), _) => Mark::OnlyFor(Mark::group_hash(group_id)),
            (None, Some(at)) => {
                self.due.insert(DueKey { at, offset });
                Mark::Due(at)
            }
            (None, None) => return,
        };
        self.marks.push((offset, mark));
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
