//! Notices a retention line that was lost during an upgrade.
//!
//! Older releases and Kafka do not store their defaults, so the logs are the only evidence: if the last run kept a segment that
//! the built-in retention would have deleted, it had a longer one. Nothing tells how long, so it counts as unlimited.

use std::time::Duration;

use ottla_base::TopicPartition;
use ottla_metadata::{Image, Topic};
use ottla_settings::{BrokerSettings, Layers, TopicSettings};

use super::stored_defaults::Defaults;
use crate::logs::NodeLogs;

/// The beginnings of the topic settings that can keep a segment beyond the default retention.
const KEEPING_SETTINGS: [&str; 4] = ["retention.ms", "retention.until.finished", "cleanup.policy", "queue."];

/// The defaults that the last run must have had, and that `layers` lack. The logs must still be unclaimed. Blocks.
pub(super) fn infer(logs: &NodeLogs, image: &Image, layers: &Layers, settings: &BrokerSettings) -> Defaults {
    let current = defaults_of(layers);
    let is_built_in = is_retention_unstated(image, layers)
        && current.cleanup_policy == defaults_of(&Layers::default()).cleanup_policy;
    let is_altered = image.broker_configs.values().any(|configs| configs.contains_key("log.cleanup.policy"));
    let Some(retention) = current.retention.filter(|_| is_built_in && !is_altered && !image.is_deletion_paused())
    else {
        return Defaults::new();
    };

    let round = settings.storage.log_retention_check_interval + settings.storage.log_flush_offset_checkpoint_interval;
    let Some(partition) = find_overdue(logs, image, retention, 2 * round) else { return Defaults::new() };

    tracing::info!(%partition, "the previous run kept records beyond the default retention");
    layers.dropped_unlimited_retention()
}

/// A partition whose oldest segment had been expired for `margin` when the last run ended.
fn find_overdue(logs: &NodeLogs, image: &Image, retention: Duration, margin: Duration) -> Option<TopicPartition> {
    for logs in logs.all() {
        let Some(last_active_at) = logs.directory().last_active_at() else { continue };

        for (name, reader) in logs.unclaimed_readers() {
            if image.topics.by_name(name.topic.as_str()).is_some_and(|topic| has_default_retention(topic))
                && let Some(expiry) = reader.first_expiry(retention)
                && last_active_at.0.saturating_sub(expiry.0) > margin.as_millis() as i64
            {
                return Some(name);
            }
        }
    }
    None
}

fn has_default_retention(topic: &Topic) -> bool {
    let has_own = topic.configs.keys().any(|name| KEEPING_SETTINGS.iter().any(|prefix| name.starts_with(prefix)));
    !has_own && topic.mirror.is_none()
}

/// True if the default retention is the built-in one, and no client has set it. A file that has the same value may be Kafka's sample.
pub(super) fn is_retention_unstated(image: &Image, layers: &Layers) -> bool {
    let is_altered = image.broker_configs.values().any(|configs| configs.contains_key("log.retention.ms"));
    !is_altered && defaults_of(layers).retention == defaults_of(&Layers::default()).retention
}

/// True if `topic` keeps records that the built-in defaults would delete by age.
pub(super) fn outlasts_built_in_retention(topic: &Topic, layers: &Layers) -> bool {
    let (own, _) = TopicSettings::of_existing(layers, &topic.configs);
    !own.cleanup_policy.delete || own.retention.is_none() || own.retention > defaults_of(&Layers::default()).retention
}

fn defaults_of(layers: &Layers) -> TopicSettings {
    TopicSettings::of_existing(layers, &Defaults::new()).0
}
