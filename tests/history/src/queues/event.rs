//! The observations of producers and workers, and the settings by which they are judged.
//!
//! All times are nanoseconds of one clock that no fault affects. Every list may be in any order. A recorder that is unsure makes a [`Span`]
//! wider or an outcome `Info`: that can hide an anomaly, but never invents one.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::schedule::Schedule;
use crate::event::{Key, Offset, Outcome, Value};
pub use crate::groups::Group;

/// Everything that clients saw of the queues of one run. Each group reads every partition from its start.
#[derive(Debug, Clone, Default)]
pub struct QueueHistory {
    /// The settings of each group, which do not change during the run.
    pub groups: BTreeMap<Group, Terms>,
    /// All records that producers have sent, whatever the outcome.
    pub jobs: Vec<Job>,
    /// The deliveries that reached a worker.
    pub deliveries: Vec<Delivery>,
    /// All acknowledgements that may have been sent, also by workers that were killed before they saw the response.
    pub acknowledgements: Vec<Acknowledgement>,
    /// The contents of the dead-letter topics.
    pub letters: Vec<Letter>,
    /// All attempts to reopen a record.
    pub redrives: Vec<Redrive>,
    /// All attempts to remove a dead job.
    pub removals: Vec<Removal>,
    /// The jobs that the leaders list as dead at the end, once for each letter; `None` if nobody has asked.
    pub dead: Option<Vec<Place>>,
    /// All attempts to cancel a job.
    pub cancellations: Vec<Cancellation>,
    /// All attempts to end a job's delay or pause.
    pub promotions: Vec<Promotion>,
    /// All schedules that may have been set. Their jobs are among `jobs` too.
    pub schedules: Vec<Schedule>,
    /// All times in which a share session may have ended.
    pub interruptions: Vec<Interruption>,
    /// All times in which a node's wall clock was wrong.
    pub skews: Vec<Skew>,
    /// Fetches that should have got any record that was ready. The list need not be complete.
    pub empty_fetches: Vec<EmptyFetch>,
    /// The time after which a record that has become ready must not be missed by one of `empty_fetches`.
    pub patience_ns: u64,
    /// The log start offsets, for partitions from which a stated rule may have removed unfinished records.
    pub log_starts: BTreeMap<Key, Offset>,
    /// `queue.unique.window.ms`.
    pub unique_window_ns: u64,
    /// True if the faults have ended, the workers have emptied the queues, and the dead letters were read after that.
    pub is_drained: bool,
}

/// The settings of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms {
    /// `share.record.lock.duration.ms`.
    pub lock_ns: u64,
    /// `share.delivery.count.limit`.
    pub delivery_limit: u16,
    /// `share.partition.max.record.locks`.
    pub locks_max: usize,
    /// The shortest pause after the first delivery: `share.retry.backoff.ms`, less the largest jitter. It doubles with each delivery.
    pub backoff_ns: u64,
    /// The end of that doubling: `share.retry.backoff.max.ms`, less the largest jitter.
    pub backoff_max_ns: u64,
    /// True under `read_committed`.
    pub is_read_committed: bool,
    /// True if the group has a dead-letter topic. Without one, a record whose last deliveries are all lost is given up without a trace, so
    /// the checker cannot tell that a record was forgotten.
    pub has_dead_letters: bool,
    /// `share.key.order.enable`.
    pub orders_by_key: bool,
}

/// The time within which something happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// No later than the sending of the request.
    pub begun_ns: u64,
    /// No earlier than the arrival of the response. A request without a response may take effect at any later time, whatever this says.
    pub ended_ns: u64,
}

/// A member id, by the recorder's number. If a client may change its id unnoticed, each change is an [`Interruption`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member(pub u32);

/// A record in the queue of one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The group.
    pub group: Group,
    /// The partition.
    pub key: Key,
    /// The offset.
    pub offset: Offset,
}

/// A record that a producer has sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Job {
    /// Its value, which no other job has.
    pub value: Value,
    /// Its partition.
    pub key: Key,
    /// Its offset, if the write was confirmed with `acks=all`.
    pub offset: Option<Offset>,
    /// From its timestamp to the last response.
    pub span: Span,
    /// The due time that its headers state.
    pub due_ns: Option<u64>,
    /// The recorder's number for its `ottla-unique` header. Such a job must come from an idempotent producer.
    pub unique: Option<u64>,
    /// The end of its transaction, if it has one.
    pub transaction: Option<TransactionEnd>,
    /// The recorder's number for its record key, if other jobs may have the same.
    pub record_key: Option<u64>,
    /// The retry settings in its headers.
    pub retries: Retries,
}

/// The retry settings of one job, which replace those of its group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Retries {
    /// `ottla-attempts`.
    pub attempts: Option<u16>,
    /// `ottla-backoff-ms`, less the largest jitter.
    pub backoff_ns: Option<u64>,
    /// True if `ottla-backoff-type` is `fixed`.
    pub is_fixed: bool,
}

/// The end of a job's transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionEnd {
    /// The producer never asked for a commit.
    Aborted,
    /// The producer asked for a commit.
    Commit {
        /// The start of its first request.
        begun_ns: u64,
        /// True if the commit was confirmed.
        is_confirmed: bool,
    },
}

/// A record that a worker has acquired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delivery {
    /// The record.
    pub place: Place,
    /// The value that came with it.
    pub value: Value,
    /// The delivery count that came with it.
    pub count: u16,
    /// The worker.
    pub member: Member,
    /// The ShareFetch. A client library that fetches in the background may have sent it before the poll that returned the record.
    pub span: Span,
}

