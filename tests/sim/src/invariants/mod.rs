//! The properties that must hold in every run: one file for each, with its source. The history checker adds more.
//!
//! | property | file | checked |
//! |---|---|---|
//! | offsets are ordered and without gaps, and record bytes are intact | [`offsets`] | each Fetch, each drain |
//! | high watermark and log start never decrease within a leader epoch | [`watermarks`] | each Fetch, each ListOffsets |
//! | each leader epoch has one leader, which is in sync | [`leaders`] | at the end |
//! | leader epochs never decrease along a log | [`epochs`] | each Fetch, each drain |
//! | acknowledged records and records that were read are in the log | [`promised_records`] | at the end |
//! | replicas are equal on disk below the high watermark, and so are their leader epochs | [`history::replicas`] | at the end |
//! | the log start is where DeleteRecords has put it | [`deletions`] | each drain |
//! | no automatic step destroys the last copy of a record | `storage/survival.rs` | after storage faults |
//! | a producer id is assigned once | [`producer_ids`] | each InitProducerId |
//!
//! [`crate::client`]'s `Admin` checks that the data of a deleted topic do not come back, and the producers check that a promised sequence
//! is never broken.

pub(crate) mod deletions;
pub(crate) mod epochs;
pub(crate) mod leaders;
pub(crate) mod offsets;
pub(crate) mod producer_ids;
pub(crate) mod promised_records;
pub(crate) mod watermarks;

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use history::Value;
use ottla_base::ProducerId;
use ottla_protocol::ErrorCode;
use parking_lot::Mutex;

use crate::client::messages::Position;
use crate::client::{BatchView, View};
use crate::journal::{Journal, PartitionId};
use crate::options::Promise;
use deletions::Deletion;
use producer_ids::ProducerIds;
use watermarks::Ends;

/// Contents of a partition that was read from the first offset to the last.
#[derive(Clone, Debug)]
pub struct PartitionContents {
    /// The log start offset.
    pub log_start_offset: i64,
    /// The high watermark.
    pub high_watermark: i64,
    /// All records with their offsets.
    pub records: Vec<(i64, Value)>,
    /// The same records in their batches.
    pub batches: Vec<BatchView>,
}

/// Checks every response when it arrives. Clones share their state.
#[derive(Clone)]
pub(crate) struct Monitor {
    journal: Journal,
    seen: Arc<Mutex<Observations>>,
}

#[derive(Default)]
struct Observations {
    /// The highest offsets of each partition in the whole run.
    ends: BTreeMap<PartitionId, Ends>,
    /// The newest leader epoch of each partition, and its highest offsets.
    ends_of_epoch: BTreeMap<PartitionId, (i32, Ends)>,
    producer_ids: ProducerIds,
    deletions: BTreeMap<PartitionId, Deletion>,
}

/// The known offsets at the time of a request. Its response must not show lower ones.
pub(crate) struct KnownOffsets {
    ends: BTreeMap<PartitionId, Ends>,
    ends_of_epoch: BTreeMap<PartitionId, (i32, Ends)>,
}

impl KnownOffsets {
    /// The newest leader epoch in which a client has read `partition`.
    pub(crate) fn leader_epoch(&self, partition: PartitionId) -> Option<i32> {
        self.ends_of_epoch.get(&partition).map(|(epoch, _)| *epoch)
    }
}

impl Monitor {
    pub(crate) fn new(journal: Journal) -> Monitor {
        Monitor { journal, seen: Arc::default() }
    }

    /// Returns what is known now. To be called just before a request is sent.
    pub(crate) fn known_offsets(&self) -> KnownOffsets {
        let seen = self.seen.lock();
        KnownOffsets { ends: seen.ends.clone(), ends_of_epoch: seen.ends_of_epoch.clone() }
    }

    /// Checks the response to a Fetch from `from` that has no error.
    pub(crate) fn check_fetch(&self, partition: PartitionId, from: Position, view: &View, before: &KnownOffsets) {
        let ends = Ends::of(view);
        let found = offsets::check_view(from.offset, view).and_then(|()| epochs::check(&view.batches));
        let known = before.ends_of_epoch.get(&partition).filter(|(epoch, _)| *epoch == from.leader_epoch);
        let found = found.and_then(|()| known.map_or(Ok(()), |(_, known)| watermarks::check(*known, ends)));
        if let Err(what) = offsets::check_no_gap(from.offset, view) {
            self.journal.sign_of_loss(partition, format_args!("{partition}, read at {from:?}: {what}"));
        }
        if let Err(what) = found {
            self.journal.violation(format_args!("{partition}, read at {from:?}: {what}"));
        }
        let mut seen = self.seen.lock();
        let known = seen.ends.entry(partition).or_insert(ends);
        *known = known.latest(ends);
        let (epoch, known) = seen.ends_of_epoch.entry(partition).or_insert((from.leader_epoch, ends));
        match from.leader_epoch.cmp(epoch) {
            Ordering::Less => {}
            Ordering::Equal => *known = known.latest(ends),
            Ordering::Greater => (*epoch, *known) = (from.leader_epoch, ends),
        }
    }

