//! [`Source`]: reads a partition up to its cut, by copy and with every batch checked.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_net::timer;
use ottla_records::Header;
use ottla_replica::{Cut, Partition};
use ottla_storage::{Access, Read, ReadRequest};

use crate::context::Context;
use crate::error::{Error, Result};
use crate::format::{Abort, Archive, Block, LastBatch, PartitionKey};

/// The time after which a disk counts as hung.
const READ_MAX: Duration = Duration::from_secs(60);

/// A partition that this broker has cut.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) key: PartitionKey,
    pub(super) partition: Arc<Partition>,
    pub(super) cut: Cut,
}

/// The batches of one block.
pub(super) struct Batches {
    pub(super) block: Block,
    pub(super) parts: Vec<Bytes>,
    pub(super) epochs: Vec<(LeaderEpoch, Offset)>,
    /// `None` if the block ends in a gap.
    pub(super) last: Option<LastBatch>,
    /// The number of offsets without a record, as after a compaction or a loss.
    pub(super) holes: i64,
}

/// The relation of a log to its archive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Relation {
    /// The log has what the archive ends with.
    Continues,
    /// The log has lost the end of the archive, and may have other records there.
    Diverges,
    /// An operator has put back records that the archive lacks.
    HasMore,
}

impl Source {
    pub(super) fn is_compacted(&self) -> bool {
        self.partition.config().log.compaction.is_some()
    }

    /// Reads about `bytes_max` from the start of `offsets`, which must not be empty.
    pub(super) async fn read(&self, context: &Context, offsets: Range<Offset>, bytes_max: usize) -> Result<Batches> {
        self.on_worker(context, move |this| this.read_block(offsets, bytes_max)).await
    }

    /// The aborted transactions that overlap `offsets`, and have ended before the cut.
    pub(super) async fn aborts(&self, context: &Context, offsets: Range<Offset>) -> Result<Vec<Abort>> {
        let read = |this: &Source| this.partition.log().aborted_transactions(offsets).map_err(Error::log);
        let ended = self.on_worker(context, read).await?.into_iter().filter(|it| it.last_offset < self.cut.offsets.end);
        Ok(ended
            .map(|it| Abort {
                producer_id: it.producer_id,
                first_offset: it.first_offset,
                marker_offset: it.last_offset,
            })
            .collect())
    }

    /// Compares the log with an archive that ends at its start or later. Within a leader epoch, a log only grows.
    pub(super) async fn relation_to(&self, context: &Context, archive: &Archive) -> Result<Relation> {
        if self.cut.offsets.end < archive.offsets.end {
            return Ok(Relation::Diverges);
        }
        if self.cut.leader_epoch == archive.leader_epoch || self.cut.offsets.start == archive.offsets.end {
            return Ok(Relation::Continues);
        }
        let archive = archive.clone();
        self.on_worker(context, move |this| this.compare(&archive)).await
    }

    fn compare(&self, archive: &Archive) -> Result<Relation> {
        let last_offset = archive.offsets.end + -1;
        let has_end = match archive.last_batch {
            None => true,
            // Compaction rewrites and removes batches.
            Some(last) if archive.is_compacted => {
                self.partition.with_log(|log| log.epoch_at(last_offset)).is_none_or(|epoch| epoch == last.leader_epoch)
            }
            Some(last) => self
                .header_from(last_offset)?
                .is_some_and(|it| it.last_offset() == last_offset && identity(&it) == last),
        };
        if !has_end {
            return Ok(Relation::Diverges);
        }

        let losses = self.partition.losses();
        for lost in archive.losses.iter().filter(|lost| !losses.contains(lost)) {
            let has_records =
                |it: Header| it.base_offset < lost.end && it.record_count > 0 && !it.attributes.is_control();
            if self.header_from(lost.start.max(self.cut.offsets.start).min(last_offset))?.is_some_and(has_records) {
                return Ok(Relation::HasMore);
            }
        }
        Ok(Relation::Continues)
    }

    fn header_from(&self, offset: Offset) -> Result<Option<Header>> {
        Ok(Header::read(&self.read_segment(offset..self.cut.offsets.end, 1)?.bytes).ok())
    }

    fn read_block(&self, Range { start, end }: Range<Offset>, bytes_max: usize) -> Result<Batches> {
        let block =
            Block { partition: self.key, offsets: start..start, bytes: 0, crc: 0, max_timestamp: Timestamp::NONE };
        let mut read = Batches { block, parts: Vec::new(), epochs: Vec::new(), last: None, holes: 0 };
        while read.block.offsets.end < end && read.block.bytes as usize <= bytes_max / 2 {
            let Read { bytes, .. } =
                self.read_segment(read.block.offsets.end..end, bytes_max - read.block.bytes as usize)?;
            if bytes.is_empty() {
                read.holes += end - read.block.offsets.end;
                (read.block.offsets.end, read.last) = (end, None);
            } else {
                read.add(bytes)?;
            }
        }

        // A rewrite of the segment may have dropped the batches below the new log start.
        if read.holes > 0 && self.partition.log().local_start().offset() > start {
            return Err(deleted());
        }
        Ok(read)
    }

    fn read_segment(&self, Range { start, end }: Range<Offset>, bytes_max: usize) -> Result<Read> {
        let request =
            ReadRequest { from: start, up_to: end, bytes_max, at_least_one_batch: true, access: Access::Copy };
        self.partition.log().strict_from_first_segment().read(request).map_err(|error| match error {
            ottla_storage::Error::OffsetOutOfRange { .. } => deleted(),
            other => Error::log(other),
        })
    }

    /// The result counts only if this broker still leads: a follower may truncate, and obeys no pin.
    async fn on_worker<T: Send + 'static>(
        &self,
        context: &Context,
        work: impl FnOnce(&Source) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let this = self.clone();
        let result = timer::timeout(READ_MAX, context.on_worker(move || work(&this))).await;
        self.partition
            .check_leader_epoch(Some(self.cut.leader_epoch))
            .map_err(|_| Error::log("the leader has changed"))?;
        result.map_err(|_| Error::log("the disk does not respond"))?
    }
}

impl Batches {
    fn add(&mut self, bytes: Bytes) -> Result<()> {
        let (block, mut rest) = (&mut self.block, &bytes[..]);
        while !rest.is_empty() {
            let header = Header::read(rest).map_err(Error::log)?;
            rest = rest.get(header.size_in_bytes()..).ok_or_else(|| Error::log("a batch is truncated"))?;

            // The log start may lie inside the first batch.
            self.holes +=
                header.next_offset() - header.base_offset.min(block.offsets.end) - i64::from(header.record_count);
            if self.last.replace(identity(&header)).is_none_or(|last| last.leader_epoch != header.leader_epoch) {
                self.epochs.push((header.leader_epoch, header.base_offset));
            }
            block.offsets.end = header.next_offset();
            block.max_timestamp = block.max_timestamp.max(header.max_timestamp);
        }

        block.bytes += bytes.len() as u64;
        block.crc = crc32c::crc32c_append(block.crc, &bytes);
        self.parts.push(bytes);
        Ok(())
    }
}

fn identity(header: &Header) -> LastBatch {
    LastBatch { leader_epoch: header.leader_epoch, crc: header.crc }
}

fn deleted() -> Error {
    Error::log("records were deleted before their upload")
}
