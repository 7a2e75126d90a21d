//! [`Step`]: the calls between brokers, and their results. **This shapes bytes between nodes**: it is JSON, in which a field is never
//! renamed, and a new one has a default.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_admin::backup::Call;
use ottla_base::{BrokerEpoch, DirectoryId, LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName, Uuid};
use ottla_metadata::RootId;
use serde::{Deserialize, Serialize};

use crate::format::{Archive, Contents, Object, PartitionKey};

/// The cause for which a partition continues in the next round.
pub(crate) const BACKLOG: &str = "older records are still being uploaded";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Returns the broker's `backup.retention.ms`.
    Ping,
    /// Cuts the partitions that the broker leads, and holds their high watermarks for `hold_max` at most.
    Hold { cut_id: Uuid, hold_max: Duration },
    /// Ends the hold. Returns [`Held`].
    Release { cut_id: Uuid },
    /// Returns [`Report`].
    Upload(Order),
    /// Returns [`Download`].
    Download { restore_id: Uuid },
    /// Returns true if the broker has applied the metadata up to this offset.
    HasApplied(Offset),
    /// Has the coordinator begin a round, which also repairs the damage.
    Hurry(Option<Damage>),
    /// Returns the local starts of the broker's replicas.
    LocalStarts,
    /// Returns the error of the store, if the broker keeps retrying a request.
    StoreFailure,
    /// Returns the broker's [`Disk`]s.
    Disks,
    /// Returns the names of the topics of which the broker has ever had a record, once it has applied the metadata up to `as_of`.
    UsedTopics { as_of: Offset },
    /// Has the coordinator write a point before a stop or a deletion. Version 0.6 rejects this and the next two.
    LastPoint,
    /// Ends the pace of the running upload. Returns true if the broker is stopping.
    PrepareLastPoint,
    /// Has a stopping broker take no more records.
    CloseLogs,
    /// Has a group's coordinator store offsets for the topic that is being restored. Version 0.6 rejects it.
    RestoreOffsets(GroupOffsets),
    /// A call that the sender has authorized.
    Operator(Call),
}

/// All replicas of a broker at the end of a hold, and the leader epoch of those that it has held throughout.
pub(crate) type Held = BTreeMap<PartitionKey, Option<LeaderEpoch>>;

/// The progress of one broker's part in a restore.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Download {
    pub(crate) restore_id: Uuid,
    pub(crate) done_bytes: u64,
    pub(crate) total_bytes: u64,
    /// The broker's epoch, once all its logs are durable.
    pub(crate) ready_in: Option<BrokerEpoch>,
    /// The last failure, and true if a retry will not help.
    pub(crate) delay: Option<String>,
    pub(crate) is_stuck: bool,
    /// The disk that producers need, for which the restore has to be cancelled.
    #[serde(default)]
    pub(crate) shortage: Option<String>,
}

/// The committed offsets of one group in a topic that does not exist yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct GroupOffsets {
    pub(crate) group: String,
    pub(crate) topic: TopicName,
    pub(crate) topic_id: TopicId,
    pub(crate) offsets: Vec<SavedOffset>,
}

/// A committed offset at a point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedOffset {
    pub(crate) partition: PartitionIndex,
    pub(crate) offset: Offset,
    pub(crate) metadata: String,
}

/// A file system that has log directories of a broker.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Disk {
    /// The path of the first one.
    pub(crate) path: String,
    pub(crate) directories: Vec<DirectoryId>,
    /// The free space beyond `log.dir.min.free.bytes`.
    pub(crate) spare_bytes: u64,
    pub(crate) total_bytes: u64,
}

/// The beginning of a replica's log.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct LocalStart {
    pub(crate) key: PartitionKey,
    pub(crate) offset: Offset,
    pub(crate) leads: bool,
    /// True if it may have evicted records of which the metadata does not know.
    pub(crate) is_in_doubt: bool,
    /// True if it has noted an eviction, so that only a log start in the metadata ends that doubt.
    #[serde(default)]
    pub(crate) has_evicted: bool,
    /// The CRC of the batch before `offset`, if it has evicted that itself.
    pub(crate) last_crc: Option<u32>,
}

/// The coordinator's request to upload.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) cut_id: Uuid,
    /// The root whose archives are continued.
    pub(crate) base: RootId,
    pub(crate) now: Timestamp,
    pub(crate) partitions: BTreeSet<PartitionKey>,
    pub(crate) left_out: BTreeSet<TopicId>,
    pub(crate) damage: BTreeSet<Damage>,
    /// True if nobody waits for the point, so that the upload can take its time.
    #[serde(default)]
    pub(crate) is_routine: bool,
}

/// Records whose object is corrupt or missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Damage {
    /// Some in the chunks of the archive that began in `first_root`.
    Chunks { partition: PartitionKey, first_root: u64 },
    /// Some in the packs of `root`.
    Packs { root: u64 },
    /// Some that the leader has evicted, and so cannot upload again.
    Evicted { partition: PartitionKey },
}

/// The result of an [`Order`]. A root takes all of it or nothing, because the packs have blocks of all its archives.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) archives: BTreeMap<PartitionKey, Archive>,
    pub(crate) packs: Vec<Object>,
    /// The partitions that have not reached the cut, with the cause.
    pub(crate) outdated: BTreeMap<PartitionKey, String>,
    /// The partitions whose former archive has records that the new one lacks, although nobody has deleted them.
    pub(crate) with_losses: Vec<PartitionKey>,
    /// Any of the new objects.
    pub(crate) sample: Option<Object>,
}

impl Download {
    pub(crate) fn on_progress(&mut self, bytes: u64) {
        self.done_bytes = self.total_bytes.min(self.done_bytes + bytes);

        // Progress ends the last failure.
        self.delay = None;
        self.is_stuck = false;
    }

    pub(crate) fn on_ready(&mut self, broker_epoch: Option<BrokerEpoch>) {
        self.on_progress(self.total_bytes);
        self.ready_in = broker_epoch;
    }
}

impl Damage {
    pub(crate) fn affects(&self, contents: &Contents) -> bool {
        match *self {
            Damage::Chunks { partition, first_root } => {
                contents.archives.get(&partition).is_some_and(|archive| archive.first_root == first_root)
            }
            Damage::Packs { root } => contents.packs.iter().any(|pack| pack.root == root),
            Damage::Evicted { .. } => false,
        }
    }
}

impl Report {
    pub(crate) fn merge(&mut self, other: Report) {
        self.archives.extend(other.archives);
        self.packs.extend(other.packs);
        self.outdated.extend(other.outdated);
        self.with_losses.extend(other.with_losses);
    }
}
