//! All anomalies of queues that the checker looks for. A broker must not show any of them.
//!
//! | name | observation | file |
//! |---|---|---|
//! | wrong-record | a delivery or a dead letter with other bytes than the log has at that offset | `contents.rs` |
//! | uncommitted | the same with a record whose transaction was not committed, under `read_committed` | `contents.rs` |
//! | early | a delivery before the due time | `contents.rs` |
//! | repeat | a delivery of a record that repeats a unique id within the window | `contents.rs` |
//! | wrong-count | a delivery count that is 0, passes the limit, or does not rise | `holds.rs` |
//! | two-holders | a delivery while an earlier one is still held | `holds.rs` |
//! | early-retry | a delivery before the end of the pause | `holds.rs` |
//! | finished-again | a delivery after a confirmed accept or reject | `holds.rs` |
//! | foreign-acknowledgement | an acknowledgement confirmed while another member held the record | `holds.rs` |
//! | cancelled | a delivery or a dead letter in spite of a confirmed cancellation | `cancellations.rs` |
//! | two-of-a-key | a delivery while another job of its key has begun and is not finished | `keys.rs` |
//! | out-of-order | a delivery before an earlier job of its key is finished | `keys.rs` |
//! | repeated-tick | a job of a schedule whose tick has a job already, or goes back without a jump of a clock | `ticks.rs` |
//! | early-tick | a job of a schedule before its tick | `ticks.rs` |
//! | deleted-tick | a job for a tick after the confirmed deletion of its schedule | `ticks.rs` |
//! | missing-tick | no job for the last tick that a schedule had passed | `ticks.rs` |
//! | wrong-reason | a dead letter without the reason of its reject, or with one that nobody gave | `endings.rs` |
//! | needless-letter | a dead letter of a record that was accepted, or neither rejected nor out of attempts | `endings.rs` |
//! | missing-letter | no dead letter of a rejected record | `endings.rs` |
//! | unfinished | a record that is not accepted, cancelled or dead, although its queue is empty | `endings.rs` |
//! | settled-twice | two confirmed redrives or removals of one letter | `deaths.rs` |
//! | revived | a delivery of a once dead job after its confirmed completion or removal | `deaths.rs` |
//! | miscounted | a dead job that is listed twice, or not at all | `deaths.rs` |
//! | too-many-locks | more records held at once than the limit allows | `limits.rs` |
//! | starved | a waiting fetch that got nothing, although a record had long been ready | `limits.rs` |

use std::fmt;

use super::event::Place;

/// An anomaly that a broker must not show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueAnomaly {
    /// The kind.
    pub flaw: Flaw,
    /// The record that shows it.
    pub place: Place,
    /// The observations that contradict each other, for people.
    pub evidence: String,
}

/// The kinds of anomalies. The table above describes them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Flaw {
    /// Other bytes than the log has.
    WrongRecord,
    /// A record that `read_committed` must hide.
    Uncommitted,
    /// A delivery before the due time.
    Early,
    /// A delivery of a repeated unique id.
    Repeat,
    /// A delivery count that is out of range or does not rise.
    WrongCount,
    /// Holds that overlap.
    TwoHolders,
    /// A delivery during the pause.
    EarlyRetry,
    /// A delivery of a finished record.
    FinishedAgain,
    /// A confirmed acknowledgement of another member's record.
    ForeignAcknowledgement,
    /// A cancelled job that has run.
    Cancelled,
    /// Jobs of one key that overlap.
    TwoOfAKey,
    /// A job that has passed an earlier one of its key.
    OutOfOrder,
    /// Ticks that repeat or go back.
    RepeatedTick,
    /// A job before its tick.
    EarlyTick,
    /// A job of a deleted schedule.
    DeletedTick,
    /// A skipped tick.
    MissingTick,
    /// A dead letter with another reason than the worker's.
    WrongReason,
    /// A dead letter of a record that was not given up.
    NeedlessLetter,
    /// A rejected record without a dead letter.
    MissingLetter,
    /// A forgotten record.
    Unfinished,
    /// A letter that was redriven or removed twice.
    SettledTwice,
    /// A letter that has brought back a job which was no longer dead.
    Revived,
    /// A dead job that is not listed once.
    Miscounted,
    /// More held records than the limit.
    TooManyLocks,
    /// A ready record that a waiting fetch did not get.
    Starved,
}

impl QueueAnomaly {
    /// The name in the table above.
    pub fn name(&self) -> &'static str {
        match self.flaw {
            Flaw::WrongRecord => "wrong-record",
            Flaw::Uncommitted => "uncommitted",
            Flaw::Early => "early",
            Flaw::Repeat => "repeat",
            Flaw::WrongCount => "wrong-count",
            Flaw::TwoHolders => "two-holders",
            Flaw::EarlyRetry => "early-retry",
            Flaw::FinishedAgain => "finished-again",
            Flaw::ForeignAcknowledgement => "foreign-acknowledgement",
            Flaw::Cancelled => "cancelled",
            Flaw::TwoOfAKey => "two-of-a-key",
            Flaw::OutOfOrder => "out-of-order",
            Flaw::RepeatedTick => "repeated-tick",
            Flaw::EarlyTick => "early-tick",
            Flaw::DeletedTick => "deleted-tick",
            Flaw::MissingTick => "missing-tick",
            Flaw::WrongReason => "wrong-reason",
            Flaw::NeedlessLetter => "needless-letter",
            Flaw::MissingLetter => "missing-letter",
            Flaw::Unfinished => "unfinished",
            Flaw::SettledTwice => "settled-twice",
            Flaw::Revived => "revived",
            Flaw::Miscounted => "miscounted",
            Flaw::TooManyLocks => "too-many-locks",
            Flaw::Starved => "starved",
        }
    }
}

impl Flaw {
    /// The anomaly of this kind at `place`.
    pub(super) fn at(self, place: Place, evidence: String) -> QueueAnomaly {
        QueueAnomaly { flaw: self, place, evidence }
    }
}

impl fmt::Display for QueueAnomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.name(), self.place, self.evidence)
    }
}
