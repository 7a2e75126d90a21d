//! Groups of the classic protocol, and the committed offsets of all groups.

use std::time::Duration;

use super::reasons::{NO_GATHERING, SIZED_BY_MACHINE};
use super::settings;
use crate::spec::Setting;

settings! {
    /// Groups and their committed offsets.
    pub struct Groups {
        /// Number of partitions of `__consumer_offsets`.
        offsets_topic_num_partitions: i32 = Setting::int("offsets.topic.num.partitions").default("50").at_least(1);

        /// Minimum replication factor of `__consumer_offsets`. It is raised to 3 if lower, and capped at the number of brokers.
        offsets_topic_replication_factor: i32 =
            Setting::short("offsets.topic.replication.factor").default("3").at_least(1);

        /// Size at which a segment of `__consumer_offsets` is rolled.
        offsets_topic_segment_bytes: i32 =
            Setting::int("offsets.topic.segment.bytes").default("104857600").at_least(1);

        /// Time that the offsets of an empty group are kept.
        offsets_retention_minutes: u32 = Setting::int("offsets.retention.minutes").default("10080").at_least(1);

        /// Interval at which expired offsets are removed.
        offsets_retention_check_interval: Duration =
            Setting::long("offsets.retention.check.interval.ms").default("600000").at_least(1);

        /// Size of the read buffer for loading `__consumer_offsets`.
        offsets_load_buffer_size: usize = Setting::int("offsets.load.buffer.size").default("5242880").at_least(1);

        /// Maximum time that a write to `__consumer_offsets` waits for replication.
        offsets_commit_timeout: Duration = Setting::int("offsets.commit.timeout.ms").default("5000").at_least(1);

        /// Maximum size of the metadata in an offset commit.
        offset_metadata_max_bytes: usize = Setting::int("offset.metadata.max.bytes").default("4096").at_least(0);

        /// Time that a new group waits for more members before its first rebalance.
        group_initial_rebalance_delay: Duration = Setting::int("group.initial.rebalance.delay.ms").default("100").at_least(0)
            .kafka_has(Some("3000"), "a single consumer should not wait, and later members join through a rebalance");

        /// Minimum session timeout that a member may request.
        group_min_session_timeout: Duration = Setting::int("group.min.session.timeout.ms").default("6000").at_least(0);

        /// Maximum session timeout that a member may request.
        group_max_session_timeout: Duration =
            Setting::int("group.max.session.timeout.ms").default("1800000").at_least(0);

        /// Maximum number of members in a group.
        group_max_size: usize = Setting::int("group.max.size").default("2147483647").at_least(1);

        /// Enabled group protocols. Only `consumer` and `streams` can be disabled.
        group_coordinator_rebalance_protocols: Vec<String> = Setting::list("group.coordinator.rebalance.protocols")
            .default("classic,consumer,streams").one_of(&["consumer", "classic", "share", "streams"]);
    }

    names {
        /// Compression of `__consumer_offsets`: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.
        _ = Setting::int("offsets.topic.compression.codec").default("0").without_effect(NO_GATHERING);

        /// Threads that handle the requests of groups.
        _ = Setting::int("group.coordinator.threads").default("4").at_least(1).without_effect(SIZED_BY_MACHINE);

        /// Threads for work of the coordinator that may take long, such as assignments.
        _ = Setting::int("group.coordinator.background.threads").default("2").at_least(1).without_effect(SIZED_BY_MACHINE);

        /// Time that the coordinator gathers records before it appends them; -1 adapts the time to the load.
        _ = Setting::int("group.coordinator.append.linger.ms").default("-1").at_least(-1).without_effect(NO_GATHERING);

        /// Maximum buffer that the coordinator keeps for its next batch.
        _ = Setting::int("group.coordinator.cached.buffer.max.bytes").default("1048588").at_least(524_288)
            .cluster_wide().without_effect(NO_GATHERING);
    }
}
