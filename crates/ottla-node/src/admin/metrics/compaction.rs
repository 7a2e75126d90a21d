//! Metrics of compaction.

use std::sync::atomic::Ordering;

use super::exposition::Exposition;
use crate::background::cleaner::CleanerFigures;

pub(super) fn write(text: &mut Exposition, figures: &CleanerFigures) {
    text.counter("ottla_compactions_total", "Completed log compactions.", figures.compactions.load(Ordering::Relaxed));
    text.counter(
        "ottla_compaction_freed_bytes_total",
        "Bytes reclaimed by log compaction.",
        figures.freed_bytes.load(Ordering::Relaxed),
    );
    text.gauge(
        "ottla_uncleanable_partitions",
        "Partitions whose last compaction failed because of corruption or lack of disk space.",
        figures.uncleanable.lock().len(),
    );
}
