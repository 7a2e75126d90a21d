//! [`Cursor`]: a fetcher's position in one partition, with the leader epochs of the records that it has passed.

use std::collections::BTreeMap;

use ottla_records::Header;

use crate::offsets::EpochOffset;

/// The offsets that remain to be read in one partition.
#[derive(Debug)]
pub(super) struct Cursor {
    /// The next offset to read.
    pub(super) position: i64,
    /// The offset at which reading ends, exclusive.
    pub(super) end: i64,
    /// True while an event is to come for the partition.
    pub(super) is_busy: bool,
    /// The epochs, each by the first position that follows one of its records. Commits lag behind the position.
    epochs: BTreeMap<i64, Option<i32>>,
}

impl Cursor {
    pub(super) fn new(start: EpochOffset, end: i64) -> Cursor {
        let epochs = BTreeMap::from([(start.offset, start.leader_epoch)]);
        Cursor { position: start.offset, end, is_busy: false, epochs }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.position >= self.end
    }

    /// The leader epoch of the record before `position`, if it is known.
    pub(super) fn epoch_before(&self, position: i64) -> Option<i32> {
        self.epochs.range(..=position).next_back().and_then(|(_, epoch)| *epoch)
    }

    /// Notes the epoch of a batch whose records are read next.
    pub(super) fn on_batch(&mut self, header: &Header) {
        let first = header.base_offset.0.max(self.position);
        let after_first = EpochOffset::from_wire(first.saturating_add(1), header.leader_epoch.0);
        if first < header.next_offset().0 && self.epoch_before(after_first.offset) != after_first.leader_epoch {
            self.epochs.insert(after_first.offset, after_first.leader_epoch);
        }
    }

    /// Moves to `position`, and forgets the epochs behind it.
    pub(super) fn seek(&mut self, position: EpochOffset) {
        self.position = position.offset;
        self.epochs.retain(|from, _| *from < position.offset);
        self.epochs.insert(position.offset, position.leader_epoch);
    }
}
