//! [`PartitionLog`]: a led partition as the rules of streams see it during one round.

use std::ops::Range;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Markers, Offset, Timestamp, TopicId, memory};
use ottla_protocol::ErrorCode;
use ottla_records::{Batch, TimestampType, batches};
use ottla_replica::{AppendResult, ExplicitIds};
use ottla_stream::{AppendError, Appended, Error, Explicit, IdKind, Log, Read, Tail, Window};

use super::errors::error_of;
use super::leader::LeaderStream;
use crate::error::Failure;
use crate::partitions::is_void;

/// The committed records of a partition, and those that the round has appended.
pub(super) struct PartitionLog<'a> {
    leader: &'a LeaderStream,
    now: Timestamp,
    visible: Range<Offset>,
    /// No reply may be sent before this is acknowledged.
    pub(super) last_append: Option<AppendResult>,
}

impl PartitionLog<'_> {
    pub(super) fn new(leader: &LeaderStream, now: Timestamp) -> PartitionLog<'_> {
        let start = leader.partition.log_start_offset();
        PartitionLog {
            leader,
            now,
            visible: start..leader.partition.last_stable_offset().max(start),
            last_append: None,
        }
    }
}

impl Log for PartitionLog<'_> {
    fn topic_id(&self) -> TopicId {
        self.leader.partition.topic_id()
    }

    fn promotion_markers(&self) -> Markers {
        self.leader.partition.promotion_markers()
    }

    fn leader_epoch(&self) -> LeaderEpoch {
        self.leader.leader_epoch
    }

    fn diverged_since(&self, epoch: LeaderEpoch) -> Option<Offset> {
        self.leader.partition.diverged_since(epoch)
    }

    fn losses(&self) -> Vec<Range<Offset>> {
        self.leader.partition.losses()
    }

    fn ids(&self) -> IdKind {
        let config = self.leader.partition.config();
        match config.rules.timestamp_type {
            TimestampType::CreateTime => IdKind::Offsets,
            TimestampType::LogAppendTime if config.is_stream => IdKind::Any,
            TimestampType::LogAppendTime => IdKind::AppendTimes,
        }
    }

    fn visible(&self) -> Range<Offset> {
        self.visible.clone()
    }

    fn read(&mut self, from: Offset, bytes_max: usize) -> Result<Read, Error> {
        use ottla_replica::Error::{BucketUnavailable, Downloading, LostFromBucket};

        let partition = &self.leader.partition;
        let (read, aborted) = match partition.read_entries(from..self.visible.end, bytes_max) {
            Ok(read) => read,
            // Retention has moved the start since the round began.
            Err(_) if from < partition.log_start_offset() => {
                return Ok(Read::Records(Window { batches: Vec::new(), end: partition.log_start_offset() }));
            }
            Err(error @ (Downloading | BucketUnavailable(_) | LostFromBucket(_))) => {
                return Ok(Read::NotYet(error.to_string()));
            }
            Err(error) => return Err(error_of(error)),
        };
        if read.bytes.is_empty() {
            return Ok(Read::End);
        }

        let batches: Result<Vec<Batch>, _> = batches(read.bytes).collect();
        let mut batches = batches.map_err(|error| error_of(Failure::new(ErrorCode::CorruptMessage, error)))?;
        batches.retain(|batch| !batch.header().attributes.is_control() && !is_void(batch.header(), &aborted));
        Ok(Read::Records(Window { batches, end: read.end_offset }))
    }

    fn decoded_bytes_max(&self) -> usize {
        memory::unscaled(self.leader.partition.config().rules.decoded_bytes_max)
    }

    fn batch_bytes_max(&self) -> usize {
        let rules = &self.leader.partition.config().rules;
        rules.max_message_bytes.min(rules.segment_bytes)
    }

    fn tail(&self) -> Tail {
        let partition = &self.leader.partition;
        // After an error, the append fails too.
        let unknown = |_| (partition.log().log_end_offset(), self.now);
        let (end_offset, append_time) = partition.append_position(self.now).unwrap_or_else(unknown);
        Tail { end_offset, append_time: append_time.max(Timestamp(0)) }
    }

    fn append(&mut self, batch: Bytes, explicit: Option<Explicit>) -> Result<Appended, AppendError> {
        let partition = &self.leader.partition;
        let ids = explicit.map(|Explicit { base_offset, next_time_min }| ExplicitIds { base_offset, next_time_min });
        let appended = match partition.append_entries(batch, self.leader.leader_epoch, ids, self.now) {
            Ok(appended) => appended,
            Err(ottla_replica::Error::LogEndMoved) => return Err(AppendError::Moved),
            Err(error) => return Err(AppendError::Rejected(error_of(error))),
        };
        if partition.with_log(|log| log.oldest_transaction_timestamp().is_none()) {
            self.visible.end = appended.end_offset;
        }
        if self.last_append.replace(appended).is_none() {
            self.leader.set_unconfirmed_from(Some(appended.base_offset));
        }
        Ok(Appended { base_offset: appended.base_offset, append_time: appended.log_append_time })
    }

    fn hold_append_time(&mut self, next_time_min: Timestamp) {
        self.leader.partition.hold_append_time(self.leader.leader_epoch, next_time_min);
    }
}