/// The type of an acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// The job is done.
    Accept,
    /// The job is to be tried again.
    Release,
    /// The job is given up.
    Reject,
    /// The lock is to begin again.
    Renew,
}

/// The acknowledgement of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Acknowledgement {
    /// The record.
    pub place: Place,
    /// The worker.
    pub member: Member,
    /// The type.
    pub verb: Verb,
    /// The request.
    pub span: Span,
    /// `Ok` if it was confirmed. `Fail` only if it was sent once and refused with INVALID_RECORD_STATE or an error of the share session.
    /// `Info` after any other error, or without a response.
    pub outcome: Outcome,
    /// The note that came with it.
    pub note: Note,
}

/// What a worker adds to a release or a reject.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Note {
    /// The recorder's number for the reason.
    pub reason: Option<u64>,
    /// The pause that a release asks for, in place of the backoff.
    pub delay_ns: Option<u64>,
}

/// A record of a dead-letter topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Letter {
    /// The source that its headers name.
    pub place: Place,
    /// Its value; `None` if its key, value and own headers are not those of any job.
    pub value: Option<Value>,
    /// The delivery count in its headers.
    pub count: u16,
    /// The recorder's number for the reason in its headers.
    pub reason: Option<u64>,
    /// The time at which it was first read.
    pub read_ns: u64,
}

/// An attempt to reopen a record, which begins a new life of it or ends its pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Redrive {
    /// The record.
    pub place: Place,
    /// The request.
    pub span: Span,
    /// `Ok` if it was confirmed, `Fail` if the record was reported as missing or as not dead, and `Info` otherwise.
    pub outcome: Outcome,
    /// The offset of the letter that it names. Without one, it opens the record in any state.
    pub letter: Option<Offset>,
}

/// An attempt to remove a dead job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal {
    /// The job.
    pub place: Place,
    /// The request.
    pub span: Span,
    /// `Ok` if it was confirmed, `Fail` if the job was reported as not dead, and `Info` otherwise.
    pub outcome: Outcome,
    /// The offset of the letter that it names.
    pub letter: Offset,
}

/// An attempt to cancel a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cancellation {
    /// The job.
    pub place: Place,
    /// The request.
    pub span: Span,
    /// `Ok` if the job was reported as cancelled, `Fail` if it was reported in another state, and `Info` otherwise.
    pub outcome: Outcome,
    /// The job's deliveries so far, if the response has them.
    pub attempts: Option<u16>,
}

/// An attempt to end the delay or the pause of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Promotion {
    /// The job.
    pub place: Place,
    /// The request.
    pub span: Span,
    /// `Ok` if the job was reported in any state, and `Info` otherwise.
    pub outcome: Outcome,
}

/// A time within which a share session may have ended, which releases the member's records at once and without a pause. It begins with the
/// last request that succeeded in the session, or with the fault, and lasts until the broker must have noticed: `u64::MAX` if in doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Interruption {
    /// The member; `None` for all members.
    pub member: Option<Member>,
    /// The time.
    pub span: Span,
}

/// A time in which the wall clock of a node was wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Skew {
    /// The lead of that clock, which is negative if it was late.
    pub lead_ns: i64,
    /// The time.
    pub span: Span,
}

/// A ShareFetch that waited for a partition and got neither records nor an error, while there was no fault, no open transaction, and no
/// limit in reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EmptyFetch {
    /// The group.
    pub group: Group,
    /// The partition.
    pub key: Key,
    /// The request.
    pub span: Span,
}

impl Verb {
    /// The types that end a hold.
    pub(super) const ENDINGS: [Verb; 3] = [Verb::Accept, Verb::Release, Verb::Reject];
}

impl Terms {
    /// The terms for a job with `retries`.
    pub(super) fn with(self, retries: Retries) -> Terms {
        let backoff_ns = retries.backoff_ns.unwrap_or(self.backoff_ns);
        let backoff_max_ns = if retries.is_fixed { backoff_ns } else { self.backoff_max_ns.max(backoff_ns) };
        Terms { delivery_limit: retries.attempts.unwrap_or(self.delivery_limit), backoff_ns, backoff_max_ns, ..self }
    }
}

impl Span {
    /// The span in which a request with `outcome` may have taken effect; `None` if it had none.
    pub(super) fn of_effect(self, outcome: Outcome) -> Option<Span> {
        match outcome {
            Outcome::Ok => Some(self),
            Outcome::Fail => None,
            Outcome::Invoke | Outcome::Info => Some(Span { ended_ns: u64::MAX, ..self }),
        }
    }

    /// The shortest span that contains both.
    pub(super) fn with(self, other: Span) -> Span {
        Span { begun_ns: self.begun_ns.min(other.begun_ns), ended_ns: self.ended_ns.max(other.ended_ns) }
    }

    /// True if both have a moment in common.
    pub(super) fn meets(self, other: Span) -> bool {
        self.begun_ns <= other.ended_ns && other.begun_ns <= self.ended_ns
    }

    /// True if this one is over before the other begins.
    pub(super) fn precedes(self, other: Span) -> bool {
        self.ended_ns < other.begun_ns
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member {}", self.0)
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}, {}", self.group, self.key, self.offset)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} to {:?}", Duration::from_nanos(self.begun_ns), Duration::from_nanos(self.ended_ns))
    }
}

impl fmt::Display for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "delivery {} to {} ({})", self.count, self.member, self.span)
    }
}

impl fmt::Display for Cancellation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a cancellation after {:?} attempts ({})", self.attempts, self.span)
    }
}

impl fmt::Display for Acknowledgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} by {} ({}, {:?})", self.verb, self.member, self.span, self.outcome)
    }
}
