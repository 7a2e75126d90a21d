//! The defaults by which brokers delete records and committed offsets, reconciled across a cluster.
//!
//! Followers delete what their leader has deleted, so one broker's file would decide for all replicas. Instead, each
//! broker registers these defaults, and all apply the most *lenient* value: the one that deletes only what every
//! broker would delete. Brokers without a replica count too, or a reassignment would change a topic's retention.
//!
//! A missing line is no decision to delete. A value that has vanished from a broker's configuration still counts for
//! that broker, if the built-in default, a weaker synonym, or a line that it had overridden would delete more.
//!
//! **The metadata stores** these entries for `log.retention.ms=-1` in a file that also has `log.retention.hours=168`:
//!
//! ```text
//!   log.retention.ms                -1                     by the name and the unit of the strongest synonym
//!   line of log.retention.ms        log.retention.ms=-1    the line that takes effect
//!   over log.retention.hours=168    -1                     one for each line that it overrides
//!   over log.retention.hours        -1                     one for each weaker synonym, whatever value it gets
//! ```
//!
//! The dynamic config of an unregistered broker stays with the others as `log.retention.ms of broker 3`.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::CollectMap as _;

use crate::layers::{Layers, View};
use crate::spec::Setting;
use crate::value::Value;

type Configs = BTreeMap<String, String>;

/// The only such default that is not that of a topic setting. It cannot be altered at runtime.
pub(crate) const OFFSETS_RETENTION: &str = "offsets.retention.minutes";

/// The line of Kafka's sample configuration, which may have replaced the operator's in an upgrade.
const STOCK_RETENTION: &str = "log.retention.hours=168";

/// The topic settings whose defaults decide what is deleted.
const TOPIC_SETTINGS: [&str; 6] = [
    "cleanup.policy",
    "delete.retention.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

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

impl BrokerDefaults {
    /// Adds these defaults, from the broker's own disks, to the `registered` ones. The metadata's values win.
    pub(crate) fn add_to(self, registered: &mut Vec<BrokerDefaults>) {
        let Some(own) = registered.iter_mut().find(|broker| broker.broker_id == self.broker_id) else {
            return registered.push(self);
        };

        let mut dropped = Arc::unwrap_or_clone(self.dropped);
        dropped.extend(Configs::clone(&own.dropped));
        own.dropped = Arc::new(dropped);
    }
}

/// The defaults that apply in place of a broker's own. Empty while all configurations agree and none has lost a line.
#[derive(Clone, Debug, Default)]
pub(crate) struct LenientDefaults {
    /// The values, by the name of the topic setting, or by [`OFFSETS_RETENTION`].
    pub(crate) values: Configs,
    problems: Vec<String>,
}

impl Layers {
    /// The defaults that decide what is deleted, as far as the node's static configuration has them.
    pub fn deletion_defaults(&self) -> Configs {
        let statics = self.with_dynamic(&Configs::new(), &Configs::new());
        let view = View::of_broker(&statics);

        let mut defaults = Configs::new();
        for setting in settings(self) {
            let mut lines = self.static_lines(setting).into_iter();
            let Some(strongest) = lines.next() else { continue };
            let Some(value) = view.value(setting).ok().and_then(|value| value.text()) else { continue };

            if setting.name == "retention.ms" && !strongest.starts_with("log.retention.hours=") {
                defaults.insert(override_key(STOCK_RETENTION), value.clone());
            }
            let weaker = setting.synonyms.iter().skip_while(|it| it.name != name_in(&strongest)).skip(1);
            defaults.extend(weaker.map(|synonym| (override_key(synonym.name), value.clone())));
            defaults.insert(line_key(setting), strongest);
            defaults.extend(lines.map(|line| (override_key(&line), value.clone())));
            defaults.insert(broker_name(setting).to_owned(), value);
        }
        defaults
    }

    /// The [`BrokerDefaults::dropped`] of a broker that had unlimited retention before it got this configuration.
    pub fn dropped_unlimited_retention(&self) -> Configs {
        let configured = self.deletion_defaults();
        let keys = ["log.retention.ms".to_owned(), override_key(STOCK_RETENTION)];
        keys.into_iter().filter(|key| !configured.contains_key(key)).map(|key| (key, "-1".to_owned())).collect_map()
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
        let read = |configs: &Configs, key: &str| setting.parse(configs.get(key)?).ok().map(normalized);
        for (configs, origin) in [(&*broker.dynamic, Origin::Dynamic), (cluster, Origin::Configured)] {
            if let Some(value) = read(configs, name) {
                return BrokerValue { broker_id, value, origin };
            }
        }

        let current = read(&broker.configured, name).unwrap_or_else(|| built_in.clone());
        let earlier = match broker.configured.get(&line_key(setting)) {
            Some(line) => [name_in(line), line].into_iter().find_map(|it| read(&broker.dropped, &override_key(it))),
            None => read(&broker.dropped, name),
        };
        let (own, origin) = match earlier.map(|earlier| most_lenient(earlier, current.clone())) {
            Some(value) if value != current => (value, Origin::Dropped),
            _ => (current, Origin::Configured),
        };

        let prefix = format!("{name} of broker ");
        let inherited =
            broker.dropped.keys().filter(|key| key.starts_with(&prefix)).filter_map(|key| read(&broker.dropped, key));
        let value = inherited.fold(own.clone(), most_lenient);
        BrokerValue { broker_id, origin: if value == own { origin } else { Origin::Unregistered }, value }
    }
}

fn line_key(setting: &'static Setting) -> String {
    format!("line of {}", broker_name(setting))
}

fn override_key(line_or_name: &str) -> String {
    format!("over {line_or_name}")
}

fn name_in(line: &str) -> &str {
    line.split_once('=').map_or(line, |(name, _)| name)
}

fn settings(layers: &Layers) -> impl Iterator<Item = &'static Setting> {
    let of_topics = TOPIC_SETTINGS.iter().filter_map(|name| layers.table.topic(name));
    of_topics.chain(layers.table.broker(OFFSETS_RETENTION))
}

