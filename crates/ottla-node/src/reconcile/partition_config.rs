//! Turns a topic's settings into the configuration of its partitions.

use std::sync::Arc;

use ottla_base::PartitionIndex;
use ottla_broker::topics::internal::is_internal;
use ottla_metadata::{BalancingMove, Topic};
use ottla_records::{Compression, Origin, Rules, TimestampType};
use ottla_replica::{
    PartitionConfig, PartitionSet, PayloadCheck, QueueConfig, SchemaValidation, Throttled, TieringConfig,
};
use ottla_settings::{BrokerSettings, CompressionType, TopicSettings};
use ottla_storage::{CompactionConfig, LogConfig, Retention};

use super::replica_store::ReplicaStore;

impl ReplicaStore {
    /// The configuration of the partitions of `topic`.
    pub(super) fn config_of(&self, topic: &Topic) -> PartitionConfig {
        // The settings were checked when they were set. An error means that a newer version has set one that this version does not know.
        let (resolved, errors) = TopicSettings::of_existing(&self.settings.layers(), &topic.configs);
        for error in errors {
            tracing::error!(
                code = "topic-config-invalid",
                topic = %topic.name,
                %error,
                "ignored invalid topic config; using the broker default"
            );
        }
        let mut config = partition_config(&resolved, &self.settings.get());
        let prefix = &self.settings.get().share_groups.dead_letter_prefix;
        // Without a prefix, every batch of the cluster would have to be searched for letters.
        config.queue.may_have_dead_letters |= !prefix.is_empty() && topic.name.as_str().starts_with(prefix);
        // While brokers disagree about the cleanup policy, nothing may be compacted. Records still need keys, or a later
        // compaction would drop them.
        let layers = self.settings.layers();
        if !layers.deletion_problems().is_empty() {
            let own = TopicSettings::resolve(&layers, &topic.configs);
            config.rules.is_compacted |= own.is_ok_and(|own| own.cleanup_policy.compact);
        }
        // Compaction removes jobs. Only a change of the topic's own policy is rejected for that, and not one of the default.
        if holds_jobs(&config) && !topic.configs.contains_key("cleanup.policy") {
            (config.log.compaction, config.rules.is_compacted) = (None, false);
        }
        // A new default must not compact a log whose older records are elsewhere.
        if topic.is_tiered() {
            (config.log.compaction, config.rules.is_compacted) = (None, false);
        }
        if topic.is_mirrored() || is_internal(topic.name.as_str()) {
            (config.log.local_retention, config.tiering) = (None, TieringConfig::default());
        }
        if resolved.deletion_paused_at >= 0 {
            pause_deletion(&mut config.log);
        }
        if let Some(mirror) = topic.mirror.as_ref().filter(|_| topic.is_mirrored()) {
            apply_keep(&mut config.log, mirror.topic.keep_ms);
        }

        apply_balancing(&mut config.throttled, topic.name.as_str(), &self.settings.get());
        config
    }
}

/// The rate of automatic balancing, if it takes the place of the broker's `rate` because that is not set.
pub(super) fn balancing_rate(rate: u64, settings: &BrokerSettings) -> Option<u64> {
    let applies = rate == i64::MAX.unsigned_abs() && !settings.replication.auto_balance_moves.is_empty();
    applies.then_some(settings.replication.auto_balance_throttled_rate)
}

/// Throttles the moves of automatic balancing in `topic`. Its rate slows no other replica, whatever the topic's lists say.
fn apply_balancing(throttled: &mut Throttled, topic: &str, settings: &BrokerSettings) {
    let replication = &settings.replication;
    if balancing_rate(replication.leader_replication_throttled_rate, settings).is_some() {
        throttled.as_leader = PartitionSet::None;
    }
    if balancing_rate(replication.follower_replication_throttled_rate, settings).is_some() {
        throttled.as_follower = PartitionSet::None;
    }

    let moves = replication.auto_balance_moves.iter().filter_map(|entry| BalancingMove::partition_in(entry));
    moves.filter(|(name, _)| *name == topic).for_each(|(_, index)| throttled.when_added.insert(index));
}

/// True for the topic of a queue, or of its dead letters.
pub(super) fn holds_jobs(config: &PartitionConfig) -> bool {
    config.queue.obeys_headers || config.queue.retains_until_finished || config.queue.takes_dead_letters
}

