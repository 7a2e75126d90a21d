//! The settings of a topic.

use std::time::Duration;

use super::reasons::{FLUSHED_BY_ITSELF, GROWS, INTERNAL, NOT_REMOTE, OWN_LEVEL};
use super::settings;
use crate::spec::{Setting, hours, minutes, same};
use crate::typed::{CleanupPolicy, CompressionType, TimestampType};

settings! {
    /// The settings of one topic: from its own configs, or else from the broker's settings.
    pub struct TopicSettings {
        /// Removal of old records: `delete` drops whole segments by age and size, `compact` keeps the last record of
        /// each key; both may be on.
        cleanup_policy: CleanupPolicy = Setting::list("cleanup.policy").one_of(&["compact", "delete"])
            .of_topic(&[same("log.cleanup.policy")]);

        /// Compression of batches on disk; `producer` keeps the compression that the producer chose.
        compression_type: CompressionType = Setting::string("compression.type").one_of(CompressionType::NAMES)
            .of_topic(&[same("compression.type")]);

        /// Time that the files of a deleted segment stay on disk.
        file_delete_delay: Duration = Setting::long("file.delete.delay.ms").at_least(0)
            .of_topic(&[same("log.segment.delete.delay.ms")]);

        /// Bytes of the log between two entries of its offset index.
        index_interval_bytes: u32 = Setting::int("index.interval.bytes").at_least(0)
            .of_topic(&[same("log.index.interval.bytes")]);

        /// Largest batch that is accepted, compressed as it arrives.
        max_message_bytes: usize = Setting::int("max.message.bytes").at_least(0).of_topic(&[same("message.max.bytes")]);

        /// Largest time by which a record's timestamp may be ahead of the broker's clock.
        message_timestamp_after_max: Duration = Setting::long("message.timestamp.after.max.ms").at_least(0)
            .of_topic(&[same("log.message.timestamp.after.max.ms")]);

        /// Largest time by which a record's timestamp may be behind the broker's clock.
        message_timestamp_before_max: Duration = Setting::long("message.timestamp.before.max.ms").at_least(0)
            .of_topic(&[same("log.message.timestamp.before.max.ms")]);

        /// Clock that a record's timestamp comes from: the producer's, or the broker's at the append.
        message_timestamp_type: TimestampType = Setting::string("message.timestamp.type").one_of(TimestampType::NAMES)
            .of_topic(&[same("log.message.timestamp.type")]);

        /// Number of replicas that must be in sync for a write with acks=all to be accepted.
        min_insync_replicas: i32 = Setting::int("min.insync.replicas").at_least(1)
            .of_topic(&[same("min.insync.replicas")]);

        /// Size of a partition above which its oldest segments are deleted; -1 is no limit.
        retention_bytes: Option<u64> = Setting::long("retention.bytes").of_topic(&[same("log.retention.bytes")]);

        /// Age above which segments are deleted; -1 is no limit.
        retention: Option<Duration> = Setting::long("retention.ms").at_least(-1)
            .of_topic(&[same("log.retention.ms"), minutes("log.retention.minutes"), hours("log.retention.hours")]);

        /// Size at which a segment is closed and the next begun.
        segment_bytes: u32 = Setting::int("segment.bytes").at_least(1_048_576).of_topic(&[same("log.segment.bytes")]);

        /// Largest size of an index file; a segment whose index is full is rolled.
        segment_index_bytes: u32 = Setting::int("segment.index.bytes").at_least(4)
            .of_topic(&[same("log.index.size.max.bytes")]);

        /// Largest random time that is taken off `segment.ms`, so that many segments are not closed at once.
        segment_jitter: Duration = Setting::long("segment.jitter.ms").at_least(0)
            .of_topic(&[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")]);

        /// Age at which a segment is closed and the next begun.
        segment_ms: Duration = Setting::long("segment.ms").at_least(1)
            .of_topic(&[same("log.roll.ms"), hours("log.roll.hours")]);

        /// Replicas, as partition:broker, that send at `leader.replication.throttled.rate` while they lead; `*` is all.
        leader_replication_throttled_replicas: Vec<String> = Setting::list("leader.replication.throttled.replicas")
            .default("").throttled_replicas().of_topic(&[]);

        /// Replicas, as partition:broker, that catch up at `follower.replication.throttled.rate`; `*` is all.
        follower_replication_throttled_replicas: Vec<String> = Setting::list("follower.replication.throttled.replicas")
            .default("").throttled_replicas().of_topic(&[]);

        /// Answers acks=all once the records are in the page cache, as Kafka does, and not only once they are on disk.
        write_caching: bool = Setting::boolean("write.caching").of_topic(&[same("log.write.caching")]).ours();

        /// Time that a tombstone is kept in a compacted log, so that a reader who began before it can see it.
        delete_retention: Duration = Setting::long("delete.retention.ms").at_least(0)
            .of_topic(&[same("log.cleaner.delete.retention.ms")]);

        /// Longest time that a record waits for compaction.
        max_compaction_lag: Duration = Setting::long("max.compaction.lag.ms").at_least(1)
            .of_topic(&[same("log.cleaner.max.compaction.lag.ms")]);

        /// Shortest time that a record is kept before compaction may drop it.
        min_compaction_lag: Duration = Setting::long("min.compaction.lag.ms").at_least(0)
            .of_topic(&[same("log.cleaner.min.compaction.lag.ms")]);

        /// Share of the log that must be uncompacted for compaction to begin.
        min_cleanable_dirty_ratio: f64 = Setting::double("min.cleanable.dirty.ratio").between_decimals(0.0, 1.0)
            .of_topic(&[same("log.cleaner.min.cleanable.ratio")]);
    }

    names {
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

        /// Longest time that an appended record waits for a flush to disk.
        _ = Setting::long("flush.ms").at_least(0)
            .of_topic(&[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")])
            .without_effect(FLUSHED_BY_ITSELF);

        /// Creates the file of a new segment at its full size.
        _ = Setting::boolean("preallocate").of_topic(&[same("log.preallocate")])
            .without_effect(GROWS);

        /// Lets a replica that is not in sync lead if no other can, which loses acknowledged records.
        _ = Setting::boolean("unclean.leader.election.enable")
            .of_topic(&[same("unclean.leader.election.enable")]);

        /// Bytes of the log that are kept on the broker's own disk if older segments are kept remotely.
        _ = Setting::long("local.retention.bytes").at_least(-2).of_topic(&[same("log.local.retention.bytes")])
            .without_effect(NOT_REMOTE);

        /// Time that the log is kept on the broker's own disk if older segments are kept remotely.
        _ = Setting::long("local.retention.ms").at_least(-2).of_topic(&[same("log.local.retention.ms")])
            .without_effect(NOT_REMOTE);

        /// Keeps older segments remotely.
        _ = Setting::boolean("remote.storage.enable").default("false").of_topic(&[]).without_effect(NOT_REMOTE);

        /// Stops copying segments to the remote storage.
        _ = Setting::boolean("remote.log.copy.disable").default("false").of_topic(&[]).without_effect(NOT_REMOTE);

        /// Deletes the remote segments when `remote.storage.enable` is switched off.
        _ = Setting::boolean("remote.log.delete.on.disable").default("false").of_topic(&[]).without_effect(NOT_REMOTE);

        /// Size of a segment, without the lower bound of `segment.bytes`.
        _ = Setting::int("internal.segment.bytes").of_topic(&[]).hidden().without_effect(INTERNAL);
    }
}
