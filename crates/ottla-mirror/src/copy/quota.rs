//! [`Pace`]: a fetcher under the quota of a Kafka source.
//!
//! Kafka does not delay a response that would exceed the quota. It *empties* it, and charges nothing. So a large response may never
//! pass, and connections with small ones starve it. A fetcher therefore asks for less after an empty response, and has the others
//! of that broker wait until it is served.

use std::sync::Arc;
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::link::RESPONSE_BYTES_MAX;

/// The size of the first response, and the least that is asked for.
const FIRST_BYTES: usize = 1 << 20;
const BYTES_MIN: usize = 32 << 10;

/// The longest time for which one fetcher holds up the others. By default, Kafka forgets all use after 11 s.
const TURN_MAX: Duration = Duration::from_secs(15);

/// The state of one fetcher.
pub(super) struct Pace {
    bytes_max: usize,
    /// Has one permit, and is shared by the fetchers of a broker.
    turns: Arc<Semaphore>,
    turn: Option<(OwnedSemaphorePermit, Instant)>,
    /// The time of the first emptied response since the last other one.
    starved_since: Option<Instant>,
}

impl Pace {
    pub(super) fn new(turns: Arc<Semaphore>) -> Pace {
        Pace { bytes_max: FIRST_BYTES, turns, turn: None, starved_since: None }
    }

    /// Waits for the fetchers that were starved before, and returns the size for the next response.
    pub(super) async fn wait_for_turn(&mut self) -> usize {
        self.turn.take_if(|(_, since)| since.elapsed() >= TURN_MAX);
        if self.turn.is_none() {
            let permit = self.turns.clone().acquire_owned().await.expect("the semaphore is never closed");
            self.turn = self.starved_since.map(|_| (permit, timer::now()));
        }
        self.bytes_max
    }

    /// A response has had `bytes` of records.
    pub(super) fn on_served(&mut self, bytes: usize) {
        if self.starved_since.is_none() && bytes >= self.bytes_max / 2 {
            self.bytes_max = (self.bytes_max * 2).min(RESPONSE_BYTES_MAX);
        }
        self.end_turn();
    }

    /// The quota has emptied a response. Returns true if that has gone on for so long that operators should know.
    pub(super) fn on_emptied(&mut self) -> bool {
        self.bytes_max = (self.bytes_max / 2).max(BYTES_MIN);
        self.starved_since.get_or_insert_with(timer::now).elapsed() >= TURN_MAX
    }

    /// Lets the others go on.
    pub(super) fn end_turn(&mut self) {
        (self.turn, self.starved_since) = (None, None);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_starved_fetcher_asks_for_less_and_holds_up_the_others_for_a_while() {
        let turns = Arc::new(Semaphore::new(1));
        let (mut starved, mut other) = (Pace::new(turns.clone()), Pace::new(turns));

        assert!(!starved.on_emptied());
        assert_eq!(starved.wait_for_turn().await, FIRST_BYTES / 2);
        let mut waiting = Box::pin(other.wait_for_turn());
        assert_eq!((&mut waiting).now_or_never(), None);

        tokio::time::advance(TURN_MAX).await;
        assert!(starved.on_emptied());
        assert_eq!(tokio::join!(starved.wait_for_turn(), waiting), (FIRST_BYTES / 4, FIRST_BYTES));

        starved.on_served(1);
        other.on_served(FIRST_BYTES);
        assert_eq!(other.wait_for_turn().now_or_never(), Some(2 * FIRST_BYTES));
    }
}
