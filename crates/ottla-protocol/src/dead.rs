//! Dead jobs on the wire. A queue's leader alone knows which of its jobs are dead, and names each by the offset of its letter.
//! **The names of fields are on the wire.**

use std::ops::Range;

use ottla_base::{Offset, PartitionIndex};
use serde::{Deserialize, Serialize};

/// An action on the dead jobs of a queue. Each may be repeated, and ignores letters whose jobs are not dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeadAction {
    /// Returns [`QueueReply::Letters`](crate::queue::QueueReply::Letters).
    List {
        /// The offsets of the letters.
        letters: Range<Offset>,
        /// The most letters to name.
        count: usize,
    },
    /// Opens the jobs of these letters again, and returns [`QueueReply::Redriven`](crate::queue::QueueReply::Redriven).
    Redrive(Vec<Offset>),
    /// Removes the jobs of these letters, and returns [`QueueReply::Removed`](crate::queue::QueueReply::Removed).
    Remove(Vec<Offset>),
    /// The same for the oldest jobs whose letters are before this offset. Repeat it until it removes none.
    Purge(Offset),
}

/// The dead jobs of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The partition of the dead-letter topic that has their letters.
    pub partition: PartitionIndex,
    /// The offset there from which the queue has tracked its letters. Only nodes of the previous release read it.
    pub tracked_from: Offset,
    /// The offset of the oldest letter whose job is dead.
    pub oldest: Option<Offset>,
    /// Their number.
    pub count: u64,
}

/// The dead jobs that a queue keeps after a reject. The default is all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Keep {
    /// The most jobs. With 0 the rejected job is cancelled, and the others stay.
    pub count: Option<u64>,
    /// The longest time since a job's death.
    pub age_ms: Option<u64>,
}

impl Keep {
    /// Returns true if no job is removed.
    pub fn is_all(&self) -> bool {
        *self == Keep::default()
    }

    /// The jobs that both keep.
    #[must_use]
    pub fn and(self, other: Keep) -> Keep {
        let lowest = |one: Option<u64>, other| one.into_iter().chain(other).min();
        Keep { count: lowest(self.count, other.count), age_ms: lowest(self.age_ms, other.age_ms) }
    }
}
