//! Resolution of a topic's settings from the layers and the topic's own configs.

use std::collections::BTreeMap;

use crate::error::{Error, Origin};
use crate::layers::{Layers, View, parse};
use crate::rules::{topic_conflicts, topic_consequences};
use crate::table::topic::TopicSettings;
use crate::warning::Warning;

/// The most errors that are reported for a topic: a client may send any number of them.
const ERRORS_MAX: usize = 10;

impl TopicSettings {
    /// The names of the settings by which the topic deletes records.
    pub fn deleting_settings(&self) -> Vec<&'static str> {
        let policy = &self.cleanup_policy;
        let settings = [
            ("cleanup.policy", policy.compact),
            ("retention.bytes", policy.delete && self.retention_bytes.is_some()),
            ("retention.ms", policy.delete && self.retention.is_some()),
        ];
        settings.into_iter().filter(|(_, deletes)| *deletes).map(|(name, _)| name).collect()
    }

    /// The setting for which all records of the topic must be on the brokers' disks, if it has one.
    pub fn obstacle_to_tiering(&self) -> Option<&'static str> {
        let settings = [
            ("cleanup.policy=compact", self.cleanup_policy.compact),
            ("queue.headers=true", self.queue_headers),
            ("redis.stream=true", self.redis_stream),
            ("backup.enable=false", !self.backup_enable),
        ];
        settings.into_iter().find(|(_, applies)| *applies).map(|(setting, _)| setting)
    }

    /// The settings of a topic with these configs. CreateTopics also calls it to check new configs.
    ///
    /// Errors: what is wrong with the configs, which Kafka answers with `INVALID_CONFIG`. The first is the one that Kafka reports: unknown
    /// names come before values that are not allowed, and those before contradictions. Source: Kafka `LogConfig.validate`.
    pub fn resolve(layers: &Layers, configs: &BTreeMap<String, String>) -> Result<TopicSettings, Error> {
        let refused = configs.iter().filter_map(|(name, text)| check(layers, name, text).err());
        let mut errors: Vec<Error> = refused.take(ERRORS_MAX).collect();
        errors.sort_by_key(|error| !matches!(error, Error::UnknownName { .. }));
        errors.extend(topic_conflicts(layers, configs).into_iter().map(Error::Conflict));
        match errors.pop() {
            None => TopicSettings::read(View::of_topic(layers, configs)),
            Some(error) if errors.is_empty() => Err(error),
            Some(last) => Err(Error::Several(errors.into_iter().chain([last]).collect())),
        }
    }

    /// Warnings about configs that Kafka accepts although they keep records out of the topic or delete them at once.
    pub fn warnings(layers: &Layers, configs: &BTreeMap<String, String>) -> Vec<Warning> {
        topic_consequences(layers, configs)
    }

    /// The settings of an existing topic, and the errors in its configs. The configs were checked when they were set, but
    /// perhaps by a newer version: those that this version does not accept are ignored, and all others apply.
    pub fn of_existing(layers: &Layers, configs: &BTreeMap<String, String>) -> (TopicSettings, Vec<Error>) {
        let mut known = configs.clone();
        let mut errors = Vec::new();
        known.retain(|name, text| match check(layers, name, text) {
            Ok(()) => true,
            Err(error) => {
                errors.push(error);
                false
            }
        });
        let settings = TopicSettings::read(View::of_topic(layers, &layers.with_lenient_defaults(&known)));
        (settings.expect("layers and configs were checked"), errors)
    }
}

