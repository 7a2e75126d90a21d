//! [`Reader`]: serves the evicted records of this broker's replicas, and downloads ahead of consumers that read on.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Wait};
use ottla_records::Header;
use ottla_replica::{Isolation, Partition, RemoteLogs, TimeSearch};
use ottla_storage::{AbortedTxn, Read, ReadRequest, RecordLocation, TimestampOffset};

use super::chunks::{Chunks, SPAN_BYTES_MAX, archives, key_of};
use super::estimate::estimate;
use super::search::search;
use crate::context::Context;
use crate::error::Error;
use crate::format::{Abort, Extent, PartitionKey};
use crate::scan::{Blocks, Span};
use crate::state::cache::{Miss, Need};

/// The bytes and the spans that are downloaded ahead of a consumer that has passed a whole span.
const READ_AHEAD_BYTES: u64 = 7 * SPAN_BYTES_MAX;
const READ_AHEAD_SPANS: usize = 16;

pub(crate) struct Reader(Arc<Context>);

impl Reader {
    pub(crate) fn new(context: Arc<Context>) -> Reader {
        Reader(context)
    }

    /// Runs `work` on the chunks of `partition`, if those have all of `offsets`.
    fn with_chunks<T>(
        &self,
        partition: &Partition,
        offsets: Range<Offset>,
        work: impl FnOnce(&Chunks<'_>) -> Result<T, Miss>,
    ) -> Result<T, ottla_replica::Error> {
        if partition.is_start_in_doubt() {
            return Err(ottla_replica::Error::BucketUnavailable("the metadata may have gone back".to_owned()));
        }
        let result = archives(&self.0).and_then(|contents| {
            let archive = contents.archives.get(&PartitionKey::of(partition)).ok_or_else(|| lacks(offsets.start))?;
            match archive.first_missing(offsets) {
                Some(missing) if missing.start < archive.stable_end => {
                    Err(Error::Lost(format!("it lacks offset {}", missing.start)).into())
                }
                // A later root may have them.
                Some(missing) => Err(lacks(missing.start)),
                None => work(&Chunks { context: &self.0, name: partition.topic_partition(), archive }),
            }
        });
        result.map_err(|miss| match miss {
            Miss::Downloading => ottla_replica::Error::Downloading,
            Miss::Failed(Error::Lost(cause)) => ottla_replica::Error::LostFromBucket(cause),
            Miss::Failed(error) => ottla_replica::Error::BucketUnavailable(error.to_string()),
        })
    }
}

impl RemoteLogs for Reader {
    fn read(
        &self,
        partition: &Partition,
        request: &ReadRequest,
        isolation: Isolation,
    ) -> Result<(Read, Vec<AbortedTxn>), ottla_replica::Error> {
        self.with_chunks(partition, request.from..request.from + 1, |chunks| {
            read(chunks, request, isolation, partition)
        })
    }

    fn find(
        &self,
        partition: &Partition,
        offsets: Range<Offset>,
        goal: TimeSearch,
    ) -> Result<Option<TimestampOffset>, ottla_replica::Error> {
        self.with_chunks(partition, offsets.clone(), |chunks| search(chunks, offsets, goal))
    }

    fn copied_end(&self, partition: &Partition) -> Result<Option<(Offset, Option<LeaderEpoch>)>, ottla_replica::Error> {
        self.with_chunks(partition, Offset::ZERO..Offset::ZERO, |chunks| {
            // Chunks also have records of the active segment, and of those within `remote.copy.lag.*`.
            let wanted_end = self.0.tiers.wanted_end(PartitionKey::of(partition));
            let end = chunks.archive.stable_end.min(wanted_end.max(partition.evicted_offsets().end));
            if end <= partition.log_start_offset() {
                return Ok(None);
            }
            let layout = chunks.at(end + -1, Need::Now)?.map(|chunk| chunks.layout(&chunk, Need::Now)).transpose()?;
            let epoch =
                layout.and_then(|it| it.epochs.iter().rfind(|(_, first)| *first < end).map(|(epoch, _)| *epoch));
            Ok(Some((end, epoch)))
        })
    }

    fn estimate(&self, partition: &Partition, offsets: Range<Offset>) -> Option<RecordLocation> {
        // The newest root may be out of reach, and every eviction has read one that has its records.
        let contents = self.0.tiers.archives()?;
        let archive = contents.archives.get(&PartitionKey::of(partition))?;
        estimate(&Chunks { context: &self.0, name: partition.topic_partition(), archive }, offsets)
    }

