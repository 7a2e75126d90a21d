//! [`Plan`]: the two clusters of a mirror and the course of their run, as the seed chooses them.

use std::time::Duration;

use ottla_base::SeededEntropy;
use ottla_metadata::{CopyFailure, Ending};

use crate::climate::Climate;
use crate::journal::PartitionId;
use crate::nemesis::Fault;
use crate::node::PORT;
use crate::options::{Options, Promise, TopicPlan, one_of};

/// The name of the mirror, and of its source.
pub(super) const MIRROR: &str = "old";

/// A group that has read records of [`FRAGILE`] which the copy lacks. Its offset must never be copied.
pub(super) const MISLED_GROUP: &str = "misled";

/// Its log does not start at 0, and DeleteRecords moves the start on.
pub(super) const PRUNED: PartitionId = PartitionId { topic: 0, partition: 0 };
/// It is added to the same topic while the mirror runs.
pub(super) const ADDED: PartitionId = PartitionId { topic: 0, partition: 1 };
pub(super) const COMPACTED: PartitionId = PartitionId { topic: 1, partition: 0 };
/// Its topic is created while the mirror runs.
pub(super) const LATE: PartitionId = PartitionId { topic: 2, partition: 0 };
/// It exists only for an [`Incident`].
pub(super) const FRAGILE: PartitionId = PartitionId { topic: 3, partition: 0 };
/// The partition of the queue.
pub(super) const JOBS: PartitionId = PartitionId { topic: 4, partition: 0 };
/// It has tombstones. They have no numbers, so only `tombstones.rs` reads it.
pub(super) const TABLE: PartitionId = PartitionId { topic: 5, partition: 0 };

/// The partitions that have records before the mirror exists, and that all producers write.
pub(super) const FIRST: [PartitionId; 2] = [PRUNED, COMPACTED];
/// The partitions whose copy must never fail.
pub(super) const SOUND: [PartitionId; 4] = [PRUNED, ADDED, COMPACTED, LATE];

/// The choices of a seed.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) course: Course,
    pub(super) incident: Option<Incident>,
    /// The mirror's `--keep`.
    pub(super) keep_ms: Option<u64>,
    pub(super) source: Options,
    pub(super) destination: Options,
}

/// The way in which the mirror ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Course {
    /// The source's clients stop, and the mirror is promoted.
    Promote,
    /// It is failed over while they go on.
    Failover,
    /// It is failed over after the source has ended for good.
    FailoverWithoutSource,
    /// It is failed over within seconds of its creation, when some copies may not have begun.
    EarlyFailover,
}

/// An event in the source after which the copy of [`FRAGILE`] cannot go on where it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Incident {
    /// Records are deleted while the mirror is paused. The copy fails with `--keep`, and skips them without.
    Overtaken,
    /// An unclean election loses records that were copied.
    Truncated,
    /// The topic is deleted and created again.
    Recreated,
}

impl Plan {
    /// Consecutive seeds take turns in their course, incident and sizes. The periods share no factor with each other or
    /// with that of the [`Climate`], so all combinations occur.
    pub(super) fn draw(seed: u64, entropy: &SeededEntropy, nodes: u8) -> Plan {
        use Course::{EarlyFailover, Failover, FailoverWithoutSource, Promote};
        let courses = [Promote, Failover, FailoverWithoutSource, EarlyFailover, Promote, EarlyFailover, Promote];
        let course = courses[(seed % 7) as usize];
        let (source_nodes, destination_nodes) = match seed % 11 {
            2 | 5 | 8 => (1, nodes),
            4 | 9 => (nodes, 1),
            _ => (nodes, nodes),
        };
        let incident = match seed % 9 {
            _ if course == EarlyFailover => None,
            0 | 4 => Some(Incident::Overtaken),
            1 | 6 if source_nodes >= 3 => Some(Incident::Truncated),
            2 => Some(Incident::Recreated),
            _ => None,
        };
        let keep_ms = (seed % 9 == 4).then_some(86_400_000);
        let climate = Climate::draw(seed, entropy);
        let mut source = draw_cluster(entropy, source_nodes, climate);
        let mut destination = draw_cluster(entropy, destination_nodes, climate);
        // A careless request of the mirror would then create a topic.
        source.node.settings.push("auto.create.topics.enable=true".to_owned());
        if incident == Some(Incident::Truncated) {
            // The lost machine may be the only one that is in sync.
            source.faults.retain(|fault| *fault != Fault::LoseMachine);
        }
        let servers = Vec::from_iter((1..=source_nodes).map(|number| format!("10.0.0.{number}:{PORT}")));
        destination.node.settings.push(format!("mirror.source.{MIRROR}.bootstrap.servers={}", servers.join(",")));
        Plan { course, incident, keep_ms, source, destination }
    }

