//! [`Advance`]: the commit that last moved an offset forward, from which processing latency is measured. Consumers commit the same offset
//! again and again while they are idle, so the last commit would not do.

use ottla_base::{Offset, Timestamp};

use crate::record::CommittedOffset;

/// A commit that moved an offset forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Advance {
    /// The offset before; `None` for the first commit.
    pub from: Option<Offset>,
    /// The time of the commit by the broker's clock.
    pub at: Timestamp,
}

/// The committed offset of one partition.
#[derive(Clone, Debug, Eq)]
pub(super) struct Entry {
    pub(super) committed: CommittedOffset,
    pub(super) advance: Option<Advance>,
}

/// Compaction removes the commits that an advance is derived from, and yet leaves the state the same.
impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.committed == other.committed
    }
}

impl Entry {
    /// The entry once `committed` has replaced `previous`.
    pub(super) fn after(previous: Option<&Entry>, committed: CommittedOffset) -> Entry {
        let at = committed.commit_timestamp;
        let advance = match previous.filter(|previous| previous.committed.topic_id == committed.topic_id) {
            None => Some(Advance { from: None, at }),
            Some(Entry { committed: before, advance }) if before.offset == committed.offset => *advance,
            Some(Entry { committed: before, .. }) => {
                (before.offset < committed.offset).then_some(Advance { from: Some(before.offset), at })
            }
        };
        Entry { committed, advance }
    }

    /// Forgets a first commit: it may be a repetition whose original is compacted away.
    pub(super) fn on_loaded(&mut self) {
        self.advance.take_if(|advance| advance.from.is_none());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The entry after commits of these offsets at the times 0, 1, 2 and so on.
    fn after(offsets: &[i64]) -> Entry {
        let commit = |previous: Option<Entry>, (at, offset): (i64, &i64)| {
            let committed = CommittedOffset {
                offset: Offset(*offset),
                leader_epoch: None,
                metadata: "".into(),
                commit_timestamp: Timestamp(at),
                expire_timestamp: None,
                topic_id: None,
                commit_epoch: None,
            };
            Some(Entry::after(previous.as_ref(), committed))
        };
        (0..).zip(offsets).fold(None, commit).unwrap()
    }

    #[test]
    fn a_repeated_commit_is_no_advance_and_a_rewind_ends_it() {
        assert_eq!(after(&[5, 5]).advance, Some(Advance { from: None, at: Timestamp(0) }));
        assert_eq!(after(&[5, 9, 9, 9]).advance, Some(Advance { from: Some(Offset(5)), at: Timestamp(1) }));
        assert_eq!(after(&[5, 9, 2]).advance, None);
    }

    #[test]
    fn a_load_keeps_only_advances_with_both_ends() {
        let [mut first, mut second] = [after(&[5, 5]), after(&[5, 9])];
        first.on_loaded();
        second.on_loaded();
        assert_eq!((first.advance.is_some(), second.advance.is_some()), (false, true));
    }
}
