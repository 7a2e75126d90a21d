//! The settings of a group. As in Kafka, none of them concerns groups of the classic protocol.

use super::reasons::{NO_SHARE_GROUPS, NO_STREAMS_GROUPS};
use super::settings;
use crate::group::is_offset_reset;
use crate::spec::{Setting, same};

settings! {
    names {
        /// Time without a heartbeat after which a member is removed from the consumer group.
        _ = Setting::int("consumer.session.timeout.ms").at_least(1).of_group(&[same("group.consumer.session.timeout.ms")]);

        /// Time between the heartbeats of a member of the consumer group.
        _ = Setting::int("consumer.heartbeat.interval.ms").at_least(1).of_group(&[same("group.consumer.heartbeat.interval.ms")]);

        /// Minimum time between two assignments of the consumer group.
        _ = Setting::int("consumer.assignment.interval.ms").at_least(0).of_group(&[same("group.consumer.assignment.interval.ms")]);

        /// Time without a heartbeat after which a member is removed from the share group.
        _ = Setting::int("share.session.timeout.ms").at_least(1).of_group(&[same("group.share.session.timeout.ms")])
            .without_effect(NO_SHARE_GROUPS);

        /// Time between the heartbeats of a member of the share group.
        _ = Setting::int("share.heartbeat.interval.ms").at_least(1).of_group(&[same("group.share.heartbeat.interval.ms")])
            .without_effect(NO_SHARE_GROUPS);

        /// Minimum time between two assignments of the share group.
        _ = Setting::int("share.assignment.interval.ms").at_least(0).of_group(&[same("group.share.assignment.interval.ms")])
            .without_effect(NO_SHARE_GROUPS);

        /// Time for which a record belongs to the member that has fetched it.
        _ = Setting::int("share.record.lock.duration.ms").at_least(1000).of_group(&[same("group.share.record.lock.duration.ms")])
            .without_effect(NO_SHARE_GROUPS);

        /// Maximum number of delivery attempts for a record.
        _ = Setting::int("share.delivery.count.limit").at_least(2).of_group(&[same("group.share.delivery.count.limit")])
            .without_effect(NO_SHARE_GROUPS);

        /// Maximum records of a partition that members hold at a time.
        _ = Setting::int("share.partition.max.record.locks").at_least(100).of_group(&[same("group.share.partition.max.record.locks")])
            .without_effect(NO_SHARE_GROUPS);

        /// Place where the group begins to read: `earliest`, `latest`, or a time ago, as in `by_duration:PT1H`.
        _ = Setting::string("share.auto.offset.reset").default("latest").fitting(is_offset_reset).of_group(&[])
            .without_effect(NO_SHARE_GROUPS);

        /// Records that the group reads: all, or only those of committed transactions.
        _ = Setting::string("share.isolation.level").default("read_uncommitted")
            .one_of(&["read_committed", "read_uncommitted"]).of_group(&[])
            .without_effect(NO_SHARE_GROUPS);

        /// Lets a member keep a record for longer by asking for it.
        _ = Setting::boolean("share.renew.acknowledge.enable").default("true").of_group(&[])
            .without_effect(NO_SHARE_GROUPS);

        /// Time without a heartbeat after which a member is removed from the streams group.
        _ = Setting::int("streams.session.timeout.ms").at_least(1).of_group(&[same("group.streams.session.timeout.ms")])
            .without_effect(NO_STREAMS_GROUPS);

        /// Time between the heartbeats of a member of the streams group.
        _ = Setting::int("streams.heartbeat.interval.ms").at_least(1).of_group(&[same("group.streams.heartbeat.interval.ms")])
            .without_effect(NO_STREAMS_GROUPS);

        /// Minimum time between two assignments of the streams group.
        _ = Setting::int("streams.assignment.interval.ms").at_least(0).of_group(&[same("group.streams.assignment.interval.ms")])
            .without_effect(NO_STREAMS_GROUPS);

        /// Standby copies of each task.
        _ = Setting::int("streams.num.standby.replicas").at_least(0).of_group(&[same("group.streams.num.standby.replicas")])
            .without_effect(NO_STREAMS_GROUPS);

        /// Time that a new streams group waits for more members.
        _ = Setting::int("streams.initial.rebalance.delay.ms").at_least(0).of_group(&[same("group.streams.initial.rebalance.delay.ms")])
            .without_effect(NO_STREAMS_GROUPS);
    }
}
