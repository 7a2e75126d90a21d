//! [`LeaderEpochs`]: the start offset of each leader epoch (KIP-101), and the file `leader-epoch-checkpoint`.
//!
//! Source: Kafka `LeaderEpochFileCache`, `LeaderEpochCheckpointFile`. The file has the format of `checkpoint_file.rs`, with a line
//! `epoch start-offset` for each epoch, ascending in both.
//!
//! Every batch carries its leader's epoch, so entries that are missing at the end of the file are rebuilt from the batches' headers. The
//! file is written before the producer snapshot of the same offset, and recovery replays the headers from that offset on.

use std::fmt;
use std::ops::Range;

use ottla_base::{LeaderEpoch, Offset};

use crate::formats::checkpoint_file::{MalformedCheckpoint, decode_lines, encode_lines};

/// The leader epochs of one log, oldest first. Epochs and start offsets both ascend strictly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeaderEpochs {
    entries: Vec<EpochStart>,
}

/// An epoch and the offset of the first record that its leader appended, or would have appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EpochStart {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) start_offset: Offset,
}

impl LeaderEpochs {
    /// The newest epoch.
    pub(crate) fn latest(&self) -> Option<LeaderEpoch> {
        self.entries.last().map(|entry| entry.epoch)
    }

    /// Adds `epoch` with `start_offset`. Returns true if that changed anything: an epoch that is not newer than the latest is ignored.
    /// Removes earlier epochs that have no records because they begin at `start_offset` too.
    pub(crate) fn assign(&mut self, epoch: LeaderEpoch, start_offset: Offset) -> bool {
        if epoch < LeaderEpoch(0) || self.latest().is_some_and(|latest| latest >= epoch) {
            return false;
        }
        while self.entries.last().is_some_and(|last| last.start_offset >= start_offset) {
            self.entries.pop();
        }
        self.entries.push(EpochStart { epoch, start_offset });
        true
    }

    /// Returns the largest known epoch that is at most `epoch`, and its end offset: the start offset of the next epoch, or the log end
    /// offset for the latest.
    ///
    /// `None` if `epoch` is newer than the latest, or no epoch is known. If `epoch` is older than all known ones, returns `epoch` itself
    /// and the start offset of the oldest.
    pub(crate) fn end_offset_for(&self, epoch: LeaderEpoch, log_end_offset: Offset) -> Option<(LeaderEpoch, Offset)> {
        let latest = self.latest()?;
        if epoch >= latest {
            return (epoch == latest).then_some((epoch, log_end_offset));
        }
        let next = self.entries.partition_point(|entry| entry.epoch <= epoch);
        let floor = next.checked_sub(1).map_or(epoch, |at| self.entries[at].epoch);
        Some((floor, self.entries[next].start_offset))
    }

    /// Returns the epoch of the record at `offset`, if it is known.
    pub(crate) fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let next = self.entries.partition_point(|entry| entry.start_offset <= offset);
        next.checked_sub(1).map(|at| self.entries[at].epoch)
    }

    /// The epochs that have records below `end_offset`, each with the offsets of these, the newest first.
    pub(crate) fn newest_first(&self, end_offset: Offset) -> impl Iterator<Item = (LeaderEpoch, Range<Offset>)> {
        let entries = self.entries.iter().rev().filter(move |entry| entry.start_offset < end_offset);
        entries.scan(end_offset, |end, entry| {
            Some((entry.epoch, entry.start_offset..std::mem::replace(end, entry.start_offset)))
        })
    }

    /// Removes the epochs that begin at `end_offset` or later. Returns true if there were any.
    pub(crate) fn truncate_from_end(&mut self, end_offset: Offset) -> bool {
        let kept = self.entries.partition_point(|entry| entry.start_offset < end_offset);
        let is_cut = kept < self.entries.len();
        self.entries.truncate(kept);
        is_cut
    }

    /// Removes the epochs that ended at or before `start_offset`, and moves the start of the epoch that contains it to that offset. Returns
    /// true if that changed anything.
    pub(crate) fn truncate_from_start(&mut self, start_offset: Offset) -> bool {
        let begun = self.entries.partition_point(|entry| entry.start_offset <= start_offset);
        let Some(current) = begun.checked_sub(1) else {
            return false;
        };
        if current == 0 && self.entries[0].start_offset == start_offset {
            return false;
        }
        self.entries.drain(..current);
        self.entries[0].start_offset = start_offset;
        true
    }

    /// Encodes the file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        encode_lines(self.entries.iter())
    }

    /// Decodes the file. Errors: it was cut or overwritten, or its entries do not ascend.
    pub(crate) fn decode(bytes: &[u8]) -> Result<LeaderEpochs, MalformedCheckpoint> {
        if bytes.is_empty() {
            // Unlike its other checkpoint files, Kafka never leaves this one empty.
            return Err(MalformedCheckpoint::Version { found: String::new() });
        }
        let mut newest: Option<EpochStart> = None;
        let entries = decode_lines(bytes, |fields| {
            let &[epoch, start_offset] = fields else { return None };
            let entry = EpochStart {
                epoch: LeaderEpoch(epoch.parse().ok()?),
                start_offset: Offset(start_offset.parse().ok()?),
            };
            let ascends = newest.is_none_or(|l| entry.epoch > l.epoch && entry.start_offset > l.start_offset);
            newest = Some(entry);
            ascends.then_some(entry)
        })?;
        Ok(LeaderEpochs { entries })
    }
}

