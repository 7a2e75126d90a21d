//! Mirrors, and the topics and partitions that they copy from another cluster.
//!
//! ```text
//!   mirror:  Mirroring ◄──► Paused        topic:  Mirroring ──► Stopping ──► Promoted
//!                └────┬───────┘                    the mirror    nobody       clients
//!                     ▼                            writes        writes       write
//!                 Stopping ──► Promoted
//! ```
//!
//! A partition's position is its log end, and is not in the metadata. Nor are the source's address and credentials.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Markers, Offset, PartitionIndex, ProducerId, Timestamp, TopicId, TopicName, Uuid};
use serde::{Deserialize, Serialize};

use crate::{Image, MIRROR_FEATURE, Topic};

/// The mirrors of a cluster, by name.
pub type Mirrors = Arc<BTreeMap<String, Arc<Mirror>>>;

/// A link from another cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    /// Its name.
    pub name: String,
    /// Tells it from earlier mirrors of that name.
    pub mirror_id: Uuid,
    /// The id of the source cluster. Nothing is copied from a cluster that has another.
    pub source_cluster_id: String,
    /// The choices of its creator.
    pub spec: MirrorSpec,
    /// Its state.
    pub state: MirrorState,
    /// The topics that were promoted ahead of the others. They are not mirrored again, even if they are deleted here.
    pub promoted: BTreeSet<TopicName>,
}

/// The choices of a mirror's creator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorSpec {
    /// The name under which the nodes' settings define the source.
    pub source: String,
    /// The topics to copy.
    pub topics: Selection,
    /// The groups whose offsets in these topics are copied.
    pub groups: Selection,
    /// True if ACLs are copied.
    pub copies_acls: bool,
    /// True if schemas are copied.
    pub copies_schemas: bool,
    /// The age up to which records stay although the source has deleted them.
    pub keep_ms: Option<u64>,
    /// The number of replicas of new topics; `None` for `default.replication.factor`.
    pub replication_factor: Option<i16>,
    /// The most bytes per second that each broker fetches.
    pub rate_max: Option<u64>,
    /// The most connections from each broker to each broker of the source.
    pub connections: u16,
}

/// A choice among names. Without `names` and `patterns` it has all that are not excluded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// Exact names.
    pub names: Vec<String>,
    /// Regular expressions, which must match a whole name.
    pub patterns: Vec<String>,
    /// Regular expressions for the names to leave out.
    pub excluded: Vec<String>,
}

/// The state of a [`Mirror`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorState {
    /// It copies.
    Mirroring,
    /// It copies nothing until it is resumed.
    Paused,
    /// All its topics are being promoted, and it takes no new ones.
    Stopping,
    /// It has ended, and only watches the source for later writes.
    Promoted,
}

/// The mirror's part of a topic that it has created. It stays after the promotion, and after the mirror is deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicMirror {
    /// The facts about the whole topic.
    pub topic: MirroredTopic,
    /// The partitions that have anything to say.
    pub(crate) partitions: BTreeMap<PartitionIndex, MirroredPartition>,
}

/// See [`TopicMirror::topic`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirroredTopic {
    /// The [`Mirror::mirror_id`].
    pub mirror_id: Uuid,
    /// The topic's id in the source, if that has ids.
    pub source_topic_id: Option<TopicId>,
    /// [`MirrorSpec::keep_ms`].
    pub keep_ms: Option<u64>,
    /// Its state.
    pub state: TopicState,
}

/// The state of a [`MirroredTopic`]. It never goes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TopicState {
    /// Only the mirror writes.
    Mirroring,
    /// The leaders end the source's transactions and forget its producers.
    Stopping(Ending),
    /// Clients write.
    Promoted(Ending),
}

/// The way in which the mirroring of a topic ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// After all records of the source were copied.
    Promote,
    /// Without regard to the source.
    Failover,
}

