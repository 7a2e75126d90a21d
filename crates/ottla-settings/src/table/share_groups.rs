//! Share groups (KIP-932), their queues and their dead letters (KIP-1191).

use std::time::Duration;

use super::reasons::{NO_GATHERING, NO_QUEUE_SNAPSHOTS, SIZED_BY_MACHINE};
use super::settings;
use crate::spec::Setting;

settings! {
    /// Share groups and their queues. [`ShareGroups::of_group`] adds the configs of one group.
    pub struct ShareGroups {
        /// Time without a heartbeat after which a member is removed from its group.
        group_share_session_timeout: Duration =
            Setting::int("group.share.session.timeout.ms").default("45000").at_least(1);

        /// Heartbeat interval of members, capped at one third of the session timeout.
        group_share_heartbeat_interval: Duration =
            Setting::int("group.share.heartbeat.interval.ms").default("5000").at_least(1);

        /// Minimum time between two assignments of a group.
        group_share_assignment_interval: Duration =
            Setting::int("group.share.assignment.interval.ms").default("1000").at_least(0).cluster_wide();

        /// Maximum number of members in a group.
        group_share_max_size: usize = Setting::int("group.share.max.size").default("200").between(1, 1000);

        /// Maximum number of share sessions on the broker. A member has one on each broker that it fetches from.
        group_share_max_share_sessions: usize =
            Setting::int("group.share.max.share.sessions").default("2000").at_least(1);

        /// Maximum number of times that a record is delivered.
        group_share_delivery_count_limit: u16 =
            Setting::int("group.share.delivery.count.limit").default("5").between(2, 10);

        /// Time that a member has a record to itself before another may get it.
        group_share_record_lock_duration: Duration =
            Setting::int("group.share.record.lock.duration.ms").default("30000").between(1000, 3_600_000);

        /// Maximum number of records of a partition that the members of a group hold at a time.
        group_share_partition_max_record_locks: u32 =
            Setting::int("group.share.partition.max.record.locks").default("2000").between(100, 10_000);

        /// Maximum number of records of a partition that a group has begun and not finished: held, waiting for a retry, or on their way
        /// to the dead-letter topic. At the limit, only those are delivered.
        queue_max_open_records: usize =
            Setting::int("queue.max.open.records").default("100000").between(100, 1_000_000).ours();

        /// Number of partitions of `__queue_state`.
        share_coordinator_state_topic_num_partitions: i32 =
            Setting::int("share.coordinator.state.topic.num.partitions").default("50").at_least(1);

        /// Minimum replication factor of `__queue_state`. It is raised to 3 if lower, and capped at the number of brokers.
        share_coordinator_state_topic_replication_factor: i32 =
            Setting::short("share.coordinator.state.topic.replication.factor").default("3").at_least(1);

        /// Minimum ISR size for writes to `__queue_state`. `min.insync.replicas` applies instead if this setting and the replication
        /// factor setting are both 1, or if there are too few brokers for that replication factor.
        share_coordinator_state_topic_min_isr: i32 =
            Setting::short("share.coordinator.state.topic.min.isr").default("2").at_least(1);

        /// Size at which a segment of `__queue_state` is rolled.
        share_coordinator_state_topic_segment_bytes: i32 =
            Setting::int("share.coordinator.state.topic.segment.bytes").default("104857600").at_least(1);

        /// Size of the read buffer for loading `__queue_state`.
        share_coordinator_load_buffer_size: usize =
            Setting::int("share.coordinator.load.buffer.size").default("5242880").at_least(1);

        /// Maximum time that a write to `__queue_state` waits for replication.
        share_coordinator_write_timeout: Duration =
            Setting::int("share.coordinator.write.timeout.ms").default("5000").at_least(1);

        /// Prefix that a group's new `errors.deadletterqueue.topic.name` must have. If it is empty, any name is allowed.
        dead_letter_prefix: String = Setting::string("errors.deadletterqueue.topic.name.prefix").default("dlq.").cluster_wide();
    }

    names {
        /// Minimum value of a group's `share.session.timeout.ms`.
        _ = Setting::int("group.share.min.session.timeout.ms").default("45000").at_least(1);

        /// Maximum value of a group's `share.session.timeout.ms`.
        _ = Setting::int("group.share.max.session.timeout.ms").default("60000").at_least(1);

        /// Minimum value of a group's `share.heartbeat.interval.ms`.
        _ = Setting::int("group.share.min.heartbeat.interval.ms").default("5000").at_least(1);

        /// Maximum value of a group's `share.heartbeat.interval.ms`.
        _ = Setting::int("group.share.max.heartbeat.interval.ms").default("15000").at_least(1);

        /// Minimum value of a group's `share.assignment.interval.ms`.
        _ = Setting::int("group.share.min.assignment.interval.ms").default("0").at_least(0);

        /// Maximum value of a group's `share.assignment.interval.ms`.
        _ = Setting::int("group.share.max.assignment.interval.ms").default("15000").at_least(0);

        /// Minimum value of a group's `share.delivery.count.limit`.
        _ = Setting::int("group.share.min.delivery.count.limit").default("2").between(2, 5);

        /// Maximum value of a group's `share.delivery.count.limit`.
        _ = Setting::int("group.share.max.delivery.count.limit").default("10").between(5, 25);

        /// Minimum value of a group's `share.record.lock.duration.ms`.
        _ = Setting::int("group.share.min.record.lock.duration.ms").default("15000").between(1000, 30_000);

        /// Maximum value of a group's `share.record.lock.duration.ms`.
        _ = Setting::int("group.share.max.record.lock.duration.ms").default("3600000").between(30_000, 3_600_000)
            .kafka_has(Some("60000"), "a worker that cannot renew its lock needs one as long as its job");

        /// Minimum value of a group's `share.partition.max.record.locks`.
        _ = Setting::int("group.share.min.partition.max.record.locks").default("100").between(100, 2000);

        /// Maximum value of a group's `share.partition.max.record.locks`.
        _ = Setting::int("group.share.max.partition.max.record.locks").default("4000").between(2000, 10_000);

        /// Name of the assignor, which assigns partitions to members: exactly one.
        _ = Setting::list("group.share.assignors").default("simple").without_effect("`simple` is the only assignor");

        /// Compression of the share coordinator's topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.
        _ = Setting::int("share.coordinator.state.topic.compression.codec").default("0").without_effect(NO_GATHERING);

        /// Number of changes to a partition's state that are written between two records of the whole state.
        _ = Setting::int("share.coordinator.snapshot.update.records.per.snapshot").default("500").between(0, 500)
            .without_effect(NO_QUEUE_SNAPSHOTS);

        /// Threads that handle the requests of the share coordinator.
        _ = Setting::int("share.coordinator.threads").default("1").at_least(1).without_effect(SIZED_BY_MACHINE);

        /// Time that the coordinator gathers records before it appends them; -1 adapts the time to the load.
        _ = Setting::int("share.coordinator.append.linger.ms").default("-1").at_least(-1).without_effect(NO_GATHERING);

        /// Maximum buffer that the coordinator keeps for its next batch.
        _ = Setting::int("share.coordinator.cached.buffer.max.bytes").default("1048588").at_least(524_288)
            .cluster_wide().without_effect(NO_GATHERING);

        /// Creates a dead-letter topic that does not exist.
        _ = Setting::boolean("errors.deadletterqueue.auto.create.topics.enable").default("false").cluster_wide()
            .without_effect("`ottla queue create` creates the topic, and jobs are kept until it exists");
    }
}
