//! Comparison of the table with Kafka's. `testdata/kafka-4.4.0.tsv` lists every setting of Apache Kafka as its `ConfigDef`s
//! define it; an end-to-end test checks that file against a real Kafka. `docs/differences.md` must list every default that
//! differs, and `tests/parity/differences.md` every other difference, each with its reason, and nothing else.

use std::collections::BTreeMap;

use crate::layers::{Layers, View};
use crate::spec::{Allowed, Kind, Setting, Update};
use crate::table::Table;
use crate::value::Value;

const FACTS: &str = include_str!("../../testdata/kafka-4.4.0.tsv");
const MANUAL: &str = include_str!("../../../../docs/differences.md");
const MINOR: &str = include_str!("../../../../tests/parity/differences.md");

/// One line of Kafka's settings.
struct KafkaSetting {
    is_of_topics: bool,
    name: &'static str,
    kind: &'static str,
    is_shown: bool,
    update: &'static str,
    allowed: &'static str,
    default: Option<&'static str>,
}

fn kafka_settings() -> impl Iterator<Item = KafkaSetting> {
    FACTS.lines().map(|line| {
        let fields: Vec<&'static str> = line.split('\t').collect();
        let [scope, name, kind, shown, update, allowed, default] = fields[..] else { panic!("{line}") };
        KafkaSetting {
            is_of_topics: scope == "topic",
            name,
            kind,
            is_shown: shown == "shown",
            update,
            // These two exclude nothing that can be configured: empty text is an empty list, and null has no syntax.
            allowed: if matches!(allowed, "non-empty list" | "non-null string") { "any" } else { allowed },
            default: default.strip_prefix('='),
        }
    })
}

/// One difference in one setting.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Difference {
    setting: String,
    what: &'static str,
    kafka: String,
    ours: String,
}

/// The allowed values in the format of `ConfigDef`'s validators.
fn allowed(setting: &Setting) -> String {
    match setting.allowed {
        Allowed::Anything => "any".to_owned(),
        Allowed::Whole { min, max: i64::MAX } => format!("[{min},...]"),
        Allowed::Whole { min, max } => format!("[{min},...,{max}]"),
        Allowed::WholeOr { min, max, other } => format!("[{min},...,{max}] or {other}"),
        Allowed::Decimal { min, max } => format!("[{min},...,{max}]"),
        Allowed::OneOf(texts) => format!("[{}]", texts.join(", ")),
        Allowed::OneOfAnyCase(texts) => format!("(case insensitive) [{}]", texts.join(", ")),
        // The verdicts have it: Kafka's definitions do not name this validator of lists.
        Allowed::NonEmpty if setting.kind == Kind::List => "any".to_owned(),
        Allowed::NonEmpty => "non-empty string".to_owned(),
        Allowed::ThrottledReplicas => "[partitionId]:[brokerId],[partitionId]:[brokerId],...".to_owned(),
    }
}

/// The default in effect: a topic setting takes it from its broker setting.
fn default(setting: &'static Setting, is_of_topics: bool) -> Option<String> {
    let layers = Layers::default();
    let value = if is_of_topics {
        View::of_topic(&layers, &BTreeMap::new()).value(setting).expect("defaults are allowed")
    } else {
        setting.default_value()
    };
    Some(value).filter(|value| *value != Value::Null).map(|value| value.to_string())
}

fn update(setting: &Setting) -> &'static str {
    match setting.update {
        Update::ReadOnly => "read-only",
        Update::PerBroker => "per-broker",
        Update::ClusterWide => "cluster-wide",
    }
}

