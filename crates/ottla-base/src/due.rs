//! The vocabulary that queues share with the due index: the headers of jobs, and the index's entries.

use crate::{Offset, Timestamp};

/// The record headers that queues obey in a topic with `queue.headers=true`.
pub mod queue_headers {
    /// The due time, in milliseconds since 1970, as decimal text.
    pub const DELIVER_AT: &str = "ottla-deliver-at";
    /// The milliseconds from the record's timestamp to its due time, as decimal text.
    pub const DELAY_MS: &str = "ottla-delay-ms";
    /// An id. Queues skip the record if its partition has had the same id within `queue.unique.window.ms`.
    pub const UNIQUE: &str = "ottla-unique";
    /// The id by which the job can be found. The latest job with an id has it.
    pub const ID: &str = "ottla-id";
    /// An offset, as decimal text. Queues skip the record if another one from there on has the same [`ID`].
    pub const ID_UNUSED_FROM: &str = "ottla-id-unused-from";
    /// The job's priority, from 0, which is the default and goes first, to 255.
    pub const PRIORITY: &str = "ottla-priority";
    /// The only group whose queue delivers the record.
    pub const ONLY_GROUP: &str = "ottla-only-group";
    /// The topic that a dead letter comes from (KIP-1191).
    pub const LETTER_TOPIC: &str = "__dlq.errors.topic";
    /// The job's attempts, from 1 to [`ATTEMPTS_MAX`], in place of the group's.
    pub const ATTEMPTS: &str = "ottla-attempts";
    /// The job's first backoff in milliseconds, in place of the group's.
    pub const BACKOFF_MS: &str = "ottla-backoff-ms";
    /// `exponential`, the default, for a backoff that doubles with each attempt, or `fixed`.
    pub const BACKOFF_TYPE: &str = "ottla-backoff-type";
    /// The name of the schedule that has added the job.
    pub const SCHEDULE: &str = "ottla-schedule";
    /// The group of that schedule, unless it is named like the topic.
    pub const SCHEDULE_GROUP: &str = "ottla-schedule-group";
    /// The tick for which a schedule has added the job, in milliseconds since 1970.
    pub const TICK: &str = "ottla-tick";

    /// The highest value of [`ATTEMPTS`].
    pub const ATTEMPTS_MAX: u16 = 1000;
}

/// The place of a delayed record in the order of delivery: by due time, and then by offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DueKey {
    /// The due time.
    pub at: Timestamp,
    /// The record's offset.
    pub offset: Offset,
}

impl DueKey {
    /// Sorts before the key of every record.
    pub const MIN: DueKey = DueKey { at: Timestamp(i64::MIN), offset: Offset(i64::MIN) };

    /// Sorts after the key of every record that is due at `now`, and before all others.
    pub const fn last_due_at(now: Timestamp) -> DueKey {
        DueKey { at: now, offset: Offset::MAX }
    }
}

/// The effect of a record's headers on queues. Most records have none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The record is delivered from this time on.
    Due(Timestamp),
    /// The record repeats a unique id, and is not delivered.
    Duplicate,
    /// The record is delivered at once, and only to the group with this [`Mark::group_hash`].
    OnlyFor(u64),
    /// The record waits for all with a lower number, and for those without one. The number is not 0.
    Priority(u8),
}

impl Mark {
    /// The hash of a group id. **It is stored in the due index.**
    pub fn group_hash(group_id: &[u8]) -> u64 {
        crate::fnv1a(group_id.iter().copied())
    }
}

/// The settings in the headers of one job that apply when it comes again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetryOverride {
    /// `ottla-attempts`.
    pub attempts: Option<u16>,
    /// `ottla-backoff-ms`.
    pub backoff_ms: Option<u32>,
    /// True if `ottla-backoff-type` is `fixed`.
    pub is_fixed: bool,
    /// `ottla-priority`, or 0.
    pub priority: u8,
}

/// The entries of a due index that lie ahead of a queue's two cursors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lookahead {
    /// The marks from the offset cursor up to `marks_end`, by offset.
    pub marks: Vec<(Offset, Mark)>,
    /// The offset up to which `marks` is complete. It is at most `index_end`, and below the offset cursor only if that is.
    pub marks_end: Offset,
    /// The first keys after the time cursor among all records below `index_end`, ascending, whether they are due yet or not.
    pub due: Vec<DueKey>,
    /// The offset up to which the log is indexed. It is at most the high watermark.
    pub index_end: Offset,
}

/// The delayed records after some [`DueKey`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Delayed {
    /// Their number.
    pub count: u64,
    /// The lowest of their offsets; `None` if there are none.
    pub first_offset: Option<Offset>,
}

/// The first records of one priority from some offset on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prioritized {
    /// Their offsets, ascending.
    pub offsets: Vec<Offset>,
    /// The offset up to which `offsets` is complete.
    pub end: Offset,
}