/// The state of one partition's copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirroredPartition {
    /// The beginning of the copy, once it is known.
    pub start: Option<CopyStart>,
    /// The newest leader epoch of the source in the fetched records. It is stored before they are appended.
    pub source_epoch: Option<SourceEpoch>,
    /// A time at which the copy began or lacked nothing. It is kept recent only for compacted topics.
    pub synced_at: Option<Timestamp>,
    /// The offset that a log must reach for `synced_at` to hold. One that is elected uncleanly may end before it.
    /// It is set only for compacted topics, once the first copy is known to have all tombstones.
    pub synced_end: Option<Offset>,
    /// The reason why nothing more is copied.
    pub failure: Option<CopyFailure>,
    /// The first leader epoch in which the mirror cannot append, once the topic is stopping.
    pub stop_epoch: Option<LeaderEpoch>,
    /// The end of the copy, once the partition is ready for clients.
    pub end: Option<CopyEnd>,
    /// The offsets of the producer resets in the fetched records, which earlier promotions have left in the source. They are stored
    /// before they are appended. At most the last [`MirroredPartition::COPIED_RESETS_MAX`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copied_resets: Vec<Offset>,
    /// True if version 0.4, which copied producer resets with their record, has had no part in the copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_empty_resets: bool,
    /// The last offset at which the copy has continued behind kept records that a source without topic ids could no longer show.
    /// They may be of an earlier topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seam: Option<Offset>,
}

/// The beginning of a partition's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyStart {
    /// The source's log start offset at that time.
    pub offset: Offset,
    /// The offset at which the log begins here. It is lower if `offset` lies inside a batch.
    pub base_offset: Offset,
}

/// A leader epoch of the source, and one offset that has it. A leader that agrees on both has the same records below.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceEpoch {
    /// The epoch.
    pub epoch: LeaderEpoch,
    /// The offset.
    pub offset: Offset,
}

/// The reason why a partition's copy cannot go on. Its records stay readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum CopyFailure {
    /// The source has deleted records that were not copied.
    #[error("the source deleted the offsets from {position} to before {log_start}, which were not copied yet")]
    Overtaken {
        /// The next offset to copy.
        position: Offset,
        /// The source's log start offset.
        log_start: Offset,
    },
    /// The source has lost records that were fetched from it.
    #[error("the source was truncated at offset {end} or earlier, and no longer has records that were fetched")]
    Truncated {
        /// An offset from which on the logs differ.
        end: Offset,
    },
    /// The source's topic has another id.
    #[error("the topic was deleted in the source and created again")]
    Recreated,
    /// The source's compaction may have removed tombstones or markers that were not copied.
    #[error(
        "the source may have removed tombstones or transaction markers, after delete.retention.ms, that were not copied"
    )]
    TombstonesMissed,
    /// The source has records in message format 0 or 1.
    #[error("the records from offset {position} on have message format 0 or 1, which Ottla does not store")]
    OldFormat {
        /// The next offset to copy.
        position: Offset,
    },
}

/// The end of a partition's copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyEnd {
    /// The offset after the last mirrored record.
    pub mirrored_end: Offset,
    /// The offset after the markers of the promotion, at which the records of clients begin.
    pub writable_from: Offset,
    /// The last high watermark of the source that the leader knew.
    pub source_end: Option<Offset>,
    /// The producer and first offset of each transaction that was open, and is aborted here. The source may have
    /// committed it. At most [`CopyEnd::ABORTED_MAX`].
    pub aborted: Vec<(ProducerId, Offset)>,
}

impl MirrorSpec {
    /// The default of [`MirrorSpec::connections`].
    pub const CONNECTIONS: u16 = 8;

    /// A mirror of all topics and groups of `source`.
    pub fn of(source: &str) -> MirrorSpec {
        MirrorSpec {
            source: source.to_owned(),
            topics: Selection::default(),
            groups: Selection::default(),
            copies_acls: false,
            copies_schemas: false,
            keep_ms: None,
            replication_factor: None,
            rate_max: None,
            connections: MirrorSpec::CONNECTIONS,
        }
    }
}

impl MirrorState {
    /// True until the whole mirror is promoted or failed over.
    pub fn is_open(self) -> bool {
        matches!(self, MirrorState::Mirroring | MirrorState::Paused)
    }
}

impl MirroredPartition {
    /// The most producer resets that are listed for a partition.
    pub const COPIED_RESETS_MAX: usize = 100;

