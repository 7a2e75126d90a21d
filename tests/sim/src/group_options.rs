//! [`GroupsPlan`]: the groups of a simulated world, as the seed chooses them.

use std::time::Duration;

use ottla_base::{Entropy, SeededEntropy};

use crate::client::group::ThreadId;
use crate::client::group::messages::{PROTOCOLS, Versions};
use crate::group_ledger::REPLACEMENT_MAX;
use crate::nemesis::Fault;
use crate::options::Options;

/// The minimum of `offsets.retention.minutes`.
const RETENTION_MIN: Duration = Duration::from_secs(60);

/// More than the total by which a fault may shift a world's wall clock.
const CLOCK_JUMPS: Duration = Duration::from_secs(4 * 3600);

/// The requests that can pass between a member's heartbeat and its next join: that heartbeat, a commit, a fetch and another heartbeat.
const REQUESTS_BEFORE_REJOIN: u32 = 4;

/// The id of the streams group.
pub(crate) const APPLICATION: &str = "application";

/// `group.streams.heartbeat.interval.ms`.
pub(crate) const STREAMS_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// The time after a stream thread's heartbeat in which no coordinator may give its tasks to another.
pub(crate) const STREAMS_LEASE: Duration = Duration::from_secs(4);

/// The groups of a world, and the clients that commit without being members.
#[derive(Clone, Debug)]
pub struct GroupsPlan {
    /// Groups with members.
    pub groups: Vec<GroupPlan>,
    /// The streams group, in a world that has one.
    pub(crate) application: Option<ApplicationPlan>,
    /// Clients that commit for a group of their own without members, each with the retention that it requests, if any.
    pub committers: Vec<Option<Duration>>,
    /// True if a client deletes topics that have committed offsets.
    pub deletes_topics: bool,
    /// `offsets.retention.minutes`.
    pub retention: Duration,
    /// `offsets.retention.check.interval.ms`.
    pub check_interval: Duration,
    /// The minimum time for which an offset is retained, whatever the clocks do.
    pub retention_min: Duration,
}

/// A group with members.
#[derive(Clone, Debug)]
pub struct GroupPlan {
    /// The group id.
    pub name: String,
    /// The members; at least two.
    pub members: Vec<MemberPlan>,
}

/// A member of a group.
#[derive(Clone, Debug)]
pub struct MemberPlan {
    /// The group instance id of a static member.
    pub instance_id: Option<String>,
    /// The session timeout.
    pub session_timeout: Duration,
    /// The rebalance timeout.
    pub rebalance_timeout: Duration,
    /// The heartbeat interval.
    pub heartbeat_interval: Duration,
    /// Indexes of the supported assignment protocols, with the preferred one first.
    pub protocols: Vec<usize>,
    /// The versions of its requests.
    pub versions: Versions,
}

/// A Kafka Streams application with the streams protocol.
#[derive(Clone, Debug)]
pub(crate) struct ApplicationPlan {
    /// The threads of two or three processes.
    pub(crate) threads: Vec<ThreadPlan>,
    /// The session timeout, which is also the rebalance timeout.
    pub(crate) timeout: Duration,
}

/// A member of a streams group.
#[derive(Clone, Debug)]
pub(crate) struct ThreadPlan {
    pub(crate) id: ThreadId,
    pub(crate) is_static: bool,
}

impl MemberPlan {
    /// The maximum time in which a group of such members recovers from the loss of one.
    pub(crate) fn takeover(&self) -> Duration {
        self.session_timeout + self.rebalance_timeout
    }

    /// Raises the timeouts to what a working member can meet in the world of `options`. With shorter ones the coordinator must evict it,
    /// and its return starts a rebalance that evicts the next member, so the group may never settle.
    pub(crate) fn fit_timeouts(&mut self, options: &Options) {
        let round_trip = Duration::from_millis(2 * options.network.latency_ms_max);
        // A response waits for the sync that is under way and for the next, and for the round trips to the client and to the followers.
        let request = 2 * (options.node.sync_time + round_trip);
        let timeout_min = self.heartbeat_interval + REQUESTS_BEFORE_REJOIN * request;
        self.session_timeout = self.session_timeout.max(timeout_min);
        self.rebalance_timeout = self.rebalance_timeout.max(timeout_min);
    }
}

impl GroupsPlan {
    /// The maximum time in which a group recovers from the loss of members.
    pub(crate) fn takeover(&self) -> Duration {
        self.groups.iter().flat_map(|group| &group.members).map(MemberPlan::takeover).max().unwrap_or_default()
    }

    /// True if offsets expire during the run.
    pub(crate) fn has_short_retention(&self) -> bool {
        self.retention == RETENTION_MIN
    }
}

