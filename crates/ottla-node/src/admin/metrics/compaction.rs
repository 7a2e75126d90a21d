//! Metrics of compaction.

use std::sync::atomic::Ordering;

use ottla_http::monitoring::Exposition;

use crate::background::CleanerMetrics;

pub(super) fn write(text: &mut Exposition, metrics: &CleanerMetrics) {
    text.counter("ottla_compactions_total", "Completed log compactions.", metrics.compactions.load(Ordering::Relaxed));
    text.counter(
        "ottla_compaction_freed_bytes_total",
        "Bytes reclaimed by log compaction.",
        metrics.freed_bytes.load(Ordering::Relaxed),
    );
    text.gauge(
        "ottla_uncleanable_partitions",
        "Partitions whose last compaction failed because of corruption or lack of disk space.",
        metrics.uncleanable.lock().len(),
    );
}
