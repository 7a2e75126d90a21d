//! Queues: topics that share groups work off job by job. `docs/using/queues.md` is the manual.
//!
//! - `create.rs` sets a queue up, and `delete.rs` removes it. `settings.rs` reads its settings, and `add.rs` adds jobs.
//! - `describe.rs` counts jobs, and `open.rs` lists, retries and purges unfinished ones. Both ask the leaders through `commands.rs`.
//! - `dead.rs` lists dead letters, `redrive.rs` sends them back, and `place.rs` remembers those that were sent back.
//! - `offsets.rs`: the start offsets of share groups, through Kafka's own APIs.

mod add;
mod commands;
mod create;
mod dead;
mod delete;
mod describe;
mod offsets;
mod open;
mod place;
mod redrive;
mod settings;

use schemars::JsonSchema;
use serde::Serialize;

pub use self::add::{AddedJob, JobProducer, NewJob};
pub use self::create::{CreatedQueue, NewQueue};
pub use self::dead::{DeadJob, DeadPage, LetterId};
pub use self::delete::{PartKind, QueueDeletion, QueuePart};
pub use self::describe::{JobCounts, QueueDescription, QueuePartition, QueueSummary, QueueTotals};
pub use self::offsets::ShareOffset;
pub use self::open::{JobState, OpenJob};
pub use self::redrive::Redriven;
pub use self::settings::QueueSettings;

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
    #[error("cannot tell whether topic {topic} has other readers: broker {broker} has not reported all its groups")]
    UnknownReaders {
        /// The topic.
        topic: String,
        /// The id of a live broker whose report is missing or incomplete.
        broker: i32,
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
    /// A job has a delay or a unique id, which its topic would ignore.
    #[error("topic {0} ignores delays and unique ids, because it does not have queue.headers=true")]
    HeadersIgnored(String),
    /// Some of the jobs of one call were added, and others were not, or may not be.
    #[error("only {} added", crate::text::counted(.added, "job was", "jobs were"))]
    PartlyAdded {
        /// The number of jobs that are known to be added.
        added: u64,
        /// The failure of the others.
        source: Box<crate::Error>,
    },
    /// The group has no `errors.deadletterqueue.topic.name`.
    #[error("group {0} has no dead-letter topic")]
    NoDeadLetterTopic(String),
    /// The record is not a dead letter of the group, or was redriven or purged.
    #[error("group {group} has no dead job {letter}: it may have been redriven or purged")]
    UnknownDeadJob {
        /// The group's id.
        group: String,
        /// The letter's place in the dead-letter topic.
        letter: LetterId,
    },
    /// A partition has `queue.max.open.records` open jobs, and takes no more dead ones back.
    #[error("topic {0} has reached queue.max.open.records: start workers, and then redrive the rest")]
    TooManyOpenJobs(String),
    /// The metadata of a committed offset has no room to remember another letter.
    #[error("too many dead jobs were redriven one by one while older ones are left: redrive or purge those first")]
    TooManySingleRedrives,
}
