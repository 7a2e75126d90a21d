//! [`VoidTails`]: the transaction markers and aborted records with which logs were seen to end.
//!
//! A consumer that commits each record stays before them. Once retention has deleted them, the log no longer tells that
//! the group has lost nothing. Remembering them also saves each measurement a walk over them.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_base::Offset;
use ottla_coordinator::PartitionId;
use parking_lot::Mutex;

/// The last such run of offsets in each partition.
#[derive(Default)]
pub(super) struct VoidTails(Mutex<BTreeMap<PartitionId, Range<Offset>>>);

impl VoidTails {
    /// The first offset from `offset` on that may have a record.
    pub(super) fn skip(&self, id: PartitionId, offset: Offset) -> Offset {
        self.0.lock().get(&id).filter(|tail| tail.contains(&offset)).map_or(offset, |tail| tail.end)
    }

    /// Notes that `offsets`, which end at the high watermark, have no record.
    pub(super) fn add(&self, id: PartitionId, offsets: Range<Offset>) {
        if offsets.is_empty() {
            return;
        }
        let mut tails = self.0.lock();
        let adjacent = tails.get(&id).filter(|tail| offsets.start <= tail.end);
        let start = adjacent.map_or(offsets.start, |tail| tail.start.min(offsets.start));
        tails.insert(id, start..offsets.end);
    }

    /// Forgets the partitions for which `is_valid`, which also gets the end of the run, is false.
    pub(super) fn retain(&self, is_valid: impl Fn(PartitionId, Offset) -> bool) {
        self.0.lock().retain(|id, tail| is_valid(*id, tail.end));
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{PartitionIndex, TopicId, Uuid};

    use super::*;

    #[test]
    fn runs_are_joined_unless_a_record_may_be_between_them() {
        let id = (TopicId(Uuid([1; 16])), PartitionIndex(0));
        let tails = VoidTails::default();
        let skipped = || [1, 2, 7, 9].map(|offset| tails.skip(id, Offset(offset)).0);
        tails.add(id, Offset(2)..Offset(5));
        tails.add(id, Offset(5)..Offset(8));
        tails.add(id, Offset(50)..Offset(8));
        assert_eq!(skipped(), [1, 8, 8, 9]);
        tails.add(id, Offset(9)..Offset(12));
        assert_eq!(skipped(), [1, 2, 7, 12]);
    }
}
