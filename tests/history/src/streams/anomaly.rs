//! [`StreamAnomaly`]: the ways to break the promises of `docs/using/redis-streams.md` and ADR 0018.

use super::EntryId;

/// A broken promise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum StreamAnomaly {
    #[error("two entries have the ID {0}")]
    IdReused(EntryId),
    #[error("entry number {0} has two IDs")]
    TwoIds(u64),
    #[error("entry number {0} was never written, or its write was rejected")]
    Invented(u64),
    #[error("entry number {0} is not at the offset that its producer was given")]
    WrongOffset(u64),
    #[error("{0} is below the ID of an entry that was written or read before it")]
    Reordered(EntryId),
    #[error("a read lacks {0}, which was neither trimmed nor deleted")]
    Missing(EntryId),
    #[error("{0} was returned after it was trimmed or deleted")]
    BackAfterRemoval(EntryId),
    #[error("the Kafka consumer has not read {0}")]
    NotConsumed(EntryId),
    #[error("{0} was delivered as a new entry twice")]
    DeliveredAsNewTwice(EntryId),
    #[error("{0} was delivered or pending after its XACK")]
    BackAfterAck(EntryId),
    #[error("{0} was not pending between its delivery and its XACK")]
    PendingLost(EntryId),
    #[error("{0} was never delivered")]
    NeverDelivered(EntryId),
}
