//! [`Translator`]: turns the effective settings of a source's topic into the configs of its copy.
//!
//! Defaults differ between clusters, so a copy gets what the source sets on the topic, and what differs from the
//! default here. Configs that the source does not describe, and those that belong to a cluster, are left alone.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_base::CollectMap as _;
use ottla_metadata::DELETION_PAUSED_AT;
use ottla_settings::{Layers, TopicSettings, describe_topic};

/// The configs of a topic, by name.
pub(super) type Configs = BTreeMap<String, String>;

/// The effective settings of a source's topic, by name.
pub(super) type SourceSettings<'a> = BTreeMap<&'a str, SourceValue<'a>>;

/// The setting of Kafka before 4.0 that `TIMESTAMP_LIMITS` replace.
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";
const TIMESTAMP_LIMITS: [&str; 2] = ["message.timestamp.after.max.ms", "message.timestamp.before.max.ms"];

/// A limit that only brokers have here. Its default differs from Kafka's, which is no reason to give every copy a config.
const DECOMPRESSED_BYTES: &str = "max.decompressed.message.bytes";

/// The lowest values here of the settings that can be lower in an older Kafka.
const MINIMUMS: [(&str, i64); 2] = [("retention.ms", -1), ("segment.bytes", 1 << 20)];

/// The default of [`DELETION_PAUSED_AT`], which no source describes.
const NOT_PAUSED: SourceValue<'_> = SourceValue { text: "-1", is_own: false };

/// The value of one setting in the source.
#[derive(Clone, Copy, Debug)]
pub(super) struct SourceValue<'a> {
    pub(super) text: &'a str,
    /// True if it is set on the topic.
    pub(super) is_own: bool,
}

/// The result for one topic.
#[derive(Debug, Default)]
pub(super) struct Translation {
    /// All configs that the copy is to have.
    pub(super) configs: Configs,
    /// A sentence for each setting that is skipped or changed.
    pub(super) deviations: Vec<String>,
}

/// Translates settings for this cluster.
pub(super) struct Translator {
    layers: Arc<Layers>,
    /// The value of each setting that this cluster knows, for a topic without configs.
    defaults: Configs,
    copies_schemas: bool,
}

impl Translator {
    pub(super) fn new(layers: Arc<Layers>, copies_schemas: bool) -> Translator {
        let hidden = Configs::from([(DELETION_PAUSED_AT.to_owned(), NOT_PAUSED.text.to_owned())]);
        let described = describe_topic(&layers, &hidden).expect("the layers were checked");
        let defaults = described.into_iter().map(|entry| (entry.name, entry.value.unwrap_or_default())).collect_map();
        Translator { layers, defaults, copies_schemas }
    }

    /// The configs of a copy that has `current` now. They are valid, whatever the source has.
    pub(super) fn translate(&self, mut source: SourceSettings<'_>, current: &Configs) -> Translation {
        replace_timestamp_difference(&mut source);
        source.entry(DELETION_PAUSED_AT).or_insert(NOT_PAUSED);
        let mut translation = Translation { configs: current.clone(), deviations: Vec::new() };
        let mut wanted = Configs::new();
        for (name, SourceValue { text, is_own }) in source {
            let differs = self.defaults.get(name).is_some_and(|default| default != text);
            let is_notable = is_own || (differs && name != DECOMPRESSED_BYTES);
            if let Some(reason) = self.reason_to_skip(name) {
                translation.deviations.extend(is_notable.then(|| format!("{name} is not copied: {reason}")));
                continue;
            }
            translation.configs.remove(name);
            if let Some(minimum) = exceeded_minimum(name, text) {
                translation.deviations.push(format!("{name} is raised to {minimum}, which is the lowest value here"));
                wanted.insert(name.to_owned(), minimum.to_string());
            } else if is_notable {
                wanted.insert(name.to_owned(), text.to_owned());
            }
        }
        let mut all = translation.configs.clone();
        all.extend(wanted.clone());
        if all == *current || TopicSettings::resolve(&self.layers, &all).is_ok() {
            return Translation { configs: all, ..translation };
        }
        self.add_valid(&mut translation, wanted);
        translation
    }

    /// Adds the configs that are accepted. In the order of the names, each comes after those that it needs.
    fn add_valid(&self, translation: &mut Translation, wanted: Configs) {
        for (name, text) in wanted {
            translation.configs.insert(name.clone(), text);
            if let Err(error) = TopicSettings::resolve(&self.layers, &translation.configs) {
                translation.configs.remove(&name);
                translation.deviations.push(format!("{name} is not copied: {error}"));
            }
        }
    }

    fn reason_to_skip(&self, name: &str) -> Option<&'static str> {
        let starts_with = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        if starts_with(&["min.insync.replicas", "unclean.leader.election.", "flush.", "write.caching", "backup."]) {
            Some("each cluster chooses its own durability")
        } else if name.ends_with(".replication.throttled.replicas") {
            Some("throttles name the brokers of the source")
        } else if starts_with(&["remote.", "local.retention.", "confluent.tier."]) {
            Some("a mirrored topic is not tiered, so all records are kept on the brokers' disks")
        } else if !self.defaults.contains_key(name) {
            Some("Ottla has no such setting")
        } else if !self.copies_schemas && starts_with(&["confluent.", "schema."]) {
            Some("validation needs the source's schemas, which are not copied")
        } else {
            None
        }
    }
}

