//! The entries in which a broker registers its defaults for deletion. **This shapes bytes on disk and on the wire.**
//!
//! The metadata holds two maps of text for each broker: the entries of its present configuration, and those that it has
//! dropped. This file makes their keys; `deletion_defaults.rs` decides with the [`Statement`] that it reads. A file
//! with `log.retention.ms=-1` and `log.retention.hours=24` has these entries:
//!
//! ```text
//!   log.retention.ms               -1                    the value, by the name and unit of the strongest synonym
//!   line of log.retention.ms       log.retention.ms=-1   the line that takes effect
//!   over log.retention.hours=24    -1                    the value again, for each line that it overrides
//! ```
//!
//! The controller adds `log.retention.ms of broker 3` to the dropped entries when it unregisters a broker with that
//! dynamic config. Other keys are ignored.

use std::collections::BTreeMap;

use crate::layers::{Layers, View};
use crate::spec::Setting;
use crate::value::Value;

pub(crate) type Configs = BTreeMap<String, String>;

/// The only such default that is not that of a topic setting. It cannot be altered at runtime.
pub(crate) const OFFSETS_RETENTION: &str = "offsets.retention.minutes";

/// The topic settings whose defaults decide what is deleted.
const TOPIC_SETTINGS: [&str; 6] = [
    "cleanup.policy",
    "delete.retention.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// The values that one broker's entries have for one setting.
#[derive(Debug)]
pub(crate) struct Statement {
    /// The value of the present configuration, if that has a line.
    pub(crate) stated: Option<Value>,
    /// The value of a line that has vanished, unless a new or changed line has taken its place.
    pub(crate) vanished: Option<Value>,
    /// The dynamic configs of brokers that have been unregistered.
    pub(crate) inherited: Vec<Value>,
}

impl Statement {
    pub(crate) fn read(setting: &'static Setting, configured: &Configs, dropped: &Configs) -> Statement {
        let name = broker_name(setting);

        // A line that was overridden takes effect only because the stronger one is gone.
        let vanished = match configured.get(&line_key(setting)) {
            Some(line) => read_value(setting, dropped, &overridden_key(line)),
            None => read_value(setting, dropped, name),
        };

        let prefix = format!("{name} of broker ");
        let of_unregistered = dropped.keys().filter(|key| key.starts_with(&prefix));
        let inherited = of_unregistered.filter_map(|key| read_value(setting, dropped, key)).collect();

        Statement { stated: read_value(setting, configured, name), vanished, inherited }
    }
}

impl Layers {
    /// The entries for the defaults that decide what is deleted, as far as the node's static configuration has them.
    pub fn deletion_defaults(&self) -> Configs {
        let statics = self.with_dynamic(&Configs::new(), &Configs::new());
        let view = View::of_broker(&statics);

        let mut entries = Configs::new();
        for setting in settings(self) {
            let mut lines = self.static_lines(setting).into_iter();
            let Some(effective) = lines.next() else { continue };
            let Some(value) = view.value(setting).ok().and_then(|value| value.text()) else { continue };

            entries.insert(line_key(setting), effective);
            entries.extend(lines.map(|line| (overridden_key(&line), value.clone())));
            entries.insert(broker_name(setting).to_owned(), value);
        }
        entries
    }

    /// Each `name=value` of the static configuration that gives `setting` a value, the one that takes effect first.
    fn static_lines(&self, setting: &'static Setting) -> Vec<String> {
        let mut lines = Vec::new();
        for (source, _) in View::of_broker(self).value_sources(setting) {
            let current = self.statics.get(source.name).map(|value| &value.text);
            let replaced = self.replaced.iter().filter(|(name, _)| name == source.name).map(|(_, text)| text);
            lines.extend(current.into_iter().chain(replaced).map(|text| format!("{}={}", source.name, text.trim())));
        }
        lines
    }
}

/// The settings whose defaults decide what is deleted.
pub(crate) fn settings(layers: &Layers) -> impl Iterator<Item = &'static Setting> {
    let of_topics = TOPIC_SETTINGS.iter().filter_map(|name| layers.table.topic(name));
    of_topics.chain(layers.table.broker(OFFSETS_RETENTION))
}

/// The name of the broker's default for `setting`.
pub(crate) fn broker_name(setting: &'static Setting) -> &'static str {
    setting.synonyms.first().map_or(setting.name, |synonym| synonym.name)
}

/// The value under `key`, if it is valid. Values with the same meaning are equal.
pub(crate) fn read_value(setting: &'static Setting, configs: &Configs, key: &str) -> Option<Value> {
    Some(match setting.parse(configs.get(key)?).ok()? {
        Value::Whole(limit) => Value::Whole(limit.max(-1)),
        Value::List(mut policies) => {
            policies.sort();
            policies.dedup();
            Value::List(policies)
        }
        other => other,
    })
}

fn line_key(setting: &'static Setting) -> String {
    format!("line of {}", broker_name(setting))
}

fn overridden_key(line: &str) -> String {
    format!("over {line}")
}
