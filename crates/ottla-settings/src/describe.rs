//! The response to DescribeConfigs: every setting with its value, its source, and its synonyms in Kafka's order.
//!
//! Source: Kafka `ConfigHelper`, `DynamicBrokerConfig.brokerConfigSynonyms`.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Error;
use crate::layers::{Layer, Layers, RawValue, Source, View, parse};
use crate::spec::{Kind, Setting, Synonym, Update};
use crate::table::{GROUP, SUBSCRIPTION, TOPIC};
use crate::value::Value;

/// The description of one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The setting's name.
    pub name: String,
    /// The value in effect; `None` if it is null or a secret.
    pub value: Option<String>,
    /// The layer that the value comes from.
    pub source: Source,
    /// True if the value cannot be changed while the broker runs.
    pub is_read_only: bool,
    /// True if the value is a secret.
    pub is_sensitive: bool,
    /// The configured values of the setting and its synonyms, strongest first, beginning with the one in effect.
    pub synonyms: Vec<ConfigSynonym>,
    /// The setting's type; `None` if no table has the name.
    pub kind: Option<Kind>,
    /// The setting's documentation.
    pub documentation: &'static str,
}

/// A value in one layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The name under which the layer has the value.
    pub name: String,
    /// The value as it was configured; `None` if it is a secret.
    pub value: Option<String>,
    /// The layer.
    pub source: Source,
}

/// Every setting of a broker, by name, and then the dynamic configs that are listed only while they are set.
///
/// Errors: a value that is not allowed; never for the layers of a [`Configuration`](crate::Configuration).
pub fn describe_broker(layers: &Layers) -> Result<Vec<ConfigEntry>, Error> {
    let describe = |setting: &'static Setting| {
        // Kafka shows the value configured under the setting's own name, even if a stronger synonym is in effect.
        let own = layers.by_precedence().into_iter().find_map(|(_, layer)| layer.get(setting.name));
        let value = match own {
            Some(RawValue { text, origin }) => parse(setting, text, origin)?,
            None => setting.default_value(),
        };
        let is_read_only = setting.update == Update::ReadOnly;
        Ok(entry(setting, &value, configured_synonyms(layers, setting.name, &family(setting.name)), is_read_only))
    };
    let listed = layers.table.broker_settings().filter(|setting| !setting.hidden).map(describe);
    let dynamic = [(Source::DynamicBroker, &layers.dynamic_broker), (Source::DynamicCluster, &layers.dynamic_cluster)];
    let names: BTreeSet<_> = dynamic.iter().flat_map(|(_, layer)| layer.keys()).collect();
    let unlisted = names.into_iter().filter(|name| layers.table.broker(name).is_none_or(|setting| setting.hidden));
    listed.chain(unlisted.map(|name| Ok(dynamic_entry(layers, name, &dynamic)))).collect()
}

/// The dynamic configs of all brokers, by name.
pub fn describe_cluster(layers: &Layers) -> Vec<ConfigEntry> {
    let dynamic = [(Source::DynamicCluster, &layers.dynamic_cluster)];
    layers.dynamic_cluster.keys().map(|name| dynamic_entry(layers, name, &dynamic)).collect()
}

/// Describes a name that one of the `dynamic` layers has. The value of an unknown name may be a secret.
fn dynamic_entry(layers: &Layers, name: &str, dynamic: &[(Source, &Layer)]) -> ConfigEntry {
    let setting = layers.table.broker_or_prefixed(name);
    let is_sensitive = setting.is_none_or(Setting::is_sensitive);
    let synonym = |(source, layer): &(Source, &Layer)| {
        let text = &layer.get(name)?.text;
        let value = (!is_sensitive).then(|| text.clone());
        Some(ConfigSynonym { name: name.to_owned(), value, source: *source })
    };
    let synonyms: Vec<_> = dynamic.iter().filter_map(synonym).collect();
    let ConfigSynonym { name, value, source } = synonyms.first().expect("a layer has the name").clone();
    ConfigEntry {
        is_read_only: layers.table.broker(&name).is_none(),
        name,
        value,
        source,
        is_sensitive,
        synonyms,
        kind: setting.map(|setting| setting.kind),
        documentation: setting.map_or("", |setting| setting.documentation.trim()),
    }
}

