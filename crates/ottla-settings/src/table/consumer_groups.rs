//! Consumer groups whose coordinator assigns partitions (KIP-848).

use std::time::Duration;

use super::settings;
use crate::spec::Setting;

settings! {
    /// Consumer groups whose coordinator assigns partitions.
    pub struct ConsumerGroups {
        /// Time without a heartbeat after which a member is removed from its group.
        group_consumer_session_timeout: Duration =
            Setting::int("group.consumer.session.timeout.ms").default("45000").at_least(1);

        /// Heartbeat interval of members, capped at one third of the session timeout. librdkafka also uses it as the timeout of a
        /// heartbeat.
        group_consumer_heartbeat_interval: Duration =
            Setting::int("group.consumer.heartbeat.interval.ms").default("5000").at_least(1);

        /// Minimum time between two assignments of a group.
        group_consumer_assignment_interval: Duration =
            Setting::int("group.consumer.assignment.interval.ms").default("1000").at_least(0).cluster_wide();

        /// Maximum number of members in a group.
        group_consumer_max_size: usize = Setting::int("group.consumer.max.size").default("2147483647").at_least(1);

        /// Server-side assignors; the first is the default. `uniform` and `range` are supported, and other names are ignored.
        group_consumer_assignors: Vec<String> = Setting::list("group.consumer.assignors").default("uniform,range");

        /// Allowed protocol changes for a non-empty group: from classic to consumer (`upgrade`), back (`downgrade`), both or neither.
        group_consumer_migration_policy: String = Setting::string("group.consumer.migration.policy")
            .default("bidirectional").one_of_any_case(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]);
    }

    names {
        /// Minimum value of a group's `consumer.session.timeout.ms`.
        _ = Setting::int("group.consumer.min.session.timeout.ms").default("45000").at_least(1);

        /// Maximum value of a group's `consumer.session.timeout.ms`.
        _ = Setting::int("group.consumer.max.session.timeout.ms").default("60000").at_least(1);

        /// Minimum value of a group's `consumer.heartbeat.interval.ms`.
        _ = Setting::int("group.consumer.min.heartbeat.interval.ms").default("5000").at_least(1);

        /// Maximum value of a group's `consumer.heartbeat.interval.ms`.
        _ = Setting::int("group.consumer.max.heartbeat.interval.ms").default("15000").at_least(1);

        /// Minimum value of a group's `consumer.assignment.interval.ms`.
        _ = Setting::int("group.consumer.min.assignment.interval.ms").default("0").at_least(0);

        /// Maximum value of a group's `consumer.assignment.interval.ms`.
        _ = Setting::int("group.consumer.max.assignment.interval.ms").default("15000").at_least(0);
    }
}
