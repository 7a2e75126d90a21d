//! The choice, for each flush, between the journal and syncs of the segments.
//!
//! A sync of a segment costs a page of data and its inode, however few bytes are new. The journal avoids that, but writes each byte twice,
//! so bulk data skips it. In between, the disk decides (`trial.rs`).

use std::time::Duration;

use super::FlushPlan;
use crate::journal::Tail;

/// The length from which on a log's new bytes skip the journal, whatever the other logs have.
pub(crate) const TAIL_LEN_MAX: u64 = 256 << 10;

/// The average length of the logs' new bytes from which on they may be bulk data: a little less than a full batch of Kafka's producer.
const BULK_TAIL_LEN: u64 = 12 << 10;

/// The rate from which on long tails of several logs are bulk data, in bytes per second. Below it they have piled up during a slow sync,
/// and a sync of the file system would be slower still.
const BULK_RATE: f64 = 20e6;

/// The most logs whose files are synced one by one beside the journal. For more, one sync of the file system serves all logs.
pub(super) const DIRECT_LOGS_MAX: usize = 4;

/// Returns the tails of `plan` if it has any, and they are short enough for the journal.
pub(super) fn short_tails(plan: &FlushPlan) -> Option<&[Tail]> {
    let len: u64 = plan.tails.iter().map(Tail::len).sum();
    (!plan.tails.is_empty() && len < TAIL_LEN_MAX).then_some(&plan.tails)
}

/// The way in which the [short](short_tails) tails of a flush become durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Journal,
    Segments,
    /// Full batches on several logs, for which either can be quicker.
    Either,
}

/// Chooses the route for a flush of `logs`, of which `short` have short tails. These have `bytes` in all, which were
/// written within the time `span`. `has_roll` is true if one of them has begun a segment, which would take further syncs.
pub(super) fn choose(logs: usize, short: usize, bytes: u64, span: Duration, has_roll: bool) -> Route {
    if short == 0 || logs - short > DIRECT_LOGS_MAX {
        Route::Segments
    } else if has_roll || bytes < BULK_TAIL_LEN * short as u64 {
        Route::Journal
    } else if logs == 1 {
        Route::Segments
    } else if bytes as f64 >= BULK_RATE * span.as_secs_f64() {
        Route::Either
    } else {
        Route::Journal
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_full_batches_at_a_high_rate_may_take_either_route() {
        let brief = Duration::from_millis(2);
        assert_eq!(choose(1_000, 1_000, 600_000, brief, false), Route::Journal);
        assert_eq!(choose(10, 10, 480_000, brief, false), Route::Either);
        assert_eq!(choose(10, 10, 480_000, Duration::from_millis(500), false), Route::Journal);
        assert_eq!(choose(1, 1, 48_000, brief, false), Route::Segments);
        assert_eq!(choose(1, 1, 48_000, brief, true), Route::Journal);
        assert_eq!(choose(10, 5, 500, brief, false), Route::Segments);
    }
}