/// Every setting of a topic with these configs, by name.
///
/// Errors: as [`TopicSettings::resolve`](crate::TopicSettings::resolve); never for configs that it accepted.
pub fn describe_topic(layers: &Layers, configs: &BTreeMap<String, String>) -> Result<Vec<ConfigEntry>, Error> {
    describe_own(layers, layers.table.topic_settings(), configs, Source::Topic)
}

/// Every setting of a group with these configs. Errors: a value that is not allowed.
pub fn describe_group(layers: &Layers, configs: &BTreeMap<String, String>) -> Result<Vec<ConfigEntry>, Error> {
    let mut entries = describe_own(layers, GROUP.settings(), configs, Source::Group)?;
    // Kafka lists a default that no broker setting gives as a synonym for groups, and not for topics.
    for (entry, setting) in entries.iter_mut().zip(GROUP.settings()) {
        let default = |text: &str| ConfigSynonym {
            name: setting.name.to_owned(),
            value: Some(text.to_owned()),
            source: Source::Default,
        };
        entry.synonyms.extend(setting.default.map(default));
    }
    Ok(entries)
}

/// Every setting of a subscription to clients' metrics with these configs. Errors: a value that is not allowed.
pub fn describe_subscription(layers: &Layers, configs: &BTreeMap<String, String>) -> Result<Vec<ConfigEntry>, Error> {
    describe_own(layers, SUBSCRIPTION.settings(), configs, Source::Subscription)
}

/// Describes the `settings` of an owner whose `configs` lie over the broker's layers, as `source`.
fn describe_own(
    layers: &Layers,
    settings: impl Iterator<Item = &'static Setting>,
    configs: &BTreeMap<String, String>,
    source: Source,
) -> Result<Vec<ConfigEntry>, Error> {
    let in_effect = layers.with_lenient_defaults(configs);
    let view = View::of_topic(layers, &in_effect);
    let describe = |setting: &'static Setting| {
        let value = view.value(setting)?;
        let own = configs.get(setting.name).map(|_| ConfigSynonym {
            name: setting.name.to_owned(),
            value: value.text(),
            source,
        });
        let names = names(setting.synonyms);
        let of_broker = names.first().map(|first| configured_synonyms(layers, first, &names)).unwrap_or_default();
        Ok(entry(setting, &value, own.into_iter().chain(of_broker).collect(), false))
    };
    settings.filter(|setting| !setting.hidden || configs.contains_key(setting.name)).map(describe).collect()
}

fn entry(setting: &'static Setting, value: &Value, synonyms: Vec<ConfigSynonym>, is_read_only: bool) -> ConfigEntry {
    ConfigEntry {
        name: setting.name.to_owned(),
        value: value.text().filter(|_| !setting.is_sensitive()),
        source: synonyms.first().map_or(Source::Default, |strongest| strongest.source),
        is_read_only,
        is_sensitive: setting.is_sensitive(),
        synonyms,
        kind: Some(setting.kind),
        documentation: setting.documentation.trim(),
    }
}

/// The broker settings that give the same topic setting its default as `name` does, strongest first; `name` alone if it
/// gives none.
pub(crate) fn family(name: &'static str) -> Vec<&'static str> {
    let families = TOPIC.settings().map(|setting| names(setting.synonyms));
    families.into_iter().find(|family| family.contains(&name)).unwrap_or_else(|| vec![name])
}

fn names(synonyms: &[Synonym]) -> Vec<&'static str> {
    synonyms.iter().map(|synonym| synonym.name).collect()
}