/// Kafka 3.6 to 3.9 have all three settings, and use the old one in place of a limit that is not set.
fn replace_timestamp_difference(source: &mut SourceSettings<'_>) {
    let Some(difference) = source.remove(TIMESTAMP_DIFFERENCE) else { return };
    for name in TIMESTAMP_LIMITS {
        if source.get(name).is_none_or(|limit| limit.text.parse() == Ok(i64::MAX)) {
            source.insert(name, difference);
        }
    }
}

fn exceeded_minimum(name: &str, text: &str) -> Option<i64> {
    let (_, minimum) = MINIMUMS.into_iter().find(|(limited, _)| *limited == name)?;
    (text.parse::<i64>().ok()? < minimum).then_some(minimum)
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNLIMITED: &str = "9223372036854775807";

    fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
        text.split_whitespace().map(|pair| pair.split_once('=').unwrap())
    }

    fn configs(text: &str) -> Configs {
        pairs(text).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Translates a topic that sets `own` and inherits `inherited`, for a cluster that retains records for an hour.
    fn translate(own: &str, inherited: &str, current: &str, copies_schemas: bool) -> Translation {
        let layers = ottla_settings::load(None, &["log.retention.hours=1".to_owned()]).unwrap().layers;
        let own = pairs(own).map(|(name, text)| (name, SourceValue { text, is_own: true }));
        let inherited = pairs(inherited).map(|(name, text)| (name, SourceValue { text, is_own: false }));
        Translator::new(Arc::new(layers), copies_schemas).translate(own.chain(inherited).collect(), &configs(current))
    }

    fn deviating(translation: &Translation) -> Vec<&str> {
        translation.deviations.iter().map(|sentence| sentence.split(' ').next().unwrap()).collect()
    }

    #[test]
    fn a_copy_gets_the_topics_own_values_and_those_that_differ_from_our_defaults() {
        let copy = translate("cleanup.policy=delete", "retention.ms=604800000 retention.bytes=-1", "", false);
        assert_eq!(copy.configs, configs("cleanup.policy=delete retention.ms=604800000"));
        assert!(copy.deviations.is_empty());
    }

    #[test]
    fn kafkas_default_limit_of_decompression_is_not_copied() {
        let copy = translate("", "max.decompressed.message.bytes=2147483639", "", false);
        assert!(copy.configs.is_empty() && copy.deviations.is_empty());
    }

    #[test]
    fn changes_and_removals_follow_but_local_choices_stay() {
        let current = "retention.ms=5 segment.ms=5 min.insync.replicas=3 write.caching=true queue.headers=true";
        let copy = translate("segment.ms=6 min.insync.replicas=1", "retention.ms=3600000", current, false);
        assert_eq!(copy.configs, configs("segment.ms=6 min.insync.replicas=3 write.caching=true queue.headers=true"));
    }

    #[test]
    fn skipped_settings_are_listed_unless_they_are_defaults() {
        let own = "confluent.placement.constraints=x flush.ms=1 leader.replication.throttled.replicas=* \
                   local.retention.ms=5 message.format.version=2.4-IV1 remote.storage.enable=true";
        let copy = translate(own, "message.downconversion.enable=true unclean.leader.election.enable=false", "", true);
        assert!(copy.configs.is_empty());
        assert_eq!(deviating(&copy), Vec::from_iter(pairs(own).map(|(name, _)| name)));
    }

    #[test]
    fn the_old_timestamp_limit_stands_in_for_the_new_ones() {
        let [after, before] = TIMESTAMP_LIMITS;
        let old = format!("{TIMESTAMP_DIFFERENCE}=7");
        assert_eq!(translate(&old, "", "", false).configs, configs(&format!("{after}=7 {before}=7")));
        let copy = translate(&format!("{old} {after}=1"), &format!("{before}={UNLIMITED}"), "", false);
        assert_eq!(copy.configs, configs(&format!("{after}=1 {before}=7")));
        // Our default rejects records from the future, which that of the source accepts.
        let copy = translate("", &format!("{TIMESTAMP_DIFFERENCE}={UNLIMITED}"), "", false);
        assert_eq!(copy.configs, configs(&format!("{after}={UNLIMITED}")));
    }

    #[test]
    fn a_value_that_we_reject_costs_only_itself() {
        let own = "cleanup.policy=compact compression.type=brotli queue.headers=true segment.bytes=100 segment.ms=9";
        let copy = translate(own, "retention.ms=-3600000", "", false);
        assert_eq!(copy.configs, configs("cleanup.policy=compact retention.ms=-1 segment.bytes=1048576 segment.ms=9"));
        assert_eq!(deviating(&copy), ["retention.ms", "segment.bytes", "compression.type", "queue.headers"]);
    }

    #[test]
    fn streams_and_queues_stay_what_they_are() {
        let own = "message.timestamp.type=LogAppendTime queue.headers=true redis.stream=true \
                   retention.until.finished=true";
        assert_eq!(translate(own, "", "", false).configs, configs(own));
        assert_eq!(translate(&format!("{own} segment.ms=0"), "", "", false).configs, configs(own));
    }

    #[test]
    fn validation_is_copied_only_with_the_schemas() {
        let own = "confluent.value.schema.validation=true schema.payload.validation=true";
        assert_eq!(translate(own, "", "", true).configs, configs(own));
        let without = translate(own, "", "", false);
        assert_eq!((without.configs.len(), without.deviations.len()), (0, 2));
    }
}
