//! [`Subscriptions`]: finds the [`Terms`] on which a client is to push its metrics. Source: Kafka
//! `ClientMetricsManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_base::Uuid;
use ottla_metadata::{Configs, Image};
use ottla_net::ConnectionInfo;
use ottla_settings::Subscription;

/// The time after which a client that no subscription matches asks again.
const UNSUBSCRIBED_INTERVAL: Duration = Duration::from_secs(300);

/// The prefix that stands for all metrics.
const ALL: &str = "*";

/// The subscriptions of the metadata, compiled when they are first needed.
#[derive(Default)]
pub struct Subscriptions(ArcSwap<Compiled>);

#[derive(Default)]
struct Compiled {
    source: Arc<BTreeMap<String, Configs>>,
    subscriptions: Vec<Subscription>,
}

/// All subscriptions that match one client, taken together.
pub struct Terms {
    /// The client instance.
    pub instance_id: Uuid,
    /// The beginnings of the names of the metrics.
    pub metrics: BTreeSet<String>,
    /// The time between two pushes.
    pub interval: Duration,
    /// A hash of the above. All brokers find the same, so a client may push to any.
    pub subscription_id: i32,
}

impl Subscriptions {
    /// The terms for the client of `connection`.
    pub fn terms(
        &self,
        image: &Image,
        connection: &ConnectionInfo,
        client_id: Option<&str>,
        instance_id: Uuid,
    ) -> Terms {
        let compiled = self.compiled(image);
        let matching = compiled
            .subscriptions
            .iter()
            .filter(|it| it.matches(|name| property(name, connection, client_id, instance_id)));
        let interval = matching.clone().map(|it| it.interval).min().unwrap_or(UNSUBSCRIBED_INTERVAL);
        let mut metrics: BTreeSet<_> = matching.flat_map(|it| it.metrics.iter().cloned()).collect();
        if metrics.contains(ALL) {
            metrics.retain(|prefix| prefix == ALL);
        }
        let mut hasher = DefaultHasher::new();
        (instance_id, &metrics, interval).hash(&mut hasher);
        Terms { instance_id, metrics, interval, subscription_id: hasher.finish() as i32 }
    }

    fn compiled(&self, image: &Image) -> Arc<Compiled> {
        let mut compiled = self.0.load_full();
        if !Arc::ptr_eq(&compiled.source, &image.client_metrics) {
            let source = image.client_metrics.clone();
            // Only a newer version can have stored a subscription that is not valid here.
            let subscriptions = source.values().filter_map(|configs| Subscription::resolve(configs).ok()).collect();
            compiled = Arc::new(Compiled { source, subscriptions });
            self.0.store(compiled.clone());
        }
        compiled
    }
}

/// The client's value of a property that a subscription's `match` names.
fn property(name: &str, connection: &ConnectionInfo, client_id: Option<&str>, instance_id: Uuid) -> Option<String> {
    Some(match name {
        "client_id" => client_id?.to_owned(),
        "client_instance_id" => instance_id.to_string(),
        "client_software_name" => connection.client.software()?.0.to_owned(),
        "client_software_version" => connection.client.software()?.1.to_owned(),
        "client_source_address" => connection.peer_address.ip().to_canonical().to_string(),
        "client_source_port" => connection.peer_address.port().to_string(),
        _ => return None,
    })
}