impl Options {
    /// Draws a world of groups with `nodes` nodes from `entropy`: few records, and many members. Half of the seeds have a streams group.
    pub fn draw_with_groups(seed: u64, entropy: &SeededEntropy, nodes: u8) -> Options {
        let mut options = Options::draw(entropy, nodes);
        options.producers.truncate(1);
        for producer in &mut options.producers {
            producer.rest_max = Duration::from_secs(3);
            producer.batch_records_max = 3;
        }
        options.consumers = 1;
        options.admins = 0;
        options.misbehaving_clients = entropy.below(2) as usize;
        let one_of = |choices: &[u64]| choices[entropy.below(choices.len() as u64) as usize];
        // With a jumping clock, the simulation could not tell which offsets must have expired.
        let has_short_retention = !options.faults.contains(&Fault::ClockJump) && !entropy.one_in(3);
        let retention = if has_short_retention { RETENTION_MIN } else { Duration::from_secs(7 * 24 * 3600) };
        let check_interval = Duration::from_millis(one_of(&[1000, 5000]));
        options.node.settings.extend([
            format!("offsets.retention.minutes={}", retention.as_secs() / 60),
            format!("offsets.retention.check.interval.ms={}", check_interval.as_millis()),
            format!("offsets.topic.num.partitions={}", one_of(&[1, 2, 3])),
            "offsets.topic.replication.factor=1".to_owned(),
            format!("offsets.load.buffer.size={}", one_of(&[1, 1000, 5_242_880])),
            format!("group.initial.rebalance.delay.ms={}", one_of(&[0, 100, 1000])),
            // Coordinators then load logs that are compacted, or being compacted.
            "log.cleaner.backoff.ms=3000".to_owned(),
            "log.cleaner.max.compaction.lag.ms=4000".to_owned(),
            "log.cleaner.delete.retention.ms=20000".to_owned(),
            "group.min.session.timeout.ms=1000".to_owned(),
        ]);
        let groups = (0..1 + entropy.below(2)).map(|number| draw_group(entropy, number));
        let own_retention = |_| entropy.one_in(2).then(|| Duration::from_secs(3 + entropy.below(10)));
        options.groups = Some(GroupsPlan {
            groups: groups.collect(),
            application: (seed % 4 >= 2).then(|| draw_application(entropy, nodes, &mut options.node.settings)),
            committers: (0..1 + entropy.below(2)).map(own_retention).collect(),
            deletes_topics: entropy.one_in(2),
            retention,
            check_interval,
            retention_min: if has_short_retention { retention } else { retention - CLOCK_JUMPS },
        });
        // With a jumping clock, a retention of seconds promises nothing.
        if options.faults.contains(&Fault::ClockJump)
            && let Some(groups) = &mut options.groups
        {
            groups.committers.iter_mut().for_each(|retention| *retention = None);
        }
        options
    }
}

fn draw_application(entropy: &SeededEntropy, nodes: u8, settings: &mut Vec<String>) -> ApplicationPlan {
    // A coordinator that has been replaced still answers heartbeats for a moment.
    let timeout = if nodes > 1 { STREAMS_LEASE + REPLACEMENT_MAX } else { STREAMS_LEASE };
    settings.extend([
        format!("group.streams.session.timeout.ms={}", timeout.as_millis()),
        format!("group.streams.heartbeat.interval.ms={}", STREAMS_HEARTBEAT_INTERVAL.as_millis()),
        format!("group.streams.initial.rebalance.delay.ms={}", 1000 * entropy.below(2)),
        format!("group.streams.assignment.interval.ms={}", 1000 * entropy.below(2)),
        "group.streams.num.standby.replicas=1".to_owned(),
        "group.streams.min.session.timeout.ms=1000".to_owned(),
        "group.streams.min.heartbeat.interval.ms=100".to_owned(),
    ]);

    let of_process = |process| (0..=entropy.below(2) as usize).map(move |number| ThreadId { process, number });
    let ids = (0..2 + entropy.below(2) as usize).flat_map(of_process);
    ApplicationPlan { threads: ids.map(|id| ThreadPlan { id, is_static: entropy.one_in(3) }).collect(), timeout }
}

fn draw_group(entropy: &SeededEntropy, number: u64) -> GroupPlan {
    let name = format!("service-{number}");
    // All members support the same protocols. After a restart, the coordinator knows only the chosen protocol of each member, so that new
    // members must support that one (as in Kafka).
    let spoken = 1 + entropy.below(PROTOCOLS.len() as u64) as usize;
    let members = (0..2 + entropy.below(3)).map(|member| {
        let one_of = |choices: &[u64]| choices[entropy.below(choices.len() as u64) as usize];
        let versions = Versions::ALL[entropy.below(Versions::ALL.len() as u64) as usize];
        let is_static = versions.know_static_members() && entropy.one_in(3);
        let preferred = entropy.below(spoken as u64) as usize;
        MemberPlan {
            instance_id: is_static.then(|| format!("{name}-static-{member}")),
            session_timeout: Duration::from_millis(one_of(&[2000, 4000, 6000])),
            rebalance_timeout: Duration::from_millis(one_of(&[1500, 4000, 8000])),
            heartbeat_interval: Duration::from_millis(one_of(&[300, 600, 1000])),
            protocols: (0..spoken).map(|place| (preferred + place) % spoken).collect(),
            versions,
        }
    });
    GroupPlan { members: members.collect(), name }
}
