//! Replication.

use std::time::Duration;

use super::reasons::{NOT_REMOTE, PROBED, SIZED_BY_MACHINE};
use super::settings;
use crate::spec::Setting;

settings! {
    /// Replication.
    pub struct Replication {
        /// Interval at which the high watermarks of partitions are written to disk.
        replica_high_watermark_checkpoint_interval: Duration =
            Setting::long("replica.high.watermark.checkpoint.interval.ms")
            .default("5000").at_least(1);

        /// Time after which a replica that has not caught up with its leader is no longer in sync; -1 is no limit.
        replica_lag_time_max: Option<Duration> = Setting::long("replica.lag.time.max.ms").default("30000");

        /// Returns leadership to the preferred replicas by itself.
        auto_leader_rebalance_enable: bool = Setting::boolean("auto.leader.rebalance.enable").default("true");

        /// Interval at which leadership may return to the preferred replicas.
        leader_imbalance_check_interval_seconds: u64 =
            Setting::long("leader.imbalance.check.interval.seconds").default("300").at_least(1);

        /// Makes a broker that stops hand over its partitions to other leaders first.
        controlled_shutdown_enable: bool = Setting::boolean("controlled.shutdown.enable").default("true");

        /// Lets consumers read from the replica in their rack, if it is
        /// `org.apache.kafka.common.replica.RackAwareReplicaSelector`; other classes have no effect.
        replica_selector_class: Option<String> = Setting::string("replica.selector.class");

        /// Bytes per second that the broker's throttled leaders together send to replicas that are not in sync.
        leader_replication_throttled_rate: u64 = Setting::long("leader.replication.throttled.rate")
            .default("9223372036854775807").at_least(0).per_broker().hidden();

        /// Bytes per second that the broker's throttled followers together receive while they are not in sync.
        follower_replication_throttled_rate: u64 = Setting::long("follower.replication.throttled.rate")
            .default("9223372036854775807").at_least(0).per_broker().hidden();
    }

    names {
        /// Fetchers for each broker that replicas are read from.
        _ = Setting::int("num.replica.fetchers").default("1").at_least(1).cluster_wide()
            .without_effect("one connection reads all partitions of a leader");

        /// Longest time that a replica's Fetch waits for records.
        _ = Setting::int("replica.fetch.wait.max.ms").default("500")
            .without_effect("a replica's Fetch waits for half a second at most");

        /// Bytes that a replica asks for of one partition.
        _ = Setting::int("replica.fetch.max.bytes").default("1048576").at_least(0)
            .without_effect("a replica asks for 1 MiB of each partition, and a larger batch is sent whole");

        /// Bytes that a replica asks for in one Fetch.
        _ = Setting::int("replica.fetch.response.max.bytes").default("10485760").at_least(0)
            .without_effect("a replica asks for 10 MiB at once");

        /// Pause of a replica after a failed Fetch.
        _ = Setting::int("replica.fetch.backoff.ms").default("1000").at_least(0)
            .without_effect("pauses grow from 20 ms to a second");

        /// Bytes that a replica's Fetch waits for.
        _ = Setting::int("replica.fetch.min.bytes").default("1")
            .without_effect("a replica gets records as soon as there are any");

        /// Longest time that a replica waits for its leader's socket.
        _ = Setting::int("replica.socket.timeout.ms").default("30000").without_effect(PROBED);

        /// Size of a replica's receive buffer in the kernel.
        _ = Setting::int("replica.socket.receive.buffer.bytes").default("65536").without_effect(SIZED_BY_MACHINE);

        /// Lets an empty follower begin after the remote segments.
        _ = Setting::boolean("follower.fetch.last.tiered.offset.enable").default("false").cluster_wide()
            .without_effect(NOT_REMOTE);
    }
}
