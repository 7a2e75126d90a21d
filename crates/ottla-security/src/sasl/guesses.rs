//! [`FailedLogins`]: limits the wrong passwords that one address can try at the listeners of controllers, and over HTTP.
//!
//! The rates of connections do not apply there, because a storm of clients must not cost the quorum. This limit counts only failures, and
//! each address apart, so a node with the right password is not held up by anybody elsewhere.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use ottla_net::timer::Instant;
use parking_lot::Mutex;

/// The time that a wrong password costs its address.
const COST: Duration = Duration::from_millis(100);

/// The cost that an address may run up before it waits. Nodes open several connections at once.
const BURST: Duration = Duration::from_secs(5);

/// The longest wait for a turn. A connection that would wait longer is closed.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// The most addresses with a debt.
const ADDRESSES_MAX: usize = 4096;

/// The time at which each address has paid for its guesses.
#[derive(Default)]
pub(super) struct FailedLogins(Mutex<BTreeMap<IpAddr, Instant>>);

impl FailedLogins {
    /// Counts a password before it is looked at, or parallel connections would all get their answer. Returns the time from which on it may
    /// be checked; `None` if that is too far off.
    pub(super) fn count(&self, address: IpAddr, now: Instant) -> Option<Instant> {
        let (mut debts, source) = (self.0.lock(), source(address));
        if debts.len() >= ADDRESSES_MAX && !debts.contains_key(&source) {
            debts.retain(|_, paid_at| *paid_at > now);
            if debts.len() >= ADDRESSES_MAX {
                return None;
            }
        }
        let paid_at = debts.get(&source).map_or(now, |paid_at| now.max(*paid_at)) + COST;
        let wait = (paid_at - now).saturating_sub(BURST);
        (wait <= WAIT_MAX).then(|| {
            debts.insert(source, paid_at);
            now + wait
        })
    }

    /// Returns true if `address` has used up its burst.
    pub(super) fn must_wait(&self, address: IpAddr, now: Instant) -> bool {
        self.0.lock().get(&source(address)).is_some_and(|paid_at| *paid_at + COST > now + BURST)
    }

    /// Takes back the count of a password that was right.
    pub(super) fn take_back(&self, address: IpAddr) {
        self.0.lock().entry(source(address)).and_modify(|paid_at| *paid_at -= COST);
    }
}

/// A host with IPv6 can choose the second half of its address freely.
fn source(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use ottla_net::timer;

    use super::*;

    #[test]
    fn an_address_gets_a_burst_then_waits_and_then_is_rejected() {
        let (guesses, now) = (FailedLogins::default(), timer::now());
        let count = |address: &str, at| guesses.count(address.parse().unwrap(), at).map(|turn| (turn - at).as_millis());
        let waits: Vec<_> = (0..101).map(|host| count(&format!("2001:db8::{host}"), now)).collect();
        assert_eq!([waits[49], waits[50], waits[99], waits[100]], [Some(0), Some(100), Some(5000), None]);
        assert_eq!(count("2001:db8:0:1::1", now), Some(0));
        assert_eq!(
            ["2001:db8::1", "2001:db8:0:1::1"].map(|it| guesses.must_wait(it.parse().unwrap(), now)),
            [true, false]
        );
        assert_eq!(count("2001:db8::1", now + BURST + WAIT_MAX), Some(0));
    }

    #[test]
    fn the_number_of_addresses_is_bounded() {
        let (guesses, now) = (FailedLogins::default(), timer::now());
        let count = |number: usize, at| guesses.count(Ipv4Addr::from_bits(number as u32).into(), at);
        assert_eq!((0..=ADDRESSES_MAX).filter_map(|number| count(number, now)).count(), ADDRESSES_MAX);
        assert!(count(ADDRESSES_MAX, now + COST).is_some());
        assert_eq!(guesses.0.lock().len(), 1);
    }
}
