//! [`KnownBrokers`]: keeps a broker that has crashed in the metadata of clients for a moment.
//!
//! Kafka does so too, because it notices a crash only when the broker's session ends. After a controlled shutdown a
//! broker leaves the metadata at once: admin clients ask every listed broker for its groups, and fail if one is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_metadata::Image;
use ottla_net::timer::Instant;
use parking_lot::Mutex;

/// The time for which clients still hear of a broker that has crashed. If it vanishes in the response that names the
/// next leaders, librdkafka drops it while partitions move away from it, and takes another second to find their
/// leaders.
const FENCED_BROKER_GRACE: Duration = Duration::from_secs(10);

/// The brokers that clients were told of, each with the time since when it is fenced.
#[derive(Debug, Default)]
pub struct KnownBrokers(Mutex<BTreeMap<BrokerId, Option<Instant>>>);

impl KnownBrokers {
    /// The fenced brokers that clients still hear of, beside all those that are unfenced.
    pub fn departed(&self, now: Instant, image: &Image) -> BTreeSet<BrokerId> {
        let mut known = self.0.lock();
        known.extend(image.brokers.unfenced().map(|broker| (broker.broker_id, None)));
        known.retain(|id, fenced_since| match image.brokers.get(*id) {
            Some(broker) if broker.fenced => {
                !broker.shutting_down && now.duration_since(*fenced_since.get_or_insert(now)) < FENCED_BROKER_GRACE
            }
            registered => registered.is_some(),
        });
        known.iter().filter(|(_, fenced_since)| fenced_since.is_some()).map(|(id, _)| *id).collect()
    }
}
