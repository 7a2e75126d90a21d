//! [`DialTimeouts`]: the time that a dial may take follows the distance.
//!
//! A short timeout finds a dead host soon. But TLS and SASL take seven round trips, which is more than a second between continents.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_net::transport::Endpoint;

const TIMEOUT_MIN: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(4);

/// The timeout for each address that needs more than the shortest.
#[derive(Debug, Default)]
pub(crate) struct DialTimeouts(BTreeMap<Endpoint, Duration>);

impl DialTimeouts {
    pub(crate) fn of(&self, endpoint: &Endpoint) -> Duration {
        self.0.get(endpoint).copied().unwrap_or(TIMEOUT_MIN)
    }

    /// Notes a dial that has succeeded after `took`.
    pub(crate) fn on_success(&mut self, endpoint: &Endpoint, took: Duration) {
        self.0.insert(endpoint.clone(), (took * 2).clamp(TIMEOUT_MIN, TIMEOUT_MAX));
    }

    /// Notes a dial that has run into its timeout. Only an address that has never answered gets longer: the others are gone.
    pub(crate) fn on_timeout(&mut self, endpoint: &Endpoint) {
        self.0.entry(endpoint.clone()).or_insert(TIMEOUT_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_distant_address_gets_longer_and_a_dead_one_does_not() {
        let (mut timeouts, near, far) = (DialTimeouts::default(), Endpoint::new("near", 1), Endpoint::new("far", 1));
        timeouts.on_success(&near, Duration::from_millis(2));
        [&near, &far].into_iter().for_each(|endpoint| timeouts.on_timeout(endpoint));
        assert_eq!((timeouts.of(&near), timeouts.of(&far)), (TIMEOUT_MIN, TIMEOUT_MAX));
        timeouts.on_success(&far, Duration::from_millis(1400));
        assert_eq!(timeouts.of(&far), Duration::from_millis(2800));
    }
}
