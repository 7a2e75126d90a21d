//! Notices a retention line that was lost during an upgrade.
//!
//! Older releases and Kafka do not store their defaults, so the logs are the only evidence: if the last run kept a segment that
//! the built-in retention would have deleted, it had a longer one. Nothing tells how long, so it counts as unlimited.

use std::time::Duration;

use ottla_base::TopicPartition;
use ottla_metadata::{Image, Topic};
use ottla_settings::{BrokerSettings, Layers, TopicSettings};

use crate::deletion::stored_defaults::Defaults;
use crate::logs::NodeLogs;

/// The beginnings of the topic settings that can keep a segment beyond the default retention.
const KEEPING_SETTINGS: [&str; 4] = ["retention.ms", "retention.until.finished", "cleanup.policy", "queue."];

/// The defaults that the last run must have had, and that `layers` lack. The logs must still be unclaimed. Blocks.
pub(super) fn infer(logs: &NodeLogs, image: &Image, layers: &Layers, settings: &BrokerSettings) -> Defaults {
    let Some(retention) = built_in_retention(image, layers) else { return Defaults::new() };

    let round = settings.storage.log_retention_check_interval + settings.storage.log_flush_offset_checkpoint_interval;
    let Some(partition) = find_overdue(logs, image, retention, 2 * round) else { return Defaults::new() };

    tracing::info!(%partition, "the previous run kept records beyond the default retention");
    layers.dropped_unlimited_retention()
}

/// The built-in retention, if nothing in the configuration or the metadata overrides or suspends it.
fn built_in_retention(image: &Image, layers: &Layers) -> Option<Duration> {
    let defaults_of = |layers: &Layers| TopicSettings::of_existing(layers, &Defaults::new()).0;
    let current = defaults_of(layers);
    let built_in = defaults_of(&Layers::default());
    let is_built_in = current.retention == built_in.retention && current.cleanup_policy == built_in.cleanup_policy;

    let mut dynamic = image.broker_configs.values().flat_map(|configs| configs.keys());
    let is_altered = dynamic.any(|name| name == "log.retention.ms" || name == "log.cleanup.policy");

    if is_built_in && !is_altered && !image.is_deletion_paused() { current.retention } else { None }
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
