//! The checker of queues: it judges what producers, workers and readers of dead letters saw.
//!
//! A client never sees all that happens to a record. A response may be lost, an unconfirmed acknowledgement may hold, and a session may end
//! unnoticed. The checker therefore reports only what no order of the unseen events explains.
//!
//! - [`event`]: the observations. [`schedule`]: those of schedules.
//! - [`anomaly`]: all anomalies, with a table of them.
//! - `doubts.rs`: the times in which sessions and clocks cannot be trusted.
//! - `record.rs`: the observations of one record in one group, and the time for which a member certainly held it.
//! - `contents.rs`, `holds.rs`, `cancellations.rs`, `keys.rs`, `ticks.rs`, `endings.rs`, `deaths.rs`, `limits.rs`: one family of
//!   anomalies each.
//!
//! A history must not contain an unclean election, a reset or a purge.

pub mod anomaly;
mod cancellations;
mod contents;
mod deaths;
mod doubts;
mod endings;
pub mod event;
mod holds;
mod keys;
mod limits;
mod record;
pub mod schedule;
mod ticks;

pub use anomaly::{Flaw, QueueAnomaly};
pub use event::{
    Acknowledgement, Cancellation, Delivery, EmptyFetch, Group, Interruption, Job, Letter, Member, Note, Place,
    Promotion, QueueHistory, Redrive, Removal, Retries, Skew, Span, Terms, TransactionEnd, Verb,
};
pub use schedule::{Progress, Schedule, Tick};

use contents::Log;
use doubts::Doubts;

/// Checks `history`. Apart from sorting, the time is linear in the number of records, and quadratic in the
/// number of those that share a key in an ordered group.
///
/// # Panics
/// If an observation names a group that has no [`Terms`].
pub fn check(history: &QueueHistory) -> Vec<QueueAnomaly> {
    let doubts = Doubts::of(history);
    let log = Log::of(history, &doubts);
    let records = record::gather(history, &log, &doubts);
    let mut found = Vec::new();
    for record in records.values() {
        contents::find(record, &log, &mut found);
        holds::find(record, &mut found);
        cancellations::find(record, &mut found);
        deaths::find(record, &mut found);
        endings::find_wrong_letters(record, &mut found);
        endings::find_wrong_reasons(record, &mut found);
    }
    keys::find(&log, &records, history.is_drained, &mut found);
    for schedule in &history.schedules {
        ticks::find(schedule, &doubts, &mut found);
    }
    if history.is_drained {
        endings::find_unfinished(history, &log, &records, &mut found);
    }
    deaths::find_miscounted(history, &records, &mut found);
    limits::find_excess(&records, &mut found);
    limits::find_starved(history, &log, &records, &mut found);
    found
}
