//! The traces of a mirror in a promoted partition: its markers, and the records that `--keep` still protects.

use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{Bytes, BytesMut};
use ottla_base::{Offset, Timestamp};
use ottla_records::{Batch, EndTxnMarker, batches};

use super::Writer;
use crate::Partition;

/// A partition's promotion, for readers without its lock.
#[derive(Debug, Default)]
pub(crate) struct Promotion {
    has_begun: AtomicBool,
    outcome: OnceLock<Promoted>,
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
        match self.outcome.get() {
            Some(Promoted { markers, .. }) => offsets.start < markers.end && markers.start < offsets.end,
            None => self.has_begun.load(Ordering::Acquire),
        }
    }
}

impl Partition {
    /// The number of `offsets` that the markers of a promotion have.
    pub fn promotion_markers_in(&self, offsets: Range<Offset>) -> i64 {
        let Some(Promoted { markers, .. }) = self.promotion.outcome.get() else { return 0 };
        (markers.end.min(offsets.end).0.saturating_sub(markers.start.max(offsets.start).0)).max(0)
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

/// `records` as consumers get them, and true if they have any record left. Logs keep the record of a producer reset, because
/// version 0.4 needs it.
pub(crate) fn with_empty_resets(records: Bytes) -> (Bytes, bool) {
    let (mut served, mut rest, mut has_records) = (BytesMut::with_capacity(records.len()), &records[..], false);
    for mut batch in batches(records.clone()).map_while(Result::ok) {
        rest = &rest[batch.size_in_bytes()..];
        if EndTxnMarker::is_producer_reset(batch.header()) {
            batch = Batch::without_records(batch.header());
        }
        has_records |= batch.header().record_count > 0;
        served.extend_from_slice(&batch.bytes());
    }

    served.extend_from_slice(rest);
    (served.freeze(), has_records || !rest.is_empty())
}
