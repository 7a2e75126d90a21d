//! Consumer groups whose coordinator assigns partitions (KIP-848).

use std::time::Duration;

use super::settings;
use crate::spec::Setting;

settings! {
    /// Consumer groups whose coordinator assigns partitions.
    pub struct ConsumerGroups {
        /// Time after which a silent member leaves its group.
        group_consumer_session_timeout: Duration =
            Setting::int("group.consumer.session.timeout.ms").default("45000").at_least(1);

        /// Interval at which members are told to send heartbeats, and at most a third of the session timeout. librdkafka also
        /// takes it as the timeout of a heartbeat.
        group_consumer_heartbeat_interval: Duration =
            Setting::int("group.consumer.heartbeat.interval.ms").default("5000").at_least(1);

        /// Shortest time between two assignments of a group.
        group_consumer_assignment_interval: Duration =
            Setting::int("group.consumer.assignment.interval.ms").default("1000").at_least(0).cluster_wide();

        /// Largest number of members in a group.
        group_consumer_max_size: usize = Setting::int("group.consumer.max.size").default("2147483647").at_least(1);

        /// Names of the assignors, which assign partitions to members; the first serves members that do not choose one.
        /// There are `uniform` and `range`; other names are passed over.
        group_consumer_assignors: Vec<String> = Setting::list("group.consumer.assignors").default("uniform,range");

        /// Directions in which a group with members may change its protocol: from the classic one (`upgrade`), back to
        /// it (`downgrade`), both, or neither.
        group_consumer_migration_policy: String = Setting::string("group.consumer.migration.policy")
            .default("bidirectional").one_of_any_case(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]);
    }

    names {
        /// Smallest value of a group's own `consumer.session.timeout.ms`.
        _ = Setting::int("group.consumer.min.session.timeout.ms").default("45000").at_least(1);

        /// Largest value of a group's own `consumer.session.timeout.ms`.
        _ = Setting::int("group.consumer.max.session.timeout.ms").default("60000").at_least(1);

        /// Smallest value of a group's own `consumer.heartbeat.interval.ms`.
        _ = Setting::int("group.consumer.min.heartbeat.interval.ms").default("5000").at_least(1);

        /// Largest value of a group's own `consumer.heartbeat.interval.ms`.
        _ = Setting::int("group.consumer.max.heartbeat.interval.ms").default("15000").at_least(1);

        /// Smallest value of a group's own `consumer.assignment.interval.ms`.
        _ = Setting::int("group.consumer.min.assignment.interval.ms").default("0").at_least(0);

        /// Largest value of a group's own `consumer.assignment.interval.ms`.
        _ = Setting::int("group.consumer.max.assignment.interval.ms").default("15000").at_least(0);
    }
}
