//! The reasons that permit a log to erase records. Each function that does so takes one, and logs it. Retention has
//! its own, [`Reason`](crate::Reason).

use std::fmt;

use crate::SetAsideReason;

/// The reason that permits a truncation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TruncationReason {
    /// A follower has saved the records.
    Preserved(Preserved),
    /// The log has no records at those offsets.
    NoRecords,
    /// The log is the copy of a move, and its original has changed.
    OutdatedCopy,
    /// The source of a mirror has deleted the records.
    DeletedAtSource,
    /// Raft has not committed the entries, or has them in a snapshot.
    Raft,
}

impl fmt::Display for TruncationReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            TruncationReason::Preserved(Preserved(SetAsideReason::Diverged)) => "the leader does not have them",
            TruncationReason::Preserved(Preserved(SetAsideReason::Refetched)) => "they are replicated again",
            TruncationReason::Preserved(Preserved(SetAsideReason::Evicted)) => "the leader has evicted their offsets",
            TruncationReason::Preserved(Preserved(SetAsideReason::DeletedByLeader)) => "the leader has deleted them",
            TruncationReason::Preserved(_) => "any that may have no other copy are set aside",
            TruncationReason::NoRecords => "these offsets have no records",
            TruncationReason::OutdatedCopy => "the original of this moving replica has changed",
            TruncationReason::DeletedAtSource => "the mirror's source has deleted them",
            TruncationReason::Raft => "the quorum has not committed them, or has them in a snapshot",
        })
    }
}

/// The proof that [`Log::preserving`](crate::Log::preserving) has dealt with the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preserved(pub(super) SetAsideReason);

/// The reason that permits a higher log start offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogStartReason {
    /// A client has asked for it.
    DeleteRecords,
    /// The partition's leader has it.
    Leader,
    /// The log is the copy of a move, and its original has it.
    Original,
    /// The source of a mirror has deleted the records.
    DeletedAtSource,
    /// The bucket has the same batches, and the metadata has the partition's true log start.
    Evicted,
    /// A snapshot has the entries of the metadata log.
    Snapshot,
}

/// The reason that permits a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionReason {
    /// The topic's `cleanup.policy` asks for it, and deletion is not paused.
    CleanupPolicy,
    /// The log is a coordinator's, which must stay small enough to load.
    CoordinatorState,
    /// A client has deleted the records. This permits the removal of no others, whatever the policy.
    BelowLogStart,
}

impl fmt::Display for CompactionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CompactionReason::CleanupPolicy => "cleanup.policy includes compact",
            CompactionReason::CoordinatorState => "the log holds a coordinator's state",
            CompactionReason::BelowLogStart => "a client has deleted records",
        })
    }
}
