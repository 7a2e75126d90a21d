//! Settings that Kafka has for its own tests; DescribeConfigs does not list them.

use super::reasons::{INTERNAL, NO_JVM, NO_PLUG_IN, NO_QUEUE_SNAPSHOTS, NO_WARMUP};
use super::settings;
use crate::spec::Setting;

settings! {
    names {
        /// Serves versions of requests that are not released yet.
        _ = Setting::boolean("unstable.api.versions.enable").default("false").hidden()
            .without_effect("only released API versions are supported");

        /// Serves versions of features that are not released yet.
        _ = Setting::boolean("unstable.feature.versions.enable").default("false").hidden()
            .without_effect("only released features are supported");

        /// Maximum time that a start may take.
        _ = Setting::long("server.max.startup.time.ms").default("9223372036854775807").at_least(0).hidden()
            .without_effect(INTERNAL);

        /// Time between the start of a node and the first tasks of its logs.
        _ = Setting::long("log.initial.task.delay.ms").default("30000").at_least(0).hidden().without_effect(INTERNAL);

        /// Interval at which the state of idle producers is removed.
        _ = Setting::int("producer.id.expiration.check.interval.ms").default("600000").at_least(1).hidden()
            .without_effect(INTERNAL);

        /// Interval at which the controller elects unclean leaders for partitions that have none.
        _ = Setting::long("unclean.leader.election.interval.ms").default("300000").at_least(1).hidden()
            .without_effect("a leader is elected as soon as a replica is eligible");

        /// Interval at which the controller logs the time that its events take.
        _ = Setting::long("controller.performance.sample.period.ms").default("60000").at_least(100).hidden()
            .without_effect(INTERNAL);

        /// Time above which an event of the controller is logged by itself.
        _ = Setting::long("controller.performance.always.log.threshold.ms").default("2000").at_least(0).hidden()
            .without_effect(INTERNAL);

        /// Size of a segment of the metadata log, without its lower bound.
        _ = Setting::int("internal.metadata.log.segment.bytes").hidden().without_effect(INTERNAL);

        /// Maximum batch of the metadata log.
        _ = Setting::int("internal.metadata.max.batch.size.in.bytes").default("8388608").hidden()
            .without_effect(INTERNAL);

        /// Time in milliseconds that a deleted file of the metadata log stays on disk.
        _ = Setting::long("internal.metadata.delete.delay.millis").default("60000").hidden().without_effect(INTERNAL);

        /// Interval at which a group's pattern is matched against the topics again.
        _ = Setting::int("group.consumer.regex.refresh.interval.ms").default("600000").at_least(10_000).hidden()
            .without_effect("patterns are re-evaluated whenever topics or ACLs change");

        /// Time between two requests for a share group's state.
        _ = Setting::int("group.share.initialize.retry.interval.ms").default("30000").at_least(1).hidden()
            .without_effect("a partition's leader creates the state at the group's first fetch");

        /// The Java class that keeps the state of share groups.
        _ = Setting::string("group.share.persister.class.name")
            .default("org.apache.kafka.server.share.persister.DefaultStatePersister").hidden()
            .without_effect(NO_JVM);

        /// Java class that writes the dead letters of share groups.
        _ = Setting::string("group.share.dlq.manager.class.name")
            .default("org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager").hidden().without_effect(NO_JVM);

        /// Computes the assignments of consumer groups on other threads.
        _ = Setting::boolean("group.consumer.assignor.offload.enable").default("true").cluster_wide().hidden()
            .without_effect(INTERNAL);

        /// Computes the assignments of share groups on other threads.
        _ = Setting::boolean("group.share.assignor.offload.enable").default("true").cluster_wide().hidden()
            .without_effect(INTERNAL);

        /// Computes the assignments of streams groups on other threads.
        _ = Setting::boolean("group.streams.assignor.offload.enable").default("true").cluster_wide().hidden()
            .without_effect(INTERNAL);

        /// Lag up to which a warm-up task has caught up.
        _ = Setting::long("group.streams.acceptable.recovery.lag").default("10000").at_least(0).hidden()
            .without_effect(NO_WARMUP);

        /// Number of warm-up tasks that a streams group has at a time.
        _ = Setting::int("group.streams.num.warmup.replicas").default("2").at_least(0).hidden().without_effect(NO_WARMUP);

        /// Maximum number of warm-up tasks that a streams group may ask for.
        _ = Setting::int("group.streams.max.warmup.replicas").default("20").at_least(0).hidden().without_effect(NO_WARMUP);

        /// Interval at which a member reports the offsets of its tasks.
        _ = Setting::int("group.streams.task.offset.interval.ms").default("60000").at_least(1).hidden()
            .without_effect(INTERNAL);

        /// Minimum interval of these reports that a streams group may ask for.
        _ = Setting::int("group.streams.min.task.offset.interval.ms").default("15000").at_least(1).hidden()
            .without_effect(INTERNAL);

        /// Interval at which the state of partitions that do not change is rewritten.
        _ = Setting::int("share.coordinator.cold.partition.snapshot.interval.ms").default("300000").at_least(1)
            .hidden().without_effect(NO_QUEUE_SNAPSHOTS);

        /// Interval at which records that are no longer needed are deleted from `__share_group_state`.
        _ = Setting::int("share.coordinator.state.topic.prune.interval.ms").default("300000").at_least(1).hidden()
            .without_effect(NO_QUEUE_SNAPSHOTS);

        /// Time that an unused copy of a remote index file is kept; -1 means no limit.
        _ = Setting::long("remote.log.index.file.cache.ttl.ms").default("900000").at_least(-1).hidden()
            .without_effect(NO_PLUG_IN);

        /// Backoff after the first failure of a task.
        _ = Setting::long("remote.log.manager.task.retry.backoff.ms").default("500").at_least(1).hidden()
            .without_effect(NO_PLUG_IN);

        /// Maximum backoff after failures of a task.
        _ = Setting::long("remote.log.manager.task.retry.backoff.max.ms").default("30000").at_least(1).hidden()
            .without_effect(NO_PLUG_IN);

        /// Maximum random fraction of a pause that is added to it or taken off.
        _ = Setting::double("remote.log.manager.task.retry.jitter").default("0.2").between_decimals(0.0, 0.5).hidden()
            .without_effect(NO_PLUG_IN);
    }
}
