//! Measures the age of the oldest unpublished row. Every relay does, so the age also rises while the active one hangs.
//!
//! Not every table has the time of its rows. So each look notes the first and the last unpublished row as *witnesses*. The oldest row has
//! waited at least as long as the earliest witness that is still unpublished.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use tracing::{debug, warn};

use crate::table::{RowId, Table};
use crate::{Relay, Result};

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The most witnesses. Beyond that, every second one is forgotten.
const WITNESSES_MAX: usize = 256;

/// The age from which the relay warns, and the time between two warnings.
const LATE: Duration = Duration::from_secs(60);

/// Rows that were seen unpublished, each with the time of the first look that saw it, the earliest first.
#[derive(Debug, Default)]
struct Witnesses(Vec<(RowId, Instant)>);

/// Keeps the relay's metrics up to date. Errors are left to the relay's own connection, which meets them too.
pub(crate) async fn watch(relay: &Relay) -> Infallible {
    let mut witnesses = Witnesses::default();
    loop {
        let Err(error) = watch_connection(relay, &mut witnesses).await;
        debug!(%error, "failed to look for the oldest unpublished row");
        relay.metrics.on_database_down();
        timer::sleep(LOOK_INTERVAL).await;
    }
}

async fn watch_connection(relay: &Relay, witnesses: &mut Witnesses) -> Result<Infallible> {
    let table = Table::open(&relay.database, &relay.options).await?;
    let mut warn_at = timer::now() + LATE;
    loop {
        let waiting = table.unpublished_among(&Vec::from_iter(witnesses.0.iter().map(|(id, _)| id))).await?;
        let (ends, stored_age) = table.ends().await?;
        let age = witnesses.update(&waiting, ends, timer::now()).map(|seen| seen.max(stored_age));
        relay.metrics.on_oldest_row(age);
        if let Some(age) = age.filter(|age| *age >= LATE && timer::now() >= warn_at) {
            warn!(code = "outbox-behind", age_s = age.as_secs(), "a row has been waiting for more than a minute");
            warn_at = timer::now() + LATE;
        }
        timer::sleep(LOOK_INTERVAL).await;
    }
}

impl Witnesses {
    /// Keeps those that are still `waiting`, and adds `ends`. Returns the time for which the earliest has waited, if there is one.
    fn update(&mut self, waiting: &BTreeSet<RowId>, ends: Vec<RowId>, now: Instant) -> Option<Duration> {
        self.0.retain(|(id, _)| waiting.contains(id));
        if self.0.len() >= WITNESSES_MAX {
            self.0 = self.0.drain(..).step_by(2).collect();
        }
        for id in ends {
            if self.0.iter().all(|(known, _)| *known != id) {
                self.0.push((id, now));
            }
        }
        self.0.first().map(|(_, seen_at)| now - *seen_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks once a second at a table whose unpublished rows are `rows(second)`. Returns the last age, in seconds.
    fn age_after(seconds: u64, rows: impl Fn(u64) -> std::ops::Range<u64>) -> Option<u64> {
        let (start, mut witnesses) = (timer::now(), Witnesses::default());
        let id = |number: u64| RowId(vec![number.to_string()]);
        let mut age = None;
        for second in 0..=seconds {
            let rows = rows(second);
            let is_waiting = |id: &RowId| rows.contains(&id.0[0].parse().unwrap());
            let waiting = witnesses.0.iter().map(|(id, _)| id.clone()).filter(is_waiting).collect();
            let ends = rows.clone().take(1).chain(rows.clone().next_back()).map(id).collect();
            age = witnesses.update(&waiting, ends, start + Duration::from_secs(second));
            assert!(witnesses.0.len() <= WITNESSES_MAX + 2);
        }
        age.map(|age| age.as_secs())
    }

    #[test]
    fn the_age_of_a_stuck_row_rises_for_ever() {
        assert_eq!(age_after(1000, |second| 0..second + 1), Some(1000));
    }

    #[test]
    fn the_age_shows_a_relay_that_works_but_is_behind() {
        assert_eq!(age_after(100, |second| second.saturating_sub(30) * 10..second * 10 + 1), Some(30));
    }

    #[test]
    fn the_age_stays_zero_under_load_while_the_relay_keeps_up() {
        assert_eq!(age_after(100, |second| second * 10..second * 10 + 5), Some(0));
        assert_eq!(age_after(100, |second| second..100), None);
    }
}
