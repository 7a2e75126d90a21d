//! Broker settings that give topics their defaults. No field reads them: the topic settings in `topic.rs` name them as
//! synonyms.

use super::reasons::{FLUSHED_BY_ITSELF, GROWS, OWN_LEVEL};
use super::settings;
use crate::spec::Setting;
use crate::typed::{CompressionType, TimestampType};

settings! {
    names {
        /// Cleanup policy: `delete` removes whole segments by age and size, and `compact` keeps the latest record of each key. Both can be
        /// combined.
        _ = Setting::list("log.cleanup.policy").default("delete").one_of(&["compact", "delete"]).cluster_wide();

        /// Compression codec for stored batches; `producer` keeps the producer's codec.
        _ = Setting::string("compression.type").default("producer").one_of(CompressionType::NAMES).cluster_wide();

        /// Level for `compression.type=gzip`; -1 is the codec's own.
        _ = Setting::int("compression.gzip.level").default("-1").between_or(1, 9, -1).cluster_wide()
            .without_effect(OWN_LEVEL);

        /// Level for `compression.type=lz4`.
        _ = Setting::int("compression.lz4.level").default("9").between(1, 17).cluster_wide()
            .without_effect(OWN_LEVEL);

        /// Level for `compression.type=zstd`.
        _ = Setting::int("compression.zstd.level").default("3").between(-131_072, 22).cluster_wide()
            .without_effect(OWN_LEVEL);

        /// Time that a tombstone is retained in a compacted log. A consumer must read to the end within this time to see every deletion.
        _ = Setting::long("log.cleaner.delete.retention.ms").default("86400000").at_least(0).cluster_wide();

        /// Delay before the files of a deleted segment are removed from disk.
        _ = Setting::long("log.segment.delete.delay.ms").default("60000").at_least(0).cluster_wide();

        /// Number of appended records after which a log is flushed to disk. Independent of it, acks=all waits for the
        /// disk unless `log.write.caching` is set.
        _ = Setting::long("log.flush.interval.messages").default("9223372036854775807").at_least(1).cluster_wide()
            .without_effect(FLUSHED_BY_ITSELF);

        /// Maximum time that an appended record waits for a flush to disk. Without it, `log.flush.scheduler.interval.ms` counts.
        _ = Setting::long("log.flush.interval.ms").cluster_wide()
            .without_effect(FLUSHED_BY_ITSELF);

        /// Former name of `log.flush.interval.ms`.
        _ = Setting::long("log.flush.scheduler.interval.ms").default("9223372036854775807")
            .without_effect(FLUSHED_BY_ITSELF);

        /// Number of log bytes between two entries of the offset index.
        _ = Setting::int("log.index.interval.bytes").default("4096").at_least(0).cluster_wide();

        /// Maximum size of an index file. A segment is rolled when its index is full.
        _ = Setting::int("log.index.size.max.bytes").default("10485760").at_least(4).cluster_wide();

        /// Size to which a tiered partition is reduced on the brokers' disks; -1 means no limit, and -2 the total retention.
        _ = Setting::long("log.local.retention.bytes").default("-2").at_least(-2).cluster_wide();

        /// Age at which a tiered topic's segments leave the brokers' disks; -1 means no limit, and -2 the total retention.
        _ = Setting::long("log.local.retention.ms").default("-2").at_least(-2).cluster_wide();

        /// Age at which a tiered topic's closed segment is copied into chunks; -1 means the local retention.
        _ = Setting::long("log.remote.copy.lag.ms").default("0").at_least(-1).cluster_wide();

        /// Bytes behind a tiered topic's closed segment at which it is copied into chunks; -1 means the local retention.
        _ = Setting::long("log.remote.copy.lag.bytes").default("-1").at_least(-1).cluster_wide();

        /// Maximum time that a record stays uncompacted.
        _ = Setting::long("log.cleaner.max.compaction.lag.ms").default("9223372036854775807").at_least(1)
            .cluster_wide();

        /// Minimum time that a record stays uncompacted.
        _ = Setting::long("log.cleaner.min.compaction.lag.ms").default("0").at_least(0).cluster_wide();

        /// Fraction of a log that must be uncompacted before compaction starts.
        _ = Setting::double("log.cleaner.min.cleanable.ratio").default("0.5").between_decimals(0.0, 1.0).cluster_wide();

        /// Maximum size of a record batch, after compression.
        _ = Setting::int("message.max.bytes").default("1048588").at_least(0).cluster_wide();

        /// Maximum time by which a record's timestamp may be ahead of the broker's clock.
        _ = Setting::long("log.message.timestamp.after.max.ms").default("3600000").at_least(0).cluster_wide();

        /// Maximum time by which a record's timestamp may be behind the broker's clock.
        _ = Setting::long("log.message.timestamp.before.max.ms").default("9223372036854775807").at_least(0)
            .cluster_wide();

        /// Source of a record's timestamp: the producer (`CreateTime`) or the broker (`LogAppendTime`).
        _ = Setting::string("log.message.timestamp.type").default("CreateTime").one_of(TimestampType::NAMES)
            .cluster_wide();

        /// Minimum ISR size for a write with acks=all. If unset, it is 2 for a replication factor of 3 or more.
        _ = Setting::int("min.insync.replicas").default("1").at_least(1).cluster_wide().shared();

        /// Creates the file of a new segment at its full size.
        _ = Setting::boolean("log.preallocate").default("false").cluster_wide()
            .without_effect(GROWS);

        /// Maximum size of a partition before its oldest segments are deleted; -1 means no limit.
        _ = Setting::long("log.retention.bytes").default("-1").cluster_wide();

        /// Age after which segments are deleted; -1 means no limit. Overrides `log.retention.minutes` and `log.retention.hours`.
        _ = Setting::long("log.retention.ms").cluster_wide();

        /// Age after which segments are deleted; -1 means no limit. Overrides `log.retention.hours`.
        _ = Setting::int("log.retention.minutes");

        /// Age after which segments are deleted; -1 means no limit.
        _ = Setting::int("log.retention.hours").default("168");

        /// Size at which a segment is rolled.
        _ = Setting::int("log.segment.bytes").default("1073741824").at_least(1_048_576).cluster_wide();

        /// Age at which a segment is rolled. Overrides `log.roll.hours`.
        _ = Setting::long("log.roll.ms").cluster_wide();

        /// Age at which a segment is rolled.
        _ = Setting::int("log.roll.hours").default("168").at_least(1);

        /// Maximum random jitter subtracted from a segment's roll time, so that segments do not all roll at once. Overrides
        /// `log.roll.jitter.hours`.
        _ = Setting::long("log.roll.jitter.ms").cluster_wide();

        /// Maximum random jitter subtracted from a segment's roll time, so that segments do not all roll at once.
        _ = Setting::int("log.roll.jitter.hours").default("0").at_least(0);

        /// Allows an out-of-sync replica to become leader as a last resort, which loses acknowledged records.
        _ = Setting::boolean("unclean.leader.election.enable").default("false").cluster_wide().shared();

        /// Acknowledges acks=all when the records are in the page cache, as Kafka does, instead of waiting for the disk.
        _ = Setting::boolean("log.write.caching").default("false").cluster_wide().ours().shared();
    }
}
