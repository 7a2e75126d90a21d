//! [`Manifest`]: the facts in a manifest. **This shapes bytes on disk.**

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ottla_base::{DirectoryId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicPartition};
use serde::{Deserialize, Serialize};

use super::runs::Runs;
use crate::formats::clean_shutdown::CleanShutdown;

/// The manifest of one log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// The facts about the directory.
    pub header: Header,
    /// The facts about its partitions.
    pub rows: Rows,
}

/// The partitions of a log directory.
pub type Rows = BTreeMap<TopicPartition, Row>;

/// The facts about a log directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The id in `meta.properties`. The manifest of another directory does not count.
    pub directory_id: DirectoryId,
    /// Rises at every start, and in a cluster while the node runs. The cluster rejects a lower one than it has seen.
    pub start_counter: u64,
    /// The id of the journal, from before its first group until all its bytes are synced in the segments.
    pub journal: Option<u64>,
    /// `None` while the node runs, and after a crash.
    pub clean_shutdown: Option<CleanShutdown>,
    /// The last runs of a broker in a cluster.
    pub runs: Runs,
    /// `None` unless the node has had several log directories.
    pub revision: Option<Revision>,
    /// The node's other log directories, as they were last seen. Absent ones stay.
    pub siblings: BTreeMap<DirectoryId, Sibling>,
    /// The replicas that the metadata assigns to this directory, and that are in another one.
    pub departures: Vec<Departure>,
    /// The `-delete` directories whose rows are gone. A row under the name of one is about a later log.
    pub deleted: BTreeSet<String>,
    /// True if any log may lack its newest records, until all have recorded their losses.
    pub is_old_copy: bool,
    /// The number of the node's starts that have found an old copy. Each skips further than the last.
    pub old_copy_count: u16,
    /// True if the rows may lack recovery points that the directory has had, until they are gathered again.
    pub has_lost_recovery_points: bool,
    /// True if the manifest began with a migration. Only version 0.6 reads this, and it rejects a header without it.
    pub(crate) is_imported: bool,
}

/// The state of a log directory's recovery points. A later one is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Revision {
    /// The start counter with which the run began.
    pub run: u64,
    /// The time of that start, in milliseconds. A restore repeats the counters, so only this tells its runs from abandoned ones.
    pub started_at: i64,
    /// The number of changes in the run.
    pub count: u64,
}

/// A state that another log directory has had on disk. No crash leaves it behind that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sibling {
    /// See [`Header::start_counter`].
    pub start_counter: u64,
    /// See [`Header::revision`].
    pub revision: Option<Revision>,
}

/// A replica that continues in another log directory. If that disk is missing before the controller has learned of the move, nothing
/// else tells that the replica has ever had records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    /// The topic.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: PartitionIndex,
    /// The log directory that it has gone to.
    pub to: DirectoryId,
}

/// The facts about one partition. `None` is what has yet to be gathered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    /// The topic that the row is about. Its name passes to another one when it is deleted and created again.
    pub topic_id: Option<TopicId>,
    /// See [`Checkpoint::RecoveryPoint`].
    pub recovery_point: Option<Offset>,
    /// See [`Checkpoint::LogStartOffset`].
    pub log_start: Option<Offset>,
    /// See [`Checkpoint::HighWatermark`].
    pub high_watermark: Option<Offset>,
    /// The offset below which the segments are deleted.
    pub deleted_end: Option<Offset>,
    /// What few partitions have.
    pub notes: Notes,
}

/// The rare facts about a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notes {
    /// The unacknowledged losses, in case that the partition's directory is removed with its markers.
    pub losses: Vec<Range<Offset>>,
    /// The last one.
    pub epoch_jump: Option<EpochJump>,
    /// See [`Log::mark_as_placeholder`](crate::Log::mark_as_placeholder).
    pub is_placeholder: bool,
    /// True if only Kafka's checkpoint, which knows no topic ids, states the log start. It then hides records, but deletes none.
    pub is_start_unconfirmed: bool,
}

/// The first batch of a log after a restore or a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochJump {
    /// Its offset.
    pub offset: Offset,
    /// Its leader epoch.
    pub leader_epoch: LeaderEpoch,
}

/// An offset that a row has, and that Kafka keeps in a file for all partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoint {
    /// The offset from which recovery checks a log: all records below it are on disk.
    RecoveryPoint,
    /// The log start offset, which is the first that is not deleted.
    LogStartOffset,
    /// The high watermark.
    HighWatermark,
}

impl Checkpoint {
    /// The name of Kafka's file.
    pub fn file_name(self) -> &'static str {
        match self {
            Checkpoint::RecoveryPoint => "recovery-point-offset-checkpoint",
            Checkpoint::LogStartOffset => "log-start-offset-checkpoint",
            Checkpoint::HighWatermark => "replication-offset-checkpoint",
        }
    }
}

impl Manifest {
    /// The manifest of a directory that no node has started on.
    pub(crate) fn new(directory_id: DirectoryId) -> Manifest {
        let header = Header {
            directory_id,
            start_counter: 0,
            journal: None,
            clean_shutdown: None,
            runs: Runs::default(),
            revision: None,
            siblings: BTreeMap::new(),
            departures: Vec::new(),
            deleted: BTreeSet::new(),
            is_old_copy: false,
            old_copy_count: 0,
            has_lost_recovery_points: false,
            is_imported: false,
        };
        Manifest { header, rows: Rows::new() }
    }

    /// The row under `name`, if it is about the topic `topic_id`.
    pub fn row(&self, name: &TopicPartition, topic_id: TopicId) -> Option<&Row> {
        self.rows.get(name).filter(|row| row.topic_id == Some(topic_id))
    }

    /// The offset under `name`, of whichever topic.
    pub fn offset(&self, checkpoint: Checkpoint, name: &TopicPartition) -> Option<Offset> {
        self.rows.get(name)?.offset(checkpoint)
    }

    /// The offsets of all partitions that have one, in the order of their names.
    pub fn offsets(&self, checkpoint: Checkpoint) -> impl Iterator<Item = (&TopicPartition, Offset)> {
        self.rows.iter().filter_map(move |(name, row)| Some((name, row.offset(checkpoint)?)))
    }

    /// See [`Notes::is_start_unconfirmed`].
    pub(super) fn set_unconfirmed_start(&mut self, name: TopicPartition, offset: Offset) {
        let row = self.rows.entry(name).or_default();
        row.log_start = Some(offset);
        row.notes.is_start_unconfirmed = offset > Offset::ZERO;
    }
}

impl Row {
    fn offset(&self, checkpoint: Checkpoint) -> Option<Offset> {
        match checkpoint {
            Checkpoint::RecoveryPoint => self.recovery_point,
            Checkpoint::LogStartOffset => self.log_start,
            Checkpoint::HighWatermark => self.high_watermark,
        }
    }
}
