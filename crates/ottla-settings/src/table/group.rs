//! The settings of a group. As in Kafka, none of them concerns groups of the classic protocol.

use super::reasons::{INTERNAL, NO_CLIENT_TAGS, NO_WARMUP, ONLY_STICKY};
use super::settings;
use crate::share_group::{are_topic_names, is_dead_letter_topic, is_offset_reset};
use crate::spec::{Setting, same};

/// The longest pause between two attempts: 30 days.
const BACKOFF_MS_MAX: i64 = 2_592_000_000;

settings! {
    names {
        /// Time without a heartbeat after which a member is removed from the consumer group.
        _ = Setting::int("consumer.session.timeout.ms").at_least(1).of_group(&[same("group.consumer.session.timeout.ms")]);

        /// Time between the heartbeats of a member of the consumer group.
        _ = Setting::int("consumer.heartbeat.interval.ms").at_least(1).of_group(&[same("group.consumer.heartbeat.interval.ms")]);

        /// Minimum time between two assignments of the consumer group.
        _ = Setting::int("consumer.assignment.interval.ms").at_least(0).of_group(&[same("group.consumer.assignment.interval.ms")]);

        /// Time without a heartbeat after which a member is removed from the share group.
        _ = Setting::int("share.session.timeout.ms").at_least(1).of_group(&[same("group.share.session.timeout.ms")]);

        /// Time between the heartbeats of a member of the share group.
        _ = Setting::int("share.heartbeat.interval.ms").at_least(1).of_group(&[same("group.share.heartbeat.interval.ms")]);

        /// Minimum time between two assignments of the share group.
        _ = Setting::int("share.assignment.interval.ms").at_least(0).of_group(&[same("group.share.assignment.interval.ms")]);

        /// Time for which a record belongs to the member that has fetched it.
        _ = Setting::int("share.record.lock.duration.ms").at_least(1000).of_group(&[same("group.share.record.lock.duration.ms")]);

        /// Maximum number of delivery attempts for a record.
        _ = Setting::int("share.delivery.count.limit").at_least(2).of_group(&[same("group.share.delivery.count.limit")]);

        /// Maximum records of a partition that members hold at a time.
        _ = Setting::int("share.partition.max.record.locks").at_least(100).of_group(&[same("group.share.partition.max.record.locks")]);

        /// Place where the group begins to read: `earliest`, `latest`, or a time ago, as in `by_duration:PT1H`.
        _ = Setting::string("share.auto.offset.reset").default("latest").fitting(is_offset_reset).of_group(&[]);

        /// Records that the group reads: all, or only those of committed transactions.
        _ = Setting::string("share.isolation.level").default("read_uncommitted")
            .one_of(&["read_committed", "read_uncommitted"]).of_group(&[]);

        /// Lets a member keep a record for longer by asking for it.
        _ = Setting::boolean("share.renew.acknowledge.enable").default("true").of_group(&[]);

        /// Delivers a record again after its release or the end of its lock. Otherwise it has one attempt, whatever
        /// `share.delivery.count.limit` says.
        _ = Setting::boolean("share.retry.enable").default("true").of_group(&[]).ours();

        /// Pause before a record is delivered again after its release or the end of its lock. It doubles with each attempt.
        _ = Setting::long("share.retry.backoff.ms").default("0").between(0, BACKOFF_MS_MAX).of_group(&[]).ours();

        /// Maximum pause before a record is delivered again.
        _ = Setting::long("share.retry.backoff.max.ms").default("3600000").between(0, BACKOFF_MS_MAX).of_group(&[]).ours();

        /// Maximum random fraction that is taken off a pause, so that records that failed together do not return together.
        _ = Setting::double("share.retry.backoff.jitter").default("0.0").between_decimals(0.0, 1.0).of_group(&[]).ours();

        /// Maximum number of records that the group gets from a topic within `share.delivery.rate.window.ms`, split
        /// evenly over its partitions; 0 means no limit.
        _ = Setting::int("share.delivery.rate.max").default("0").at_least(0).of_group(&[]).ours();

        /// Time to which `share.delivery.rate.max` refers. The deliveries are spread evenly over it.
        _ = Setting::int("share.delivery.rate.window.ms").default("1000").between(1, 86_400_000).of_group(&[]).ours();

        /// Maximum number of records of a topic that the group's members hold at a time, split evenly over its partitions, each
        /// of which gets at least one; 0 means no limit.
        _ = Setting::int("share.active.records.max").default("0").at_least(0).of_group(&[]).ours();

        /// Delivers the records of one key one at a time and in order, retries included. Records of other keys pass them.
        _ = Setting::boolean("share.key.order.enable").default("false").of_group(&[]).ours();

        /// Topics from which the group gets no records. Its members can still acknowledge those that they hold.
        _ = Setting::list("share.paused.topics").default("").fitting(are_topic_names).of_group(&[]).ours();

        /// Maximum number of records that a member gets with one fetch, whatever it asks for; 0 means no limit.
        _ = Setting::int("share.fetch.max.records").default("0").at_least(0).of_group(&[]).ours();

        /// Assigns every member all partitions of its topics, so that no record waits for a busy, stopping or dead
        /// member while another is idle. Otherwise the members are divided among the partitions, as in Kafka.
        _ = Setting::boolean("share.assign.all.partitions").default("false").of_group(&[]).ours();

        /// Gives a fetch no more records than it asks for, rejects the acknowledgement of a record that is already
        /// finished, and delivers the last attempt of a record alone if that may have crashed a member.
        _ = Setting::boolean("share.delivery.strict").default("false").of_group(&[]).ours();

        /// Topics in the order in which a fetch takes records from them, highest priority first. Other topics come last.
        _ = Setting::list("share.topic.priorities").default("").fitting(are_topic_names).of_group(&[]).ours();

        /// Topic for records that were rejected or have used up their attempts. It needs `errors.deadletterqueue.group.enable=true`. If
        /// this is empty, such records are only counted.
        _ = Setting::string("errors.deadletterqueue.topic.name").default("").fitting(is_dead_letter_topic).of_group(&[]);

        /// Copies a record's key, value and headers to its dead letter. Otherwise the dead letter only says where the record is.
        _ = Setting::boolean("errors.deadletterqueue.copy.record.enable").default("true").of_group(&[]);

        /// Time without a heartbeat after which a member is removed from the streams group.
        _ = Setting::int("streams.session.timeout.ms").at_least(1).of_group(&[same("group.streams.session.timeout.ms")]);

        /// Time between the heartbeats of a member of the streams group.
        _ = Setting::int("streams.heartbeat.interval.ms").at_least(1).of_group(&[same("group.streams.heartbeat.interval.ms")]);

        /// Minimum time between two assignments of the streams group.
        _ = Setting::int("streams.assignment.interval.ms").at_least(0).of_group(&[same("group.streams.assignment.interval.ms")]);

        /// Standby copies of each task.
        _ = Setting::int("streams.num.standby.replicas").at_least(0).of_group(&[same("group.streams.num.standby.replicas")]);

        /// Time that a new streams group waits for more members.
        _ = Setting::int("streams.initial.rebalance.delay.ms").at_least(0).of_group(&[same("group.streams.initial.rebalance.delay.ms")]);

        /// Assignor of the streams group's tasks.
        _ = Setting::string("streams.assignor.name").of_group(&[]).hidden()
            .without_effect(ONLY_STICKY);

        /// Client tags over which standby tasks are spread.
        _ = Setting::list("streams.rack.aware.assignment.tags").default("").of_group(&[]).hidden()
            .without_effect(NO_CLIENT_TAGS);

        /// Number of warm-up tasks that the streams group has at a time.
        _ = Setting::int("streams.num.warmup.replicas").at_least(0).of_group(&[same("group.streams.num.warmup.replicas")]).hidden()
            .without_effect(NO_WARMUP);

        /// Lag up to which a warm-up task has caught up.
        _ = Setting::long("streams.acceptable.recovery.lag").at_least(0).of_group(&[same("group.streams.acceptable.recovery.lag")])
            .hidden().without_effect(NO_WARMUP);

        /// Interval at which a member reports the offsets of its tasks.
        _ = Setting::int("streams.task.offset.interval.ms").at_least(1).of_group(&[same("group.streams.task.offset.interval.ms")])
            .hidden().without_effect(INTERNAL);

        /// Computes the assignments of the consumer group on other threads.
        _ = Setting::boolean("consumer.assignor.offload.enable").of_group(&[same("group.consumer.assignor.offload.enable")]).hidden()
            .without_effect(INTERNAL);

        /// Computes the assignments of the share group on other threads.
        _ = Setting::boolean("share.assignor.offload.enable").of_group(&[same("group.share.assignor.offload.enable")]).hidden()
            .without_effect(INTERNAL);

        /// Computes the assignments of the streams group on other threads.
        _ = Setting::boolean("streams.assignor.offload.enable").of_group(&[same("group.streams.assignor.offload.enable")]).hidden()
            .without_effect(INTERNAL);
    }
}