/// The log remains a compacted one, whose gaps are no loss.
fn pause_deletion(log: &mut LogConfig) {
    (log.retention_ms, log.retention_bytes, log.local_retention) = (None, None, None);
    if let Some(compaction) = &mut log.compaction {
        let forever = i64::MAX.unsigned_abs();
        (compaction.lag_ms_min, compaction.lag_ms_max) = (forever, forever);
    }
}

/// Has a mirrored log keep its records for `keep_ms`, whatever settings it has copied. Without that, the source decides
/// what is deleted: it may keep unfinished jobs for longer than its settings say.
fn apply_keep(log: &mut LogConfig, keep_ms: Option<u64>) {
    log.retention_ms = keep_ms;
    log.retention_bytes = None;

    if let Some((compaction, keep_ms)) = log.compaction.as_mut().zip(keep_ms) {
        compaction.lag_ms_min = compaction.lag_ms_min.max(keep_ms);
        compaction.lag_ms_max = compaction.lag_ms_max.max(keep_ms);
    }
}

/// The configuration of `topic`'s partitions on a node with the settings `broker`.
pub(crate) fn partition_config(topic: &TopicSettings, broker: &BrokerSettings) -> PartitionConfig {
    PartitionConfig {
        rules: rules(topic, broker),
        log: log_config(topic, broker),
        write_caching: topic.write_caching,
        tiering: tiering_config(topic, broker),
        throttled: Throttled {
            as_leader: partitions_on(broker.node.node_id, &topic.leader_replication_throttled_replicas),
            as_follower: partitions_on(broker.node.node_id, &topic.follower_replication_throttled_replicas),
            when_added: PartitionSet::None,
        },
        queue: QueueConfig {
            obeys_headers: topic.queue_headers,
            delay_max_ms: millis(topic.queue_delay_max),
            unique_window_ms: millis(topic.queue_unique_window),
            retains_until_finished: topic.retention_until_finished,
            takes_dead_letters: topic.errors_deadletterqueue_group_enable,
            may_have_dead_letters: topic.errors_deadletterqueue_group_enable,
        },
        is_stream: topic.redis_stream,
        schema_validation: SchemaValidation {
            checks_keys: topic.key_schema_validation,
            checks_values: topic.value_schema_validation,
            payloads: match (topic.json_schema_validation, topic.payload_schema_validation) {
                (true, _) => PayloadCheck::Satisfies,
                (false, true) => PayloadCheck::Decodes,
                (false, false) => PayloadCheck::None,
            },
        },
    }
}

/// The partitions that a list of `partition:broker` names for one broker.
fn partitions_on(node_id: i32, replicas: &[String]) -> PartitionSet {
    let own = |replica: &String| {
        let (partition, _) = replica.split_once(':').filter(|(_, broker)| broker.parse() == Ok(node_id))?;
        partition.parse().ok().map(PartitionIndex)
    };
    match replicas {
        [] => PartitionSet::None,
        [all] if all == "*" => PartitionSet::All,
        _ => PartitionSet::Some(Arc::new(replicas.iter().filter_map(own).collect())),
    }
}

fn rules(topic: &TopicSettings, broker: &BrokerSettings) -> Rules {
    Rules {
        origin: Origin::Client,
        max_message_bytes: topic.max_message_bytes,
        segment_bytes: topic.segment_bytes as usize,
        decoded_bytes_max: broker.storage.max_decompressed_message_bytes,
        effort_max: usize::MAX,
        compression: compression(topic),
        zstd_is_allowed: true,
        timestamp_type: match topic.message_timestamp_type {
            ottla_settings::TimestampType::CreateTime => TimestampType::CreateTime,
            ottla_settings::TimestampType::LogAppendTime => TimestampType::LogAppendTime,
        },
        timestamp_before_max_ms: millis(topic.message_timestamp_before_max),
        timestamp_after_max_ms: millis(topic.message_timestamp_after_max),
        is_compacted: topic.cleanup_policy.compact,
    }
}

fn compression(topic: &TopicSettings) -> Option<Compression> {
    match topic.compression_type {
        CompressionType::Producer => None,
        CompressionType::Uncompressed => Some(Compression::None),
        CompressionType::Gzip => Some(Compression::Gzip),
        CompressionType::Snappy => Some(Compression::Snappy),
        CompressionType::Lz4 => Some(Compression::Lz4),
        CompressionType::Zstd => Some(Compression::Zstd),
    }
}

