//! The defaults by which brokers delete records and committed offsets, reconciled across a cluster.
//!
//! Followers delete what their leader has deleted, so one broker's file would decide for all replicas. Instead, each
//! broker registers these defaults, and all apply the most *lenient* value: the one that deletes only what every
//! broker would delete. Brokers without a replica count too, or a reassignment would change a topic's retention.
//!
//! A new or changed line is a decision, in whatever unit. A missing line is none: the value that has vanished from a
//! broker's configuration still counts for that broker, if the built-in default or a line that it had overridden would
//! delete more. `default_entries.rs` has the format in which the metadata remembers that.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::default_entries::{Configs, Statement, broker_name, read_value, settings};
use crate::layers::{Layers, View};
use crate::spec::Setting;
use crate::value::Value;

/// The sources of one broker's defaults, from the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerDefaults {
    /// The broker.
    pub broker_id: i32,
    /// Its own dynamic configs.
    pub dynamic: Arc<Configs>,
    /// The [`Layers::deletion_defaults`] of its last registration.
    pub configured: Arc<Configs>,
    /// Those of earlier registrations that the last one lacks.
    pub dropped: Arc<Configs>,
}

/// The defaults that apply in place of a broker's own. Empty while all configurations agree and none has lost a line.
#[derive(Clone, Debug, Default)]
pub(crate) struct LenientDefaults {
    /// The values, by the name of the topic setting, or by `offsets.retention.minutes`.
    pub(crate) values: Configs,
    problems: Vec<String>,
}

impl Layers {
    /// A sentence with a remedy for each default that differs between brokers, or has vanished from a configuration.
    pub fn deletion_problems(&self) -> &[String] {
        &self.lenient.problems
    }

    /// The `configs` of a topic, and the lenient defaults for the settings that they leave open.
    pub(crate) fn with_lenient_defaults(&self, configs: &Configs) -> Configs {
        let mut all = self.lenient.values.clone();
        all.extend(configs.clone());
        all
    }
}

impl LenientDefaults {
    /// Reconciles the defaults of `brokers`. `cluster` has the dynamic configs of all brokers.
    pub(crate) fn of(layers: &Layers, cluster: &Configs, brokers: &[BrokerDefaults]) -> LenientDefaults {
        let unconfigured = Layers::default();
        let mut lenient = LenientDefaults::default();
        for setting in settings(layers) {
            let built_in = View::of_broker(&unconfigured).value(setting).expect("built-in defaults are valid");
            let values = brokers.iter().map(|broker| BrokerValue::of(broker, setting, cluster, &built_in));
            lenient.add(setting, &Vec::from_iter(values));
        }
        lenient
    }

    fn add(&mut self, setting: &'static Setting, brokers: &[BrokerValue]) {
        let Some(value) = brokers.iter().map(|it| it.value.clone()).reduce(most_lenient) else { return };
        if brokers.iter().all(|it| it.value == value && matches!(it.origin, Origin::Configured | Origin::Dynamic)) {
            return;
        }
        self.problems.push(describe(broker_name(setting), &value, brokers));
        self.values.insert(setting.name.to_owned(), value.to_string());
    }
}

/// One broker's default for one setting.
struct BrokerValue {
    broker_id: i32,
    value: Value,
    origin: Origin,
}

/// The source of a [`BrokerValue`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    /// The broker's present configuration, or the cluster's.
    Configured,
    /// The broker's own dynamic config, which overrides both.
    Dynamic,
    /// An earlier configuration.
    Dropped,
    /// The dynamic config of an unregistered broker. Only the cluster's replaces it.
    Unregistered,
}

impl BrokerValue {
    fn of(broker: &BrokerDefaults, setting: &'static Setting, cluster: &Configs, built_in: &Value) -> BrokerValue {
        let broker_id = broker.broker_id;
        let name = broker_name(setting);
        if let Some(value) = read_value(setting, &broker.dynamic, name) {
            return BrokerValue { broker_id, value, origin: Origin::Dynamic };
        }
        if let Some(value) = read_value(setting, cluster, name) {
            return BrokerValue { broker_id, value, origin: Origin::Configured };
        }

        let Statement { stated, vanished, inherited } = Statement::read(setting, &broker.configured, &broker.dropped);
        let value = stated.unwrap_or_else(|| built_in.clone());
        let mut own = BrokerValue { broker_id, value, origin: Origin::Configured };
        if let Some(value) = vanished {
            own.allow_for(value, Origin::Dropped);
        }
        for value in inherited {
            own.allow_for(value, Origin::Unregistered);
        }
        own
    }

    /// Deletes no more than `other` would.
    fn allow_for(&mut self, other: Value, origin: Origin) {
        let lenient = most_lenient(self.value.clone(), other);
        if lenient != self.value {
            self.value = lenient;
            self.origin = origin;
        }
    }
}

