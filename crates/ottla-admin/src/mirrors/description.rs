//! [`MirrorDescription`]: a mirror's state, lag and problems. A value that is unknown is `None`, and never 0.

use ottla_metadata::{CopyFailure, MirrorSpec, TopicState};
use schemars::JsonSchema;
use serde::Serialize;

use super::status::{ExtraAcls, ProblemKind};

/// A mirror without its topics. Its lag and progress are those of the topics that it still copies: null if there are
/// none, or if that of any partition is unknown.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct MirrorSummary {
    /// Its name.
    pub name: String,
    /// The name under which the brokers' settings define its source.
    pub source: String,
    /// The id of the source cluster.
    pub source_cluster_id: String,
    /// Its state.
    pub state: CopyState,
    /// The number of its topics, promoted ones included.
    pub topic_count: usize,
    /// The number of their partitions.
    pub partition_count: usize,
    /// The offsets that remain to be copied.
    pub lag: Option<u64>,
    /// An upper bound on the age of the oldest record that is not copied.
    pub lag_ms: Option<u64>,
    /// The share of the offsets that is copied. It is 100 only without any lag.
    pub progress_percent: Option<u8>,
    /// The time until there is no lag, at the recent rate. Null also if the lag does not shrink.
    pub time_left_ms: Option<u64>,
    /// Its problems. The partitions that have the same kind share one.
    pub problems: Vec<MirrorProblem>,
}

/// A mirror with its topics.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct MirrorDescription {
    /// The facts about the whole mirror.
    #[serde(flatten)]
    pub summary: MirrorSummary,
    /// The options that it was created with.
    #[schemars(with = "serde_json::Map<String, serde_json::Value>")]
    pub options: MirrorSpec,
    /// The number of groups whose offsets follow the source.
    pub group_count: Option<usize>,
    /// The time since their offsets were copied.
    pub groups_age_ms: Option<u64>,
    /// The ACLs here that the source lacks, while the mirror copies ACLs.
    pub extra_acls: ExtraAcls,
    /// Its topics, by name.
    pub topics: Vec<TopicCopy>,
    /// The brokers that did not respond.
    pub unresponsive_brokers: Vec<i32>,
}

/// A topic of a mirror.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct TopicCopy {
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: CopyState,
    /// The offsets that remain to be copied.
    pub lag: Option<u64>,
    /// An upper bound on the age of the oldest record that is not copied.
    pub lag_ms: Option<u64>,
    /// The share of the offsets that is copied.
    pub progress_percent: Option<u8>,
    /// All its partitions, in order.
    pub partitions: Vec<PartitionCopy>,
}

/// A partition of a mirror.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct PartitionCopy {
    /// Its number.
    pub partition: i32,
    /// Its state.
    pub state: CopyState,
    /// The high watermark here.
    pub high_watermark: Option<i64>,
    /// The last known high watermark of the source.
    pub source_end: Option<i64>,
    /// The time since the source has reported it.
    pub source_end_age_ms: Option<u64>,
    /// The offsets that remain to be copied.
    pub lag: Option<u64>,
    /// An upper bound on the age of the oldest record that is not copied.
    pub lag_ms: Option<u64>,
    /// The offset after the last mirrored record, once the copy has ended.
    pub mirrored_end: Option<i64>,
    /// The reason why nothing is copied.
    pub problem: Option<MirrorProblem>,
    /// The cause of the problem, if the partition has failed.
    #[serde(skip)]
    pub failure: Option<CopyFailure>,
}

/// The state of a mirror, or of one of its topics or partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "lowercase")]
pub enum CopyState {
    /// A partition is not copied until an operator acts. The others are.
    Failed,
    /// Nothing is copied until the mirror is resumed.
    Paused,
    /// Records are copied, and clients can only read them.
    Mirroring,
    /// The promotion has begun, and nobody can write.
    Stopping,
    /// Clients can write.
    Promoted,
}

/// A problem of a mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
pub struct MirrorProblem {
    /// The cause, such as `source_unreachable` or `overtaken`.
    #[schemars(with = "String")]
    pub kind: MirrorProblemKind,
    /// The facts. They may quote the source.
    pub message: String,
    /// The way out.
    pub remedy: String,
}

/// The cause of a [`MirrorProblem`]. In JSON each is one string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum MirrorProblemKind {
    /// No broker that has responded leads the partition.
    NoLeader,
    /// The partition has failed with [`CopyFailure::Overtaken`].
    Overtaken,
    /// The partition has failed with [`CopyFailure::OldFormat`].
    OldFormat,
    /// The partition has failed with [`CopyFailure::Truncated`].
    Truncated,
    /// The partition has failed with [`CopyFailure::Recreated`].
    Recreated,
    /// The partition has failed with [`CopyFailure::TombstonesMissed`].
    TombstonesMissed,
    /// A broker has reported the problem, and retries.
    #[serde(untagged)]
    Reported(ProblemKind),
}

impl MirrorDescription {
    /// All partitions, each with its topic.
    pub fn partitions(&self) -> impl Iterator<Item = (&TopicCopy, &PartitionCopy)> {
        self.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
    }

    /// The problems for which a failover may leave whole topics, groups or schemas behind.
    pub fn omissions(&self) -> Vec<String> {
        let unreachable = MirrorProblemKind::Reported(ProblemKind::SourceUnreachable);
        let problems = self.summary.problems.iter().filter(|problem| problem.kind != unreachable);
        problems.map(|problem| problem.message.clone()).collect()
    }
}

impl PartitionCopy {
    /// The offset up to which the source's records are here.
    pub fn copied_end(&self) -> Option<i64> {
        self.mirrored_end.or(self.high_watermark)
    }
}

impl CopyState {
    /// True once the promotion has begun. There is no lag from then on.
    pub fn has_ended(self) -> bool {
        matches!(self, CopyState::Stopping | CopyState::Promoted)
    }

    /// A lag or a progress in words: `unknown` if there is none, and a dash if the copy has ended.
    pub fn show<T>(self, value: Option<T>, format: impl FnOnce(T) -> String) -> String {
        match value {
            Some(value) => format(value),
            None if self.has_ended() => "-".to_owned(),
            None => "unknown".to_owned(),
        }
    }

    pub(super) fn of_topic(state: TopicState) -> CopyState {
        match state {
            TopicState::Mirroring => CopyState::Mirroring,
            TopicState::Stopping(_) => CopyState::Stopping,
            TopicState::Promoted(_) => CopyState::Promoted,
        }
    }
}
