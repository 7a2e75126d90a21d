//! The rates of new connections: of an address, of a listener and of the broker (KIP-612).
//!
//! A connection counts with its first request, and not when it is accepted as in Kafka. Only then is it known to be a
//! client's: other nodes come by the same listeners, and a storm of clients must not keep followers from their leader.
//!
//! A login counts before its password is looked at, or guesses would have no limit. A node's cannot be told from a
//! guess by then. But clients ask for versions first and nodes do not, so at the listener between brokers such logins
//! have the rates to themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_metadata::QuotaKind;
use ottla_net::ConnectionInfo;
use ottla_net::timer::{self, Instant};
use parking_lot::Mutex;

use super::bucket::Bucket;
use super::rules::windows;
use crate::Quotas;

/// The value of `max.connection.creation.rate` that means no limit.
const UNLIMITED: u32 = i32::MAX as u32;

/// The buckets of each listener, and with the key `None` those of the broker.
pub(super) type ListenerBuckets = Mutex<BTreeMap<(Option<Arc<str>>, Queue), Bucket>>;

/// The connections that wait for each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Queue {
    Clients,
    MaybeNodes,
}

/// Says that a connection has had its first request.
struct Counted;

/// Counts `connection` if this is its first request, unless it `is_exempt`. Returns the time until which the request
/// must wait, if it must.
///
/// Errors: the name of the limit for which it would have to wait too long. That is more than one window for its
/// address, as in Kafka, and more than all windows for the others, by when clients have timed out.
pub fn admit_connection(
    quotas: &Quotas,
    connection: &ConnectionInfo,
    is_exempt: impl FnOnce() -> bool,
) -> Result<Option<Instant>, &'static str> {
    if connection.session.get::<Counted>().is_some() {
        return Ok(None);
    }
    connection.session.begin(Counted);
    if !is_exempt() && !connection.session.is_mirror() {
        count(quotas, connection, Queue::Clients)?;
    }
    Ok(connection.session.muted_until())
}

/// Counts `connection` if its login is its first request, and mutes it until its turn. Returns false if that is too far
/// off.
pub fn admit_login(quotas: &Quotas, connection: &ConnectionInfo) -> bool {
    if !connection.session.begin(Counted) {
        return true;
    }
    let settings = quotas.live_settings.get();
    let is_of_brokers = settings.inter_broker_listener().is_some_and(|own| own.listener == *connection.listener);
    let queue = if is_of_brokers { Queue::MaybeNodes } else { Queue::Clients };
    let Err(limit) = count(quotas, connection, queue) else { return true };
    connection.refuse((limit, ""), format_args!("the connection rate exceeds {limit}"), None);
    false
}

fn count(quotas: &Quotas, connection: &ConnectionInfo, queue: Queue) -> Result<(), &'static str> {
    count_for_address(quotas, connection)?;
    count_for_listener(quotas, connection, queue)
}

fn count_for_address(quotas: &Quotas, connection: &ConnectionInfo) -> Result<(), &'static str> {
    let kind = QuotaKind::ConnectionCreationRate;
    let now = timer::now();
    let address = connection.peer_address.ip().to_canonical().to_string();
    let account = quotas.rules.load().of_address(&address).map(|rule| rule.account("", &address, now));
    let Some(account) = account else { return Ok(()) };
    if account.debt(now) >= windows(kind, &quotas.settings).one {
        return Err(kind.name());
    }
    account.charge(1.0, now);
    account.throttle(&connection.session, now);
    Ok(())
}

fn count_for_listener(quotas: &Quotas, connection: &ConnectionInfo, queue: Queue) -> Result<(), &'static str> {
    let settings = quotas.live_settings.get();
    let listener = &connection.listener;
    let now = timer::now();
    let of_listener = settings.listener_connection_rates.get(&listener.to_uppercase()).copied().unwrap_or(UNLIMITED);
    let limits = [(Some(listener.clone()), of_listener), (None, settings.network.max_connection_creation_rate)];
    let capacity = windows(QuotaKind::ConnectionCreationRate, &settings.quotas).all;
    for (key, rate) in limits.into_iter().filter(|(_, rate)| *rate != UNLIMITED) {
        let mut buckets = quotas.listeners.lock();
        let bucket = buckets.entry((key, queue)).or_insert_with(|| Bucket::new(capacity, capacity, now));
        if bucket.debt(now) >= capacity {
            return Err("max.connection.creation.rate");
        }
        // Kafka too accepts one connection a second at a rate of 0.
        bucket.take(1.0 / f64::from(rate.max(1)), now);
        connection.session.mute(now + bucket.debt(now));
    }
    Ok(())
}
