//! Groups of Kafka Streams clients (KIP-1071).

use super::reasons::NO_STREAMS_GROUPS;
use super::settings;
use crate::spec::Setting;

settings! {
    names {
        /// Time without a heartbeat after which a member is removed from its group.
        _ = Setting::int("group.streams.session.timeout.ms").default("45000").at_least(1)
            .without_effect(NO_STREAMS_GROUPS);

        /// Minimum value of a group's `streams.session.timeout.ms`.
        _ = Setting::int("group.streams.min.session.timeout.ms").default("45000").at_least(1)
            .without_effect(NO_STREAMS_GROUPS);

        /// Maximum value of a group's `streams.session.timeout.ms`.
        _ = Setting::int("group.streams.max.session.timeout.ms").default("60000").at_least(1)
            .without_effect(NO_STREAMS_GROUPS);

        /// Heartbeat interval of members.
        _ = Setting::int("group.streams.heartbeat.interval.ms").default("5000").at_least(1)
            .without_effect(NO_STREAMS_GROUPS);

        /// Minimum value of a group's `streams.heartbeat.interval.ms`.
        _ = Setting::int("group.streams.min.heartbeat.interval.ms").default("5000").at_least(1)
            .without_effect(NO_STREAMS_GROUPS);

        /// Maximum value of a group's `streams.heartbeat.interval.ms`.
        _ = Setting::int("group.streams.max.heartbeat.interval.ms").default("15000").at_least(1)
            .without_effect(NO_STREAMS_GROUPS);

        /// Minimum time between two assignments of a group.
        _ = Setting::int("group.streams.assignment.interval.ms").default("1000").at_least(0).cluster_wide()
            .without_effect(NO_STREAMS_GROUPS);

        /// Minimum value of a group's `streams.assignment.interval.ms`.
        _ = Setting::int("group.streams.min.assignment.interval.ms").default("0").at_least(0)
            .without_effect(NO_STREAMS_GROUPS);

        /// Maximum value of a group's `streams.assignment.interval.ms`.
        _ = Setting::int("group.streams.max.assignment.interval.ms").default("15000").at_least(0)
            .without_effect(NO_STREAMS_GROUPS);

        /// Time that a new group waits for more members before its first assignment.
        _ = Setting::int("group.streams.initial.rebalance.delay.ms").default("3000").at_least(0)
            .without_effect(NO_STREAMS_GROUPS);

        /// Maximum number of members in a group.
        _ = Setting::int("group.streams.max.size").default("2147483647").at_least(1).without_effect(NO_STREAMS_GROUPS);

        /// Number of further members that keep a copy of a task's state.
        _ = Setting::int("group.streams.num.standby.replicas").default("0").at_least(0)
            .without_effect(NO_STREAMS_GROUPS);

        /// Maximum value of a group's `streams.num.standby.replicas`.
        _ = Setting::int("group.streams.max.standby.replicas").default("2").at_least(0)
            .without_effect(NO_STREAMS_GROUPS);

        /// Assignors of tasks.
        _ = Setting::list("group.streams.assignors").default("sticky").hidden()
            .without_effect(NO_STREAMS_GROUPS);

        /// Client tags over which standby tasks are spread.
        _ = Setting::list("group.streams.rack.aware.assignment.tags").default("").hidden()
            .without_effect(NO_STREAMS_GROUPS);

        /// Java class that stores the descriptions of topologies.
        _ = Setting::class("group.streams.topology.description.plugin.class").hidden()
            .without_effect(NO_STREAMS_GROUPS);
    }
}
