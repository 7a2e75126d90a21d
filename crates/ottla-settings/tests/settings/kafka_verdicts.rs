//! Comparison of the settings that Ottla accepts with those that Kafka accepts, around every bound.
//!
//! `KafkaVerdicts.java` has asked Kafka. It lies beside the recorded verdicts, and says how to ask again.

use std::collections::{BTreeMap, BTreeSet};

use ottla_settings::{TopicSettings, load};

/// One case a line: settings of a broker, configs of a topic, and `accepted` or Kafka's message.
const VERDICTS: &str = include_str!("../../testdata/kafka-4.4.0-verdicts.tsv");
const ACCEPTED: &str = "accepted";

/// The page that lists the settings whose range differs from Kafka's, each with its reason.
const DOCUMENTED: &str = include_str!("../../../../tests/parity/differences.md");

/// The page that lists the settings without effect.
const IGNORED: &str = include_str!("../../../../config/ignored.md");

/// What Ottla accepts although Kafka refuses it: a part of Kafka's message, and the reason. Accepted are also values that contradict a
/// setting without effect.
const ACCEPTED_HERE: &[(&str, &str)] = &[
    ("connection.failed.authentication.delay.ms", "there is no authentication yet"),
    ("'log.dir' must not be empty", "log.dirs counts where both are set"),
    ("to prevent frequent changes in ISR", "a node that has started with this goes on starting"),
    ("than or equal to group.consumer.", "the same; the bounds hold for the values of single groups"),
    ("less than group.consumer.session.timeout.ms", "a node that has started with this goes on starting"),
    ("than or equal to group.share.", "the same; the bounds hold for the values of single groups"),
    ("less than group.share.session.timeout.ms", "a node that has started with this goes on starting"),
    ("than or equal to group.streams.", "the same; the bounds hold for the values of single groups"),
    ("less than group.streams.session.timeout.ms", "a node that has started with this goes on starting"),
    ("'group.consumer.assignors' must not be empty", "the same; the assignor is uniform then"),
    ("'group.coordinator.rebalance.protocols' must not be empty", "the same; the classic protocol is always served"),
    ("Disabling the 'classic' protocol", "the same"),
    ("1MB per cleaner thread", "compaction makes do with less, in more rounds"),
    ("/ by zero", "log.cleaner.threads=0 turns compaction off"),
    ("no more than 2147483639", "the bound is that of Java's arrays"),
    ("be found", "a name of a Java class is not looked up, because there is no JVM to load it"),
    (
        "No security protocol defined",
        "a listener that the map leaves out speaks the protocol of its name, and a controller's PLAINTEXT",
    ),
    ("'controller.listener.names' must not be empty", "a broker alone has no listener of controllers"),
    ("explicitly set inter.broker.listener.name", "a controller alone has no listener for brokers"),
    ("must contain the set of bootstrap controllers", "a node that names no controller is its own"),
    (
        "at least one broker advertised listener",
        "clients of a listener that is not advertised are told the address that they came to",
    ),
];

/// The same for a node that names no other.
const ACCEPTED_ALONE: &[(&str, &str)] = &[
    ("process.roles", "the node is its own controller, whatever its roles"),
    ("controller.listener.names must", "the node needs no listener of controllers"),
    ("then one needs to be IPv4", "the node needs no listener of controllers"),
    ("must have a different port", "the node needs no listener of controllers"),
    ("inter.broker.listener.name", "the node needs no listener for other brokers"),
    ("listener name is null or empty", "the node needs no listener for other brokers"),
];

/// What Ottla refuses although Kafka accepts it, beside the settings whose range differs: a part of Ottla's message, and the reason.
const REFUSED_HERE: &[(&str, &str)] = &[
    ("authorizer.class.name", "only the standard authorizer is served, and without one every client may do everything"),
    ("log.retention.ms", "-1 is no limit, and any other negative number is a slip"),
    ("metadata.log.dir", "an empty path is no directory"),
];

struct Case {
    broker: BTreeMap<&'static str, Option<&'static str>>,
    topic: BTreeMap<&'static str, Option<&'static str>>,
    /// The case for messages.
    line: &'static str,
    kafka: &'static str,
}

/// Reads `name=value; name=value`; a name without a value removes the setting.
fn settings(text: &'static str) -> BTreeMap<&'static str, Option<&'static str>> {
    let settings = text.split("; ").filter(|setting| !setting.is_empty());
    settings
        .map(|setting| setting.split_once('=').map_or((setting, None), |(name, value)| (name, Some(value))))
        .collect()
}

