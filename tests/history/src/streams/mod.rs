//! The checker of Redis streams: it judges what the Redis and Kafka clients of one stream with one group saw.
//!
//! A command without a reply may take effect at any later time, so the checker reports only what no such effect explains.
//!
//! - [`event`]: the observations.
//! - [`anomaly`]: all anomalies.
//! - `lifetimes.rs`: the entries that anybody saw, and the times at which each must and must not be in the stream.
//! - `entries.rs`: the anomalies of writes and reads. `group.rs`: those of the group.
//!
//! A history must not contain an unclean election, retention, a Kafka transaction, XSETID or XGROUP SETID.

pub mod anomaly;
mod entries;
pub mod event;
mod group;
mod lifetimes;
#[cfg(test)]
mod tests;

pub use anomaly::StreamAnomaly;
pub use event::{Ack, Delivery, Entry, EntryId, Outcome, Read, Record, Removal, Span, StreamHistory, Target};

/// The time of an event that has not happened.
pub const NEVER: u64 = u64::MAX;

/// Checks `history`, and returns each anomaly once.
///
/// # Panics
/// If an [`Ack`] names an entry without a [`Delivery`].
pub fn check(history: &StreamHistory) -> Vec<StreamAnomaly> {
    let mut found = Vec::new();
    let lifetimes = lifetimes::gather(history, &mut found);
    entries::find(history, &lifetimes, &mut found);
    group::find(history, &lifetimes, &mut found);
    found.sort();
    found.dedup();
    found
}
