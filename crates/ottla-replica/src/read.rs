//! Reads by consumers, and the limits on what they may see. A read takes the partition's lock only if it is out of range, or if the
//! reader names the epoch of its last record, to check that its log has not diverged.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset};
use ottla_storage::{AbortedTxn, Access, ActiveProducer, Condition, ReadRequest as LogReadRequest};

use crate::leader::replication::find_divergence;
use crate::mirror::promoted::{has_reset, with_empty_resets};
use crate::partition::compare_epochs;
use crate::{Error, Partition};

/// The records that a consumer may see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Everything below the high watermark.
    ReadUncommitted,
    /// Everything below the last stable offset. The consumer itself leaves out the records of aborted transactions.
    ReadCommitted,
}

/// A request to read from a partition.
#[derive(Clone, Copy, Debug)]
pub struct ReadRequest {
    /// The first offset to read.
    pub from: Offset,
    /// The most bytes to read.
    pub bytes_max: usize,
    /// True if the first batch is returned even if it is larger than `bytes_max`.
    pub at_least_one_batch: bool,
    /// The records that the reader may see.
    pub isolation: Isolation,
    /// The current leader epoch as the reader knows it; the read fails if it is not the current one (KIP-320).
    pub leader_epoch: Option<LeaderEpoch>,
    /// The leader epoch of the last record that the reader has. If its log has diverged from this one, the result says where, and has no
    /// records (KIP-595).
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// The way to read.
    pub access: Access,
}

/// The result of a read.
#[derive(Clone, Debug)]
pub struct ReadResult {
    /// The batches. Empty if there is nothing to read yet. If they were read with [`Access::Map`], only the kernel may read them.
    pub records: Bytes,
    /// The number of records in `records`, including those before the requested offset and those that compaction has removed.
    pub record_count: u64,
    /// True if the reader then has everything that it may see now.
    pub reaches_end: bool,
    /// True if `records` has a producer reset, and no record.
    pub is_lone_reset: bool,
    /// The end of the records that `read_uncommitted` may see.
    pub high_watermark: Offset,
    /// The end of the records that `read_committed` may see.
    pub last_stable_offset: Offset,
    /// The first offset of the log.
    pub log_start_offset: Offset,
    /// For `read_committed`: the aborted transactions with records in the result.
    pub aborted: Vec<AbortedTxn>,
    /// If the reader's log has diverged from this one: the largest leader epoch of this log that is at most the reader's, and its end
    /// offset.
    pub diverging: Option<(LeaderEpoch, Offset)>,
}

impl Partition {
    /// Reads the records that the reader may see, from `request.from` on.
    ///
    /// Errors: `NotLeader`, `Deleted`, `DirectoryOffline`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`, the log's `OffsetOutOfRange`, disk
    /// errors, and those of [`RemoteLogs`](crate::RemoteLogs). An offset beyond the records that the reader may see, but within the
    /// log, is no error: the result has no records.
    pub fn read(&self, request: &ReadRequest) -> Result<ReadResult, Error> {
        self.check_leader_epoch(request.leader_epoch)?;
        self.read_visible(request)
    }

    /// Like [`Partition::read`], from the leader or from a follower, for consumers that may read from the replica in their rack (KIP-392).
    /// A follower knows the high watermark a little later than its leader.
    ///
    /// An offset beyond a follower's log is out of range, as in Kafka: consumers then go back to the leader. There are two exceptions
    /// outside the ISR, which return `NotLeader` because the consumer might give up a valid position: a divergence, and a log that is being
    /// re-replicated. A consumer may still take such a replica for the leader, which it was until it found its log corrupt.
    pub fn read_from_replica(&self, request: &ReadRequest) -> Result<ReadResult, Error> {
        compare_epochs(request.leader_epoch, self.replica_epoch()?)?;
        let read = self.read_visible(request);
        let is_misleading = match &read {
            Ok(read) => read.diverging.is_some(),
            Err(Error::OffsetOutOfRange { .. } | Error::Log(ottla_storage::Error::OffsetOutOfRange { .. })) => {
                self.with_log(|log| log.condition() == Condition::Lacking && request.from >= log.local_start().offset())
            }
            Err(_) => false,
        };
        if is_misleading && !self.is_in_sync.load(Ordering::Relaxed) {
            self.leader_epoch()?;
        }
        read
    }

