//! The calls by which a stored queue *adopts* its untracked letters: see `ottla-broker`'s `queues/adoption`. Only brokers make them.
//! **The names of fields are on the wire.**

use std::collections::BTreeSet;

use ottla_base::{Offset, PartitionIndex, Timestamp, TopicId};
use serde::{Deserialize, Serialize};

/// How far a queue has come with its untracked letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Adoption {
    /// It may have some, and cannot begin yet.
    #[default]
    Waiting,
    /// Its dead jobs are incomplete for a moment.
    Running,
    /// It has none.
    Done,
}

/// A question about the group of its command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdoptionAction {
    /// Returns [`AdoptionReply::Place`] for this partition of the dead-letter topic. It goes to the coordinator of `GROUP.redrive`.
    ReadPlace(TopicId, PartitionIndex),
    /// Returns [`AdoptionReply::Letters`] for some offsets right before `end`. It goes to the partition of the letters.
    ReadLetters {
        /// The first offset that is not wanted.
        end: Offset,
        /// The letters to leave out.
        place: Place,
    },
    /// Returns [`AdoptionReply::Topics`]. It goes to the group's coordinator.
    ListTopics,
}

/// The result of an [`AdoptionAction`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdoptionReply {
    /// The group's place.
    Place(Place),
    /// The group's letters from `start` on, which is 0 if none is left before them.
    Letters {
        /// The first offset that was searched.
        start: Offset,
        /// The letters, ascending.
        letters: Vec<UntrackedLetter>,
    },
    /// The topics in which the group has queues.
    Topics(Vec<TopicId>),
}

/// The letters in a partition that were redriven or removed, as the offset of the consumer group `GROUP.redrive` has them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// All letters before this offset.
    pub next: Offset,
    /// Single letters after it.
    pub singles: BTreeSet<Offset>,
    /// The leader epoch that had all these letters. After an unclean election, others may have their offsets.
    pub leader_epoch: Option<i32>,
}

/// The headers of a letter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UntrackedLetter {
    /// Its own offset.
    pub letter: Offset,
    /// Its timestamp.
    pub died_at: Timestamp,
    /// The record that it names.
    pub origin: Origin,
    /// The job's `ottla-id`.
    pub id: Option<Vec<u8>>,
    /// The job's deliveries.
    pub attempts: u16,
    /// False if the job has used up its attempts.
    pub was_rejected: bool,
}

/// The record of a dead job.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    /// The topic's name.
    pub topic: String,
    /// The topic's id. A client's letter has none.
    pub topic_id: Option<TopicId>,
    /// The partition.
    pub partition: u32,
    /// The offset.
    pub offset: Offset,
    /// The record's leader epoch. The first format of letters has none.
    pub leader_epoch: Option<i32>,
}