fn broker_name(setting: &'static Setting) -> &'static str {
    setting.synonyms.first().map_or(setting.name, |synonym| synonym.name)
}

/// Makes values with the same meaning equal.
fn normalized(value: Value) -> Value {
    match value {
        Value::Whole(limit) => Value::Whole(limit.max(-1)),
        Value::List(mut policies) => {
            policies.sort();
            policies.dedup();
            Value::List(policies)
        }
        other => other,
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
    let in_files = format!("state the same {name} in the configuration of every broker");
    let for_cluster = format!("run `ottla config alter --cluster --set {name}=VALUE`");
    let first_with = |origin| brokers.iter().find(|broker| broker.origin == origin);

    if let Some(BrokerValue { broker_id, .. }) = first_with(Origin::Dynamic) {
        return format!("{for_cluster}, and then `ottla config alter --broker {broker_id} --delete {name}`");
    }
    if first_with(Origin::Unregistered).is_some() {
        return for_cluster;
    }
    if name == OFFSETS_RETENTION { in_files } else { format!("{in_files}, or {for_cluster}") }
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
    fn a_line_that_was_overridden_is_no_decision_when_the_stronger_one_vanishes() {
        for (before, after, expected, problems) in [
            ("log.retention.hours=1 log.retention.ms=-1", "log.retention.hours=1", "-1", 1),
            ("log.retention.hours=1 log.retention.hours=-1", "log.retention.hours=1", "-1", 1),
            ("log.retention.hours=1 log.retention.ms=5", "log.retention.hours=1", "3600000", 0),
            ("log.retention.hours=1 log.retention.ms=-1", "log.retention.hours=2", "-1", 1),
            ("log.retention.hours=-1", "log.retention.hours=2", "7200000", 0),
            ("log.retention.hours=-1", "log.retention.minutes=2", "120000", 0),
            ("log.retention.hours=1 log.retention.ms=-1", "log.retention.hours=1 log.retention.ms=5", "5", 0),
            ("log.retention.ms=5 log.retention.ms=-1", "log.retention.ms=5 log.retention.ms=5", "5", 0),
            ("log.retention.ms=-1", "log.retention.minutes=1", "-1", 1),
            ("log.retention.minutes=61", "log.retention.hours=1", "3660000", 1),
            ("log.retention.minutes=60", "log.retention.hours=1", "3600000", 0),
            ("log.retention.ms=-1", "log.retention.hours=168", "-1", 1),
            ("log.retention.ms=-1", "log.retention.ms=604800000", "604800000", 0),
        ] {
            let mut dropped = Arc::unwrap_or_clone(configs(before));
            dropped.retain(|key, _| !configs(after).contains_key(key));
            let live = first_of(&[after], |dynamic| dynamic.defaults[0].dropped = Arc::new(dropped));
            assert_eq!(outcome(&live, "retention.ms"), (expected.to_owned(), problems), "{before}, then {after}");
        }
    }

    #[test]
    fn a_value_that_only_the_node_remembers_counts_with_or_without_a_registration() {
        let registered = BrokerDefaults { broker_id: 1, ..BrokerDefaults::default() };
        for defaults in [Vec::new(), vec![registered]] {
            let live = started("");
            live.remember_dropped(1, Arc::unwrap_or_clone(configs(FOREVER)));

            live.update(DynamicConfigs { defaults: defaults.clone(), ..DynamicConfigs::default() });
            assert_eq!(outcome(&live, "retention.ms"), ("-1".to_owned(), 1));

            let cluster = configs("log.retention.ms=5000");
            live.update(DynamicConfigs { defaults, cluster, ..DynamicConfigs::default() });
            assert_eq!(outcome(&live, "retention.ms"), ("5000".to_owned(), 0));
        }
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
