//! Replication.

use std::time::Duration;

use super::reasons::{PROBED, SIZED_BY_MACHINE};
use super::settings;
use crate::spec::Setting;

settings! {
    /// Replication.
    pub struct Replication {
        /// Interval at which high watermarks are written to the log directory's manifest. Kafka's checkpoint file is written only at
        /// shutdown.
        replica_high_watermark_checkpoint_interval: Duration =
            Setting::long("replica.high.watermark.checkpoint.interval.ms")
            .default("5000").at_least(1);

        /// Time after which a follower that has not caught up is removed from the ISR; -1 means no limit.
        replica_lag_time_max: Option<Duration> = Setting::long("replica.lag.time.max.ms").default("30000");

        /// Number of connections over which a follower fetches from each leader, up to 64. If unset, it is one at low load, and grows with
        /// the load until all cores are used.
        num_replica_fetchers: usize = Setting::int("num.replica.fetchers").default("1").at_least(1).cluster_wide();

        /// Maximum bytes that a follower fetches of one partition per round trip; up to 16 times as many while it is catching up. A larger
        /// batch is still replicated. 0 stands for the default.
        replica_fetch_max_bytes: usize = Setting::int("replica.fetch.max.bytes").default("1048576").at_least(0);

        /// Maximum bytes that a follower fetches per request. A larger batch is still replicated. 0 stands for the default.
        replica_fetch_response_max_bytes: usize =
            Setting::int("replica.fetch.response.max.bytes").default("10485760").at_least(0);

        /// Returns leadership to the preferred replicas automatically.
        auto_leader_rebalance_enable: bool = Setting::boolean("auto.leader.rebalance.enable").default("true");

        /// Interval between automatic preferred leader elections.
        leader_imbalance_check_interval_seconds: u64 =
            Setting::long("leader.imbalance.check.interval.seconds").default("300").at_least(1);

        /// Makes a broker transfer its leadership before it shuts down.
        controlled_shutdown_enable: bool = Setting::boolean("controlled.shutdown.enable").default("true");

        /// Set to `org.apache.kafka.common.replica.RackAwareReplicaSelector` to let consumers fetch from a replica in their rack. Other
        /// classes are ignored.
        replica_selector_class: Option<String> = Setting::string("replica.selector.class");

        /// Maximum total rate, in bytes per second, at which the broker's throttled leaders send to out-of-sync followers.
        leader_replication_throttled_rate: u64 = Setting::long("leader.replication.throttled.rate")
            .default("9223372036854775807").at_least(0).per_broker().hidden();

        /// Maximum total rate, in bytes per second, at which the broker's throttled followers fetch while they are out of sync.
        follower_replication_throttled_rate: u64 = Setting::long("follower.replication.throttled.rate")
            .default("9223372036854775807").at_least(0).per_broker().hidden();

        /// Has the cluster move replicas by itself: to new brokers, off disks that fill up, and away from a broker that is gone.
        auto_balance_enable: bool = Setting::boolean("auto.balance.enable").default("false").uniform().ours();

        /// Interval at which automatic balancing looks for work. After an operator's reassignment it rests for ten intervals.
        auto_balance_interval: Duration = Setting::int("auto.balance.interval.ms").default("30000").at_least(100).uniform().ours();

        /// Time for which a broker must be down before automatic balancing restores its replicas on others; -1 means never.
        auto_balance_broker_timeout: Option<Duration> =
            Setting::long("auto.balance.broker.timeout.ms").default("900000").at_least(-1).uniform().ours();

        /// Maximum number of partitions that automatic balancing moves at a time.
        auto_balance_max_moves: usize = Setting::int("auto.balance.max.moves").default("4").between(2, 100).uniform().ours();

        /// Maximum rate, in bytes per second, at which a broker sends and receives the replicas that automatic balancing moves.
        auto_balance_throttled_rate: u64 = Setting::long("auto.balance.throttled.rate").default("20971520").at_least(1).uniform().ours();

        /// Difference between the sizes of two brokers that automatic balancing accepts even if it exceeds 10 %.
        auto_balance_tolerance_bytes: u64 = Setting::long("auto.balance.tolerance.bytes").default("67108864").at_least(0).uniform().ours();

        /// Disk usage above which automatic balancing moves replicas away. It fills no disk beyond 5 points below that.
        auto_balance_disk_max_percent: u64 = Setting::int("auto.balance.disk.max.percent").default("90").between(10, 100).uniform().ours();

        /// The reassignments that automatic balancing has started. The cluster sets it.
        auto_balance_moves: Vec<String> = Setting::list("auto.balance.moves").default("").dynamic_only().ours();

        /// The work of automatic balancing, or the reason why it rests. The cluster sets it.
        auto_balance_status: Option<String> = Setting::string("auto.balance.status").dynamic_only().ours();
    }

    names {
        /// Maximum time that a replica's Fetch waits for records.
        _ = Setting::int("replica.fetch.wait.max.ms").default("500")
            .without_effect("a follower's Fetch waits for at most 500 ms");

        /// Backoff of a replica after a failed Fetch.
        _ = Setting::int("replica.fetch.backoff.ms").default("1000").at_least(0)
            .without_effect("the backoff grows from 20 ms to 1 s");

        /// Bytes that a replica's Fetch waits for.
        _ = Setting::int("replica.fetch.min.bytes").default("1")
            .without_effect("followers receive records as soon as there are any");

        /// Maximum time that a replica waits for its leader's socket.
        _ = Setting::int("replica.socket.timeout.ms").default("30000").without_effect(PROBED);

        /// Size of a replica's receive buffer in the kernel.
        _ = Setting::int("replica.socket.receive.buffer.bytes").default("65536").without_effect(SIZED_BY_MACHINE);

        /// Lets an empty follower begin after the remote segments.
        _ = Setting::boolean("follower.fetch.last.tiered.offset.enable").default("false").cluster_wide()
            .without_effect("a follower never copies the records that are only in the bucket");
    }
}
