//! [`Error`]: the causes for which an operation on a log fails. [`DirectoryFailure`]: those for which its directory does.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_base::{Offset, ProducerEpoch, ProducerId};
use ottla_records::{InvalidControlRecord, Malformed};

use crate::disk;

/// The cause for which an operation on a log failed. All operations share this type; it does not name the operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The producer was fenced by a newer instance of itself.
    #[error("producer {producer_id} has epoch {current}, not {found}")]
    InvalidProducerEpoch {
        /// The producer of the batch.
        producer_id: ProducerId,
        /// The epoch that the batch carries.
        found: ProducerEpoch,
        /// The newest epoch that the log knows.
        current: ProducerEpoch,
    },
    /// The batch neither continues the producer's sequence nor repeats one of its last five batches.
    #[error("producer {producer_id} (epoch {producer_epoch}) sent sequence {found}, expected {expected}")]
    OutOfOrderSequence {
        /// The producer of the batch.
        producer_id: ProducerId,
        /// The epoch that the batch carries.
        producer_epoch: ProducerEpoch,
        /// The batch's first sequence number.
        found: i32,
        /// The only first sequence number that would have been accepted.
        expected: i32,
    },
    /// A producer with an open transaction sent a batch that is not transactional.
    #[error("producer {producer_id} sent a non-transactional batch during an ongoing transaction")]
    InvalidTxnState {
        /// The producer of the batch.
        producer_id: ProducerId,
    },
    /// A marker comes from a transaction coordinator that has been replaced.
    #[error("marker for producer {producer_id} has coordinator epoch {found}, older than the current {current}")]
    CoordinatorFenced {
        /// The producer whose transaction the marker was to end.
        producer_id: ProducerId,
        /// The epoch in the marker.
        found: i32,
        /// The newest epoch that the log knows.
        current: i32,
    },
    /// A batch that was replicated from the leader begins below the log end offset, or its offsets run backwards.
    #[error("batch at offset {found} cannot follow offset {expected}")]
    UnexpectedOffset {
        /// The batch's base offset.
        found: Offset,
        /// The smallest allowed base offset, which is the log end offset.
        expected: Offset,
    },
    /// A read with [`Access::Map`](crate::Access::Map) met data that is not in memory, so that it would have to wait for the disk.
    #[error("the data is not in memory")]
    NotInMemory,
    /// The bytes are not a valid batch.
    #[error("invalid batch: {0}")]
    Malformed(#[from] Malformed),
    /// The CRC of a batch does not match its bytes.
    #[error("batch at offset {offset} is corrupt")]
    CorruptBatch {
        /// The batch's base offset.
        offset: Offset,
    },
    /// A control batch has no valid marker.
    #[error("bad control batch: {0}")]
    InvalidControlRecord(#[from] InvalidControlRecord),
    /// The batch is too large for any segment.
    #[error("batch of {size} bytes is larger than a segment ({segment_bytes})")]
    LargerThanSegment {
        /// The batch's size, in bytes.
        size: usize,
        /// `segment.bytes`.
        segment_bytes: u32,
    },
    /// The requested offset is outside the log.
    #[error("offset {offset} is not in {}..={}", .available.start, .available.end)]
    OffsetOutOfRange {
        /// The requested offset.
        offset: Offset,
        /// The offsets in the log. The end itself may be requested too and gives no records.
        available: Range<Offset>,
    },
    /// The log is damaged below its recovery point, where all data had been durable. It is kept unchanged so that the rest can be read, and
    /// accepts no more records.
    #[error("log is corrupt at offset {at}, which had been flushed")]
    Corruption {
        /// The first offset that cannot be read.
        at: Offset,
    },
    /// The content of a file does not match its format.
    #[error("{}: {problem}", .path.display())]
    InvalidFile {
        /// The file.
        path: PathBuf,
        /// A description of the damage.
        problem: String,
    },
    /// The disk reported an error. No part of the operation became visible to readers.
    #[error(transparent)]
    Disk(#[from] disk::Error),
    /// A sync failed that had to succeed before the operation. Even a lack of space is serious here, since written bytes may have been
    /// dropped.
    #[error("sync failed: {0}")]
    Sync(disk::Error),
    /// A truncation has stopped halfway. Only a recovery makes the log usable again.
    #[error("the log is half removed: {0}")]
    HalfRemoved(disk::Error),
}

impl Error {
    /// Returns true if the disk was full. The same operation will work once there is space.
    pub fn is_no_space(&self) -> bool {
        matches!(self, Error::Disk(error) if error.is_no_space())
    }

    /// Returns the failure of the whole log directory that this error implies; `None` if the directory stays in service. A disk error does
    /// imply one, unless its cause is a lack of space or of file descriptors.
    pub fn directory_failure(&self) -> Option<DirectoryFailure> {
        match self {
            Error::Disk(error) if !error.is_no_space() && !error.is_out_of_descriptors() => {
                Some(DirectoryFailure::Disk(error.clone()))
            }
            Error::HalfRemoved(error) => Some(DirectoryFailure::Disk(error.clone())),
            Error::Sync(error) if !error.is_out_of_descriptors() => Some(DirectoryFailure::SyncFailed(error.clone())),
            _ => None,
        }
    }

    /// Returns true if data on disk differs from the data that was written, or cannot be read at all.
    pub fn is_damage(&self) -> bool {
        match self {
            Error::Disk(error) => !error.is_no_space() && !error.is_out_of_descriptors(),
            Error::Malformed(_) | Error::CorruptBatch { .. } | Error::InvalidFile { .. } => true,
            _ => false,
        }
    }

    /// Returns true for damage that a new copy of the data would cure.
    pub(crate) fn needs_new_copy(&self) -> bool {
        if let Error::Disk(error) = self { error.is_loss() } else { self.is_damage() }
    }

    /// Creates an [`Error::InvalidFile`].
    pub(crate) fn invalid_file(path: &Path, problem: impl Into<String>) -> Error {
        Error::InvalidFile { path: path.to_owned(), problem: problem.into() }
    }
}

/// The reason that a log directory is offline. It stays offline until a restart, which reads what is really on the disk.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DirectoryFailure {
    /// A sync failed; the kernel may have dropped data that it could not write.
    #[error("sync failed: {0}")]
    SyncFailed(disk::Error),
    /// A sync has run for longer than `log.dir.failure.timeout.ms`.
    #[error("a sync has not completed for {}s", .0.as_secs())]
    SyncOverdue(Duration),
    /// Reading or writing failed for another reason than a lack of space.
    #[error(transparent)]
    Disk(disk::Error),
}

/// The result of this crate's operations.
pub type Result<T, E = Error> = std::result::Result<T, E>;