    /// The way in which the topic of `partition` must end.
    pub(super) fn ending(&self, partition: PartitionId) -> Ending {
        let is_whole = partition != FRAGILE || !self.has_lasting_failure();
        if self.course == Course::Promote && is_whole { Ending::Promote } else { Ending::Failover }
    }

    /// True if the source's [`FRAGILE`] has other records than its copy.
    pub(super) fn has_lasting_failure(&self) -> bool {
        matches!(self.incident, Some(Incident::Truncated | Incident::Recreated))
    }
}

impl Incident {
    pub(super) fn explains(self, failure: CopyFailure) -> bool {
        match self {
            Incident::Overtaken => matches!(failure, CopyFailure::Overtaken { .. }),
            Incident::Truncated => matches!(failure, CopyFailure::Truncated { .. }),
            Incident::Recreated => failure == CopyFailure::Recreated,
        }
    }
}

fn draw_cluster(entropy: &SeededEntropy, nodes: u8, climate: Climate) -> Options {
    let mut options = Options::draw(entropy, nodes);
    let replicas = nodes.min(3);
    options.node.settings.extend([
        "transaction.state.log.num.partitions=1".to_owned(),
        format!("transaction.state.log.replication.factor={replicas}"),
        format!("transaction.state.log.min.isr={}", replicas.min(2)),
        "offsets.topic.num.partitions=1".to_owned(),
        format!("offsets.topic.replication.factor={replicas}"),
        "share.coordinator.state.topic.num.partitions=1".to_owned(),
        format!("share.coordinator.state.topic.replication.factor={replicas}"),
        format!("share.coordinator.state.topic.min.isr={}", replicas.min(2)),
        "group.share.delivery.count.limit=10".to_owned(),
        "group.share.min.record.lock.duration.ms=5000".to_owned(),
        "group.share.record.lock.duration.ms=5000".to_owned(),
        "log.cleaner.backoff.ms=2000".to_owned(),
    ]);
    // On slower workers, hardly a promotion would fit between two faults.
    options.node.worker_delay_max = options.node.worker_delay_max.min(Duration::from_millis(10));
    options.topics = topics(nodes);
    options.producers.clear();
    (options.consumers, options.admins, options.misbehaving_clients) = (0, 0, 0);
    options.fault_duration = Duration::from_secs(6);
    options.fault_pause_max = Duration::from_millis(one_of(entropy, &[1000, 2000, 3500]));
    climate.apply(&mut options);
    options
}

fn topics(nodes: u8) -> Vec<TopicPlan> {
    let topic = |name: &str, partitions, promise, configs: &[(&'static str, &str)]| TopicPlan {
        name: name.to_owned(),
        partitions,
        promise,
        is_replicated: nodes > 1,
        configs: configs.iter().map(|(name, value)| (*name, (*value).to_owned())).collect(),
    };
    let compacted = [("cleanup.policy", "compact"), ("segment.ms", "2500"), ("min.cleanable.dirty.ratio", "0.1")];
    vec![
        topic("pruned", 2, Promise::Trimmed, &[]),
        topic("compacted", 1, Promise::Compacted, &compacted),
        topic("late", 1, Promise::Durable, &[("message.timestamp.type", "LogAppendTime")]),
        topic("fragile", 1, Promise::Trimmed, &[]),
        topic("jobs", 1, Promise::Durable, &[]),
        topic("table", 1, Promise::Compacted, &compacted),
    ]
}
