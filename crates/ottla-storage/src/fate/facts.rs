//! The inputs of the table: what is stored about a log, what its files show, and what the metadata expects.

use std::ops::Range;

use ottla_base::{LeaderEpoch, Offset};

use crate::EpochJump;
use crate::formats::loss_marker::Loss;
use crate::formats::marker::ClosedMarker;
use crate::formats::survey::HeadSigns;

/// What the log directories have stored about a log, beyond its own files. The default is that of a new one.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogHistory {
    /// Its checkpointed log start offset.
    pub log_start_offset: Option<Offset>,
    /// Its checkpointed recovery point.
    pub recovery_point: Option<Offset>,
    /// Its checkpointed high watermark. Consumers may have read up to there.
    pub high_watermark: Option<Offset>,
    /// The offset below which any of the log directories has seen its segments deleted.
    pub deleted_end: Option<Offset>,
    /// The last jump of its leader epochs.
    pub epoch_jump: Option<EpochJump>,
    /// True after a clean shutdown. Otherwise these offsets may be some seconds old.
    pub was_clean: bool,
    /// True if the recovery points were lost, so that recovery has taken missing files for the effect of a crash.
    pub has_lost_recovery_point: bool,
    /// True if its directory is gone.
    pub has_vanished: bool,
    /// True if the previous run had only an empty log in its place, because its disk was missing.
    pub had_placeholder: bool,
    /// If its log directory is an old copy: the number of earlier starts on one, each of which may have skipped ahead.
    pub earlier_copies: Option<u16>,
    /// The log directory that it is in.
    pub place: Place,
}

/// The log directory of a log, compared with the one that the metadata assigns to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Place {
    /// They are the same.
    #[default]
    Assigned,
    /// The assigned one is another of this node's.
    Moved {
        /// The recovery point that the assigned one has for the log.
        recovery_point: Option<Offset>,
        /// True if the assigned one was shut down cleanly.
        was_clean: bool,
    },
    /// The assigned one is missing.
    Stranded,
}

/// What the metadata says about a replica.
#[derive(Clone, Copy, Debug)]
pub struct Assignment {
    /// The place from which missing records can come back.
    pub redundancy: Redundancy,
    /// The trust that the partition has put in the replica.
    pub standing: Standing,
    /// The partition's leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// True if the records below the high watermark were on disk.
    pub has_durable_acks: bool,
    /// True if queues read the log. They do not return to offsets that they have passed.
    pub is_queue: bool,
}

/// The other copies of a log's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Redundancy {
    /// Other replicas.
    Replicas,
    /// Perhaps a replica that recovered metadata has forgotten. If this empty log continued alone, it would be elected, and its
    /// new records would prevent an adoption.
    ForgottenReplica,
    /// The source of a mirror, which copies from the log end offset on.
    MirrorSource,
    /// There are none.
    None,
}

/// The trust that a partition has put in a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It was assigned in this run, so it has had no records.
    New,
    /// It is in the ISR or the ELR, or was the last to be.
    InSync,
    /// It is not, or recovered metadata cannot tell.
    Unproven,
    /// A recovery may have admitted old copies of all replicas that were in sync.
    AmongOldCopies,
}

/// What the files of an opened log show.
#[derive(Clone, Debug)]
pub(crate) struct Findings {
    /// True if its directory had no segments.
    pub(crate) is_created: bool,
    pub(crate) head: HeadSigns,
    /// The base offset of the first segment.
    pub(crate) first_segment: Offset,
    /// From the log start offset to the log end offset.
    pub(crate) offsets: Range<Offset>,
    pub(crate) latest_epoch: Option<LeaderEpoch>,
    /// The highest offset in the name of a segment or a snapshot.
    pub(crate) named_end: Offset,
    /// The highest offset that a marker proves to have been durable.
    pub(crate) marked_end: Offset,
    pub(crate) closed: Option<ClosedMarker>,
    /// True if it ends with a snapshot and is no unfinished copy. A log without markers has no other sign of a clean shutdown.
    pub(crate) looks_closed: bool,
    /// True if it is compacted, but not by us. Kafka's compaction leaves gaps between segments.
    pub(crate) may_be_compacted_by_kafka: bool,
    /// The durable offsets that recovery has found no files for, ascending.
    pub(crate) gaps: Vec<Range<Offset>>,
    /// The durable offsets behind corruption.
    pub(crate) unreadable: Option<Range<Offset>>,
    /// True if recovery has cut off intact batches behind a torn one.
    pub(crate) has_intact_cut: bool,
    /// The losses that are on record.
    pub(crate) losses: Vec<Loss>,
    /// The segments that cannot stay, by base offset.
    pub(crate) misplaced: Vec<(Misplaced, Offset)>,
    pub(crate) unproven: Vec<Unproven>,
    pub(crate) added: Option<Added>,
}

/// The reason why a segment cannot stay in its log, in the order in which they are corrected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Misplaced {
    /// It has only restored transaction markers, and a neighbour has their offsets again.
    RestoredMarkers,
    /// It was deleted before and is the last, as in a directory that was replaced by its backup. The log needs another one first.
    DeletedLast,
    /// It was put back below the log start.
    Deleted,
    /// It hides the rest of an earlier segment.
    Overlapping,
    /// It is from before a compaction. It would bring deleted keys back, and its aborted records would count as committed.
    Outdated,
}

/// A segment that may be another log's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unproven {
    pub(crate) base_offset: Offset,
    /// The offsets of its batches above the log start.
    pub(crate) offsets: Range<Offset>,
    /// True if it matches its fingerprint, but a restore has abandoned its records.
    pub(crate) is_abandoned: bool,
}

/// The segments above the recovery point that lack a fingerprint, although the one before has its own. Either somebody has
/// added them, or a power failure has interrupted the flush of their first batches, so that none was durable.
#[derive(Clone, Debug)]
pub(crate) struct Added {
    /// The base offset of the first.
    pub(crate) base_offset: Offset,
    /// The first offset that the log is not known to have written itself.
    pub(crate) foreign_from: Option<Offset>,
    /// Those with records.
    pub(crate) segments: Vec<Unproven>,
}

impl Redundancy {
    /// True if an election decides what becomes of a loss.
    pub(crate) fn awaits_election(self) -> bool {
        matches!(self, Redundancy::Replicas | Redundancy::ForgottenReplica)
    }
}
