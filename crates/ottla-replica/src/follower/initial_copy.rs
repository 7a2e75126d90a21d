//! A follower that fills a compacted log from its beginning. It takes all records from one leader.
//!
//! No tombstone is removed while a replica is out of sync, which protects one that falls behind. One that begins with nothing is behind the
//! tombstones that are gone already. It could get a value from a leader that has not compacted it yet, and the rest from the next leader,
//! which has neither the value nor its tombstone. So it begins anew in each leader epoch until it is in sync.

use ottla_base::LeaderEpoch;

use crate::partition::State;
use crate::{FetchPosition, Fetched};

/// The step that a follower takes before it appends fetched records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preparation {
    /// None.
    Nothing,
    /// The records are the first ones: it notes their leader epoch.
    NoteEpoch(LeaderEpoch),
    /// It drops the records, and those that it has.
    BeginAnew,
}

impl State {
    /// Decides what has to happen before `fetched` is appended at `position`. `is_added` is true while a reassignment adds the replica.
    pub(crate) fn preparation(&self, position: &FetchPosition, fetched: &Fetched, is_added: bool) -> Preparation {
        // A replica that lacks records below the high watermark is neither in sync nor eligible to lead, so nobody counts on its log.
        let is_behind = position.offset < fetched.high_watermark && !fetched.records.is_empty();
        if !is_behind || self.log.config().compaction.is_none() {
            return Preparation::Nothing;
        }
        match self.log.copy_epoch() {
            Some(epoch) if epoch == position.leader_epoch => Preparation::Nothing,
            _ if position.offset <= self.log.local_start().offset() => Preparation::NoteEpoch(position.leader_epoch),
            Some(_) => Preparation::BeginAnew,
            // The records are from a time before the replica was taken from this broker, and no tombstone has waited for it since.
            None if is_added => Preparation::BeginAnew,
            None => Preparation::Nothing,
        }
    }
}
