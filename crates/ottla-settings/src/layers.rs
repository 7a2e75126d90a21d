//! The layers in which a setting can be configured, and their precedence.
//!
//! Strongest first: a topic's configs, dynamic configs of this broker, dynamic configs of all brokers, static configs
//! (properties file, environment and `--override`), defaults. A synonym in a stronger layer wins over the setting's own
//! name in a weaker one. Within a layer, the synonym that the table's entry lists first wins: `log.retention.ms` over
//! `log.retention.minutes` over `log.retention.hours`.

use std::collections::BTreeMap;

use ottla_base::CollectMap as _;

use crate::deletion_defaults::LenientDefaults;
use crate::error::{Error, Origin};
use crate::spec::{Scope, Setting, Synonym};
use crate::table::Table;
use crate::typed::FromValue;
use crate::value::Value;

/// The layer that a value comes from, as DescribeConfigs reports it; strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A topic's own config (`DYNAMIC_TOPIC_CONFIG`).
    Topic,
    /// A group's own config (`DYNAMIC_GROUP_CONFIG`).
    Group,
    /// A config of a subscription to clients' metrics (`DYNAMIC_CLIENT_METRICS_CONFIG`).
    Subscription,
    /// The level of a logger (`DYNAMIC_BROKER_LOGGER_CONFIG`).
    Logger,
    /// A config of this broker in the metadata (`DYNAMIC_BROKER_CONFIG`).
    DynamicBroker,
    /// A config of all brokers in the metadata (`DYNAMIC_DEFAULT_BROKER_CONFIG`).
    DynamicCluster,
    /// The properties file, the environment or `--override` (`STATIC_BROKER_CONFIG`).
    Static,
    /// The table's default (`DEFAULT_CONFIG`).
    Default,
}

/// A value that is not parsed yet, with the place where it was configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RawValue {
    pub(crate) text: String,
    pub(crate) origin: Origin,
}

/// The values of one layer, by name.
pub(crate) type Layer = BTreeMap<String, RawValue>;

/// All layers below a topic's own configs. Immutable: a change of dynamic configs makes a new `Layers`.
#[derive(Clone, Debug)]
pub struct Layers {
    pub(crate) table: Table,
    pub(crate) dynamic_broker: Layer,
    pub(crate) dynamic_cluster: Layer,
    pub(crate) statics: Layer,
    /// The name and the text of each static value that a stronger one of that name has replaced.
    pub(crate) replaced: Vec<(String, String)>,
    /// Overrides all three layers for existing topics. Checks of new configs ignore it.
    pub(crate) lenient: LenientDefaults,
}

impl Default for Layers {
    /// Layers without any configuration: every setting has its default.
    fn default() -> Layers {
        Layers::of_static(Layer::new())
    }
}

impl Layers {
    /// Layers with static configs only, which the caller has checked against the table.
    pub(crate) fn of_static(statics: Layer) -> Layers {
        Layers {
            table: Table::new(),
            dynamic_broker: Layer::new(),
            dynamic_cluster: Layer::new(),
            statics,
            replaced: Vec::new(),
            lenient: LenientDefaults::default(),
        }
    }

    /// Returns these layers with new dynamic configs: `cluster` for all brokers, `broker` for this one.
    pub(crate) fn with_dynamic(&self, cluster: &BTreeMap<String, String>, broker: &BTreeMap<String, String>) -> Layers {
        Layers {
            dynamic_cluster: self.dynamic_layer(cluster),
            dynamic_broker: self.dynamic_layer(broker),
            ..self.clone()
        }
    }

    /// Returns these layers with other dynamic configs of this broker.
    pub fn with_broker_configs(&self, configs: &BTreeMap<String, String>) -> Layers {
        Layers { dynamic_broker: self.dynamic_layer(configs), ..self.clone() }
    }

    /// The layer of configs from the metadata. A newer version may have written them, so a value that this version does not take is dropped
    /// rather than stopping the broker.
    pub(crate) fn dynamic_layer(&self, configs: &BTreeMap<String, String>) -> Layer {
        let allowed = configs.iter().filter(|(name, text)| {
            self.table.broker(name).is_none_or(|setting| self.table.check(setting, text).is_ok())
        });
        allowed
            .map(|(name, text)| (name.clone(), RawValue { text: text.clone(), origin: Origin::Request }))
            .collect_map()
    }

    /// True if the broker setting `name` is configured under this name, even if to its default.
    pub fn is_set(&self, name: &str) -> bool {
        self.by_precedence().iter().any(|(_, layer)| layer.contains_key(name))
    }

