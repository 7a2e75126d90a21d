//! The rules that Kafka checks after it has parsed the settings.
//!
//! The table knows the range of each setting. A rule here compares several settings, or refuses a value that its range allows; it is a
//! function or a row, and names its source in Kafka. [`broker_conflicts`] keep a node from starting, and [`topic_conflicts`] a topic from
//! being created. Values that Kafka accepts are accepted here too: where one closes the node to its clients or deletes their records,
//! [`broker_consequences`] and [`topic_consequences`] say so.
//!
//! A setting without effect contradicts nothing, so Kafka's rules about such settings are left out: a node that has started with them goes
//! on starting. When a setting gets an effect, what Kafka refuses should be a warning for the same reason.
//!
//! The rules about addresses are in `listeners.rs`, and those about Redis Streams in `resp.rs`.

mod authorization;
mod bucket;
mod cluster;
mod consequences;
mod console;
mod logs;
mod node;
mod registry;
mod values;

pub(crate) use consequences::{broker_consequences, topic_consequences};
pub(crate) use logs::topic_conflicts;
pub(crate) use values::{Conflict, Values};

use crate::broker::BrokerSettings;
use crate::layers::Layers;

/// The contradictions between the settings of a node, each with the places where they are configured. `layers` also have the values that
/// are not allowed, and `broker` has the defaults in their place.
pub(crate) fn broker_conflicts(broker: &BrokerSettings, layers: &Layers) -> Vec<Conflict> {
    let values = Values::of_broker(layers);
    let of_node =
        node::conflicts(values).into_iter().chain(node::dynamic_only(layers)).chain(cluster::conflicts(broker, values));
    let of_access = authorization::conflicts(broker, values).into_iter().chain(console::conflicts(broker, values));
    let of_services = broker.resp_conflicts(layers).into_iter().chain(registry::conflicts(broker, values));
    let of_services = of_services.chain(bucket::conflicts(broker, values));
    of_node.chain(of_access).chain(of_services).chain(logs::broker_conflicts(layers)).collect()
}

#[cfg(test)]
mod tests {
    use crate::table::Table;
    use crate::{PropertiesFile, load, load_with_environment};

    const FILE: &str = "log.retention.hours=0
log.cleaner.min.compaction.lag.ms=50
log.cleaner.max.compaction.lag.ms=46
max.connections.per.ip=0
node.id=3
";

    #[test]
    fn a_contradiction_names_both_settings_their_values_and_places() {
        let file = PropertiesFile { name: "a", content: FILE.as_bytes() };
        let variables = [("KAFKA_BROKER_ID".into(), "4".into()), ("KAFKA_QUEUED_MAX_REQUEST_BYTES".into(), "9".into())];
        let refused = load_with_environment(Some(file), variables, &[]).map(|_| ()).unwrap_err().to_string();
        let expected = "a:5: node.id (3) and broker.id (4, KAFKA_BROKER_ID) are one setting under two names: set one, or both alike
KAFKA_QUEUED_MAX_REQUEST_BYTES: queued.max.request.bytes (9) must be at least socket.request.max.bytes (104857600 by default); lower \
            that too, or leave queued.max.request.bytes out
a:4: max.connections.per.ip (0) lets no client connect: for no limit, leave it out
a:2: log.cleaner.min.compaction.lag.ms (50) must be at most log.cleaner.max.compaction.lag.ms (46, a:3)
a:1: log.retention.hours (0) would delete every record; for no limit, set -1";
        assert_eq!(refused, expected);
    }

    #[test]
    fn state_of_the_cluster_is_rejected_in_the_configuration_of_a_node() {
        for setting in ["deletion.paused=true", "deletion.paused=false", "schema.registry.id.min=7"] {
            let error = load(None, &[setting.to_owned()]).map(|_| ()).unwrap_err().to_string();
            assert!(error.contains("is only a dynamic config"), "{error}");
        }
    }

    #[test]
    fn an_empty_log_dir_counts_for_nothing_beside_log_dirs() {
        let is_accepted =
            |overrides: &[&str]| load(None, &overrides.iter().map(ToString::to_string).collect::<Vec<_>>()).is_ok();
        assert!(is_accepted(&["log.dir=", "log.dirs=/data"]));
        assert!(!is_accepted(&["log.dir="]));
    }

    #[test]
    fn a_setting_without_effect_keeps_no_node_from_starting() {
        let asking_for_more = ["controller.quorum.bootstrap.servers", "controller.quorum.voters"];
        let table = Table::new();
        let idle = table.broker_settings().filter(|setting| setting.without_effect.is_some());
        for setting in idle.filter(|setting| !asking_for_more.contains(&setting.name)) {
            let texts =
                ["", "-1", "0", "1", "100", "32767", "60000", "2147483647", "0.5", "true", "SSL", "consumer", "x"];
            for text in texts.into_iter().filter(|text| table.check(setting, text).is_ok()) {
                let outcome = load(None, &[format!("{}={text}", setting.name)]);
                assert!(outcome.is_ok(), "{:?}", outcome.err());
            }
        }
    }
}