/// The higher of two limits, of which -1 is the highest, or the cleanup policies that both lists have.
fn most_lenient(one: Value, other: Value) -> Value {
    match (one, other) {
        (Value::Whole(-1), _) | (_, Value::Whole(-1)) => Value::Whole(-1),
        (Value::Whole(one), Value::Whole(other)) => Value::Whole(one.max(other)),
        (Value::List(one), Value::List(other)) => {
            Value::List(one.into_iter().filter(|policy| other.contains(policy)).collect())
        }
        // By the timestamps of its producer, a record may have expired when it arrives.
        (_, other) if other.to_string() == "LogAppendTime" => other,
        (one, _) => one,
    }
}

fn describe(name: &str, applied: &Value, brokers: &[BrokerValue]) -> String {
    let mut by_value = BTreeMap::<_, Vec<String>>::new();
    for BrokerValue { broker_id, value, origin } in brokers {
        by_value.entry((shown(value), *origin)).or_default().push(broker_id.to_string());
    }
    let values = Vec::from_iter(by_value.into_iter().map(|((value, origin), ids)| {
        let state = match origin {
            Origin::Configured => "on",
            Origin::Dynamic => "as a dynamic config of",
            Origin::Dropped if value == "[]" => "in place of a policy that is no longer configured on",
            Origin::Dropped => "is no longer configured on",
            Origin::Unregistered => "from an unregistered broker on",
        };
        let noun = if ids.len() == 1 { "broker" } else { "brokers" };
        format!("{value} {state} {noun} {}", ids.join(","))
    }));
    let is_different = brokers.iter().any(|it| it.value != *applied);
    let cause = if is_different { "differs between brokers" } else { "has vanished from a configuration" };
    let remedy = remedy(name, brokers);
    format!(
        "the default {name} {cause} ({}), so {} applies, which deletes the least: {remedy}",
        values.join("; "),
        shown(applied)
    )
}

fn remedy(name: &str, brokers: &[BrokerValue]) -> String {
    let for_cluster = format!("run `ottla config alter --cluster --set {name}=VALUE`");
    let first_with = |origin| brokers.iter().find(|broker| broker.origin == origin);

    if let Some(BrokerValue { broker_id, .. }) = first_with(Origin::Dynamic) {
        return format!("{for_cluster}, and then `ottla config alter --broker {broker_id} --delete {name}`");
    }
    if first_with(Origin::Unregistered).is_some() {
        return for_cluster;
    }
    format!("state the same {name} in the configuration of every broker")
}