    /// True if the producer reset at `offset` lies behind all that are listed.
    pub fn is_new_reset(&self, offset: Offset) -> bool {
        self.copied_resets.last().is_none_or(|last| *last < offset)
    }

    /// The offsets that promotions have taken, here and in the source.
    pub fn markers(&self) -> Markers {
        let own = self.end.as_ref().map(|end| end.mirrored_end..end.writable_from);
        // A failover may come between the report of a reset and its append.
        let copied = self.copied_resets.iter().filter(|offset| own.as_ref().is_none_or(|own| **offset < own.start));
        copied.map(|offset| *offset..*offset + 1).chain(own.clone()).collect()
    }
}

impl CopyFailure {
    /// True if the copy can begin anew at the source's log start, in the same topic.
    pub fn is_skippable(self) -> bool {
        matches!(self, CopyFailure::Overtaken { .. } | CopyFailure::OldFormat { .. })
    }
}

impl CopyEnd {
    /// The most transactions that are listed for a partition.
    pub const ABORTED_MAX: usize = 100;
}

impl TopicMirror {
    /// The end of the offsets at which version 0.4 may have copied a producer reset with its record.
    pub fn unlisted_resets_end(&self, partition: PartitionIndex) -> Offset {
        let copy = self.partition(partition);
        // Only Ottla has resets, and it has topic ids.
        if copy.has_empty_resets || self.topic.source_topic_id.is_none() {
            return Offset::ZERO;
        }
        copy.end.as_ref().map_or(Offset::MAX, |end| end.mirrored_end)
    }

    /// The state of one partition's copy.
    pub fn partition(&self, partition: PartitionIndex) -> &MirroredPartition {
        const UNTOUCHED: &MirroredPartition = &MirroredPartition {
            start: None,
            source_epoch: None,
            synced_at: None,
            synced_end: None,
            failure: None,
            stop_epoch: None,
            end: None,
            copied_resets: Vec::new(),
            has_empty_resets: false,
            seam: None,
        };
        self.partitions.get(&partition).unwrap_or(UNTOUCHED)
    }
}

impl Topic {
    /// The beginning of the message with which a write to a mirrored topic is rejected. Its error code has other causes
    /// too, so **clients know it by this text**.
    pub const READ_ONLY: &str = "the topic is a read-only mirror";

    /// The state of the topic, if a mirror has created it.
    pub fn mirror_state(&self) -> Option<TopicState> {
        Some(self.mirror.as_ref()?.topic.state)
    }

    /// True if a mirror has created the topic and it is not promoted yet. Clients cannot change its records.
    pub fn is_mirrored(&self) -> bool {
        matches!(self.mirror_state(), Some(TopicState::Mirroring | TopicState::Stopping(_)))
    }
}

impl Image {
    /// True if all nodes know the [marks](crate::AclMarks) on ACLs.
    pub fn marks_acls(&self) -> bool {
        self.feature_level(MIRROR_FEATURE) >= 2
    }

    /// The names of a mirror's topics that are promoted, or are being promoted. O(topics).
    pub fn promoted_topics(&self, mirror_id: Uuid) -> BTreeSet<String> {
        let promoted = self.topics_of_mirror(mirror_id).filter(|(_, copy)| copy.topic.state != TopicState::Mirroring);
        promoted.map(|(topic, _)| topic.name.to_string()).collect()
    }

    /// The mirror with this id.
    pub fn mirror_by_id(&self, mirror_id: Uuid) -> Option<&Arc<Mirror>> {
        self.mirrors.values().find(|mirror| mirror.mirror_id == mirror_id)
    }

    /// The topics that a mirror has created, promoted ones included. O(topics).
    pub fn topics_of_mirror(&self, mirror_id: Uuid) -> impl Iterator<Item = (&Arc<Topic>, &TopicMirror)> {
        let mirrored = self.topics.iter().filter_map(|topic| Some((topic, topic.mirror.as_deref()?)));
        mirrored.filter(move |(_, mirror)| mirror.topic.mirror_id == mirror_id)
    }
}
