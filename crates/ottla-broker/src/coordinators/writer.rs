//! [`ReplicaWriter`]: appends a shard's records to its partition, and reads them back when the shard is loaded.

use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{Clock, LeaderEpoch, Offset};
use ottla_coordinator::{AppendError, PartitionWriter, ReadError};
use ottla_records::{Batch, ValidationError, batches};
use ottla_replica::{Error, Partition};
use ottla_storage::{Access, ReadRequest};

/// Writes to a replica that this node leads. Reads are not limited by the high watermark.
#[derive(derive_more::Debug)]
#[debug("ReplicaWriter({})", partition.topic_partition())]
pub struct ReplicaWriter {
    partition: Arc<Partition>,
    clock: Arc<dyn Clock>,
    read_bytes_max: usize,
}

impl ReplicaWriter {
    /// A writer that reads about `read_bytes_max` bytes at a time.
    pub(crate) fn new(partition: Arc<Partition>, clock: Arc<dyn Clock>, read_bytes_max: usize) -> ReplicaWriter {
        ReplicaWriter { partition, clock, read_bytes_max }
    }
}

impl PartitionWriter for ReplicaWriter {
    fn append(&mut self, leader_epoch: LeaderEpoch, batch: Batch) -> Result<Offset, AppendError> {
        match self.partition.append_as_coordinator(batch.bytes().clone(), leader_epoch, self.clock.wall()) {
            Ok(appended) => Ok(appended.end_offset),
            Err(error) => Err(rejection(error)),
        }
    }

    fn read(&mut self, from: Offset) -> Result<Bytes, ReadError> {
        self.partition.leader_epoch().map_err(|_| ReadError::NotLeader)?;
        if let Some(offset) = self.partition.with_log(|log| log.corrupt_at()) {
            return Err(ReadError::Corrupt(offset));
        }
        let log = self.partition.log().verifying();
        let read = log.read(ReadRequest {
            from: from.max(self.partition.log_start_offset()),
            up_to: Offset::MAX,
            bytes_max: self.read_bytes_max,
            at_least_one_batch: true,
            access: Access::Copy,
        });
        let read = read.map_err(|error| {
            tracing::error!(
                code = "coordinator-load-failed",
                partition = %self.partition.topic_partition(),
                %error,
                "failed to read coordinator partition"
            );
            log.damaged_from().map_or(ReadError::Storage, ReadError::Corrupt)
        })?;
        whole_batches(read.bytes)
    }
}

/// Cuts off an incomplete batch at the end, which a read may return. Errors: the first batch is malformed.
fn whole_batches(bytes: Bytes) -> Result<Bytes, ReadError> {
    let mut len = 0;
    for batch in batches(bytes.clone()) {
        match batch {
            Ok(batch) => len += batch.bytes().len(),
            Err(_) if len > 0 => break,
            Err(malformed) => return Err(malformed.into()),
        }
    }
    Ok(bytes.slice(..len))
}

fn rejection(error: Error) -> AppendError {
    match error {
        Error::NotLeader | Error::Deleted | Error::FencedLeaderEpoch { .. } | Error::UnknownLeaderEpoch { .. } => {
            AppendError::NotLeader
        }
        Error::NotEnoughReplicas(_) | Error::NotEnoughReplicasAfterAppend(_) => AppendError::NotEnoughReplicas,
        Error::Invalid(ValidationError::TooLarge { .. } | ValidationError::LargerThanSegment { .. })
        | Error::Log(ottla_storage::Error::LargerThanSegment { .. }) => AppendError::TooLarge,
        Error::DirectoryOffline(_) => AppendError::Storage,
        // The operator has been told of the disk.
        error if error.is_no_space() => AppendError::DiskFull,
        Error::Log(_)
        | Error::Invalid(_)
        | Error::NoTransaction { .. }
        | Error::OnlyCompacted
        | Error::SegmentsMissing
        | Error::SegmentsNotLoaded
        | Error::QueueFull { .. }
        | Error::StreamNotLoaded
        | Error::StreamAhead
        | Error::Mirrored
        | Error::LogEndMoved
        | Error::WouldBlock
        | Error::Downloading
        | Error::LostFromBucket(_)
        | Error::BucketUnavailable(_)
        | Error::LogStartNotRecorded
        | Error::OffsetOutOfRange { .. }
        | Error::OffsetNotAvailable { .. } => {
            tracing::error!(code = "coordinator-write-failed", %error, "failed to append to coordinator partition");
            AppendError::Storage
        }
    }
}