impl fmt::Display for EpochStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.epoch, self.start_offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn epochs(entries: &[(i32, i64)]) -> LeaderEpochs {
        let mut epochs = LeaderEpochs::default();
        for (epoch, start_offset) in entries {
            assert!(epochs.assign(LeaderEpoch(*epoch), Offset(*start_offset)));
        }
        epochs
    }

    #[test]
    fn an_epoch_ends_at_the_start_of_the_next() {
        let epochs = epochs(&[(2, 10), (4, 20), (7, 35)]);
        let check = |epoch, expected: Option<(i32, i64)>| {
            let expected = expected.map(|(epoch, offset)| (LeaderEpoch(epoch), Offset(offset)));
            assert_eq!(epochs.end_offset_for(LeaderEpoch(epoch), Offset(50)), expected, "{epoch}");
        };
        check(1, Some((1, 10)));
        check(2, Some((2, 20)));
        check(3, Some((2, 20)));
        check(4, Some((4, 35)));
        check(7, Some((7, 50)));
        check(8, None);
    }

    #[test]
    fn assign_removes_epochs_without_records() {
        let epochs = epochs(&[(1, 0), (2, 5), (3, 5)]);
        assert_eq!(epochs.encode(), b"0\n2\n1 0\n3 5\n");
        assert_eq!(epochs.epoch_at(Offset(4)), Some(LeaderEpoch(1)));
        assert_eq!(epochs.epoch_at(Offset(5)), Some(LeaderEpoch(3)));
    }

    #[test]
    fn assign_ignores_old_epochs() {
        let mut epochs = epochs(&[(5, 3)]);
        assert!(!epochs.assign(LeaderEpoch(5), Offset(9)));
        assert!(!epochs.assign(LeaderEpoch(4), Offset(9)));
        assert!(!epochs.assign(LeaderEpoch::NONE, Offset(9)));
    }

    #[test]
    fn truncation_removes_epochs_from_both_ends() {
        let mut epochs = epochs(&[(1, 0), (2, 10), (3, 20)]);
        assert!(epochs.truncate_from_end(Offset(20)));
        assert!(!epochs.truncate_from_end(Offset(20)));
        assert!(epochs.truncate_from_start(Offset(15)));
        assert!(!epochs.truncate_from_start(Offset(15)));
        assert_eq!(epochs.encode(), b"0\n1\n2 15\n");
    }

    #[test]
    fn decode_rejects_damaged_files() {
        for text in ["", "1\n0\n", "0\n", "0\n1\n", "0\n1\n3\n", "0\n2\n1 5\n1 6\n", "0\n2\n1 5\n2 5\n", "0\n1\nx 5\n"]
        {
            assert!(LeaderEpochs::decode(text.as_bytes()).is_err(), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn an_encoded_file_reads_back(steps in prop::collection::vec((1..5_i32, 1..100_i64), 0..20)) {
            let mut written = LeaderEpochs::default();
            let (mut epoch, mut offset) = (0, 0);
            for (epochs_on, records) in steps {
                written.assign(LeaderEpoch(epoch), Offset(offset));
                (epoch, offset) = (epoch + epochs_on, offset + records);
            }
            prop_assert_eq!(LeaderEpochs::decode(&written.encode()), Ok(written));
        }
    }
}