/// Checks one config of a topic.
pub(crate) fn check(layers: &Layers, name: &str, text: &str) -> Result<(), Error> {
    let setting = layers.table.topic(name).ok_or_else(|| layers.table.unknown_topic_setting(name))?;
    parse(setting, text, &Origin::Request).map(|_| ())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{CleanupPolicy, load};

    fn configs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    fn resolve(overrides: &[&str], pairs: &[(&str, &str)]) -> Result<TopicSettings, String> {
        let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
        let layers = load(None, &overrides).unwrap().layers;
        TopicSettings::resolve(&layers, &configs(pairs)).map_err(|error| error.to_string())
    }

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn a_topic_without_configs_has_kafkas_defaults() {
        let topic = resolve(&[], &[]).unwrap();
        assert_eq!(topic.cleanup_policy, CleanupPolicy { delete: true, compact: false });
        assert_eq!(
            (topic.segment_bytes, topic.segment_index_bytes, topic.index_interval_bytes),
            (1 << 30, 10 << 20, 4096)
        );
        assert_eq!((topic.retention, topic.retention_bytes), (Some(168 * HOUR), None));
        assert_eq!((topic.segment_ms, topic.segment_jitter), (168 * HOUR, Duration::ZERO));
        assert_eq!(topic.max_message_bytes, 1_048_588);
        assert!(!topic.write_caching);
    }

    #[test]
    fn a_synonym_with_a_finer_unit_wins_in_any_order() {
        let retention = |overrides: &[&str]| resolve(overrides, &[]).unwrap().retention;
        assert_eq!(retention(&["log.retention.hours=2"]), Some(2 * HOUR));
        assert_eq!(retention(&["log.retention.minutes=30", "log.retention.hours=2"]), Some(HOUR / 2));
        assert_eq!(retention(&["log.retention.hours=2", "log.retention.minutes=30", "log.retention.ms=-1"]), None);
        assert_eq!(retention(&["log.retention.hours=-1"]), None);
        assert_eq!(resolve(&["log.roll.hours=1"], &[]).unwrap().segment_ms, HOUR);
        assert_eq!(resolve(&["log.roll.hours=1", "log.roll.ms=7"], &[]).unwrap().segment_ms, Duration::from_millis(7));
    }

    #[test]
    fn a_topics_own_config_wins_over_the_brokers() {
        let topic = resolve(&["log.segment.bytes=2000000"], &[("segment.bytes", "3000000")]).unwrap();
        assert_eq!(topic.segment_bytes, 3_000_000);
        assert_eq!(resolve(&["log.segment.bytes=2000000"], &[]).unwrap().segment_bytes, 2_000_000);
        assert!(resolve(&["log.write.caching=true"], &[]).unwrap().write_caching);
    }

    #[test]
    fn dynamic_configs_win_over_static_ones_and_per_broker_over_cluster_wide() {
        let layers = load(None, &["log.retention.ms=1".to_owned(), "log.roll.ms=1".to_owned()]).unwrap().layers;
        let cluster = configs(&[("log.retention.hours", "2"), ("log.roll.ms", "2"), ("from.a.newer.version", "1")]);
        let layers = layers.with_dynamic(&cluster, &configs(&[("log.roll.ms", "3")]));
        let topic = TopicSettings::resolve(&layers, &BTreeMap::new()).unwrap();
        assert_eq!((topic.retention, topic.segment_ms), (Some(2 * HOUR), Duration::from_millis(3)));
    }

    #[test]
    fn an_invalid_config_is_refused_with_kafkas_message() {
        let refused = |name, value| resolve(&[], &[(name, value)]).unwrap_err();
        assert_eq!(
            refused("segment.bytes", "5"),
            "Invalid value 5 for configuration segment.bytes: Value must be at least 1048576"
        );
        assert_eq!(refused("nope", "1"), "Unknown topic config name: nope");
        assert_eq!(
            refused("segment.byte", "1"),
            "Unknown topic config name: segment.byte (did you mean segment.bytes?)"
        );
        let lags = [("min.compaction.lag.ms", "10"), ("max.compaction.lag.ms", "5")];
        let conflict = "conflict topic config setting min.compaction.lag.ms (10) > max.compaction.lag.ms (5)";
        assert_eq!(resolve(&[], &lags).unwrap_err(), conflict);
        let all = [&lags[..], &[("flush.ms", "x"), ("nope", "1")]].concat();
        let value = "Invalid value x for configuration flush.ms: Not a number of type LONG";
        assert_eq!(resolve(&[], &all).unwrap_err(), format!("Unknown topic config name: nope; {value}; {conflict}"));
    }

    #[test]
    fn an_existing_topic_ignores_configs_of_a_newer_version() {
        let configs = configs(&[("retention.ms", "-1"), ("segment.bytes", "5"), ("from.a.newer.version", "1")]);
        let (topic, errors) = TopicSettings::of_existing(&Layers::default(), &configs);
        assert_eq!((topic.retention, topic.segment_bytes), (None, 1 << 30));
        let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
        let unknown = "Unknown topic config name: from.a.newer.version";
        let invalid = "Invalid value 5 for configuration segment.bytes: Value must be at least 1048576";
        assert_eq!(errors, [unknown, invalid]);
    }

    #[test]
    fn a_queue_cannot_be_compacted_but_a_stored_one_loads() {
        for name in ["queue.headers", "retention.until.finished", "errors.deadletterqueue.group.enable"] {
            let pairs = [(name, "true"), ("cleanup.policy", "delete,compact")];
            assert!(resolve(&[], &pairs).unwrap_err().starts_with(name));
            assert!(resolve(&["log.cleanup.policy=compact"], &pairs[..1]).is_err());
            assert!(TopicSettings::of_existing(&Layers::default(), &configs(&pairs)).1.is_empty());
        }
    }

    #[test]
    fn schema_validation_takes_only_settings_that_it_obeys() {
        let strategy = |name| {
            let class = format!("io.confluent.kafka.serializers.subject.{name}");
            resolve(&[], &[("confluent.value.subject.name.strategy", &class)])
        };
        assert!(strategy("TopicNameStrategy").is_ok());
        assert!(strategy("RecordNameStrategy").unwrap_err().ends_with("subject.TopicNameStrategy"));
        let pairs = [("schema.payload.validation", "true"), ("confluent.key.schema.validation", "true")];
        assert!(resolve(&[], &pairs).unwrap().payload_schema_validation);
        assert!(resolve(&[], &pairs[..1]).unwrap_err().starts_with("schema.payload.validation=true needs"));
    }

    // Redpanda#4223: a config that Kafka knows must be accepted even if it has no effect.
    #[test]
    fn a_config_without_effect_is_accepted() {
        assert!(resolve(&[], &[("delete.retention.ms", "1"), ("remote.storage.enable", "false")]).is_ok());
    }

    #[test]
    fn the_settings_of_kafka_4_4_are_accepted() {
        let own = [
            ("max.decompressed.message.bytes", "10000000"),
            ("remote.copy.lag.ms", "0"),
            ("remote.copy.lag.bytes", "0"),
        ];
        assert!(resolve(&["log.remote.copy.lag.ms=5", "group.streams.assignors=sticky"], &own).is_ok());
    }
}
