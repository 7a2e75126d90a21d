//! [`Plan`]: the result of a mirror's dry run. **The names of fields and variants are on the wire**, and are the JSON
//! of the command line.

use serde::{Deserialize, Serialize};

use super::status::Problem;

/// The things that a new mirror would copy now, and those that would not carry over. Its texts may quote the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The mirror's name.
    pub name: String,
    /// The name of its source.
    pub source: String,
    /// The id of the source cluster.
    pub source_cluster_id: String,
    /// The topics that would be copied, by name.
    pub topics: Vec<PlannedTopic>,
    /// The consumer groups whose offsets would be copied, by name.
    pub consumer_groups: Vec<String>,
    /// The share groups whose start offsets would be copied, by name.
    pub share_groups: Vec<String>,
    /// The number of ACLs that would be copied; `None` if they are not asked for, or cannot be read.
    pub acls: Option<usize>,
    /// The number of schema subjects that would be copied; `None` if they are not asked for, or cannot be read.
    pub schema_subjects: Option<usize>,
    /// The things that would not carry over, and the risks of the copy.
    pub caveats: Vec<Caveat>,
    /// The problems for which the mirror would not be created.
    pub blockers: Vec<Problem>,
    /// The problems that the mirror would have from the start. It would copy all the rest.
    pub problems: Vec<Problem>,
}

/// A topic of a [`Plan`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedTopic {
    /// Its name.
    pub name: String,
    /// The number of its partitions.
    pub partitions: usize,
    /// The offsets between the starts and ends of its logs, which is more than its records if it is compacted or has
    /// transactions; `None` if a leader has not told them.
    pub offsets: Option<u64>,
    /// The size of one replica of all partitions; `None` if a leader has not told it.
    pub bytes: Option<u64>,
}

/// Something that a mirror would not carry over, or a risk of its copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caveat {
    /// Its subject.
    pub kind: CaveatKind,
    /// The facts, in lower case and without a full stop.
    pub message: String,
    /// The topics that it concerns, by name; empty if it is not about topics.
    pub topics: Vec<String>,
}

/// The subject of a [`Caveat`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CaveatKind {
    /// A topic setting is skipped or changed.
    Setting,
    /// Topics have fewer replicas here.
    Replication,
    /// The source's retention may overtake the first copy.
    Retention,
    /// The source may remove tombstones before they are copied.
    Compaction,
    /// Topics may have records in message format 0 or 1.
    OldFormat,
    /// Redis groups and deletions stay behind.
    Streams,
    /// The state of jobs stays behind.
    Queues,
    /// Schedules stay behind.
    Schedules,
    /// Some groups, or a part of their state, stay behind.
    Groups,
    /// Transactional ids stay behind.
    Transactions,
    /// Users and their passwords stay behind.
    Users,
    /// Client quotas stay behind.
    Quotas,
    /// All or some ACLs stay behind.
    Acls,
    /// Schemas stay behind.
    Schemas,
    /// Any other subject, or one that only a later version knows.
    #[serde(other)]
    Other,
}

impl Plan {
    /// The number of partitions of all topics.
    pub fn partitions(&self) -> usize {
        self.topics.iter().map(|topic| topic.partitions).sum()
    }

    /// The sum of [`PlannedTopic::offsets`]; `None` if any is unknown.
    pub fn offsets(&self) -> Option<u64> {
        self.topics.iter().try_fold(0, |sum: u64, topic| Some(sum.saturating_add(topic.offsets?)))
    }

    /// The sum of [`PlannedTopic::bytes`]; `None` if any is unknown.
    pub fn bytes(&self) -> Option<u64> {
        self.topics.iter().try_fold(0, |sum: u64, topic| Some(sum.saturating_add(topic.bytes?)))
    }
}

impl Caveat {
    /// A caveat that is not about particular topics.
    pub fn new(kind: CaveatKind, message: impl ToString) -> Caveat {
        Caveat { kind, message: message.to_string(), topics: Vec::new() }
    }
}
