//! Finds an evicted record by its timestamp. Pages, chunks and blocks name their largest one, so that only a few are downloaded.

use std::cmp::Reverse;
use std::ops::Range;

use ottla_base::{Offset, Timestamp};
use ottla_records::batches;
use ottla_replica::TimeSearch;
use ottla_storage::TimestampOffset;

use super::chunks::{Chunks, key_of};
use crate::error::Error;
use crate::format::Extent;
use crate::scan::overlap;
use crate::state::cache::{Miss, Need};

/// The limit for the decompressed records of one batch. Its append has decompressed it before.
const DECODED_BYTES_MAX: usize = 1 << 30;

struct Search<'a> {
    chunks: &'a Chunks<'a>,
    offsets: Range<Offset>,
    goal: TimeSearch,
    best: Option<TimestampOffset>,
}

/// After a miss it begins again, and finds its earlier steps in the cache.
pub(super) fn search(
    chunks: &Chunks<'_>,
    offsets: Range<Offset>,
    goal: TimeSearch,
) -> Result<Option<TimestampOffset>, Miss> {
    let mut search = Search { chunks, offsets, goal, best: None };
    let (pages, loose) = (&chunks.archive.pages, &chunks.archive.chunks);
    let all = pages.iter().map(|page| (page, true)).chain(loose.iter().map(|chunk| (chunk, false)));
    for (extent, is_page) in search.in_order(all, |(extent, _)| extent.max_timestamp) {
        if is_page { search.visit_page(extent)? } else { search.visit_chunk(extent)? }
    }
    Ok(search.best)
}

impl Search<'_> {
    fn visit_page(&mut self, page: &Extent) -> Result<(), Miss> {
        if !self.may_improve(&page.offsets, page.max_timestamp) {
            return Ok(());
        }
        let chunks = self.chunks.of_page(page, Need::Now)?;
        self.in_order(&chunks, |chunk| chunk.max_timestamp).into_iter().try_for_each(|chunk| self.visit_chunk(chunk))
    }

    fn visit_chunk(&mut self, chunk: &Extent) -> Result<(), Miss> {
        if !self.may_improve(&chunk.offsets, chunk.max_timestamp) {
            return Ok(());
        }
        let layout = self.chunks.layout(chunk, Need::Now)?;
        let all =
            layout.spans.iter().flat_map(|span| span.blocks().enumerate().map(move |(at, block)| (span, at, block)));
        for (span, at, block) in self.in_order(all, |(_, _, block)| block.max_timestamp) {
            if block.offsets.start < chunk.offsets.end && self.may_improve(&block.offsets, block.max_timestamp) {
                let bytes = self.chunks.blocks(span, Need::Now)?[at].1.clone();
                self.visit_block(bytes, chunk.offsets.end).ok_or_else(|| Error::corrupt(&chunk.object.key()))?;
                self.chunks.context.tiers.cache.release(key_of(span));
            }
        }
        Ok(())
    }

    /// Looks at the batches below `end`. `None` if one is corrupt.
    fn visit_block(&mut self, bytes: bytes::Bytes, end: Offset) -> Option<()> {
        for batch in batches(bytes) {
            let batch = batch.ok()?;
            let header = *batch.header();
            let offsets = header.base_offset..header.next_offset();
            if offsets.start >= end || !self.may_improve(&offsets, header.max_record_timestamp()) {
                continue;
            }
            for record in batch.records(DECODED_BYTES_MAX) {
                let ottla_records::Record { offset, timestamp, .. } = record.ok()?;
                if self.may_improve(&(offset..offset + 1), timestamp) {
                    self.best = Some(TimestampOffset { timestamp, offset, leader_epoch: header.leader_epoch });
                }
            }
        }
        Some(())
    }

    /// True if records with these offsets, and timestamps up to this one, may include a better result.
    fn may_improve(&self, offsets: &Range<Offset>, max_timestamp: Timestamp) -> bool {
        let is_better = match (self.goal, self.best) {
            (TimeSearch::First(least) | TimeSearch::Largest(least), None) => max_timestamp >= least,
            (TimeSearch::First(_), Some(_)) => false,
            (TimeSearch::Largest(_), Some(best)) => {
                (max_timestamp, Reverse(offsets.start)) > (best.timestamp, Reverse(best.offset))
            }
        };
        is_better && overlap(offsets, &self.offsets)
    }

    /// Puts the most promising of `items`, which are in the order of their offsets, first.
    fn in_order<T>(&self, items: impl IntoIterator<Item = T>, max_timestamp: impl Fn(&T) -> Timestamp) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        if let TimeSearch::Largest(_) = self.goal {
            items.sort_by_key(|item| Reverse(max_timestamp(item)));
        }
        items
    }
}
