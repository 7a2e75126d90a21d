//! [`Error`]: the errors of a partition, by cause.

use ottla_base::{LeaderEpoch, Offset, ProducerId};
use ottla_records::ValidationError;
use ottla_storage::DirectoryFailure;

use crate::leader::NotEnoughReplicas;

/// An error of a partition.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// This node does not lead the partition, or no longer in the leader epoch of the request.
    #[error("this broker is not the leader of the partition")]
    NotLeader,
    /// The partition is deleted, or about to be.
    #[error("the partition is deleted")]
    Deleted,
    /// The caller knows an older leader epoch: its metadata is stale (KIP-320).
    #[error("leader epoch {requested} is older than the current one, {current}")]
    FencedLeaderEpoch {
        /// The epoch that the caller knows.
        requested: LeaderEpoch,
        /// The epoch that this node knows.
        current: LeaderEpoch,
    },
    /// The caller knows a newer leader epoch: this node's metadata is stale (KIP-320).
    #[error("leader epoch {requested} is not known yet; the current one is {current}")]
    UnknownLeaderEpoch {
        /// The epoch that the caller knows.
        requested: LeaderEpoch,
        /// The epoch that this node knows.
        current: LeaderEpoch,
    },
    /// The in-sync replicas are too few for `acks=all`. Nothing was appended.
    #[error(transparent)]
    NotEnoughReplicas(#[from] NotEnoughReplicas),
    /// The ISR fell below its minimum after the append. The records are in the log, but may be lost.
    #[error("after the append, {0}")]
    NotEnoughReplicasAfterAppend(NotEnoughReplicas),
    /// The batch is malformed, or the topic's settings do not allow it. Nothing was appended.
    #[error(transparent)]
    Invalid(#[from] ValidationError),
    /// The append would take longer than [`ProduceOptions::may_block`](crate::ProduceOptions) allows. Nothing was appended. The caller
    /// retries on a worker; clients never see this error.
    #[error("the batch takes long to append")]
    WouldBlock,
    /// The batch belongs to a transaction that no coordinator has begun in this partition. Nothing was appended: no coordinator would ever
    /// end the transaction, and the last stable offset could not move past it.
    #[error("producer {producer_id} has no ongoing transaction for this batch")]
    NoTransaction {
        /// The producer of the batch.
        producer_id: ProducerId,
    },
    /// The topic has `retention.until.finished=true`, and the records that queues have not finished have reached `retention.bytes`.
    /// Nothing was appended.
    #[error(
        "the queue is full: {unfinished_bytes} bytes of this partition are not finished, and retention.bytes is {retention_bytes}; \
        retry when the workers have caught up"
    )]
    QueueFull {
        /// The size of the log from the first unfinished record on.
        unfinished_bytes: u64,
        /// `retention.bytes`.
        retention_bytes: u64,
    },
    /// The topic has `redis.stream=true`, and this leader does not know the stream's last ID yet. Nothing was appended.
    #[error("the state of the stream is not loaded")]
    StreamNotLoaded,
    /// An entry of the stream has an explicit ID that no append time would be above. Nothing was appended.
    #[error("the last ID of this Redis stream is more than an hour ahead of the clock, so only XADD can append to it")]
    StreamAhead,
    /// A batch that names its offsets, or whose entries do, would get other ones. Nothing was appended.
    #[error("the log end offset has moved")]
    LogEndMoved,
    /// The partition is a mirror's, and clients cannot change it. Nothing was appended or deleted.
    #[error("{}: write to its source, or promote it with `ottla mirror promote`", ottla_metadata::Topic::READ_ONLY)]
    Mirrored,
    /// Records cannot be deleted by their offset, because `cleanup.policy` is `compact` alone.
    #[error("the topic's cleanup.policy does not allow deleting records")]
    OnlyCompacted,
    /// The replica cannot move while missing segments may be put back: those of its copy could have their names.
    #[error(
        "the partition lacks segments: put them back and restart the node, or run `ottla partition acknowledge-loss`"
    )]
    SegmentsMissing,
    /// A missing segment is back on the disk, and only a start loads it.
    #[error("a segment was put back while the node was running: restart the node")]
    SegmentsNotLoaded,
    /// The offset is outside of the log.
    #[error("offset {requested} is not within {log_start}..={end}")]
    OffsetOutOfRange {
        /// The requested offset.
        requested: Offset,
        /// The log start offset.
        log_start: Offset,
        /// The log end offset.
        end: Offset,
    },
    /// This leader is new, and consumers may have seen offsets above its high watermark from its predecessor.
    #[error("the high watermark {high_watermark} has not reached the start offset of the leader epoch, {epoch_start}")]
    OffsetNotAvailable {
        /// The high watermark that this leader knows.
        high_watermark: Offset,
        /// The offset up to which consumers may have read.
        epoch_start: Offset,
    },
    /// The records are only in the bucket, and have not arrived yet. See
    /// [`Partition::wait_for_download`](crate::Partition::wait_for_download).
    #[error("the records are being downloaded from the bucket")]
    Downloading,
    /// The records were evicted, and their object is missing or corrupt.
    #[error("the records were only in the bucket: {0}")]
    LostFromBucket(String),
    /// The records are only in the bucket, which cannot be read now.
    #[error("the records are only in the bucket: {0}")]
    BucketUnavailable(String),
    /// The partition is tiered, and the metadata does not have the new log start. Nothing was deleted.
    #[error("the controller has not recorded the new log start offset")]
    LogStartNotRecorded,
    /// The log directory is offline after a disk error. Its data cannot be trusted until an operator has checked it.
    #[error("the log directory is offline: {0}")]
    DirectoryOffline(DirectoryFailure),
    /// An error of the log.
    #[error(transparent)]
    Log(#[from] ottla_storage::Error),
}

impl Error {
    /// True if the data exists but is not in memory. The caller must read it with [`Access::Copy`](ottla_storage::Access::Copy), which may
    /// block.
    pub fn is_not_in_memory(&self) -> bool {
        matches!(self, Error::Log(ottla_storage::Error::NotInMemory))
    }

    /// True if the disk is full.
    pub fn is_no_space(&self) -> bool {
        matches!(self, Error::Log(error) if error.is_no_space())
    }
}
