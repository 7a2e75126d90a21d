//! The traces of a mirror in a promoted partition: its markers, and the records that `--keep` still protects.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use bytes::{Bytes, BytesMut};
use ottla_base::{Markers, Offset, ProducerEpoch, Timestamp};
use ottla_records::{EndTxnMarker, Header, TransactionResult, batches};
use parking_lot::Mutex;

use super::Writer;
use crate::{Partition, ReadResult};

/// The version of Fetch that kafka-python 2.0.2 uses.
const OLDEST_FETCH: i16 = 4;

/// The first version of Fetch whose clients all pass a response that has batches and no records. Mirrors are among them.
const PASSES_EMPTY_BATCHES_FROM: i16 = 12;

/// A partition's promotion, for readers without its lock.
#[derive(Debug, Default)]
pub(crate) struct Promotion {
    has_begun: AtomicBool,
    outcome: OnceLock<Promoted>,
    markers: Mutex<Markers>,
    /// Any offset below this one may have a copied reset that the metadata does not list.
    unlisted_end: AtomicI64,
}

#[derive(Debug)]
struct Promoted {
    markers: Range<Offset>,
    keep_ms: Option<u64>,
}

impl Promotion {
    pub(crate) fn follow(&self, writer: Writer) {
        match writer {
            Writer::Clients | Writer::Mirror => {}
            Writer::Promotion { .. } => self.has_begun.store(true, Ordering::Release),
            Writer::Promoted { mirrored_end, writable_from, keep_ms, .. } => {
                self.outcome.get_or_init(|| Promoted { markers: mirrored_end..writable_from, keep_ms });
            }
        }
    }

    /// True if a producer reset may have one of `offsets`.
    #[inline]
    pub(crate) fn may_have_reset_in(&self, offsets: Range<Offset>) -> bool {
        if offsets.start.0 < self.unlisted_end.load(Ordering::Acquire) {
            return true;
        }
        match self.outcome.get() {
            Some(Promoted { markers, .. }) => offsets.start < markers.end && markers.start < offsets.end,
            None => self.has_begun.load(Ordering::Acquire),
        }
    }
}

impl Partition {
    /// The offsets that promotions have taken, here and in the source of a mirror.
    pub fn promotion_markers(&self) -> Markers {
        self.promotion.markers.lock().clone()
    }

    /// Takes [`Partition::promotion_markers`] from the metadata. There may be others below `unlisted_end`.
    pub fn set_promotion_markers(&self, markers: Markers, unlisted_end: Offset) {
        self.promotion.unlisted_end.store(unlisted_end.0, Ordering::Release);
        *self.promotion.markers.lock() = markers;
    }

    /// The first mirrored record that the mirror's `--keep` still protects from retention and compaction. The settings that a
    /// topic has at its promotion may be the very mistake that `--keep` is for. Blocks.
    pub(crate) fn kept_after_promotion(&self, now: Timestamp) -> Option<Offset> {
        let Promoted { markers, keep_ms } = self.promotion.outcome.get()?;
        let oldest = Timestamp(now.0.saturating_sub_unsigned((*keep_ms)?).max(0));
        match self.log().offset_for_timestamp(oldest, markers.start) {
            Ok(found) => found.map(|found| found.offset),
            Err(_) => Some(Offset::ZERO),
        }
    }
}

impl ReadResult {
    /// Lets an older client pass a [lone reset](ReadResult::is_lone_reset) that it has fetched at `from`.
    ///
    /// If a response has batches and no records, kafka-python 2.0.2 fails, and kafkajs repeats its request without a pause.
    /// So a marker is put in front, below `from`: clients drop such records, as they do if they begin within a batch.
    #[cold]
    pub fn pad_lone_reset(&mut self, from: Offset, fetch_version: i16) {
        if fetch_version >= PASSES_EMPTY_BATCHES_FROM {
            return;
        }
        let Ok(first) = Header::read(&self.records) else { return };
        // kafka-python 2.0.2 never passes an empty batch at offset 0, so it waits there for the first record.
        if fetch_version == OLDEST_FETCH && self.high_watermark == Offset(1) {
            (self.records, self.record_count) = (Bytes::new(), 0);
            return;
        }

        let marker = EndTxnMarker { result: TransactionResult::Abort, coordinator_epoch: 0 };
        let padding = marker.to_batch(EndTxnMarker::PRODUCER_RESET, ProducerEpoch(0), first.max_timestamp);
        let padding = padding.with_position(from.min(first.base_offset) + -1, first.leader_epoch);
        self.records = [&padding.bytes()[..], &self.records].concat().into();
    }
}

pub(crate) fn has_reset(records: Bytes) -> bool {
    batches(records).map_while(Result::ok).any(|batch| EndTxnMarker::is_producer_reset(batch.header()))
}

/// `records` as consumers get them, and true if they have any record left. Logs keep the record of a producer reset.
pub(crate) fn with_empty_resets(records: Bytes) -> (Bytes, bool) {
    let (mut served, mut rest, mut has_records) = (BytesMut::with_capacity(records.len()), &records[..], false);
    for mut batch in batches(records.clone()).map_while(Result::ok) {
        rest = &rest[batch.size_in_bytes()..];
        if EndTxnMarker::is_producer_reset(batch.header()) {
            batch = EndTxnMarker::empty_reset(batch.header());
        }
        has_records |= batch.header().record_count > 0;
        served.extend_from_slice(&batch.bytes());
    }

    served.extend_from_slice(rest);
    (served.freeze(), has_records || !rest.is_empty())
}