/// The values that the layers have for the names in `family`, strongest first. The list begins with the first value of
/// `name`: like Kafka, it leaves out stronger values of other names. So a topic's `retention.ms` shows no synonym while
/// only `log.retention.hours` is set.
fn configured_synonyms(layers: &Layers, name: &str, family: &[&'static str]) -> Vec<ConfigSynonym> {
    let settings = || family.iter().map(|name| layers.table.broker(name).expect("a family is of broker settings"));
    let synonym = |setting: &Setting, text: &str, source| ConfigSynonym {
        name: setting.name.to_owned(),
        value: (!setting.is_sensitive()).then(|| text.to_owned()),
        source,
    };
    let configured = layers.by_precedence().into_iter().flat_map(|(source, layer)| {
        settings().filter_map(move |setting| layer.get(setting.name).map(|w| synonym(setting, &w.text, source)))
    });
    let defaults = settings().filter_map(|setting| setting.default.map(|text| synonym(setting, text, Source::Default)));
    configured.chain(defaults).skip_while(|synonym| synonym.name != name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load;

    fn row(entries: &[ConfigEntry], name: &str) -> String {
        let entry = entries.iter().find(|entry| entry.name == name).unwrap();
        let synonyms: Vec<String> = entry
            .synonyms
            .iter()
            .map(|s| format!("{:?}:{}={}", s.source, s.name, s.value.as_deref().unwrap_or("null")))
            .collect();
        let value = entry.value.as_deref().unwrap_or("null");
        format!("{value} {:?} {{{}}}", entry.source, synonyms.join(", "))
    }

    fn layers(overrides: &[&str]) -> Layers {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        load(None, &overrides).unwrap().layers
    }

    #[test]
    fn hidden_settings_are_accepted_but_not_described() {
        let layers = layers(&["unstable.api.versions.enable=true", "super.users=User:a"]);
        let described = describe_broker(&layers).unwrap();
        assert!(
            !described
                .iter()
                .any(|entry| ["unstable.api.versions.enable", "super.users"].contains(&entry.name.as_str()))
        );
        let described = describe_topic(&layers, &BTreeMap::new()).unwrap();
        assert!(!described.iter().any(|entry| entry.name == "internal.segment.bytes"));
    }

    // The expected rows are those that kafka-configs --describe --all prints for Apache Kafka 4.4.
    #[test]
    fn broker_configs_are_described_as_in_kafka() {
        let rows = describe_broker(&layers(&["log.retention.hours=2", "node.id=3"])).unwrap();
        let check = |name, expected| assert_eq!(row(&rows, name), expected, "{name}");
        check("broker.id", "3 Static {Static:broker.id=3, Default:broker.id=-1}");
        check("log.retention.ms", "null Default {}");
        check("log.retention.hours", "2 Static {Static:log.retention.hours=2, Default:log.retention.hours=168}");
        check("log.flush.interval.ms", "null Default {}");
        check("num.partitions", "1 Default {Default:num.partitions=1}");
        check("log.cleanup.policy", "delete Default {Default:log.cleanup.policy=delete}");
        check("advertised.listeners", "null Default {}");
        check(
            "log.cleaner.io.max.bytes.per.second",
            "1.7976931348623157E308 Default {Default:log.cleaner.io.max.bytes.per.second=1.7976931348623157E308}",
        );
    }

    #[test]
    fn topic_configs_are_described_as_in_kafka() {
        let configs = BTreeMap::from([("segment.bytes".to_owned(), " 2000000".to_owned())]);
        let rows = describe_topic(&layers(&["log.segment.bytes=3000000", "log.roll.ms=5"]), &configs).unwrap();
        let check = |name, expected| assert_eq!(row(&rows, name), expected, "{name}");
        check("flush.ms", "9223372036854775807 Default {}");
        check("retention.ms", "604800000 Default {}");
        check("segment.ms", "5 Static {Static:log.roll.ms=5, Default:log.roll.hours=168}");
        check("max.message.bytes", "1048588 Default {Default:message.max.bytes=1048588}");
        check("min.cleanable.dirty.ratio", "0.5 Default {Default:log.cleaner.min.cleanable.ratio=0.5}");
        check("leader.replication.throttled.replicas", " Default {}");
        let segment_bytes = "2000000 Topic {Topic:segment.bytes=2000000, Static:log.segment.bytes=3000000, \
                             Default:log.segment.bytes=1073741824}";
        check("segment.bytes", segment_bytes);
        assert_eq!(rows.len(), 50);
    }

    #[test]
    fn settings_are_read_only_where_kafkas_are() {
        let rows = describe_broker(&Layers::default()).unwrap();
        let read_only = |name| rows.iter().find(|entry| entry.name == name).unwrap().is_read_only;
        assert!(read_only("num.partitions") && read_only("log.dirs") && read_only("log.retention.hours"));
        assert!(!read_only("log.retention.ms") && !read_only("message.max.bytes"));
    }
}
