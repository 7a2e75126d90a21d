//! [`LiveSettings`]: the settings that are in effect in a running node.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;

use crate::broker::BrokerSettings;
use crate::default_entries::OFFSETS_RETENTION;
use crate::deletion_defaults::{BrokerDefaults, LenientDefaults};
use crate::describe::family;
use crate::layers::{Layers, View};

/// The settings that are in effect now: this broker's dynamic ones, over those of all brokers, over those of the start. Clones share them.
///
/// Reading takes no lock. Code that depends on a setting that can be altered keeps a clone, and reads the setting each time it needs it.
/// The node updates them before it publishes the metadata that has the change.
#[derive(Clone, Debug)]
pub struct LiveSettings {
    static_layers: Arc<Layers>,
    current: Arc<ArcSwap<Current>>,
}

/// The part of the metadata that a node's settings depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DynamicConfigs {
    /// The configs of all brokers.
    pub cluster: Arc<BTreeMap<String, String>>,
    /// The configs of this broker.
    pub broker: Arc<BTreeMap<String, String>>,
    /// True if the settings that a cluster shares are in `cluster` alone, so that the node's static values of them do not count.
    pub has_shared: bool,
    /// The defaults of the brokers that have registered theirs. Empty unless this broker is among them.
    pub defaults: Vec<BrokerDefaults>,
}

#[derive(Debug)]
struct Current {
    dynamic: DynamicConfigs,
    layers: Arc<Layers>,
    broker: Arc<BrokerSettings>,
}

impl LiveSettings {
    /// The settings of a node that has just started.
    pub fn new(broker: Arc<BrokerSettings>, layers: Arc<Layers>) -> LiveSettings {
        let current = Current { dynamic: DynamicConfigs::default(), layers: layers.clone(), broker };
        LiveSettings { static_layers: layers, current: Arc::new(ArcSwap::from_pointee(current)) }
    }

    /// The defaults that a broker registers: those for deletion, and its own value of each setting that a cluster shares, which is empty
    /// if it has none.
    pub fn registered_defaults(&self) -> BTreeMap<String, String> {
        let view = View::of_broker(&self.static_layers);
        let own_value = |setting| view.configured(setting).and_then(|_| view.value(setting).ok()?.text());
        let shared = self.static_layers.table.broker_settings().filter(|setting| setting.is_shared);

        let mut entries = self.static_layers.deletion_defaults();
        entries.extend(shared.map(|setting| (setting.name.to_owned(), own_value(setting).unwrap_or_default())));
        entries
    }

    /// The node's settings.
    pub fn get(&self) -> Arc<BrokerSettings> {
        self.current.load().broker.clone()
    }

    /// The layers that the settings of the node and of its topics come from.
    pub fn layers(&self) -> Arc<Layers> {
        self.current.load().layers.clone()
    }

    /// `num.io.threads`, if it is set.
    pub fn io_threads(&self) -> Option<usize> {
        let Current { layers, broker, .. } = &**self.current.load();
        View::of_broker(layers)
            .configured(layers.table.broker("num.io.threads")?)
            .map(|_| broker.network.num_io_threads)
    }

    /// A sentence for each value of the node's own configuration that does not count, because the metadata has another.
    pub fn overridden(&self) -> Vec<String> {
        let layers = self.layers();
        let dynamic = [("this broker", &layers.dynamic_broker), ("all brokers", &layers.dynamic_cluster)];
        let sentences = self.static_layers.statics.iter().filter_map(|(name, own)| {
            // Of the names of one setting, only the first can be altered.
            let altered = family(layers.table.broker(name)?.name)[0];
            let (whom, value) = dynamic.iter().find_map(|(whom, layer)| Some((whom, layer.get(altered)?)))?;
            let differs = altered != name || !value.text.trim().eq_ignore_ascii_case(own.text.trim());
            differs.then(|| format!("{}{name} is overridden by the dynamic config {altered} for {whom}", own.origin))
        });
        sentences.collect()
    }

