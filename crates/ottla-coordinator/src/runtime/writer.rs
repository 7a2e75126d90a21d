//! [`PartitionWriter`]: the access that a shard needs to its partition.

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset};
use ottla_records::{Batch, Malformed};

use crate::AppendError;

/// The partition that holds a shard's records. Only the shard writes to it.
pub trait PartitionWriter {
    /// Appends `batch` and returns the offset after its last record. The batch need not be on any disk yet: the caller waits for that
    /// before it responds.
    ///
    /// Errors, after which nothing is appended: `NotLeader` if this node does not lead the partition in `leader_epoch`, and the others of
    /// [`AppendError`].
    fn append(&mut self, leader_epoch: LeaderEpoch, batch: Batch) -> Result<Offset, AppendError>;

    /// Reads intact batches, some MiB at a time. The first one holds `from` or is the first after it; the result is empty at the log's end.
    /// An offset below the log's start stands for the start. Records that are not acknowledged yet are read too.
    fn read(&mut self, from: Offset) -> Result<Bytes, ReadError>;
}

/// The cause for which the partition could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This node does not lead the partition (any more).
    #[error("this broker is not the leader of the partition")]
    NotLeader,
    /// The partition's directory is offline, or reading from it failed.
    #[error("the partition cannot be read")]
    Storage,
    /// Records are corrupt. Without them, an older record would pass for the last one of its key.
    #[error(
        "the log is corrupt from offset {0}; unless another replica repairs it, stop the node and run `ottla log salvage`"
    )]
    Corrupt(Offset),
    /// The bytes that were read are not a valid batch.
    #[error(transparent)]
    Malformed(#[from] Malformed),
}
