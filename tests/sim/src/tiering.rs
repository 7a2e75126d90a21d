//! Adds tiered storage to a world: its topics keep their older records only in a faulty store.
//!
//! The judges stay the same, except that they count the bucket as one more disk.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::SeededEntropy;
use ottla_metadata::{AlterConfigs, ConfigChange, ConfigResource, ResourceChange, TIERING_ENABLE};
use ottla_net::timer;

use crate::options::{Options, Promise, one_of};
use crate::store::SimStore;
use crate::world::World;

/// The feature that only some seeds use.
pub(crate) const EVICTED: &str = "evicted records that were judged";

/// The settings of the nodes, beside those of the backup.
pub(crate) fn draw_settings(entropy: &SeededEntropy) -> [String; 3] {
    [
        "remote.log.storage.system.enable=true".to_owned(),
        "remote.log.manager.task.interval.ms=300".to_owned(),
        format!("tiering.cache.bytes={}", one_of(entropy, &[1, 65_536, 64 << 20])),
    ]
}

/// The configs with which a topic evicts each segment soon after it is closed.
pub(crate) fn draw_configs(entropy: &SeededEntropy) -> [(&'static str, &'static str); 2] {
    [
        ("remote.storage.enable", "true"),
        one_of(entropy, &[("local.retention.bytes", "0"), ("local.retention.ms", "300")]),
    ]
}

impl Options {
    /// Makes all topics tiered that can be, and the backup quick.
    pub(crate) fn add_tiering(&mut self, entropy: &SeededEntropy) {
        self.node.settings.extend(draw_settings(entropy));
        self.node.settings.extend([
            format!("backup.interval.ms={}", one_of(entropy, &[400, 1000])),
            format!("backup.retention.ms={}", one_of(entropy, &[0, 3000])),
            format!("backup.object.bytes={}", one_of(entropy, &[1024, 1 << 20])),
        ]);

        // IDs that are ahead of the clock need `redis.stream=true`, which a tiered topic cannot have. Without it, append times also follow
        // a clock that goes back by more than a minute, so no two clocks may differ by that much.
        if let Some(stream) = &mut self.stream {
            stream.has_explicit_ids = false;
            stream.skew_ms_max = Some(29_000);
        }
        for topic in self.topics.iter_mut().filter(|topic| topic.promise != Promise::Compacted) {
            topic.configs.retain(|(name, _)| !matches!(*name, "segment.ms" | "redis.stream"));
            let configs = draw_configs(entropy).into_iter().chain([("segment.ms", "700")]);
            topic.configs.extend(configs.map(|(name, value)| (name, value.to_owned())));
        }
    }
}

impl World {
    /// Gives all nodes an empty bucket, before their first start.
    pub(crate) fn add_store(&mut self) {
        let store = Arc::new(SimStore::new(&self.journal, self.entropy.fork(), one_of(&self.entropy, &[2, 30])));
        store.may_write.store(true, Relaxed);
        self.set_store(store);
    }

    pub(crate) fn set_store(&mut self, store: Arc<SimStore>) {
        self.nodes.iter_mut().for_each(|node| node.set_store(store.clone()));
        self.store = Some(store);
    }

    /// Begins or ends the faults of the store, if there is one.
    pub(crate) fn set_store_faulty(&self, is_faulty: bool) {
        self.store.iter().for_each(|store| store.is_faulty.store(is_faulty, Relaxed));
    }

    /// The time for which a request to the store still hangs.
    pub(crate) fn store_hangs_for(&self) -> Duration {
        self.store.as_ref().map_or(Duration::ZERO, |store| store.hangs_for())
    }

    /// The objects that have records; none without a store.
    pub(crate) fn objects(&self) -> Vec<Bytes> {
        self.store.as_ref().map_or(Vec::new(), |store| store.data())
    }

    /// Enables tiering if there is a store. Retries until that succeeds; the caller sets a deadline.
    pub(crate) fn enable_tiering(&self) -> impl Future<Output = ()> + use<> {
        let first = self.nodes[0].running().filter(|_| self.store.is_some()).map(|node| node.submissions().clone());
        async move {
            let Some(submissions) = first else { return };
            while submissions.submit(cluster_settings(&[(TIERING_ENABLE, "true")])).await.is_err() {
                timer::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// The request that changes these settings of the cluster.
pub(crate) fn cluster_settings(settings: &[(&str, &str)]) -> AlterConfigs {
    let change =
        |(name, value): &(&str, &str)| ConfigChange { name: (*name).to_owned(), value: Some((*value).to_owned()) };
    let changes = settings.iter().map(change).collect();
    let resources = vec![ResourceChange { resource: ConfigResource::ClusterDefault, changes, based_on: None }];
    AlterConfigs { resources, validate_only: false }
}