    /// Puts `dynamic` into effect, and returns true if that is a change. For one caller at a time.
    pub fn update(&self, dynamic: DynamicConfigs) -> bool {
        let before = self.current.load();
        if before.dynamic == dynamic {
            return false;
        }
        let mut layers = self.static_layers.with_dynamic(&dynamic.cluster, &dynamic.broker);
        if dynamic.has_shared {
            layers.drop_shared_statics();
        }
        layers.lenient = LenientDefaults::of(&layers, &dynamic.cluster, &dynamic.defaults);
        // The start has settled the node's place in its cluster, which the layers alone do not tell.
        let BrokerSettings { node, quorum, voters, .. } = BrokerSettings::clone(&before.broker);
        let mut read = BrokerSettings::read(&layers).expect("layers have only values that are allowed");
        if let Some(minutes) = layers.lenient.values.get(OFFSETS_RETENTION).and_then(|text| text.parse().ok()) {
            read.groups.offsets_retention_minutes = minutes;
        }
        let broker = Arc::new(BrokerSettings { node, quorum, voters, ..read });
        self.current.store(Arc::new(Current { dynamic, layers: Arc::new(layers), broker }));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load;

    fn started(setting: &str) -> LiveSettings {
        let loaded = load(None, &[setting.to_owned()]).unwrap();
        LiveSettings::new(Arc::new(loaded.broker), Arc::new(loaded.layers))
    }

    #[test]
    fn the_strongest_value_that_is_allowed_is_in_effect() {
        let live = started("max.connections=10");
        let limit = |cluster, broker| {
            let configs = |text: Option<&str>| {
                Arc::new(text.iter().map(|text| ("max.connections".to_owned(), (*text).to_owned())).collect())
            };
            assert!(live.update(DynamicConfigs {
                cluster: configs(cluster),
                broker: configs(broker),
                ..DynamicConfigs::default()
            }));
            live.get().network.max_connections
        };
        assert_eq!(limit(Some("20"), Some("30")), 30);
        assert_eq!(limit(Some("20"), Some("of a newer version")), 20);
        assert_eq!(limit(None, None), 10);
        assert!(!live.update(DynamicConfigs::default()));
    }

    #[test]
    fn io_threads_follow_the_machine_unless_they_are_set() {
        assert_eq!(started("num.io.threads=8").io_threads(), Some(8));

        let live = started("node.id=1");
        assert_eq!(live.io_threads(), None);
        let cluster = Arc::new([("num.io.threads".to_owned(), "5".to_owned())].into());
        live.update(DynamicConfigs { cluster, ..DynamicConfigs::default() });
        assert_eq!(live.io_threads(), Some(5));
    }

    #[test]
    fn a_configured_value_that_does_not_count_is_named() {
        let overridden = |setting| {
            let live = started(setting);
            let cluster = Arc::new([("log.retention.ms".to_owned(), "5000".to_owned())].into());
            live.update(DynamicConfigs { cluster, ..DynamicConfigs::default() });
            live.overridden().concat()
        };
        assert_eq!(overridden("log.retention.ms=5000") + &overridden("log.roll.ms=1"), "");
        let expected =
            "--override: log.retention.hours is overridden by the dynamic config log.retention.ms for all brokers";
        assert_eq!(overridden("log.retention.hours=1"), expected);
    }

    #[test]
    fn a_nodes_own_value_of_a_shared_setting_does_not_count_in_a_cluster() {
        let live = started("num.partitions=7");
        assert_eq!(live.get().topics.num_partitions, 7);
        live.update(DynamicConfigs { has_shared: true, ..DynamicConfigs::default() });
        assert_eq!(live.get().topics.num_partitions, 1);

        let registered = live.registered_defaults();
        assert_eq!((&*registered["num.partitions"], &*registered["min.insync.replicas"]), ("7", ""));
    }
}
