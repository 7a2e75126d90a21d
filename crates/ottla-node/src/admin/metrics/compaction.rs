//! Metrics of compaction.

use std::sync::atomic::Ordering;

use super::exposition::Exposition;
use crate::cleaner::CleanerFigures;

pub(super) fn write(text: &mut Exposition, figures: &CleanerFigures) {
    text.counter(
        "ottla_compactions_total",
        "Times that a log was compacted.",
        figures.compactions.load(Ordering::Relaxed),
    );
    text.counter(
        "ottla_compaction_freed_bytes_total",
        "Bytes by which compaction has made logs smaller.",
        figures.freed_bytes.load(Ordering::Relaxed),
    );
    text.gauge(
        "ottla_uncleanable_partitions",
        "Partitions whose last compaction has failed, for damage or for lack of room.",
        figures.uncleanable.lock().len(),
    );
}
