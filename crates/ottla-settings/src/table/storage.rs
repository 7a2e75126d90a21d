//! Log directories and their upkeep.

use std::path::PathBuf;
use std::time::Duration;

use super::settings;
use crate::spec::{Setting, same};

settings! {
    /// Log directories and their upkeep.
    pub struct Storage {
        /// Directories for partitions, separated by commas; without it, `log.dir`. A new partition is created in the
        /// directory that has the fewest.
        log_dirs: Vec<PathBuf> = Setting::list("log.dirs").or(&[same("log.dir")]);

        /// Free space below which a log directory takes no records. The rest serves metadata, committed offsets, deletion and
        /// retention. Without it, a hundredth of the disk, and 32 MiB at most; 0 lets records fill the disk.
        log_dir_min_free_bytes: Option<u64> = Setting::long("log.dir.min.free.bytes").at_least(0).cluster_wide().ours();
        /// Bytes per second that move from one of `log.dirs` to another. Kafka takes it only while a broker runs.
        replica_alter_log_dirs_io_max_bytes_per_second: u64 = Setting::long("replica.alter.log.dirs.io.max.bytes.per.second")
            .default("9223372036854775807").at_least(0).per_broker().hidden();
        /// Time after which a write or flush that has not ended makes its directory count as failed.
        log_dir_failure_timeout: Duration = Setting::long("log.dir.failure.timeout.ms").default("30000").at_least(1);

        /// Threads for work that blocks: recovery after an unclean stop, cold reads, retention, deletion.
        num_recovery_threads_per_data_dir: usize = Setting::int("num.recovery.threads.per.data.dir").default("2")
            .at_least(1);

        /// Interval at which each partition's old segments are deleted.
        log_retention_check_interval: Duration = Setting::long("log.retention.check.interval.ms").default("300000")
            .at_least(1);

        /// Interval at which the offset up to which each log is on disk is written down.
        log_flush_offset_checkpoint_interval: Duration = Setting::int("log.flush.offset.checkpoint.interval.ms")
            .default("1000")
            .at_least(1)
            .kafka_has(Some("60000"), "a restart reads only what was written since, and the point stands for what was acknowledged");

        /// Compacts the logs whose cleanup policy asks for it.
        log_cleaner_enable: bool = Setting::boolean("log.cleaner.enable").default("true");

        /// With 0, nothing is compacted. With any other number, one log at a time is compacted in each log directory.
        log_cleaner_threads: u32 = Setting::int("log.cleaner.threads").default("1").at_least(0).cluster_wide();

        /// Pause between two looks for logs to compact.
        log_cleaner_backoff: Duration = Setting::long("log.cleaner.backoff.ms").default("15000").at_least(0)
            .cluster_wide();

        /// Most memory for the keys of the logs under compaction, with 25 bytes for each. It is taken only while they are
        /// compacted.
        log_cleaner_dedupe_buffer_size: i64 = Setting::long("log.cleaner.dedupe.buffer.size").default("134217728")
            .cluster_wide();

        /// Bytes that compaction reads at once.
        log_cleaner_io_buffer_size: usize = Setting::int("log.cleaner.io.buffer.size").default("524288").at_least(0)
            .cluster_wide();

        /// Bytes that compaction reads and writes in a second, in all log directories together.
        log_cleaner_io_max_bytes_per_second: f64 = Setting::double("log.cleaner.io.max.bytes.per.second")
            .default("1.7976931348623157E308").cluster_wide();

        /// Time that the state of a silent producer is kept, so that its retries are recognised.
        producer_id_expiration: Duration = Setting::int("producer.id.expiration.ms").default("86400000").at_least(1)
            .cluster_wide();

        /// Largest size of one batch after decompression; a larger one is refused like one that is too large. Unless it is
        /// set, it grows with `message.max.bytes`.
        max_decompressed_message_bytes: usize = Setting::int("max.decompressed.message.bytes").default("134217728")
            .at_least(1024).ours();
    }

    names {
        /// Threads for work that is not urgent: cold reads, retention, deletion.
        _ = Setting::int("background.threads").default("10").at_least(1).cluster_wide()
            .without_effect("what blocks shares the threads of num.recovery.threads.per.data.dir");

        /// Interval at which the first offset of each log is written down.
        _ = Setting::int("log.flush.start.offset.checkpoint.interval.ms")
            .default("60000").at_least(0)
            .without_effect("first offsets are written down with the high watermarks");

        /// Directory for partitions if `log.dirs` is not set.
        _ = Setting::list("log.dir").default("./data")
            .kafka_has(Some("/tmp/kafka-logs"), "data in /tmp is gone after a restart of the machine");

        /// Directories that get no new partitions. A broker for which it is altered to `*` gets no new replicas;
        /// `ottla broker drain` does that.
        _ = Setting::list("cordoned.log.dirs").default("").per_broker()
            .without_effect("single directories are not cordoned, and * counts only as an altered value");

        /// Share of the memory for keys that compaction fills.
        _ = Setting::double("log.cleaner.io.buffer.load.factor").default("0.9").cluster_wide()
            .without_effect("the memory for keys is filled to four fifths");

        /// Threads that move replicas from one of `log.dirs` to another; without it, one for each.
        _ = Setting::int("num.replica.alter.log.dirs.threads")
            .without_effect("replicas move one after the other");
    }
}