    fn progress(&self) -> Wait {
        self.0.tiers.cache.progress()
    }
}

/// Reads from one span.
fn read(
    chunks: &Chunks<'_>,
    request: &ReadRequest,
    isolation: Isolation,
    partition: &Partition,
) -> Result<(Read, Vec<AbortedTxn>), Miss> {
    let from = request.from;
    let chunk = chunks.at(from, Need::Now)?.filter(|chunk| chunk.offsets.start <= from).ok_or_else(|| lacks(from))?;
    let layout = chunks.layout(&chunk, Need::Now)?;
    let at = layout.spans.partition_point(|span| span.offsets().end <= from);
    let span = layout.spans.get(at).ok_or_else(|| lacks(from))?;
    let span_end = span.offsets().end.min(chunk.offsets.end);
    let request = &ReadRequest { up_to: request.up_to.min(chunks.archive.stable_end), ..*request };
    let read = match layout.short_reads.get(request) {
        Some(read) => read,
        None => {
            let blocks = chunks.blocks(span, Need::Now)?;
            let read = select(&blocks, request, span_end).map_err(|_| Error::corrupt(&chunk.object.key()))?;
            layout.short_reads.note(from..span_end, &read);
            read
        }
    };
    let aborted = match isolation {
        Isolation::ReadCommitted if !read.bytes.is_empty() => chunks.aborts(chunk.clone(), &(from..read.end_offset))?,
        Isolation::ReadCommitted | Isolation::ReadUncommitted => Vec::new(),
    };

    // A look at one record must not download tens of megabytes, so the reader first has to reach a span's end.
    let local_start = partition.evicted_offsets().end;
    let cache = &chunks.context.tiers.cache;
    if read.end_offset >= span_end.min(local_start) {
        cache.release(key_of(span));
        let _ = read_ahead(chunks, span_end..local_start);
    }
    Ok((read, aborted.into_iter().map(aborted_txn).collect()))
}

/// Copies the batches that `request` asks for, of those below `span_end`. A slice would keep the whole span beyond the cache's limit.
fn select(blocks: &Blocks, request: &ReadRequest, span_end: Offset) -> Result<Read, ottla_records::Malformed> {
    let (from, mut bytes) = (request.from, Vec::new());
    let mut read = Read { bytes: Bytes::new(), base_offset: from, end_offset: from, is_hollow: false };
    let mut is_gap = true;
    'blocks: for (_, block) in blocks.iter().filter(|(block, _)| block.offsets.end > from) {
        let mut rest = &block[..];
        while !rest.is_empty() {
            let header = Header::read(rest)?;
            let batch;
            (batch, rest) = rest.split_at(header.size_in_bytes().min(rest.len()));
            if header.next_offset() <= from {
                continue;
            }

            let fits =
                bytes.len() + batch.len() <= request.bytes_max || (bytes.is_empty() && request.at_least_one_batch);
            if !fits || header.next_offset() > request.up_to.min(span_end) {
                is_gap &= header.base_offset >= request.up_to.min(span_end);
                break 'blocks;
            }
            if bytes.is_empty() {
                bytes.reserve(request.bytes_max.min(block.len()));
                (read.base_offset, read.is_hollow, is_gap) = (header.base_offset, true, false);
            }
            (read.end_offset, read.is_hollow) = (header.next_offset(), read.is_hollow && header.record_count == 0);
            bytes.extend_from_slice(batch);
        }
    }

    let end_offset = if is_gap { request.up_to.min(span_end).max(from) } else { read.end_offset };
    Ok(Read { bytes: bytes.into(), end_offset, ..read })
}

/// Begins the downloads of the first spans of `offsets`. It ends at the first index that has not arrived.
fn read_ahead(chunks: &Chunks<'_>, Range { mut start, end }: Range<Offset>) -> Result<(), Miss> {
    let (mut bytes, mut count) = (0, 0);
    while start < end && bytes < READ_AHEAD_BYTES && count < READ_AHEAD_SPANS {
        let Some(chunk) = chunks.at(start, Need::Soon)? else { return Ok(()) };
        if let Ok(Some(next)) = chunks.at(chunk.offsets.end, Need::Soon) {
            let _ = chunks.layout(&next, Need::Soon);
        }

        for span in chunks.layout(&chunk, Need::Soon)?.spans.iter().filter(|span| is_within(span, &chunk, start..end)) {
            if bytes < READ_AHEAD_BYTES && count < READ_AHEAD_SPANS {
                let _ = chunks.blocks(span, Need::Soon);
                (bytes, count) = (bytes + span.size(), count + 1);
            }
        }
        start = chunk.offsets.end;
    }
    Ok(())
}

fn is_within(span: &Span, chunk: &Extent, offsets: Range<Offset>) -> bool {
    crate::scan::overlap(&span.offsets(), &(offsets.start..offsets.end.min(chunk.offsets.end)))
}

fn aborted_txn(Abort { producer_id, first_offset, marker_offset }: Abort) -> AbortedTxn {
    // No reader needs the last stable offset, which chunks do not keep.
    AbortedTxn { producer_id, first_offset, last_offset: marker_offset, last_stable_offset: first_offset }
}

fn lacks(offset: Offset) -> Miss {
    Miss::Failed(Error::Rejected(format!("it lacks offset {offset}")))
}
