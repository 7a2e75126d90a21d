//! Names that the table cannot list because only their prefix is fixed: a setting of one listener or SASL mechanism, of a
//! mirror's source, and settings of plug-ins.

use super::Table;
use super::reasons::{NO_JVM, NO_PLUG_IN, NO_SUCH_SETTING};
use crate::mirror_source;
use crate::spec::Setting;

/// The prefix of one listener's value of a setting: `listener.name.internal.ssl.keystore.location`, or with a SASL
/// mechanism, `listener.name.internal.plain.sasl.jaas.config`.
pub(crate) const LISTENER_PREFIX: &str = "listener.name.";

/// The beginnings of the settings that [`Layers::of_listener`](crate::Layers::of_listener) is read for.
const OF_LISTENERS: &[&str] =
    &["ssl.", "sasl.", "connections.max.reauth.ms", "connection.failed.authentication.delay.ms"];

/// The prefixes of settings that plug-ins read, each with the reason why it has no effect in Ottla.
const FOREIGN_PREFIXES: &[(&str, &str)] = &[
    ("client.quota.callback.static.", NO_JVM),
    ("confluent.", NO_SUCH_SETTING),
    ("cruise.control.metrics.", NO_JVM),
    ("metrics.jmx.", NO_JVM),
    ("rlmm.config.", NO_PLUG_IN),
    ("rsm.config.", NO_PLUG_IN),
    ("strimzi.", NO_SUCH_SETTING),
];

/// A name that Kafka accepts for its prefix.
pub(crate) struct PrefixedName {
    /// The setting whose values the name takes; `None` if it takes any value.
    pub(crate) setting: Option<&'static Setting>,
    /// The reason why the name has no effect; `None` if it has one.
    pub(crate) why: Option<&'static str>,
}

impl Table {
    /// The broker setting whose values `name` takes, with or without the prefix of a listener.
    pub(crate) fn broker_or_prefixed(&self, name: &str) -> Option<&'static Setting> {
        self.broker(name).or_else(|| self.prefixed_name(name)?.setting)
    }

    /// Recognises `name`, which has no entry in the table, by its prefix.
    pub(crate) fn prefixed_name(&self, name: &str) -> Option<PrefixedName> {
        if let Some((_listener, rest)) = split_listener(name) {
            let of_mechanism = || rest.split_once('.').and_then(|(_mechanism, rest)| self.broker(rest));
            let setting = self.broker(rest).or_else(of_mechanism)?;
            let why =
                setting.without_effect.or((!is_of_listener(setting)).then_some("the value is one for all listeners"));
            return Some(PrefixedName {
                setting: Some(setting),
                why: why.filter(|_| rate_limited_listener(name).is_none()),
            });
        }
        if let Some(setting) = mirror_source::entry_for(name) {
            return Some(PrefixedName { setting: Some(setting), why: None });
        }
        if name.starts_with("config.providers.") {
            return Some(PrefixedName { setting: None, why: None });
        }
        let (_, why) = FOREIGN_PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix))?;
        Some(PrefixedName { setting: None, why: Some(why) })
    }
}

/// True if each listener may have its own value of `setting`.
pub(crate) fn is_of_listener(setting: &Setting) -> bool {
    OF_LISTENERS.iter().any(|start| setting.name.starts_with(start))
}

/// The listener and the rest of a name that has a listener's prefix.
pub(crate) fn split_listener(name: &str) -> Option<(&str, &str)> {
    name.strip_prefix(LISTENER_PREFIX)?.split_once('.')
}

/// The listener whose own `max.connection.creation.rate` the setting `name` is, if it is one.
pub(crate) fn rate_limited_listener(name: &str) -> Option<&str> {
    name.strip_prefix(LISTENER_PREFIX)?.strip_suffix(".max.connection.creation.rate")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn base(name: &str) -> Option<&'static str> {
        Table::new().prefixed_name(name).map(|prefixed| prefixed.setting.map_or("any", |setting| setting.name))
    }

    #[test]
    fn a_setting_can_be_prefixed_with_a_listener_and_a_mechanism() {
        assert_eq!(base("listener.name.internal.ssl.keystore.location"), Some("ssl.keystore.location"));
        assert_eq!(base("listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config"), Some("sasl.jaas.config"));
        assert_eq!(base("listener.name.internal.max.connections"), Some("max.connections"));
        assert_eq!(base("listener.name.internal.ssl.keystore.locaton"), None);
        assert_eq!(base("listener.name.internal"), None);
    }

    #[test]
    fn a_plug_in_prefix_accepts_any_name() {
        assert_eq!(base("rsm.config.dir"), Some("any"));
        assert_eq!(base("config.providers.file.class"), Some("any"));
        assert_eq!(base("log.segment.byte"), None);
    }
}
