//! The choice, for each flush, between the journal and syncs of the segments.
//!
//! A sync of a segment costs a page of data and its inode, however few bytes are new. The journal avoids that, but writes each byte twice,
//! so bulk data skips it.

use std::time::Duration;

use super::FlushPlan;
use crate::journal::Tail;

/// The length from which on a log's new bytes skip the journal, whatever the other logs have.
const TAIL_LEN_MAX: u64 = 256 << 10;

/// The average length of the logs' new bytes from which on they may be bulk data: a little less than a full batch of Kafka's producer.
const BULK_TAIL_LEN: u64 = 12 << 10;

/// The rate from which on long tails of several logs are bulk data, in bytes per second. Below it they have piled up during a slow sync,
/// and a sync of the file system would be slower still.
const BULK_RATE: f64 = 20e6;

/// The most logs whose files are synced one by one beside the journal. For more, one sync of the file system serves all logs.
pub(super) const DIRECT_LOGS_MAX: usize = 4;

/// Returns the tail of `plan` if it is short enough for the journal.
pub(super) fn short_tail(plan: &FlushPlan) -> Option<&Tail> {
    plan.tail.as_ref().filter(|tail| tail.len() < TAIL_LEN_MAX)
}

/// Returns the tails for the journal: all [short](short_tail) ones, or none. They were written within the time `span`.
pub(super) fn for_journal(plans: &[FlushPlan], span: Duration) -> Vec<&Tail> {
    let tails: Vec<_> = plans.iter().filter_map(short_tail).collect();
    let bytes: u64 = tails.iter().map(|tail| tail.len()).sum();
    let is_bulk = bytes >= BULK_TAIL_LEN * tails.len() as u64
        && (plans.len() == 1 || bytes as f64 >= BULK_RATE * span.as_secs_f64());
    if is_bulk || plans.len() - tails.len() > DIRECT_LOGS_MAX { Vec::new() } else { tails }
}