fn log_config(topic: &TopicSettings, broker: &BrokerSettings) -> LogConfig {
    LogConfig {
        segment_bytes: topic.segment_bytes,
        segment_ms: millis(topic.segment_ms).unsigned_abs(),
        segment_jitter_ms: millis(topic.segment_jitter).unsigned_abs(),
        segment_index_bytes: topic.segment_index_bytes,
        index_interval_bytes: topic.index_interval_bytes,
        delete_old_segments: topic.cleanup_policy.delete,
        rewrites_trimmed: topic.redis_stream,
        saves_deleted_head: broker.storage.deletion_paused,
        retention_ms: topic.retention.map(|span| millis(span).unsigned_abs()),
        retention_bytes: topic.retention_bytes,
        local_retention: local_retention(topic, broker),
        file_delete_delay: topic.file_delete_delay,
        producer_id_expiration_ms: millis(broker.storage.producer_id_expiration).unsigned_abs(),
        compaction: topic.cleanup_policy.compact.then(|| CompactionConfig {
            dirty_ppm_min: (topic.min_cleanable_dirty_ratio * 1e6) as u32,
            lag_ms_min: millis(topic.min_compaction_lag).unsigned_abs(),
            lag_ms_max: millis(topic.max_compaction_lag).unsigned_abs(),
            delete_retention_ms: millis(topic.delete_retention).unsigned_abs(),
        }),
    }
}

/// Deletion is paused whenever the metadata has gone back.
fn tiering_config(topic: &TopicSettings, broker: &BrokerSettings) -> TieringConfig {
    let is_possible =
        broker.tiering.is_allowed && !broker.bucket.url.is_empty() && topic.obstacle_to_tiering().is_none();
    TieringConfig {
        is_requested: is_possible && broker.tiering.is_enabled && topic.remote_storage_enable,
        is_possible,
        may_be_forgotten: broker.storage.deletion_paused,
        copy_lag: Retention {
            ms: topic
                .remote_copy_lag_ms
                .or(topic.local_retention_ms)
                .or(topic.retention.map(|it| millis(it).unsigned_abs())),
            bytes: topic.remote_copy_lag_bytes.or(topic.local_retention_bytes).or(topic.retention_bytes),
        },
    }
}

/// `None` unless the topic may evict. Kafka's -2 needs no limit of its own, because the total retention applies to both tiers.
fn local_retention(topic: &TopicSettings, broker: &BrokerSettings) -> Option<Retention> {
    let is_enabled = broker.tiering.is_allowed && broker.tiering.is_enabled && topic.remote_storage_enable;
    let may_evict = is_enabled && !topic.remote_log_copy_disable && topic.obstacle_to_tiering().is_none();
    may_evict.then_some(Retention { ms: topic.local_retention_ms, bytes: topic.local_retention_bytes })
}

/// `span` in whole milliseconds, at most `i64::MAX`, the largest value of Kafka's 64-bit settings.
fn millis(span: std::time::Duration) -> i64 {
    i64::try_from(span.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_of_balancing_throttles_only_its_own_moves() {
        let mut settings = ottla_settings::load(None, &[]).unwrap().broker;
        settings.replication.auto_balance_moves = vec!["t:3:1/2".to_owned(), "other:4:1/2".to_owned()];
        settings.replication.leader_replication_throttled_rate = 1000;
        let mut throttled =
            Throttled { as_leader: PartitionSet::All, as_follower: PartitionSet::All, ..Throttled::default() };

        apply_balancing(&mut throttled, "t", &settings);

        let when_added = PartitionSet::Some(Arc::new([PartitionIndex(3)].into()));
        assert_eq!(throttled, Throttled { as_leader: PartitionSet::All, as_follower: PartitionSet::None, when_added });
    }

    #[test]
    fn a_mirror_compacts_nothing_that_it_is_to_keep() {
        for (keep_ms, lags) in [(None, (5, 10)), (Some(3), (5, 10)), (Some(700), (700, 700))] {
            let copied = CompactionConfig { dirty_ppm_min: 0, lag_ms_min: 5, lag_ms_max: 10, delete_retention_ms: 0 };
            let mut log = LogConfig { compaction: Some(copied), ..LogConfig::default() };
            apply_keep(&mut log, keep_ms);
            assert_eq!(log.compaction.map(|it| (it.lag_ms_min, it.lag_ms_max)), Some(lags));
        }
    }
}
