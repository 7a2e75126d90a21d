//! The adoption of set-aside records: they are served again, at their offsets.
//!
//! - `plan.rs`: chooses the topic, and the copy that leads each partition.
//! - `adopt.rs`: takes the brokers through the steps.

mod adopt;
mod plan;

use std::ops::Range;

use ottla_base::TopicId;
use serde::Serialize;

use crate::text::{first_few, list};

/// The arguments of [`Admin::adopt_strays`](crate::Admin::adopt_strays).
#[derive(Clone, Debug)]
pub struct Adoption {
    /// The name of a topic. With `new_name`, also the path of one stray in its log directory.
    pub source: String,
    /// The name of a new topic for the records; `None` returns them to their own.
    pub new_name: Option<String>,
    /// The topic's id, if strays of several topics have its name.
    pub topic_id: Option<TopicId>,
    /// The broker, if several have a stray of the same path.
    pub broker: Option<i32>,
    /// Changes nothing.
    pub dry_run: bool,
}

impl Adoption {
    /// Returns the strays of `topic` to that topic.
    pub fn of(topic: &str) -> Adoption {
        Adoption { source: topic.to_owned(), new_name: None, topic_id: None, broker: None, dry_run: false }
    }
}

/// The outcome of an adoption.
#[derive(Clone, Debug, Default, Serialize)]
pub struct AdoptedTopic {
    /// The topic that has the records.
    pub topic: String,
    /// True if the topic was created. Unless it is internal, its settings delete nothing.
    pub created: bool,
    /// The partitions that got records.
    pub partitions: Vec<AdoptedPartition>,
    /// The partitions that were created empty, because no broker has a copy.
    pub empty_partitions: Vec<i32>,
    /// The partitions that are known to have existed, and have no copy. They report a loss, and skip offsets.
    pub lost_partitions: Vec<i32>,
    /// The partitions that were left as they are, because they have other records or later offsets.
    pub occupied_partitions: Vec<i32>,
    /// The strays that remain. The others were verified and deleted.
    pub kept: Vec<KeptStray>,
}

/// A partition that got records.
#[derive(Clone, Debug, Serialize)]
pub struct AdoptedPartition {
    /// The partition.
    pub partition: i32,
    /// The broker with the longest copy.
    pub leader: i32,
    /// The brokers that had an older state of the log. They remain replicas.
    pub outdated_replicas: Vec<i32>,
    /// The log start offset.
    pub start_offset: i64,
    /// The log end offset.
    pub end_offset: i64,
    /// The highest offset that a group or a queue has reached. If it is beyond the end, the partition reports a loss and skips offsets.
    pub committed_offset: i64,
    /// The bytes that were left out, because they are corrupt or repeat offsets.
    pub skipped_bytes: u64,
    /// The offsets whose files the copy lacks.
    pub missing_offsets: Vec<Range<i64>>,
    /// The number of transactions that had no marker, and were aborted. A dry run does not count them.
    pub open_transactions: usize,
}

/// A stray that an adoption has not deleted.
#[derive(Clone, Debug, Serialize)]
pub struct KeptStray {
    /// Its broker.
    pub broker: i32,
    /// Its path in the log directory.
    pub name: String,
    /// The cause.
    pub cause: String,
}

/// The cause of a failed adoption.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The target's name is not legal.
    #[error("{0} is not a legal topic name")]
    InvalidName(String),
    /// No stray matches.
    #[error("no broker has set-aside data of {0}")]
    NotFound(String),
    /// A single stray, or one without a topic id, can only become a new topic.
    #[error("{0} can only be adopted by its path, as a new topic")]
    NeedsNewTopic(String),
    /// Registered brokers did not respond.
    #[error("brokers that may have a longer copy are down: {}", list(.0))]
    Unresponsive(Vec<i32>),
    /// The strays come from several topics of one name.
    #[error("several topics of this name are set aside, with the ids {}", first_few(.0))]
    SeveralTopics(Vec<TopicId>),
    /// The path exists on several brokers.
    #[error("several brokers have a file of this name: {}", list(.0))]
    SeveralBrokers(Vec<i32>),
    /// Another topic has the target's name.
    #[error("another topic named {0} exists")]
    NameTaken(String),
    /// Without the positions in this internal topic, a copy that is too short would pass for complete.
    #[error("{0} is set aside too, and only the groups' positions in it show whether records are missing")]
    PositionsFirst(&'static str),
    /// This internal topic would become an ordinary one, and its positions would be lost.
    #[error("groups find their positions only in {0}")]
    PositionsRenamed(String),
    /// A broker could not take a step.
    #[error("broker {broker}: {message}")]
    Failed {
        /// The broker.
        broker: i32,
        /// Its message.
        message: String,
    },
}
