//! [`Quotas`]: slow down the clients that take more than an operator allows them (KIP-13, KIP-124, KIP-599, KIP-612).
//!
//! A request is served first and paid for afterwards. A client in debt gets its response at once, with the time to
//! pause, and its connection is muted for as long (KIP-219).
//!
//! - `rules.rs`: finds the quota that applies to a client. `rule.rs`: one quota, with the accounts of its clients.
//! - `bucket.rs`: the arithmetic of an account.
//! - `connections.rs`: charges a new connection. The handlers charge their requests.
//!
//! Each broker counts by itself and in memory. While no quota is set, a request takes no lock here, and allocates
//! nothing.

mod bucket;
mod connections;
mod rule;
mod rules;

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_metadata::QuotaKind;
use ottla_net::{Session, timer};
use ottla_settings::LiveSettings;

use self::connections::ListenerBuckets;
use self::rules::Rules;
use crate::{BrokerConfig, PublishedImage};

pub use connections::{admit_connection, admit_login};
pub use rule::QuotaMetrics;
pub use rule::{Account, Receipt};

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
        let settings = &config.at_startup().quotas;
        let live_settings = config.live().clone();
        let rules = Arc::new(ArcSwap::from_pointee(Rules::default().updated(&published.get().client_quotas, settings)));
        Quotas { rules, listeners: ListenerBuckets::default(), settings: settings.clone(), live_settings, published }
    }

    /// Takes up each change of the quotas in the metadata, until the node stops.
    pub fn follow_metadata(&self) -> impl Future<Output = ()> + Send + use<> {
        let rules = self.rules.clone();
        let settings = self.settings.clone();
        let mut published = self.published.clone();
        async move {
            while published.changed().await {
                update(&rules, &published, &settings);
            }
        }
    }

    /// Applies the published quotas now, so that they hold for the next request of the client that has set them.
    pub fn catch_up(&self) {
        update(&self.rules, &self.published, &self.settings);
    }

    /// The metrics of all accounts.
    pub fn metrics(&self) -> Vec<QuotaMetrics> {
        self.rules.load().all().flat_map(|rule| rule.metrics()).collect()
    }

    /// Returns true if no quota is set.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.rules.load().is_empty()
    }

    /// The account of a client; `None` if it has no quota of this kind.
    pub fn account_of(&self, kind: QuotaKind, session: &Session, client_id: &str) -> Option<Arc<Account>> {
        if session.is_mirror() {
            return None;
        }
        self.account_of_user(kind, session.principal().name(), client_id)
    }

    /// The same for a user who is not connected.
    pub(crate) fn account_of_user(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<Arc<Account>> {
        Some(self.rules.load().of_client(kind, user, client_id)?.account(user, client_id, timer::now()))
    }
}

fn update(rules: &ArcSwap<Rules>, published: &PublishedImage, settings: &ottla_settings::Quotas) {
    // Each attempt reads the image after the rules, so concurrent updates never go back.
    rules.rcu(|current| {
        let quotas = &published.get().client_quotas;
        if current.are_of(quotas) { current.clone() } else { Arc::new(current.updated(quotas, settings)) }
    });
}

/// `time` in the unit of which `request_percentage` is the rate.
pub fn percent_seconds(time: Duration) -> f64 {
    time.as_secs_f64() * 100.0
}
