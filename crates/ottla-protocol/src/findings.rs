//! [`Findings`]: the data in a log directory that needs an operator.
//!
//! They are JSON in a tagged field of DescribeLogDirs, sent only on request. Kafka sends none. **The
//! names of fields are on the wire**, and a missing field has its default.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::losses::LostRecords;
use crate::messages::DescribeLogDirsRequest;
use crate::messages::describe_log_dirs_response::DescribeLogDirsResult;
use crate::{json_field, tags};

/// The findings in one log directory.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Findings {
    /// The stray directories, by name.
    pub strays: Vec<StrayDirectory>,
    /// The replicas with corruption that has not been repaired.
    pub corrupt_replicas: Vec<CorruptReplica>,
    /// The losses that no operator has acknowledged.
    pub losses: Vec<LostRecords>,
}

/// A directory of set-aside data.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StrayDirectory {
    /// The name in the log directory.
    pub name: String,
    /// The size.
    pub bytes: u64,
    /// The reason, if the records were taken out of a live partition.
    pub reason: Option<String>,
    /// True for a replica that the metadata lacks after a recovery or a restore.
    pub is_forgotten: bool,
    /// True for a follower's records that are yet to be compared with the bucket.
    pub awaits_bucket: bool,
}

/// A replica with corrupt records.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CorruptReplica {
    /// The partition, as in `orders-3`.
    pub partition: String,
    /// The offset at which the corruption begins.
    pub offset: i64,
    /// True if the replica takes no appends.
    pub rejects_writes: bool,
}

impl Findings {
    /// The partitions with a loss, with corruption, or with records that were set aside, as in `orders-3`.
    pub fn damaged_partitions(&self) -> impl Iterator<Item = &str> {
        let set_aside = self.strays.iter().filter(|stray| stray.reason.is_some());
        let set_aside = set_aside.filter_map(|stray| Some(stray.name.rsplit_once('.')?.0));
        let corrupt = self.corrupt_replicas.iter().map(|replica| replica.partition.as_str());
        self.losses.iter().map(|loss| loss.partition.as_str()).chain(corrupt).chain(set_aside)
    }

    /// Makes `request` ask for findings.
    pub fn request(request: DescribeLogDirsRequest) -> DescribeLogDirsRequest {
        request.with_unknown_tagged_field(tags::LOG_DIR_FINDINGS, Bytes::new())
    }

    /// True if `request` asks for findings.
    pub fn are_requested(request: &DescribeLogDirsRequest) -> bool {
        request.unknown_tagged_fields.contains_key(&tags::LOG_DIR_FINDINGS)
    }

    /// Adds the findings to `directory`.
    pub fn add_to(&self, directory: &mut DescribeLogDirsResult) {
        directory.unknown_tagged_fields.insert(tags::LOG_DIR_FINDINGS, json_field::encode(self));
    }

    /// The findings in `directory`; empty if the broker has sent none.
    pub fn of(directory: &DescribeLogDirsResult) -> Findings {
        json_field::decode(&directory.unknown_tagged_fields, tags::LOG_DIR_FINDINGS).unwrap_or_default()
    }
}
