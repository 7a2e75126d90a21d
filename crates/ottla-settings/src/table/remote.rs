//! Tiered storage (KIP-405).

use std::time::Duration;

use super::reasons::NO_PLUG_IN;
use super::settings;
use crate::spec::Setting;

settings! {
    /// Records that are kept only in the bucket.
    pub struct Tiering {
        /// Allows topics to have `remote.storage.enable=true`.
        is_allowed: bool = Setting::boolean("remote.log.storage.system.enable").default("false");

        /// Lets topics with `remote.storage.enable=true` delete the segments that the bucket has. `ottla cluster enable-tiering` sets it.
        is_enabled: bool = Setting::boolean("tiering.enable").default("false").dynamic_only().ours();

        /// Memory for the records and indexes that were read from the bucket.
        cache_bytes: usize = Setting::long("tiering.cache.bytes").default("67108864").at_least(1).cluster_wide().ours();

        /// Interval between the retention checks of tiered partitions, unless `log.retention.check.interval.ms` is shorter.
        task_interval: Duration = Setting::long("remote.log.manager.task.interval.ms").default("30000").at_least(1);

        /// Maximum time that a Fetch waits for records from the bucket. Their download continues afterwards.
        fetch_wait_max: Duration = Setting::int("remote.fetch.max.wait.ms").default("500").at_least(1).cluster_wide();

        /// Maximum time that a ListOffsets waits for the bucket, unless it names a timeout.
        list_offsets_timeout: Duration = Setting::long("remote.list.offsets.request.timeout.ms").default("30000").at_least(1)
            .cluster_wide();
    }

    names {
        /// The Java class of the remote storage.
        _ = Setting::string("remote.log.storage.manager.class.name").non_empty().without_effect(NO_PLUG_IN);

        /// Path of the jars of `remote.log.storage.manager.class.name`.
        _ = Setting::string("remote.log.storage.manager.class.path").without_effect(NO_PLUG_IN);

        /// Prefix of the settings that the remote storage itself has.
        _ = Setting::string("remote.log.storage.manager.impl.prefix").default("rsm.config.").non_empty()
            .without_effect(NO_PLUG_IN);

        /// Java class that keeps the list of remote segments.
        _ = Setting::string("remote.log.metadata.manager.class.name")
            .default("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager")
            .non_empty().without_effect(NO_PLUG_IN);

        /// Path of the jars of `remote.log.metadata.manager.class.name`.
        _ = Setting::string("remote.log.metadata.manager.class.path").without_effect(NO_PLUG_IN);

        /// Prefix of the settings that `remote.log.metadata.manager.class.name` itself has.
        _ = Setting::string("remote.log.metadata.manager.impl.prefix").default("rlmm.config.").non_empty()
            .without_effect(NO_PLUG_IN);

        /// Listener on which that class talks to its broker.
        _ = Setting::string("remote.log.metadata.manager.listener.name").non_empty().without_effect(NO_PLUG_IN);

        /// Maximum size of the metadata that the remote storage adds to a segment.
        _ = Setting::int("remote.log.metadata.custom.metadata.max.bytes").default("128").at_least(0)
            .without_effect(NO_PLUG_IN);

        /// Threads that copy segments.
        _ = Setting::int("remote.log.manager.copier.thread.pool.size").default("10").at_least(1).cluster_wide()
            .without_effect(NO_PLUG_IN);

        /// Threads that delete remote segments that have outlived their retention.
        _ = Setting::int("remote.log.manager.expiration.thread.pool.size").default("10").at_least(1).cluster_wide()
            .without_effect(NO_PLUG_IN);

        /// Threads in which followers read the list of remote segments.
        _ = Setting::int("remote.log.manager.follower.thread.pool.size").default("2").at_least(1).cluster_wide()
            .without_effect(NO_PLUG_IN);

        /// Former name of `remote.log.manager.follower.thread.pool.size`.
        _ = Setting::int("remote.log.manager.thread.pool.size").default("2").at_least(1).without_effect(NO_PLUG_IN);

        /// Bytes that are copied in a second.
        _ = Setting::long("remote.log.manager.copy.max.bytes.per.second").default("9223372036854775807").at_least(1)
            .cluster_wide().without_effect(NO_PLUG_IN);

        /// Number of time windows over which copied bytes are counted.
        _ = Setting::int("remote.log.manager.copy.quota.window.num").default("11").at_least(1)
            .without_effect(NO_PLUG_IN);

        /// Length of each window of `remote.log.manager.copy.quota.window.num`.
        _ = Setting::int("remote.log.manager.copy.quota.window.size.seconds").default("1").at_least(1)
            .without_effect(NO_PLUG_IN);

        /// Bytes that are fetched in a second.
        _ = Setting::long("remote.log.manager.fetch.max.bytes.per.second").default("9223372036854775807").at_least(1)
            .cluster_wide().without_effect(NO_PLUG_IN);

        /// Number of time windows over which fetched bytes are counted.
        _ = Setting::int("remote.log.manager.fetch.quota.window.num").default("11").at_least(1)
            .without_effect(NO_PLUG_IN);

        /// Length of each window of `remote.log.manager.fetch.quota.window.num`.
        _ = Setting::int("remote.log.manager.fetch.quota.window.size.seconds").default("1").at_least(1)
            .without_effect(NO_PLUG_IN);

        /// Disk space for copies of remote index files.
        _ = Setting::long("remote.log.index.file.cache.total.size.bytes").default("1073741824").at_least(1)
            .cluster_wide().without_effect(NO_PLUG_IN);

        /// Threads that read remote segments.
        _ = Setting::int("remote.log.reader.threads").default("10").at_least(1).cluster_wide()
            .without_effect(NO_PLUG_IN);

        /// Number of reads that may wait for a thread.
        _ = Setting::int("remote.log.reader.max.pending.tasks").default("100").at_least(1).without_effect(NO_PLUG_IN);
    }
}