fn differences() -> Vec<Difference> {
    let table = Table::new();
    let mut differences = Vec::new();
    for kafka_setting in kafka_settings() {
        let mut differs = |what, kafka: Option<&str>, ours: Option<String>| {
            if kafka != ours.as_deref() {
                let named = |value: Option<String>| value.unwrap_or_else(|| "none".to_owned());
                let (kafka, ours) = (named(kafka.map(str::to_owned)), named(ours));
                differences.push(Difference { setting: kafka_setting.name.to_owned(), what, kafka, ours });
            }
        };
        let setting =
            if kafka_setting.is_of_topics { table.topic(kafka_setting.name) } else { table.broker(kafka_setting.name) };
        let Some(setting) = setting else {
            differs("name", Some("known"), Some("unknown".to_owned()));
            continue;
        };
        differs("type", Some(kafka_setting.kind), Some(format!("{:?}", setting.kind).to_lowercase()));
        differs("range", Some(kafka_setting.allowed), Some(allowed(setting)));
        differs("default", kafka_setting.default, default(setting, kafka_setting.is_of_topics));
        differs("shown", Some(&kafka_setting.is_shown.to_string()), Some((!setting.hidden).to_string()));
        if !kafka_setting.is_of_topics {
            differs("change", Some(kafka_setting.update), Some(update(setting).to_owned()));
        }
    }
    differences.sort();
    differences
}

/// The differences that the table of settings in `page` lists, each with its reason.
fn rows(page: &'static str) -> Vec<(Difference, &'static str)> {
    let section = page.split("\n## ").find(|section| section.starts_with("Settings\n")).expect("it is there");
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    let row = |line: &'static str| {
        let cells: Vec<&'static str> = line.trim_matches('|').split(" | ").map(str::trim).collect();
        let [setting, what, kafka, ours, why] = cells[..] else { panic!("five cells: {line}") };
        let what = ["name", "type", "range", "default", "shown", "change"].into_iter().find(|known| *known == what);
        let plain = |cell: &str| cell.trim_matches('`').to_owned();
        let what = what.unwrap_or_else(|| panic!("what differs: {line}"));
        (Difference { setting: plain(setting), what, kafka: plain(kafka), ours: plain(ours) }, why)
    };
    rows.map(row).collect()
}

#[test]
fn the_docs_list_exactly_the_differences_from_kafka() {
    let (defaults, others): (Vec<_>, Vec<_>) = differences().into_iter().partition(|it| it.what == "default");
    assert_lists("docs/differences.md", MANUAL, &defaults);
    assert_lists("tests/parity/differences.md", MINOR, &others);
}

fn assert_lists(path: &str, page: &'static str, actual: &[Difference]) {
    let documented: Vec<Difference> = rows(page).into_iter().map(|(difference, _)| difference).collect();
    let line = |d: &&Difference| format!("| `{}` | {} | `{}` | `{}` | why |", d.setting, d.what, d.kafka, d.ours);
    let missing: Vec<String> = actual.iter().filter(|d| !documented.contains(d)).map(|d| line(&d)).collect();
    assert!(missing.is_empty(), "{path} lacks:\n{}", missing.join("\n"));
    let outdated: Vec<String> = documented.iter().filter(|d| !actual.contains(d)).map(|d| line(&d)).collect();
    assert!(outdated.is_empty(), "{path} lists differences that no longer exist:\n{}", outdated.join("\n"));
}

#[test]
fn every_difference_has_its_reason() {
    let table = Table::new();
    for (Difference { setting, what, kafka, .. }, why) in [MANUAL, MINOR].into_iter().flat_map(rows) {
        assert!(why.len() > 10, "{setting}: {why:?}");
        if what == "default" {
            let deviation = table.broker(&setting).and_then(|setting| setting.deviation).expect("the entry says why");
            assert_eq!((why, kafka.as_str()), (deviation.why, deviation.kafka.unwrap_or("none")), "{setting}");
        }
    }
}

#[test]
fn a_setting_unknown_to_kafka_is_marked_ours_or_hidden() {
    let known: Vec<(bool, &str)> =
        kafka_settings().map(|kafka_setting| (kafka_setting.is_of_topics, kafka_setting.name)).collect();
    let table = Table::new();
    let broker = table.broker_settings().map(|setting| (false, setting));
    for (is_of_topics, setting) in broker.chain(table.topic_settings().map(|setting| (true, setting))) {
        let is_known = known.contains(&(is_of_topics, setting.name));
        assert_eq!(is_known, !setting.ours && (!setting.hidden || is_known), "{}", setting.name);
    }
}
