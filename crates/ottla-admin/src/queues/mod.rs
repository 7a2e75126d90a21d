//! Queues: topics that share groups work off job by job. `docs/using/queues.md` is the manual.
//!
//! - `create.rs` sets a queue up, and `delete.rs` removes it. `settings.rs` reads its settings, and `add.rs` adds jobs.
//! - `pause.rs` pauses it, and `rate.rs` reads and writes its rate.
//! - `job.rs` looks up, cancels and promotes one job. `backlog.rs` lists the waiting and the delayed ones.
//! - `ids.rs` finds jobs by the ids that their users gave them, and keeps those unique. `changes.rs` lists the jobs that have changed.
//! - `describe.rs` counts jobs, and `open.rs` lists, retries and purges unfinished ones. Both ask the leaders through `commands.rs`.
//! - `dead.rs` lists dead jobs, `redrive.rs` sends them back, and `dead_removal.rs` removes them. `letters.rs` finds their queues.
//! - `schedules.rs` sets, lists and deletes repeating jobs.
//! - `offsets.rs`: the start offsets of share groups, through Kafka's own APIs.

mod add;
mod backlog;
mod changes;
mod commands;
mod create;
mod dead;
mod dead_removal;
mod delete;
mod describe;
mod ids;
mod job;
mod letters;
mod offsets;
mod open;
mod pause;
mod rate;
mod redrive;
mod schedules;
mod settings;

pub use ottla_protocol::schedule::{Schedule, Timing};
use schemars::JsonSchema;
use serde::Serialize;

pub use self::add::{AddedJob, BackoffType, JobProducer, NewJob};
pub use self::backlog::{JobCursor, JobList, JobPage, JobQuery};
pub use self::changes::{ChangeCursor, Changes};
pub use self::create::{CreatedQueue, NewQueue};
pub use self::dead::{DeadJob, DeadPage, LetterId};
pub use self::delete::{PartKind, QueueDeletion, QueuePart};
pub use self::describe::{HttpWorker, JobCounts, QueueDescription, QueuePartition, QueueSummary, QueueTotals};
pub use self::ids::{PlacedJob, Uniqueness};
pub use self::job::{Job, JobId, JobState, poll_pause};
pub use self::offsets::ShareOffset;
pub use self::open::OpenJob;
pub use self::rate::Rate;
pub use self::redrive::Redriven;
pub use self::schedules::{DEFAULT_ZONE, ScheduleDescription, ScheduleHeader, check_schedule};
pub use self::settings::QueueSettings;
use crate::reports::Doubt;

/// A queue as a user names it: a topic, and the share group that reads it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct QueueName {
    /// The topic with the jobs.
    pub topic: String,
    /// The share group.
    pub group: String,
}

impl QueueName {
    /// The queue of `group` in `topic`. By default the group has the topic's name.
    pub fn new(topic: &str, group: Option<&str>) -> QueueName {
        QueueName { topic: topic.to_owned(), group: group.unwrap_or(topic).to_owned() }
    }
}

/// The cause of a failed operation on a queue.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The topic exists, but the group has no progress in any of its partitions.
    #[error("topic {} is not a queue of group {}", .0.topic, .0.group)]
    UnknownQueue(QueueName),
    /// A topic is not deleted with its queue while it may have other readers.
    #[error("cannot tell whether topic {topic} has other readers: {doubt}")]
    UnknownReaders {
        /// The topic.
        topic: String,
        /// The reason.
        doubt: Doubt,
    },
    /// The group's id belongs to a group of another type.
    #[error("group {0} exists, and is not a share group")]
    NotShareGroup(String),
    /// The topic belongs to the brokers.
    #[error("topic {0} cannot be a queue: names that begin with __ are for internal topics")]
    InternalTopic(String),
    /// The queue's dead letters would be its own jobs.
    #[error("topic {0} cannot be its own dead-letter topic")]
    OwnDeadLetterTopic(String),
    /// The records of another application would run as jobs.
    #[error(
        "topic {0} has records, and is not a queue: give the queue another name, or run `ottla queue create {0}` to make them jobs"
    )]
    TopicInUse(String),
    /// Each partition runs at least one job.
    #[error("the concurrency of a queue must be at least the number of its partitions, which is {0}")]
    ConcurrencyTooLow(usize),
    /// A job has a delay, a unique id or retry settings, which its topic would ignore.
    #[error("topic {0} ignores delays, unique ids and retry options, because it does not have queue.headers=true")]
    HeadersIgnored(String),
    /// Some of the jobs of one call were added, and others were not, or may not be.
    #[error("only {} added", crate::text::counted(.added, "job was", "jobs were"))]
    PartlyAdded {
        /// The number of jobs that are known to be added.
        added: u64,
        /// The failure of the others.
        source: Box<crate::Error>,
    },
    /// The offset is beyond the end of its partition, or is a transaction marker.
    #[error("there is no job {0}")]
    UnknownJob(JobId),
    /// No job has this id from its user.
    #[error("there is no job with the id {0:?}")]
    UnknownId(String),
    /// The job is with a worker, or is finished.
    #[error("job {id} is {state}: only a waiting, delayed or retrying job can be cancelled")]
    NotCancellable {
        /// The job.
        id: JobId,
        /// Its state.
        state: JobState,
    },
    /// The job is with a worker, or is finished.
    #[error("job {id} is {state}: only a delayed or retrying job can be promoted")]
    NotPromotable {
        /// The job.
        id: JobId,
        /// Its state.
        state: JobState,
    },
    /// A queue remembers a bounded number of changes to jobs that it has not reached yet.
    #[error("topic {0} has too many cancelled or promoted jobs that its workers have not reached yet")]
    TooManyJobsAhead(String),
    /// The jobs of a mirrored topic follow its source.
    #[error("topic {0} is a read-only mirror, whose jobs and schedules cannot be changed until it is promoted")]
    Mirrored(String),
    /// A schedule is rejected, for this reason.
    #[error("{0}")]
    InvalidSchedule(String),
    /// The queue has no schedule with this name.
    #[error("queue {} has no schedule {name:?}", .queue.topic)]
    UnknownSchedule {
        /// The queue.
        queue: QueueName,
        /// The requested name.
        name: String,
    },
    /// The group has no `errors.deadletterqueue.topic.name`.
    #[error("group {0} has no dead-letter topic")]
    NoDeadLetterTopic(String),
    /// The record is not a dead letter of the group, or was redriven or purged.
    #[error("group {group} has no dead job {letter}: it may have been redriven or removed")]
    UnknownDeadJob {
        /// The group's id.
        group: String,
        /// The letter's place in the dead-letter topic.
        letter: LetterId,
    },
    /// A partition has `queue.max.open.records` open jobs, and takes no more dead ones back.
    #[error("topic {0} has reached queue.max.open.records: start workers, and then redrive the rest")]
    TooManyOpenJobs(String),
}
