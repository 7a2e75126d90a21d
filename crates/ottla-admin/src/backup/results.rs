//! The results of the calls about the backup.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The backup of a cluster.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BackupStatus {
    /// Its state.
    pub state: BackupState,
    /// The broker that writes the restore points.
    pub coordinator: i32,
    /// That broker's `bucket.url`.
    pub bucket: Option<String>,
    /// The time between two points.
    pub interval_ms: u64,
    /// The time for which points are kept, if the bucket has been read.
    pub retention_ms: Option<u64>,
    /// The newest complete point, if the bucket has been read.
    pub newest_point: Option<RestorePoint>,
    /// The age of the newest complete point.
    pub age_ms: Option<u64>,
    /// The causes for which the last attempt has made no complete point, or for which none is made yet.
    pub delays: Vec<String>,
    /// The points that do not expire.
    pub kept: Vec<KeptPoint>,
    /// The health problems, each with its remedy.
    pub problems: Vec<String>,
    /// The restore that is running.
    pub restore: Option<RestoreProgress>,
    /// The size of the records that are only in the bucket, if the cluster has tiered storage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tiered_bytes: Option<u64>,
    /// The last restore that has given way to producers, with the causes in its `delays`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancelled_restore: Option<RestoreProgress>,
    /// The ids of the last finished restores.
    pub finished_restores: Vec<String>,
}

/// The state of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, derive_more::Display)]
#[serde(rename_all = "snake_case")]
#[display(rename_all = "lowercase")]
pub enum BackupState {
    /// No bucket is configured.
    Off,
    /// The first attempt is under way.
    Starting,
    /// Points are written.
    Running,
    /// The last attempt has failed.
    Failing,
    /// The cluster does not write to the bucket.
    Detached,
    /// The cluster is being restored.
    Restoring,
    /// The restored cluster takes the bucket over once its former owner has been silent for long enough.
    Waiting,
}

/// A state of the cluster that can be restored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RestorePoint {
    /// Its number.
    pub number: u64,
    /// Its time, in milliseconds since 1970.
    pub timestamp: i64,
    /// False if some partitions are older than the others.
    pub complete: bool,
    /// True if it does not expire.
    pub kept: bool,
    /// The number of topics, with the internal ones.
    pub topics: usize,
    /// The number of their partitions.
    pub partitions: usize,
    /// The size of one replica of each. Points share most of these bytes.
    pub bytes: u64,
    /// The cluster that has written it.
    pub cluster_id: String,
}

/// A point that is kept until an operator releases it.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct KeptPoint {
    /// Its number.
    pub number: u64,
    /// The reason.
    pub reason: String,
}

/// A page of restore points.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RestorePoints {
    /// The points, the newest first.
    pub points: Vec<RestorePoint>,
    /// True if the bucket may have older ones.
    pub has_more: bool,
    /// A message for each point that cannot be read.
    pub unreadable: Vec<String>,
}

/// The result of reading a backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Verification {
    /// The number of points.
    pub points: usize,
    /// The number of objects.
    pub objects: usize,
    /// Their size.
    pub bytes: u64,
    /// The objects that are corrupt or missing.
    pub damaged: Vec<DamagedObject>,
}

/// A corrupt or missing object.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DamagedObject {
    /// Its key, below the prefix.
    pub key: String,
    /// The fault, such as "is missing".
    pub fault: String,
    /// Its content.
    pub content: String,
    /// The first point that needs it.
    pub first_point: u64,
    /// The last such point.
    pub last_point: u64,
}

/// A restore that could begin, or has begun.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestorePlan {
    /// The id of the restore.
    pub id: String,
    /// True if the same restore was running already.
    pub resumed: bool,
    /// True if a cluster is restored without taking the bucket over.
    #[serde(default)]
    pub drill: bool,
    /// The point.
    pub point: RestorePoint,
    /// The names that the topics get.
    pub topics: Vec<String>,
    /// The size of one replica of each partition.
    pub bytes: u64,
    /// The facts that the operator should know.
    pub warnings: Vec<String>,
}

/// A restore that is running.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct RestoreProgress {
    /// Its id.
    pub id: String,
    /// The number of the point.
    pub point: u64,
    /// The name that the topic gets; `None` for the whole cluster.
    pub topic: Option<String>,
    /// The bytes that all replicas have so far.
    pub done_bytes: u64,
    /// The bytes that they need.
    pub total_bytes: u64,
    /// The causes for which it waits.
    pub delays: Vec<String>,
    /// True if one of them needs an operator.
    pub stuck: bool,
}

impl RestoreProgress {
    /// The part that is done, from 0 to 1.
    pub fn fraction(&self) -> f64 {
        (self.done_bytes as f64 / self.total_bytes.max(1) as f64).min(1.0)
    }
}

impl RestorePoint {
    /// Its state in words.
    pub fn state(&self) -> String {
        [if self.complete { "complete" } else { "partial" }, if self.kept { ", kept" } else { "" }].concat()
    }
}