fn shown(value: &Value) -> String {
    match value {
        Value::List(policies) => format!("[{}]", policies.join(",")),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CleanupPolicy, DynamicConfigs, LiveSettings, TopicSettings, describe_topic, load};

    const FOREVER: &str = "log.retention.hours=-1";

    fn started(file: &str) -> LiveSettings {
        let loaded = load(None, &Vec::from_iter(file.split_whitespace().map(str::to_owned))).unwrap();
        LiveSettings::new(Arc::new(loaded.broker), Arc::new(loaded.layers))
    }

    fn configs(file: &str) -> Arc<Configs> {
        Arc::new(started(file).layers().deletion_defaults())
    }

    /// The settings of the first of the brokers with these files, after `change` to the metadata.
    fn first_of(files: &[&str], change: impl FnOnce(&mut DynamicConfigs)) -> LiveSettings {
        let brokers = (1..).zip(files).map(|(broker_id, file)| BrokerDefaults {
            broker_id,
            configured: configs(file),
            ..BrokerDefaults::default()
        });
        let mut dynamic = DynamicConfigs { defaults: brokers.collect(), ..DynamicConfigs::default() };
        change(&mut dynamic);
        let live = started(files[0]);
        live.update(dynamic);
        live
    }

    /// The value of a topic without configs, and the number of problems.
    fn outcome(live: &LiveSettings, name: &str) -> (String, usize) {
        let entries = describe_topic(&live.layers(), &Configs::new()).unwrap();
        let value = entries.into_iter().find(|entry| entry.name == name).unwrap().value.unwrap();
        (value, live.layers().deletion_problems().len())
    }

    #[test]
    fn the_default_that_deletes_the_least_applies_on_every_broker() {
        for (one, other, name, expected) in [
            ("", FOREVER, "retention.ms", "-1"),
            ("log.retention.hours=1", "log.retention.minutes=61", "retention.ms", "3660000"),
            ("log.retention.bytes=5", "", "retention.bytes", "-1"),
            ("log.cleanup.policy=compact", "", "cleanup.policy", ""),
            ("log.cleanup.policy=compact,delete", "", "cleanup.policy", "delete"),
            ("log.cleaner.delete.retention.ms=5", "", "delete.retention.ms", "86400000"),
            ("log.cleaner.min.compaction.lag.ms=5", "", "min.compaction.lag.ms", "5"),
            ("log.message.timestamp.type=LogAppendTime", "", "message.timestamp.type", "LogAppendTime"),
        ] {
            for files in [[one, other], [other, one]] {
                assert_eq!(outcome(&first_of(&files, |_| ()), name), (expected.to_owned(), 1), "{files:?}");
            }
        }
        let live = first_of(&["", "offsets.retention.minutes=99999"], |_| ());
        assert_eq!(live.get().groups.offsets_retention_minutes, 99_999);
    }

    #[test]
    fn other_spellings_of_a_value_are_no_difference() {
        let files = [
            "log.retention.hours=168 log.retention.bytes=-2 log.cleanup.policy=delete,compact",
            "log.cleanup.policy=compact,delete",
        ];
        assert_eq!(first_of(&files, |_| ()).layers().deletion_problems(), [""; 0]);
    }

    #[test]
    fn a_value_for_the_topic_or_for_all_brokers_decides_but_not_one_for_a_single_broker() {
        let layers = first_of(&["", "log.retention.bytes=9 log.cleanup.policy=compact"], |_| ()).layers();
        let (topic, _) = TopicSettings::of_existing(&layers, &[("retention.bytes".to_owned(), "5".to_owned())].into());
        assert_eq!(topic.retention_bytes, Some(5));
        assert_eq!(topic.cleanup_policy, CleanupPolicy { delete: false, compact: false });

        let short = configs("log.retention.ms=5000");
        let for_all = first_of(&["", FOREVER], |dynamic| dynamic.cluster = short.clone());
        assert_eq!(outcome(&for_all, "retention.ms"), ("5000".to_owned(), 0));
        let for_one = first_of(&[FOREVER, FOREVER], |dynamic| {
            dynamic.broker = short.clone();
            dynamic.defaults[0].dynamic = short.clone();
        });
        assert_eq!(outcome(&for_one, "retention.ms"), ("-1".to_owned(), 1));
    }

    #[test]
    fn a_new_or_changed_line_decides_but_not_one_that_was_overridden() {
        for (before, after, expected, problems) in [
            ("log.retention.hours=1 log.retention.ms=-1", "log.retention.hours=1", "-1", 1),
            ("log.retention.hours=1 log.retention.hours=-1", "log.retention.hours=1", "-1", 1),
            ("log.retention.hours=1 log.retention.ms=5", "log.retention.hours=1", "3600000", 0),
            ("log.retention.hours=1 log.retention.ms=-1", "log.retention.hours=2", "7200000", 0),
            ("log.retention.hours=-1", "log.retention.hours=2", "7200000", 0),
            ("log.retention.hours=-1", "log.retention.minutes=2", "120000", 0),
            ("log.retention.hours=1 log.retention.ms=-1", "log.retention.hours=1 log.retention.ms=5", "5", 0),
            ("log.retention.ms=5 log.retention.ms=-1", "log.retention.ms=5 log.retention.ms=5", "5", 0),
            ("log.retention.ms=-1", "log.retention.minutes=1", "60000", 0),
            ("log.retention.minutes=61", "log.retention.hours=1", "3600000", 0),
            ("log.retention.ms=-1", "log.retention.hours=168", "604800000", 0),
            ("log.retention.ms=-1", "log.retention.ms=604800000", "604800000", 0),
        ] {
            let mut dropped = Arc::unwrap_or_clone(configs(before));
            dropped.retain(|key, _| !configs(after).contains_key(key));
            let live = first_of(&[after], |dynamic| dynamic.defaults[0].dropped = Arc::new(dropped));
            assert_eq!(outcome(&live, "retention.ms"), (expected.to_owned(), problems), "{before}, then {after}");
        }
    }

    #[test]
    fn a_value_that_an_earlier_release_has_kept_over_a_whole_unit_is_replaced_too() {
        let stored = [("over log.retention.hours", "-1"), ("over log.retention.minutes", "-1")];
        let dropped = Arc::new(Configs::from(stored.map(|(key, value)| (key.to_owned(), value.to_owned()))));

        let live = first_of(&["log.retention.hours=1"], |dynamic| dynamic.defaults[0].dropped = dropped);

        assert_eq!(outcome(&live, "retention.ms"), ("3600000".to_owned(), 0));
    }

    #[test]
    fn a_dropped_value_counts_only_if_the_built_in_default_deletes_more() {
        for (dropped, name, expected, problems) in [
            (FOREVER, "retention.ms", "-1", 1),
            ("log.retention.hours=168", "retention.ms", "604800000", 0),
            ("log.retention.hours=1", "retention.ms", "604800000", 0),
            ("log.cleanup.policy=compact", "cleanup.policy", "", 1),
            ("log.cleanup.policy=compact,delete", "cleanup.policy", "delete", 0),
        ] {
            let live = first_of(&[""], |dynamic| dynamic.defaults[0].dropped = configs(dropped));
            assert_eq!(outcome(&live, name), (expected.to_owned(), problems), "{dropped}");
        }
    }
}