    /// Judges an error of a Fetch that no retry repairs, and that no deletion explains.
    pub(crate) fn on_fetch_error(&self, partition: PartitionId, offset: Option<i64>, error: ErrorCode) {
        let what = format!("{partition}, read at {offset:?}: {error}");
        if error == ErrorCode::OffsetOutOfRange {
            return self.journal.sign_of_loss(partition, format_args!("{what}"));
        }
        self.journal.violation(format_args!("{what}"));
    }

    /// Checks the end of `partition` that ListOffsets returned for `read_uncommitted`. Unlike that of a Fetch, this end never decreases
    /// (KIP-207), unless a power cut may have shortened the log.
    pub(crate) fn check_end_offset(&self, partition: PartitionId, offset: i64, before: &KnownOffsets) {
        let is_comparable = self.journal.promise(partition) != Promise::Cached || self.journal.power_cut_count() == 0;
        let known = before.ends.get(&partition).map(|ends| ends.high_watermark).filter(|_| is_comparable);
        if let Some(known) = known.filter(|known| offset < *known) {
            self.journal
                .sign_of_loss(partition, format_args!("{partition} ends at {offset}, though it did at {known}"));
        }
    }

    /// The highest high watermark that any client has seen.
    pub(crate) fn high_watermark(&self, partition: PartitionId) -> Option<i64> {
        self.seen.lock().ends.get(&partition).map(|ends| ends.high_watermark)
    }

    /// Has `note` record a step of a DeleteRecords.
    pub(crate) fn with_deletion(&self, partition: PartitionId, note: impl FnOnce(&mut Deletion)) {
        note(self.seen.lock().deletions.entry(partition).or_default());
    }

    /// The highest offset that a DeleteRecords has named; 0 without one.
    pub(crate) fn requested_log_start(&self, partition: PartitionId) -> i64 {
        self.seen.lock().deletions.get(&partition).map_or(0, |deletion| deletion.requested)
    }

    /// Checks the log start of `partition` after the last DeleteRecords.
    pub(crate) fn check_log_start(&self, partition: PartitionId, offset: i64) {
        if let Some(Err(what)) = self.seen.lock().deletions.get(&partition).map(|deletion| deletion.check(offset)) {
            self.journal.violation(format_args!("{partition}: {what}"));
        }
    }

    /// Checks a newly assigned producer id.
    pub(crate) fn check_producer_id(&self, id: ProducerId) {
        if let Err(what) = self.seen.lock().producer_ids.check(id) {
            self.journal.violation(format_args!("{what}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of violations after reads of an empty partition, each in a leader epoch and with a high watermark.
    fn violations(reads: &[(i32, i64)]) -> usize {
        let journal = Journal::new(&[], false);
        let monitor = Monitor::new(journal.clone());
        for (leader_epoch, high_watermark) in reads.iter().copied() {
            let view = View {
                error: ErrorCode::None,
                log_start_offset: 0,
                last_stable_offset: high_watermark,
                high_watermark,
                batches: Vec::new(),
                aborted: Vec::new(),
                damage: None,
            };
            let from = Position { offset: 0, leader_epoch };
            monitor.check_fetch(PartitionId { topic: 0, partition: 0 }, from, &view, &monitor.known_offsets());
        }
        journal.with_log(|log| log.violations.len())
    }

    #[test]
    fn a_loss_excuses_only_its_own_signs_in_its_own_partition() {
        let journal = Journal::new(&[], false);
        let monitor = Monitor::new(journal.clone());
        let [lossy, intact] = [0, 1].map(|partition| PartitionId { topic: 0, partition });
        journal.allow_loss(lossy);

        monitor.on_fetch_error(lossy, Some(5), ErrorCode::OffsetOutOfRange);
        assert_eq!(journal.with_log(|log| log.violations.len()), 0);

        monitor.on_fetch_error(intact, Some(5), ErrorCode::OffsetOutOfRange);
        monitor.on_fetch_error(lossy, Some(5), ErrorCode::UnknownServerError);
        assert_eq!(journal.with_log(|log| log.violations.len()), 2);
    }

    #[test]
    fn finds_a_high_watermark_that_goes_back_within_a_leader_epoch() {
        assert_eq!(violations(&[(1, 5), (1, 4)]), 1);
        assert_eq!(violations(&[(1, 5), (2, 4), (2, 6)]), 0);
        assert_eq!(violations(&[(1, 5), (2, 4), (2, 3)]), 1);
    }
}
