//! [`Quotas`]: slow down the clients that take more than an operator allows them (KIP-13, KIP-124, KIP-599, KIP-612).
//!
//! A request is served first and paid for afterwards. A client in debt gets its response at once, with the time to pause, and its
//! connection is muted for as long (KIP-219).
//!
//! - `rules.rs`: finds the quota that applies to a client. `rule.rs`: one quota, with the accounts of its clients.
//! - `bucket.rs`: the arithmetic of an account.
//! - `meter.rs`: charges the bytes and the time of a request. `connections.rs`: charges a new connection.
//!
//! Each broker counts by itself and in memory. While no quota is set, a request takes no lock here, and allocates nothing.

mod bucket;
mod connections;
mod meter;
pub(crate) mod mutations;
mod rule;
mod rules;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use arc_swap::ArcSwap;
use ottla_metadata::QuotaKind;
use ottla_net::{Session, timer};
use ottla_settings::LiveSettings;

use self::connections::ListenerBuckets;
use self::rules::Rules;
use crate::api::Call;
use crate::{BrokerConfig, PublishedImage};

pub(crate) use connections::{admit_connection, admit_login};
pub(crate) use meter::{Meter, percent_seconds};
pub use rule::QuotaMetrics;
pub(crate) use rule::{Account, Receipt};

/// The quotas of clients, and what each client has used of them on this broker.
pub struct Quotas {
    rules: Arc<ArcSwap<Rules>>,
    listeners: ListenerBuckets,
    settings: ottla_settings::Quotas,
    /// The source of the connection rates, which can be altered.
    live_settings: LiveSettings,
    published: PublishedImage,
}

impl Quotas {
    pub(crate) fn new(config: &BrokerConfig, published: PublishedImage) -> Quotas {
        let (settings, live_settings) = (&config.at_startup().quotas, config.live().clone());
        let rules = Arc::new(ArcSwap::from_pointee(Rules::default().updated(&published.get().client_quotas, settings)));
        Quotas { rules, listeners: ListenerBuckets::default(), settings: settings.clone(), live_settings, published }
    }

    /// Takes up each change of the quotas in the metadata, until the node stops.
    pub fn follow_metadata(&self) -> impl Future<Output = ()> + Send + use<> {
        let (rules, settings, mut published) = (self.rules.clone(), self.settings.clone(), self.published.clone());
        async move {
            while published.changed().await {
                let (current, quotas) = (rules.load(), &published.get().client_quotas);
                if !current.are_of(quotas) {
                    rules.store(Arc::new(current.updated(quotas, &settings)));
                }
            }
        }
    }

    /// The metrics of all accounts.
    pub fn metrics(&self) -> Vec<QuotaMetrics> {
        self.rules.load().all().flat_map(|rule| rule.metrics()).collect()
    }

    /// The account of the client that makes `call`; `None` if it has no quota of this kind.
    pub(crate) fn account(&self, kind: QuotaKind, call: &Call<'_>) -> Option<Arc<Account>> {
        self.account_of(kind, &call.connection.session, call.client_id.as_deref().unwrap_or_default())
    }

    /// The same for a client that is named by its session and its client id.
    pub(crate) fn account_of(&self, kind: QuotaKind, session: &Session, client_id: &str) -> Option<Arc<Account>> {
        let user = session.principal().name();
        Some(self.rules.load().of_client(kind, user, client_id)?.account(user, client_id, timer::now()))
    }

    /// The most bytes of records for one Fetch of this client: those of one window, so that its pauses are short.
    pub(crate) fn fetch_bytes_max(&self, call: &Call<'_>) -> usize {
        self.account(QuotaKind::ConsumerByteRate, call).map_or(usize::MAX, |account| account.per_window() as usize)
    }
}
