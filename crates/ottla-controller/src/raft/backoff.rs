//! [`ElectionBackoff`]: lengthens the election timeout while elections fail.
//!
//! A vote is synced on the candidate and then on the voter. On a slow disk that takes longer than the election timeout, and each new
//! election would void the one before. So a voter starts none for a while after it has seen one, twice as long each time.

use std::time::Duration;

use ottla_net::timer::Instant;

/// The longest backoff, in election timeouts.
const FACTOR_MAX: u32 = 16;
/// The time without an election, in election timeouts, after which the backoff is short again.
const STABLE_FACTOR: u32 = 3 * FACTOR_MAX;

/// The recent elections, as one voter has seen them.
#[derive(Debug)]
pub(crate) struct ElectionBackoff {
    election_timeout: Duration,
    last: Option<Election>,
}

#[derive(Clone, Copy, Debug)]
struct Election {
    term: u64,
    at: Instant,
    /// The backoff after it, in election timeouts.
    factor: u32,
}

impl ElectionBackoff {
    pub(crate) fn new(election_timeout: Duration) -> ElectionBackoff {
        ElectionBackoff { election_timeout, last: None }
    }

    /// Notes that this voter has asked for votes in `term`, or was asked for one.
    pub(crate) fn on_election(&mut self, term: u64, now: Instant) {
        let recent = self.last.filter(|last| now - last.at < self.election_timeout * STABLE_FACTOR);
        let factor = match recent {
            Some(last) if last.term >= term => return,
            Some(last) => (last.factor * 2).min(FACTOR_MAX),
            None => 2,
        };
        self.last = Some(Election { term, at: now, factor });
    }

    /// Notes that a leader has committed an entry: its election has not failed.
    pub(crate) fn on_commit(&mut self, term: u64) {
        self.last = self.last.filter(|last| last.term > term);
    }

    /// True while this voter starts no election.
    pub(crate) fn is_waiting(&self, now: Instant) -> bool {
        self.last.is_some_and(|last| now - last.at < self.election_timeout * last.factor)
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::timer;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn backoff_doubles_up_to_its_limit_and_ends_with_a_commit() {
        let (mut backoff, mut now) = (ElectionBackoff::new(SECOND), timer::now());
        assert!(!backoff.is_waiting(now));
        for (term, factor) in (1..).zip([2, 4, 8, 16, 16]) {
            backoff.on_election(term, now);
            backoff.on_election(term, now + SECOND);
            now += SECOND * factor;
            assert!(backoff.is_waiting(now - SECOND / 10) && !backoff.is_waiting(now), "term {term}");
        }
        backoff.on_election(6, now);
        backoff.on_commit(5);
        assert!(backoff.is_waiting(now), "an earlier term says nothing about this election");
        backoff.on_commit(6);
        assert!(!backoff.is_waiting(now));
    }
}
