//! Log directories and their upkeep.

use std::path::PathBuf;
use std::time::Duration;

use super::settings;
use crate::spec::{Setting, same};

settings! {
    /// Log directories and their upkeep.
    pub struct Storage {
        /// Comma-separated log directories. If unset, `log.dir` is used. A new partition goes to the directory with the fewest partitions.
        log_dirs: Vec<PathBuf> = Setting::list("log.dirs").or(&[same("log.dir")]);

        /// Free disk space below which a log directory rejects records. The remainder is reserved for metadata, offset commits, deletion
        /// and retention. If unset, it is 1 % of the disk, up to 32 MiB; 0 lets records fill the disk.
        log_dir_min_free_bytes: Option<u64> = Setting::long("log.dir.min.free.bytes").at_least(0).cluster_wide().ours();
        /// Maximum size of the journal in each log directory, which makes small writes to many partitions durable with one sync. It takes
        /// at most 1/32 of the disk. 0 disables it.
        log_journal_bytes: u64 = Setting::long("log.journal.bytes").default("268435456").at_least(0).ours();
        /// Maximum rate at which replicas move between log directories. Kafka accepts it only as a dynamic setting.
        replica_alter_log_dirs_io_max_bytes_per_second: u64 = Setting::long("replica.alter.log.dirs.io.max.bytes.per.second")
            .default("9223372036854775807").at_least(0).per_broker().hidden();
        /// Time after which a hanging write or sync takes its log directory offline.
        log_dir_failure_timeout: Duration = Setting::long("log.dir.failure.timeout.ms").default("30000").at_least(1);

        /// Threads for blocking work: log recovery, retention and deletion.
        num_recovery_threads_per_data_dir: usize = Setting::int("num.recovery.threads.per.data.dir").default("2")
            .at_least(1);

        /// Pauses retention, the compaction of users' topics, the expiry of committed offsets, and the removal of
        /// replicas. A quorum recovery or a restore sets it, and `ottla cluster resume-deletion` removes it.
        deletion_paused: bool = Setting::boolean("deletion.paused").default("false").dynamic_only().ours();

        /// The time at which deletion was last resumed, in milliseconds since 1970. The cluster sets it. No committed
        /// offset expires until `offsets.retention.minutes` later, and earlier jumps of the clock count for retention.
        deletion_resumed_at: i64 = Setting::long("deletion.resumed.at").default("-1").at_least(-1)
            .dynamic_only().ours();

        /// The time of the last quorum recovery or restore, in milliseconds since 1970. The cluster sets it. An offset that
        /// was committed earlier does not let its group skip the records since.
        recovered_at: i64 = Setting::long("recovered.at").default("-1").at_least(-1).dynamic_only().ours();

        /// The restore point from which a restored cluster reads evicted records while it does not own the bucket. The cluster sets it.
        recovered_point: Option<u64> = Setting::long("recovered.point").default("-1").at_least(-1).dynamic_only().ours();

        /// Interval between retention checks.
        log_retention_check_interval: Duration = Setting::long("log.retention.check.interval.ms").default("300000")
            .at_least(1);

        /// Interval at which recovery points are written to the log directory's manifest. Kafka's checkpoint file is written only at
        /// shutdown.
        log_flush_offset_checkpoint_interval: Duration = Setting::int("log.flush.offset.checkpoint.interval.ms")
            .default("1000")
            .at_least(1)
            .kafka_has(Some("60000"), "frequent checkpoints keep recovery short, and record which data was acknowledged");

        /// Enables log compaction.
        log_cleaner_enable: bool = Setting::boolean("log.cleaner.enable").default("true");

        /// 0 disables compaction. With any other value, each log directory compacts one log at a time.
        log_cleaner_threads: u32 = Setting::int("log.cleaner.threads").default("1").at_least(0).cluster_wide();

        /// Interval between checks for logs to compact.
        log_cleaner_backoff: Duration = Setting::long("log.cleaner.backoff.ms").default("15000").at_least(0)
            .cluster_wide();

        /// Maximum memory for compaction's key map, at 25 bytes per key. It is allocated only while compaction runs.
        log_cleaner_dedupe_buffer_size: i64 = Setting::long("log.cleaner.dedupe.buffer.size").default("134217728")
            .cluster_wide();

        /// Size of compaction's read buffer.
        log_cleaner_io_buffer_size: usize = Setting::int("log.cleaner.io.buffer.size").default("524288").at_least(0)
            .cluster_wide();

        /// Maximum rate of compaction's reads and writes, across all log directories.
        log_cleaner_io_max_bytes_per_second: f64 = Setting::double("log.cleaner.io.max.bytes.per.second")
            .default("1.7976931348623157E308").cluster_wide();

        /// Time that an idle producer's state is retained for detecting duplicates.
        producer_id_expiration: Duration = Setting::int("producer.id.expiration.ms").default("86400000").at_least(1)
            .cluster_wide();

        /// Maximum size of a batch after decompression; a larger one is rejected with MESSAGE_TOO_LARGE. If unset, it is at least
        /// `message.max.bytes`.
        max_decompressed_message_bytes: usize = Setting::int("max.decompressed.message.bytes").default("134217728")
            .at_least(1024).kafka_has(Some("2147483639"), "a small batch must not be able to take up the node's memory");
    }

    names {
        /// The start counter that each log directory had reached before the last quorum recovery, which sets it. A broker
        /// that returns on an older copy reports what it may lack.
        _ = Setting::string("recovered.start.counters").default("").dynamic_only().ours();

        /// The point that a restored cluster continues once the bucket's former owner has been silent. The cluster sets it.
        _ = Setting::string("recovered.takeover").default("").dynamic_only().ours();

        /// True from the first start of a cluster with `bucket.restore` until it has been restored. The cluster sets it.
        _ = Setting::boolean("restore.awaited").default("false").dynamic_only().ours();

        /// Threads for work that is not urgent: cold reads, retention, deletion.
        _ = Setting::int("background.threads").default("10").at_least(1).cluster_wide()
            .without_effect("blocking work uses the threads of num.recovery.threads.per.data.dir");

        /// Interval at which the first offset of each log is checkpointed.
        _ = Setting::int("log.flush.start.offset.checkpoint.interval.ms")
            .default("60000").at_least(0)
            .without_effect("log start offsets are checkpointed as soon as they move");

        /// Log directory, if `log.dirs` is unset.
        _ = Setting::list("log.dir").default("./data")
            .kafka_has(Some("/tmp/kafka-logs"), "data in /tmp does not survive a reboot");

        /// Log directories that get no new partitions. Altering it to `*` excludes the broker from new assignments, as `ottla broker drain`
        /// does.
        _ = Setting::list("cordoned.log.dirs").default("").per_broker()
            .without_effect("only the value * has an effect, and only as a dynamic setting");

        /// Fraction of the memory for keys that compaction fills.
        _ = Setting::double("log.cleaner.io.buffer.load.factor").default("0.9").cluster_wide()
            .without_effect("the load factor is fixed at 0.8");

        /// Threads that move replicas from one of `log.dirs` to another; without it, one for each.
        _ = Setting::int("num.replica.alter.log.dirs.threads")
            .without_effect("replicas move one at a time");
    }
}
