//! A group's lag in time, its latency and its retries, for monitoring. The time of an entry is that in its ID.

use ottla_base::Timestamp;

use super::{Group, ms_since};
use crate::EntryId;

/// An ID below this is a client's own number, and no time.
const TIME_MS_MIN: i64 = 1_000_000_000_000;

/// The time for which an acknowledgement shows the latency.
const RECENT_MS: i64 = 300_000;

/// The pending entries that are examined for retries. Those are among the oldest.
const EXAMINED_MAX: usize = 1000;

impl Group {
    /// XACK. Returns the number of `ids` that were pending.
    pub(crate) fn complete(&mut self, ids: &[EntryId], now: Timestamp) -> usize {
        if let Some(&id) = ids.iter().min().filter(|id| self.pending.contains_key(id))
            && self.last_acknowledged.is_none_or(|(sampled, at)| id < sampled || at.0 / 1000 != now.0 / 1000)
        {
            self.last_acknowledged = Some((id, now));
        }
        self.acknowledge(ids)
    }

    /// The age of the oldest entry that is pending or `undelivered`; 0 if there is none.
    pub(crate) fn age_ms(&self, undelivered: Option<EntryId>, now: Timestamp) -> Option<i64> {
        let oldest = self.pending.keys().next().copied().into_iter().chain(undelivered).min();
        oldest.map_or(Some(0), |id| Some(ms_since(time_of(id)?, now)))
    }

    /// The time from XADD to a recent XACK.
    pub(crate) fn latency_ms(&self, now: Timestamp) -> Option<i64> {
        let (id, at) = self.last_acknowledged.filter(|(_, at)| ms_since(*at, now) <= RECENT_MS)?;
        Some(ms_since(time_of(id)?, at))
    }

    /// The delivery counts of the oldest pending entries.
    pub(crate) fn delivery_counts(&self) -> impl Iterator<Item = i64> {
        self.pending.values().take(EXAMINED_MAX).map(|pending| pending.delivery_count)
    }
}

fn time_of(id: EntryId) -> Option<Timestamp> {
    i64::try_from(id.ms).ok().filter(|ms| *ms >= TIME_MS_MIN).map(Timestamp)
}
