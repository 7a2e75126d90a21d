//! The settings of a topic.

use std::time::Duration;

use super::reasons::{FLUSHED_BY_ITSELF, GROWS, INTERNAL, OWN_LEVEL};
use super::settings;
use crate::spec::{Setting, hours, minutes, same};
use crate::typed::{CleanupPolicy, CompressionType, TimestampType};

const TOPIC_NAME_STRATEGY: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";

settings! {
    /// The settings of one topic: from its own configs, or else from the broker's settings.
    pub struct TopicSettings {
        /// Cleanup policy: `delete` removes whole segments by age and size, and `compact` keeps the latest record of each key. Both can be
        /// combined.
        cleanup_policy: CleanupPolicy = Setting::list("cleanup.policy").one_of(&["compact", "delete"])
            .of_topic(&[same("log.cleanup.policy")]);

        /// Compression codec for stored batches; `producer` keeps the producer's codec.
        compression_type: CompressionType = Setting::string("compression.type").one_of(CompressionType::NAMES)
            .of_topic(&[same("compression.type")]);

        /// Delay before the files of a deleted segment are removed from disk.
        file_delete_delay: Duration = Setting::long("file.delete.delay.ms").at_least(0)
            .of_topic(&[same("log.segment.delete.delay.ms")]);

        /// Number of log bytes between two entries of the offset index.
        index_interval_bytes: u32 = Setting::int("index.interval.bytes").at_least(0)
            .of_topic(&[same("log.index.interval.bytes")]);

        /// Maximum size of a record batch, after compression.
        max_message_bytes: usize = Setting::int("max.message.bytes").at_least(0).of_topic(&[same("message.max.bytes")]);

        /// Maximum time by which a record's timestamp may be ahead of the broker's clock.
        message_timestamp_after_max: Duration = Setting::long("message.timestamp.after.max.ms").at_least(0)
            .of_topic(&[same("log.message.timestamp.after.max.ms")]);

        /// Maximum time by which a record's timestamp may be behind the broker's clock.
        message_timestamp_before_max: Duration = Setting::long("message.timestamp.before.max.ms").at_least(0)
            .of_topic(&[same("log.message.timestamp.before.max.ms")]);

        /// Source of a record's timestamp: the producer (`CreateTime`) or the broker (`LogAppendTime`).
        message_timestamp_type: TimestampType = Setting::string("message.timestamp.type").one_of(TimestampType::NAMES)
            .of_topic(&[same("log.message.timestamp.type")]);

        /// Minimum ISR size for a write with acks=all.
        min_insync_replicas: i32 = Setting::int("min.insync.replicas").at_least(1)
            .of_topic(&[same("min.insync.replicas")]);

        /// Maximum size of a partition before its oldest segments are deleted; -1 means no limit.
        retention_bytes: Option<u64> = Setting::long("retention.bytes").of_topic(&[same("log.retention.bytes")]);

        /// Age after which segments are deleted; -1 means no limit.
        retention: Option<Duration> = Setting::long("retention.ms").at_least(-1)
            .of_topic(&[same("log.retention.ms"), minutes("log.retention.minutes"), hours("log.retention.hours")]);

        /// Size at which a segment is rolled.
        segment_bytes: u32 = Setting::int("segment.bytes").at_least(1_048_576).of_topic(&[same("log.segment.bytes")]);

        /// Maximum size of an index file. A segment is rolled when its index is full.
        segment_index_bytes: u32 = Setting::int("segment.index.bytes").at_least(4)
            .of_topic(&[same("log.index.size.max.bytes")]);

        /// Maximum random jitter subtracted from a segment's roll time, so that segments do not all roll at once.
        segment_jitter: Duration = Setting::long("segment.jitter.ms").at_least(0)
            .of_topic(&[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")]);

        /// Age at which a segment is rolled.
        segment_ms: Duration = Setting::long("segment.ms").at_least(1)
            .of_topic(&[same("log.roll.ms"), hours("log.roll.hours")]);

        /// Replicas, as partition:broker, that `leader.replication.throttled.rate` applies to; `*` means all.
        leader_replication_throttled_replicas: Vec<String> = Setting::list("leader.replication.throttled.replicas")
            .default("").throttled_replicas().of_topic(&[]);

        /// Replicas, as partition:broker, that `follower.replication.throttled.rate` applies to; `*` means all.
        follower_replication_throttled_replicas: Vec<String> = Setting::list("follower.replication.throttled.replicas")
            .default("").throttled_replicas().of_topic(&[]);

        /// Acknowledges acks=all when the records are in the page cache, as Kafka does, instead of waiting for the disk.
        write_caching: bool = Setting::boolean("write.caching").of_topic(&[same("log.write.caching")]).ours();

        /// Time that a tombstone is retained in a compacted log. A consumer must read to the end within this time to see every deletion.
        delete_retention: Duration = Setting::long("delete.retention.ms").at_least(0)
            .of_topic(&[same("log.cleaner.delete.retention.ms")]);

        /// Maximum time that a record stays uncompacted.
        max_compaction_lag: Duration = Setting::long("max.compaction.lag.ms").at_least(1)
            .of_topic(&[same("log.cleaner.max.compaction.lag.ms")]);

        /// Minimum time that a record stays uncompacted.
        min_compaction_lag: Duration = Setting::long("min.compaction.lag.ms").at_least(0)
            .of_topic(&[same("log.cleaner.min.compaction.lag.ms")]);

        /// Fraction of a log that must be uncompacted before compaction starts.
        min_cleanable_dirty_ratio: f64 = Setting::double("min.cleanable.dirty.ratio").between_decimals(0.0, 1.0)
            .of_topic(&[same("log.cleaner.min.cleanable.ratio")]);

        /// Makes share groups obey the record headers `ottla-deliver-at`, `ottla-delay-ms`, `ottla-unique` and `ottla-only-group`, and
        /// rejects records in which they are malformed.
        queue_headers: bool = Setting::boolean("queue.headers").default("false").of_topic(&[]).ours();

        /// Maximum time by which a record's due time may be ahead of the broker's clock, with `queue.headers=true`.
        queue_delay_max: Duration = Setting::long("queue.delay.max.ms").default("2592000000").at_least(0).of_topic(&[]).ours();

        /// Time after a record with the header `ottla-unique` in which share groups skip records of its partition with the same id. It is
        /// measured by the records' timestamps, and each repeat restarts it.
        queue_unique_window: Duration = Setting::long("queue.unique.window.ms").default("3600000").at_least(1).of_topic(&[]).ours();

        /// Keeps records until all share groups that read the topic have finished them, whatever `retention.ms` and `retention.bytes` say.
        /// A partition whose unfinished part has reached `retention.bytes` rejects new records.
        retention_until_finished: bool = Setting::boolean("retention.until.finished").default("false").of_topic(&[]).ours();

        /// Allows share groups to write their dead letters to the topic.
        errors_deadletterqueue_group_enable: bool =
            Setting::boolean("errors.deadletterqueue.group.enable").default("false").of_topic(&[]);

        /// Pauses the topic's retention and compaction. A mirror's failover sets it to its time, in milliseconds since 1970, if it cannot
        /// confirm the source's settings. So does `ottla topic restore`. `ottla cluster resume-deletion` removes it, and so does a request
        /// that states the topic's whole policy.
        deletion_paused_at: i64 = Setting::long("deletion.paused.at").default("-1").at_least(-1).of_topic(&[]).hidden().ours();

        /// Keeps the topic's older records only in the bucket, once the cluster has `tiering.enable=true`.
        remote_storage_enable: bool = Setting::boolean("remote.storage.enable").default("false").of_topic(&[]);

        /// Size to which a tiered partition is reduced on the brokers' disks; -1 means no limit, and -2 `retention.bytes`.
        local_retention_bytes: Option<u64> = Setting::long("local.retention.bytes").at_least(-2)
            .of_topic(&[same("log.local.retention.bytes")]);

        /// Age at which a tiered topic's segments leave the brokers' disks; -1 means no limit, and -2 `retention.ms`.
        local_retention_ms: Option<u64> = Setting::long("local.retention.ms").at_least(-2)
            .of_topic(&[same("log.local.retention.ms")]);

        /// Age at which a tiered topic's closed segment is copied into chunks; -1 means the local retention.
        remote_copy_lag_ms: Option<u64> = Setting::long("remote.copy.lag.ms").at_least(-1)
            .of_topic(&[same("log.remote.copy.lag.ms")]);

        /// Bytes behind a tiered topic's closed segment at which it is copied into chunks; -1 means the local retention.
        remote_copy_lag_bytes: Option<u64> = Setting::long("remote.copy.lag.bytes").at_least(-1)
            .of_topic(&[same("log.remote.copy.lag.bytes")]);

        /// Keeps all further segments of a tiered topic on the brokers' disks. Its backup continues.
        remote_log_copy_disable: bool = Setting::boolean("remote.log.copy.disable").default("false").of_topic(&[]);

        /// Lets `remote.storage.enable=false` delete the records that are only in the bucket.
        remote_log_delete_on_disable: bool = Setting::boolean("remote.log.delete.on.disable").default("false").of_topic(&[]);

        /// Includes the topic's records in the backup, if `bucket.url` is set. If false, a restore creates the topic without records.
        /// Internal topics are always included.
        backup_enable: bool = Setting::boolean("backup.enable").default("true").of_topic(&[]).ours();

        /// Marks the topic as a Redis stream, as XADD does with those that it creates. Its entries may have IDs that are ahead of the
        /// clock, and FLUSHALL deletes it. Needs `message.timestamp.type=LogAppendTime` on the topic.
        redis_stream: bool = Setting::boolean("redis.stream").default("false").of_topic(&[]).ours();

        /// Rejects records whose key does not name a schema of the subject `TOPIC-key`. Null keys are accepted.
        key_schema_validation: bool =
            Setting::boolean("confluent.key.schema.validation").default("false").of_topic(&[]).ours();

        /// Rejects records whose value does not name a schema of the subject `TOPIC-value`. Null values are accepted.
        value_schema_validation: bool =
            Setting::boolean("confluent.value.schema.validation").default("false").of_topic(&[]).ours();

        /// Makes `confluent.key.schema.validation` and `confluent.value.schema.validation` also reject a payload that
        /// does not decode under its Avro or Protobuf schema. With a JSON Schema, it only has to be JSON.
        payload_schema_validation: bool =
            Setting::boolean("schema.payload.validation").default("false").of_topic(&[]).ours();

        /// Like `schema.payload.validation`, but JSON also has to satisfy its JSON Schema.
        json_schema_validation: bool = Setting::boolean("schema.json.validation").default("false").of_topic(&[]).ours();
    }

    names {
        /// Rule that names the subject for `confluent.key.schema.validation`. The only one supported gives `TOPIC-key`.
        _ = Setting::string("confluent.key.subject.name.strategy").one_of(&[TOPIC_NAME_STRATEGY])
            .default(TOPIC_NAME_STRATEGY).of_topic(&[]).ours();

        /// Rule that names the subject for `confluent.value.schema.validation`. The only one supported gives
        /// `TOPIC-value`.
        _ = Setting::string("confluent.value.subject.name.strategy").one_of(&[TOPIC_NAME_STRATEGY])
            .default(TOPIC_NAME_STRATEGY).of_topic(&[]).ours();

        /// Level for `compression.type=gzip`; -1 is the codec's own.
        _ = Setting::int("compression.gzip.level").between_or(1, 9, -1)
            .of_topic(&[same("compression.gzip.level")])
            .without_effect(OWN_LEVEL);

        /// Level for `compression.type=lz4`.
        _ = Setting::int("compression.lz4.level").between(1, 17)
            .of_topic(&[same("compression.lz4.level")])
            .without_effect(OWN_LEVEL);

        /// Level for `compression.type=zstd`.
        _ = Setting::int("compression.zstd.level").between(-131_072, 22)
            .of_topic(&[same("compression.zstd.level")])
            .without_effect(OWN_LEVEL);

        /// Number of appended records after which the log is flushed to disk. Independent of it, acks=all waits for the
        /// disk unless `write.caching` is set.
        _ = Setting::long("flush.messages").at_least(1)
            .of_topic(&[same("log.flush.interval.messages")])
            .without_effect(FLUSHED_BY_ITSELF);

        /// Maximum time that an appended record waits for a flush to disk.
        _ = Setting::long("flush.ms").at_least(0)
            .of_topic(&[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")])
            .without_effect(FLUSHED_BY_ITSELF);

        /// Creates the file of a new segment at its full size.
        _ = Setting::boolean("preallocate").of_topic(&[same("log.preallocate")])
            .without_effect(GROWS);

        /// Allows an out-of-sync replica to become leader as a last resort, which loses acknowledged records.
        _ = Setting::boolean("unclean.leader.election.enable")
            .of_topic(&[same("unclean.leader.election.enable")]);

        /// Size of a segment, without the lower bound of `segment.bytes`.
        _ = Setting::int("internal.segment.bytes").of_topic(&[]).hidden().without_effect(INTERNAL);

        /// Maximum size of a record after decompression.
        _ = Setting::int("max.decompressed.message.bytes").at_least(1).of_topic(&[same("max.decompressed.message.bytes")])
            .without_effect("the broker's setting of that name limits the batches of all topics");
    }
}
