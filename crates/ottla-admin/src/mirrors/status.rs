//! [`MirrorStatus`]: one broker's knowledge of a mirror. **The names of fields and variants are on the wire.**

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};
use ottla_metadata::{Acl, Mirror, MirroredPartition, MirroredTopic};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A mirror as one broker sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorStatus {
    /// The offset of the broker's metadata. The status with the highest has the newest states.
    pub metadata_offset: Offset,
    /// The mirror.
    pub mirror: Mirror,
    /// Its topics, by name.
    pub topics: Vec<TopicStatus>,
    /// The problems that this broker has with the mirror, other than those of single partitions.
    pub problems: Vec<Problem>,
    /// The last copy of group offsets, if this broker has made it.
    pub groups: Option<GroupsStatus>,
    /// The result of the last comparison of ACLs, if this broker has made it.
    #[serde(default)]
    pub extra_acls: ExtraAcls,
}

/// The ACLs here that the source lacks and the mirror does not delete: it has not created them, or a promoted topic uses them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ExtraAcls {
    /// Their number.
    pub count: usize,
    /// The first 100, in words.
    pub first: Vec<String>,
}

impl ExtraAcls {
    /// The most that are listed.
    const LISTED_MAX: usize = 100;

    /// Counts `acls`, and lists the first.
    pub fn of(mut acls: Vec<&Acl>) -> ExtraAcls {
        acls.sort_unstable();
        ExtraAcls {
            count: acls.len(),
            first: acls.iter().take(ExtraAcls::LISTED_MAX).map(ToString::to_string).collect(),
        }
    }
}

/// A topic of a mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicStatus {
    /// Its name.
    pub name: TopicName,
    /// Its id here.
    pub topic_id: TopicId,
    /// Its origin and state.
    pub topic: MirroredTopic,
    /// The number of its partitions.
    pub partition_count: usize,
    /// The partitions that this broker leads, and those that have failed or ended.
    pub partitions: Vec<PartitionStatus>,
}

/// A partition of a mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionStatus {
    /// Its index.
    pub partition: PartitionIndex,
    /// Its state in the metadata.
    pub stored: MirroredPartition,
    /// Its progress, if this broker leads it.
    pub progress: Option<Progress>,
}

/// The progress of a partition's copy, as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The epoch of the leader. Of two brokers that claim a partition, the one with the higher epoch is right.
    pub leader_epoch: LeaderEpoch,
    /// The log start offset here.
    pub log_start: Offset,
    /// The high watermark here.
    pub high_watermark: Offset,
    /// The last known high watermark of the source, however old it is.
    pub source_end: Option<Offset>,
    /// The time since the source has told it.
    pub source_end_age_ms: Option<u64>,
    /// The offsets that remain to be copied; `None` unless `source_end` is recent.
    pub lag: Option<u64>,
    /// An upper bound on the age of the oldest record that is not copied; `None` if none is known.
    pub lag_ms: Option<u64>,
    /// The offsets per second by which the lag has lately shrunk; negative if it has grown.
    pub catch_up_rate: Option<i64>,
    /// The reason why nothing is copied at the moment. The mirror retries.
    pub problem: Option<Problem>,
}

/// The last complete copy of group offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupsStatus {
    /// The number of groups whose offsets follow the source.
    pub count: usize,
    /// The time since then.
    pub age_ms: u64,
}

/// Something that keeps a mirror from a part of its work, for as long as its cause lasts. It holds no secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Problem {
    /// The cause, which determines the remedy.
    pub kind: ProblemKind,
    /// The facts, in lower case and without a full stop. It may quote the source.
    pub message: String,
}

/// The cause of a [`Problem`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProblemKind {
    /// This broker's settings do not define the source, or its files cannot be used.
    SourceNotConfigured,
    /// The source, or the leader of a partition there, does not respond.
    SourceUnreachable,
    /// The source has rejected the password or certificate, or we have rejected its certificate.
    AuthenticationFailed,
    /// The source's ACLs deny a request.
    AccessDenied,
    /// The source's address leads to a cluster with another id.
    WrongCluster,
    /// The source's version lacks an API that the mirror needs.
    SourceTooOld,
    /// The source does not have the topic or partition.
    TopicMissing,
    /// This cluster has a topic of that name which the mirror has not created.
    TopicExists,
    /// A group has had members here, so its offsets are left alone.
    GroupInUse,
    /// The registry here has rejected a schema of the source.
    SchemaRejected,
    /// The source has got records or topics after the promotion.
    SourceWritten,
    /// The copy lacks records of the source, because one side has once lost them.
    RecordsMissing,
    /// The source reports the loss of records that the copy may lack.
    SourceLoss,
    /// The ISR here is below `min.insync.replicas`.
    NotEnoughReplicas,
    /// The disk here is full.
    DiskFull,
    /// Any other cause, or one that only a later version knows.
    #[serde(other)]
    Other,
}

impl Problem {
    /// A problem of this `kind`.
    pub fn new(kind: ProblemKind, message: impl ToString) -> Problem {
        Problem { kind, message: message.to_string() }
    }
}
