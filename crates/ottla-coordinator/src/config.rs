//! [`Config`]: the settings that the coordinator of a shard is run with.

use std::sync::Arc;
use std::time::Duration;

use crate::{Assignor, Cluster, MemberMemory};

/// The broker settings that concern groups. The setting's name stands beside each field; the defaults are in the settings' table.
#[derive(Clone, Debug)]
pub struct Config {
    /// Delay of an empty group's first rebalance, during which more members may join: `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
    /// The shortest session timeout that a member may ask for: `group.min.session.timeout.ms`.
    pub session_timeout_min: Duration,
    /// The longest session timeout that a member may ask for: `group.max.session.timeout.ms`.
    pub session_timeout_max: Duration,
    /// The most members of a group: `group.max.size`.
    pub members_max: usize,
    /// The memory of what members say of themselves, which all shards of a node share.
    pub member_memory: MemberMemory,
    /// The longest metadata of a committed offset, in UTF-16 units as Kafka counts it: `offset.metadata.max.bytes`.
    pub offset_metadata_max: usize,
    /// Interval between two searches for expired offsets: `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval: Duration,
    /// The topics, and the settings of consumer, share and streams groups.
    pub cluster: Arc<dyn Cluster>,
}

/// The settings of one group whose coordinator assigns the partitions. Their names begin with `group.consumer.`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerConfig {
    /// The time that a member may be silent before it is removed: `session.timeout.ms`.
    pub session_timeout: Duration,
    /// The time between the heartbeats of a member: `heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// The shortest time between two target assignments: `assignment.interval.ms`.
    pub assignment_interval: Duration,
    /// The most members: `max.size`.
    pub members_max: usize,
    /// The assignors that members may choose; the first serves those that do not: `assignors`.
    pub assignors: Vec<Assignor>,
    /// True if a classic group with members may become a consumer group: `migration.policy`.
    pub may_upgrade: bool,
    /// True if a consumer group with only classic members becomes a classic group: `migration.policy`.
    pub may_downgrade: bool,
}

/// The settings of one share group that concern its coordinator. Their names begin with `group.share.`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareConfig {
    /// The time that a member may be silent before it is removed: `session.timeout.ms`.
    pub session_timeout: Duration,
    /// The time between the heartbeats of a member: `heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// The shortest time between two target assignments, unless a member names its topics: `assignment.interval.ms`.
    pub assignment_interval: Duration,
    /// The most members: `max.size`.
    pub members_max: usize,
    /// True if the group has `share.topic.priorities`, for which each member needs a partition of every topic.
    pub has_priorities: bool,
    /// True if the group has `share.assign.all.partitions`.
    pub assigns_all_partitions: bool,
}

/// The settings of one streams group. Their names begin with `group.streams.`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsConfig {
    /// The time that a member may be silent before it is removed: `session.timeout.ms`.
    pub session_timeout: Duration,
    /// The time between the heartbeats of a member: `heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// The shortest time between two target assignments: `assignment.interval.ms`.
    pub assignment_interval: Duration,
    /// The time that a group without members waits for more once the first has joined: `initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
    /// The most members: `max.size`.
    pub members_max: usize,
    /// The number of standbys of each task with state: `num.standby.replicas`.
    pub standby_replicas: usize,
}
