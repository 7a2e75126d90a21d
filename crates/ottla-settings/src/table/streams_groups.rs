//! Groups of Kafka Streams clients (KIP-1071).

use std::time::Duration;

use super::reasons::{NO_CLIENT_TAGS, ONLY_STICKY};
use super::settings;
use crate::spec::Setting;

settings! {
    /// Groups of Kafka Streams clients.
    pub struct StreamsGroups {
        /// Time without a heartbeat after which a member is removed from its group.
        group_streams_session_timeout: Duration =
            Setting::int("group.streams.session.timeout.ms").default("45000").at_least(1);

        /// Heartbeat interval of members, capped at one third of the session timeout. A member that waits for tasks has 500 ms at most.
        group_streams_heartbeat_interval: Duration =
            Setting::int("group.streams.heartbeat.interval.ms").default("5000").at_least(1);

        /// Minimum time between two assignments of a group.
        group_streams_assignment_interval: Duration =
            Setting::int("group.streams.assignment.interval.ms").default("1000").at_least(0).cluster_wide();

        /// Time that a new group waits for more members before its first assignment.
        group_streams_initial_rebalance_delay: Duration =
            Setting::int("group.streams.initial.rebalance.delay.ms").default("3000").at_least(0);

        /// Maximum number of members in a group.
        group_streams_max_size: usize =
            Setting::int("group.streams.max.size").default("2147483647").at_least(1);

        /// Number of further processes that keep a copy of a task's state.
        group_streams_num_standby_replicas: usize =
            Setting::int("group.streams.num.standby.replicas").default("0").at_least(0);
    }

    names {
        /// Minimum value of a group's `streams.session.timeout.ms`.
        _ = Setting::int("group.streams.min.session.timeout.ms").default("45000").at_least(1);

        /// Maximum value of a group's `streams.session.timeout.ms`.
        _ = Setting::int("group.streams.max.session.timeout.ms").default("60000").at_least(1);

        /// Minimum value of a group's `streams.heartbeat.interval.ms`.
        _ = Setting::int("group.streams.min.heartbeat.interval.ms").default("5000").at_least(1);

        /// Maximum value of a group's `streams.heartbeat.interval.ms`.
        _ = Setting::int("group.streams.max.heartbeat.interval.ms").default("15000").at_least(1);

        /// Minimum value of a group's `streams.assignment.interval.ms`.
        _ = Setting::int("group.streams.min.assignment.interval.ms").default("0").at_least(0);

        /// Maximum value of a group's `streams.assignment.interval.ms`.
        _ = Setting::int("group.streams.max.assignment.interval.ms").default("15000").at_least(0);

        /// Maximum value of a group's `streams.num.standby.replicas`.
        _ = Setting::int("group.streams.max.standby.replicas").default("2").at_least(0);

        /// Assignors of tasks.
        _ = Setting::list("group.streams.assignors").default("sticky").without_effect(ONLY_STICKY);

        /// Client tags over which standby tasks are spread.
        _ = Setting::list("group.streams.rack.aware.assignment.tags").default("").without_effect(NO_CLIENT_TAGS);

        /// Java class that stores the descriptions of topologies.
        _ = Setting::class("group.streams.topology.description.plugin.class")
            .without_effect("topology descriptions are not stored");
    }
}