    /// The result of a read that has got no records in time, although there are some.
    pub fn read_nothing(&self) -> ReadResult {
        let high_watermark = self.high_watermark();
        ReadResult {
            records: Bytes::new(),
            record_count: 0,
            reaches_end: false,
            is_lone_reset: false,
            high_watermark,
            // The last stable offset may have passed the high watermark read above.
            last_stable_offset: self.last_stable_offset().min(high_watermark),
            log_start_offset: self.log_start_offset(),
            aborted: Vec::new(),
            diverging: None,
        }
    }

    /// The producers that this replica knows, as leader or as follower. Errors: `NotLeader`, `Deleted`, `DirectoryOffline`.
    pub fn active_producers(&self) -> Result<Vec<ActiveProducer>, Error> {
        self.replica_epoch()?;
        Ok(self.with_log(|log| log.active_producers()))
    }

    fn read_visible(&self, request: &ReadRequest) -> Result<ReadResult, Error> {
        loop {
            // The limits from before a truncation do not apply to the log after it.
            let generation = self.log().generation();
            let read = self.read_within_limits(request);
            if self.log().generation() == generation {
                return read;
            }
        }
    }

    fn read_within_limits(&self, request: &ReadRequest) -> Result<ReadResult, Error> {
        let diverging = match request.last_fetched_epoch {
            // The log has forgotten the epochs of evicted records.
            Some(epoch) if !self.evicted_offsets().contains(&request.from) => {
                self.with_log(|log| find_divergence(log, request.from, Some(epoch)))?
            }
            Some(_) | None => None,
        };
        let mut result = ReadResult { diverging: diverging.map(|at| (at.epoch, at.end_offset)), ..self.read_nothing() };
        let up_to = match request.isolation {
            Isolation::ReadUncommitted => result.high_watermark,
            Isolation::ReadCommitted => result.last_stable_offset,
        };
        if result.diverging.is_some() {
            return Ok(result);
        }
        let ReadRequest { bytes_max, at_least_one_batch, access, .. } = *request;
        let read_log = |from, access, bytes_max| {
            let of_log = LogReadRequest { from, up_to, bytes_max, at_least_one_batch, access };
            self.read_any_tier(self.log(), of_log, request.isolation)
        };
        // A copy of more than is in memory would block.
        let copied_max = match access {
            Access::Map { loaded_bytes, may_block: false } => bytes_max.min(loaded_bytes),
            Access::Map { may_block: true, .. } | Access::Copy => bytes_max,
        };
        let read_from = |from| -> Result<_, Error> {
            let (mut read, mut aborted) = read_log(from, access, bytes_max)?;
            if !read.bytes.is_empty() && self.promotion.may_have_reset_in(read.base_offset..read.end_offset) {
                (read, aborted) = read_log(from, Access::Copy, copied_max)?;
                if read.bytes.is_empty() {
                    (read, aborted) = read_log(from, Access::Copy, bytes_max)?;
                }
                if has_reset(read.bytes.clone()) {
                    let (bytes, has_records) = with_empty_resets(read.bytes);
                    (read.is_hollow, read.bytes) = (!has_records, bytes);
                }
            }
            Ok((read, aborted))
        };

        let (mut read, mut aborted) = read_from(request.from)?;
        // Some clients ask for the same offset again and again if a response has batches and no records.
        while read.end_offset < up_to && read.is_hollow {
            (read, aborted) = read_from(read.end_offset)?;
        }
        result.aborted = aborted;
        // An adoption and a mirror of a promoted topic store resets too. Mapped pages are not read here.
        result.is_lone_reset =
            read.is_hollow && has_reset(read_log(read.base_offset.max(request.from), Access::Copy, bytes_max)?.0.bytes);
        result.reaches_end = read.end_offset >= up_to;
        result.record_count = (read.end_offset - read.base_offset) as u64;
        result.records = read.bytes;
        Ok(result)
    }

    /// The end of the records that a reader with `isolation` may see.
    pub fn visible_end(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark(),
            Isolation::ReadCommitted => self.last_stable_offset(),
        }
    }
}
