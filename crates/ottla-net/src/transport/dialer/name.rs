//! [`Name`]: the last answer for a host name, its lookup, and the order in which its addresses are tried.
//!
//! No task drives a lookup. It runs below the seam, and [`Name::update`] collects its outcome whenever the name is used.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::Shared;

use crate::timer::{self, Instant};
use crate::transport::BoxFuture;

/// The time after which a lookup counts as failed. A resolver spends 5 s on a dead name server for each of its search domains.
pub(super) const LOOKUP_MAX: Duration = Duration::from_secs(60);

/// The longest time that an answer serves. The address of a name that is gone for good may be given to another host.
pub(super) const ANSWER_AGE_MAX: Duration = Duration::from_hours(24);

/// A host name. Its addresses have port 0.
#[derive(Default)]
pub(super) struct Name {
    /// The addresses of the last answer.
    answer: Vec<SocketAddr>,
    /// The start of the lookup that gave it.
    answered_at: Option<Instant>,
    /// The error of the last lookup.
    failure: Option<String>,
    pending: Option<Lookup>,
    looked_up_at: Option<Instant>,
    /// The address that has accepted the last connection.
    preferred: Option<SocketAddr>,
    /// The addresses that are tried after all others, in the order in which they last failed.
    demoted: Vec<SocketAddr>,
}

/// A lookup. Clones share it.
#[derive(Clone)]
pub(super) struct Lookup {
    pub(super) began_at: Instant,
    outcome: Shared<BoxFuture<Result<Vec<SocketAddr>, String>>>,
}

impl Name {
    /// Takes the outcome of a lookup that has ended, and forgets an answer that is too old.
    pub(super) fn update(&mut self, now: Instant) {
        if let Some(lookup) = &self.pending
            && let Some(outcome) = lookup.outcome_at(now)
        {
            match outcome {
                Ok(addresses) => self.on_answer(addresses, lookup.began_at),
                Err(failure) => self.failure = Some(failure),
            }
            self.pending = None;
        }

        if self.answered_at.is_some_and(|at| now >= at + ANSWER_AGE_MAX) {
            self.answer.clear();
        }
    }

    /// The lookup that is under way, or else the one that `begin` returns.
    pub(super) fn lookup_or(&mut self, begin: impl FnOnce() -> BoxFuture<io::Result<Vec<SocketAddr>>>) -> Lookup {
        let lookup = self.pending.get_or_insert_with(|| {
            let outcome = begin().map(|outcome| outcome.map_err(|error| error.to_string()));
            Lookup { began_at: timer::now(), outcome: outcome.boxed().shared() }
        });
        self.looked_up_at = Some(lookup.began_at);
        lookup.clone()
    }

    /// The addresses, the likeliest first.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        let mut addresses = self.answer.clone();
        let demotion = |address: &SocketAddr| self.demoted.iter().position(|demoted| demoted == address);
        addresses.sort_by_key(|address| (self.preferred != Some(*address), demotion(address)));
        addresses
    }

    /// Makes `address` the first to be tried.
    pub(super) fn promote(&mut self, address: SocketAddr) {
        self.preferred = Some(address);
    }

    /// Makes `address` the last to be tried. So dials with a short timeout get past any number of silent addresses.
    pub(super) fn demote(&mut self, address: SocketAddr) {
        self.preferred.take_if(|preferred| *preferred == address);
        self.demoted.retain(|demoted| *demoted != address);
        self.demoted.push(address);
    }

    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    pub(super) fn pending_since(&self) -> Option<Instant> {
        self.pending.as_ref().map(|lookup| lookup.began_at)
    }

    pub(super) fn looked_up_at(&self) -> Option<Instant> {
        self.looked_up_at
    }

    fn on_answer(&mut self, addresses: Vec<SocketAddr>, asked_at: Instant) {
        self.demoted.retain(|demoted| addresses.contains(demoted));
        (self.answer, self.answered_at, self.failure) = (interleaved(addresses), Some(asked_at), None);
    }
}

impl Lookup {
    pub(super) fn deadline(&self) -> Instant {
        self.began_at + LOOKUP_MAX
    }

    /// Waits until the lookup ends, or else until `deadline`.
    pub(super) async fn wait_until(&self, deadline: Instant) {
        let _ = timer::timeout(deadline.saturating_duration_since(timer::now()), self.outcome.clone()).await;
    }

    fn outcome_at(&self, now: Instant) -> Option<Result<Vec<SocketAddr>, String>> {
        let timed_out = || (now >= self.deadline()).then(|| Err(format!("no response within {LOOKUP_MAX:?}")));
        self.outcome.clone().now_or_never().or_else(timed_out)
    }
}

/// Drops repeated addresses, and has the IP versions take turns, since often all addresses of one are silent. Source: RFC 8305, section 4.
fn interleaved(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let mut ranked = Vec::<(usize, SocketAddr)>::new();
    for address in addresses {
        if ranked.iter().all(|(_, earlier)| *earlier != address) {
            let rank = ranked.iter().filter(|(_, earlier)| earlier.is_ipv4() == address.is_ipv4()).count();
            ranked.push((rank, address));
        }
    }

    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, address)| address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ip_versions_take_turns() {
        let parse = |texts: &[&str]| Vec::from_iter(texts.iter().map(|it| SocketAddr::new(it.parse().unwrap(), 0)));
        let answer = parse(&["::1", "::2", "::1", "::3", "10.0.0.1", "10.0.0.2"]);
        assert_eq!(interleaved(answer), parse(&["::1", "10.0.0.1", "::2", "10.0.0.2", "::3"]));
    }
}