fn cases() -> impl Iterator<Item = Case> {
    // The first line has the settings that every broker has.
    let base = settings(VERDICTS.split('\t').next().expect("there are cases"));
    VERDICTS.lines().map(move |line| {
        let [broker, topic, kafka] = line.split('\t').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let mut all = base.clone();
        all.extend(settings(broker));
        Case { broker: all, topic: settings(topic), line, kafka }
    })
}

/// The names of the settings that have no effect in Ottla.
fn without_effect() -> BTreeSet<&'static str> {
    let cells = IGNORED.lines().filter_map(|row| Some(row.strip_prefix("| `")?.split_once("` | ")?.0));
    cells.flat_map(|names| names.split("`, `")).collect()
}

impl Case {
    /// True if Kafka refuses a setting without effect for another reason than its range.
    fn is_without_effect(&self, names: &BTreeSet<&str>) -> bool {
        let is_range = self.kafka.starts_with("Invalid value");
        !is_range && settings(self.line.split('\t').next().unwrap_or_default()).keys().any(|name| names.contains(name))
    }

    /// True if the broker's settings name no other node.
    fn is_alone(&self) -> bool {
        let value = |name| self.broker.get(name).copied().flatten().unwrap_or_default();
        let has_no_others = |name| !value(name).contains([',', '2']);
        value("process.roles") != "controller"
            && ["controller.quorum.voters", "controller.quorum.bootstrap.servers"].into_iter().all(has_no_others)
    }

    /// `accepted`, or the message of the refusal.
    fn verdict(&self) -> String {
        let set = |(name, value): (&&str, &Option<&str>)| Some(((*name).to_owned(), (*value)?.to_owned()));
        let overrides = self.broker.iter().filter_map(set).map(|(name, value)| format!("{name}={value}"));
        let loaded = match load(None, &overrides.collect::<Vec<_>>()) {
            Ok(loaded) => loaded,
            Err(errors) => return errors.to_string(),
        };
        let configs = self.topic.iter().filter_map(set).collect();
        TopicSettings::resolve(&loaded.layers, &configs).map_or_else(|error| error.to_string(), |_| ACCEPTED.to_owned())
    }
}

#[test]
fn kafkas_verdicts_hold_but_for_the_listed_differences() {
    let ranges = DOCUMENTED.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | range |"));
    let mut accepted: BTreeMap<&str, usize> = ACCEPTED_HERE.iter().map(|(message, _)| (*message, 0)).collect();
    let mut accepted_alone: BTreeMap<&str, usize> = ACCEPTED_ALONE.iter().map(|(message, _)| (*message, 0)).collect();
    let mut refused: BTreeMap<&str, usize> = REFUSED_HERE.iter().map(|(message, _)| (*message, 0)).collect();
    refused.extend(ranges.map(|(setting, _)| (setting, 0)));
    let without_effect = without_effect();
    let mut unlisted = Vec::new();
    for case in cases() {
        let ours = case.verdict();
        let reason = match (case.kafka == ACCEPTED, ours == ACCEPTED) {
            (true, false) => refused.iter_mut().find(|(message, _)| ours.contains(**message)),
            (false, true) if case.is_without_effect(&without_effect) => continue,
            (false, true) => {
                let alone = accepted_alone.iter_mut().filter(|_| case.is_alone());
                accepted
                    .iter_mut()
                    .chain(alone)
                    .find(|(text, _)| case.kafka.contains(**text) || case.line.ends_with(**text))
            }
            _ => continue,
        };
        match reason {
            Some((_, count)) => *count += 1,
            None => unlisted.push(format!("{}\n    here: {ours}", case.line)),
        }
    }
    assert!(unlisted.is_empty(), "differences that are not listed:\n{}", unlisted.join("\n"));
    let gone: Vec<_> =
        accepted.iter().chain(&accepted_alone).chain(&refused).filter(|(_, count)| **count == 0).collect();
    assert!(gone.is_empty(), "listed differences that no longer exist: {gone:?}");
}

/// A client sees these messages together with `INVALID_CONFIG`.
#[test]
fn contradictions_between_the_configs_of_a_topic_have_kafkas_words() {
    let mut count = 0;
    for case in cases().filter(|case| !case.topic.is_empty() && case.kafka != ACCEPTED) {
        // The messages about one value differ in blanks and brackets.
        if case.topic.len() > 1 || !case.kafka.contains("values") && !case.kafka.starts_with("Invalid value") {
            assert!(case.verdict().starts_with(case.kafka), "{}\n    here: {}", case.line, case.verdict());
            count += 1;
        }
    }
    assert!(count > 10, "{count} cases");
}