    /// Drops the node's static values of the settings that a cluster shares.
    pub(crate) fn drop_shared_statics(&mut self) {
        self.statics.retain(|name, _| !self.table.broker(name).is_some_and(|setting| setting.is_shared));
    }

    /// The layers above the defaults, strongest first.
    pub(crate) fn by_precedence(&self) -> [(Source, &Layer); 3] {
        [
            (Source::DynamicBroker, &self.dynamic_broker),
            (Source::DynamicCluster, &self.dynamic_cluster),
            (Source::Static, &self.statics),
        ]
    }
}

/// The value that a setting takes from the layers, as it was configured.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Configured<'a> {
    /// The setting under whose name the value was configured: the one that takes it, or one of its synonyms.
    pub(crate) setting: &'static Setting,
    /// The factor that converts the value to the unit of the setting that takes it.
    factor: i64,
    pub(crate) text: &'a str,
    pub(crate) origin: &'a Origin,
}

/// The layers as they apply to a broker, or to a topic or group whose own configs lie on top.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    layers: &'a Layers,
    topic: Option<&'a BTreeMap<String, String>>,
}

impl<'a> View<'a> {
    pub(crate) fn of_broker(layers: &'a Layers) -> View<'a> {
        View { layers, topic: None }
    }

    pub(crate) fn of_topic(layers: &'a Layers, configs: &'a BTreeMap<String, String>) -> View<'a> {
        View { layers, topic: Some(configs) }
    }

    /// The value of `setting`, converted to the Rust type of the field that reads it.
    pub(crate) fn read<T: FromValue>(&self, setting: &'static Setting) -> Result<T, Error> {
        let value = self.value(setting)?;
        T::from_value(&value)
            .map_err(|allowed| invalid(setting.name, setting, &value.to_string(), allowed, Origin::Request))
    }

    /// The value of `setting` in the strongest layer that has one, or else its default.
    pub(crate) fn value(&self, setting: &'static Setting) -> Result<Value, Error> {
        if let Some(configured) = self.configured(setting) {
            let value = parse(configured.setting, configured.text, configured.origin)?;
            return Ok(value.scaled(configured.factor));
        }
        let defaults =
            self.value_sources(setting).map(|(broker_setting, factor)| broker_setting.default_value().scaled(factor));
        Ok(defaults.chain([setting.default_value()]).find(|value| *value != Value::Null).unwrap_or(Value::Null))
    }

    /// The value configured for `setting` in the strongest layer that has one.
    pub(crate) fn configured(&self, setting: &'static Setting) -> Option<Configured<'a>> {
        if let Some(text) = self.topic.and_then(|configs| configs.get(setting.name)) {
            return Some(Configured { setting, factor: 1, text, origin: &Origin::Request });
        }
        self.layers.by_precedence().into_iter().find_map(|(_, layer)| {
            self.value_sources(setting).find_map(|(setting, factor)| {
                let RawValue { text, origin } = layer.get(setting.name)?;
                Some(Configured { setting, factor, text, origin })
            })
        })
    }

    /// The broker settings that can give `setting` its value, strongest first, each with the factor that converts its unit:
    /// the setting itself if it is a broker's, then its synonyms.
    pub(crate) fn value_sources(&self, setting: &'static Setting) -> impl Iterator<Item = (&'static Setting, i64)> {
        let itself = (setting.scope == Scope::Broker).then_some((setting, 1));
        let synonyms = setting.synonyms.iter().map(|Synonym { name, factor }| {
            (self.layers.table.broker(name).expect("a test finds every synonym in the table"), *factor)
        });
        itself.into_iter().chain(synonyms)
    }
}

/// Parses `text` as a value of `setting`. The error names the setting, `origin` and what is allowed.
pub(crate) fn parse(setting: &'static Setting, text: &str, origin: &Origin) -> Result<Value, Error> {
    setting.parse(text).map_err(|allowed| invalid(setting.name, setting, text, allowed, origin.clone()))
}

/// The error for a value that `setting`, configured under `name`, does not take. A secret is not repeated in it.
pub(crate) fn invalid(name: &str, setting: &Setting, read: &str, allowed: String, origin: Origin) -> Error {
    let read = if setting.is_sensitive() { "[hidden]".to_owned() } else { read.to_owned() };
    Error::InvalidValue { name: name.to_owned(), read, allowed, origin }
}
