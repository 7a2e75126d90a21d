//! A group's lag in time, its latency and its retries, for monitoring. The time of an entry is that in its ID.

use ottla_base::Timestamp;

use super::{Group, ms_since};
use crate::entries::Entries;
use crate::{EntryId, Error, Log};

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

    /// The age of the oldest entry that is pending or undelivered; 0 if there is none, and `None` if it is unknown.
    pub(crate) fn age_ms(
        &mut self,
        entries: &mut Entries,
        log: &mut dyn Log,
        now: Timestamp,
    ) -> Result<Option<i64>, Error> {
        let last_delivered_id = self.progress.last_delivered_id;
        let first_pending = self.pending.keys().next().copied();

        match entries.first_after(log, last_delivered_id) {
            Ok(first) => self.reported_undelivered = first.map(|first| first.id),
            // A group that stands still keeps its age while the bucket does not respond.
            Err(error) if error.is_not_yet() => {
                self.reported_undelivered.take_if(|id| *id <= last_delivered_id);
                if self.reported_undelivered.is_none() && first_pending.is_none() {
                    return Ok(None);
                }
            }
            Err(error) => return Err(error),
        }

        let Some(oldest) = first_pending.into_iter().chain(self.reported_undelivered).min() else { return Ok(Some(0)) };
        Ok(time_of(oldest).map(|time| ms_since(time, now)))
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
