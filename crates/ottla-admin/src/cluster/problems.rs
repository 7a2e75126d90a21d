//! [`Problem`], and the plain functions that find problems.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::CollectMap as _;
use ottla_net::transport::LookupProblem;
use ottla_protocol::findings::CorruptReplica;
use ottla_protocol::losses::LostRecords;

use super::{Broker, BrokerHealth, ClockJump, ClockSkew, DiskUsage};
use crate::quorum::{Controller, Quorum};
use crate::reassignments::Reassignment;
use crate::topics::Topic;
use crate::{ByPartition, Error, TopicPartition};

/// The time without a response after which a voter counts as unreachable.
const VOTER_TIMEOUT_MS: i64 = 3000;

/// A reason why a cluster is not healthy.
#[derive(Debug)]
pub enum Problem {
    /// The quorum has no leader, so metadata cannot change. Holds the error of DescribeQuorum.
    NoActiveController(Error),
    /// The voter with this id does not respond to the active controller.
    UnreachableVoter(i32),
    /// The broker is registered, but fenced.
    FencedBroker(Broker),
    /// The broker is not fenced, but this client cannot reach its advertised address.
    UnreachableBroker(Broker),
    /// The broker with this id is not fenced, but this client finds no address for its advertised name.
    UnresolvedBroker(i32, LookupProblem),
    /// Partitions have no leader, and wait for the same brokers.
    OfflinePartitions {
        /// The partitions, sorted.
        partitions: Vec<TopicPartition>,
        /// The reachable brokers among those that can become their leader.
        running: Vec<i32>,
        /// The other such brokers.
        down: Vec<i32>,
        /// True if no replica is known to be complete, so that the election has to compare all of them.
        needs_all: bool,
    },
    /// Partitions have no leader, because their only replica is unavailable. No election can help.
    OfflineSoleReplicas {
        /// The partitions, sorted.
        partitions: Vec<TopicPartition>,
        /// The broker of the replicas.
        broker: i32,
        /// True if it is reachable, so that it lacks their log directory.
        is_running: bool,
    },
    /// Partitions have a leader, and replicas outside the ISR. Replicas that a reassignment is adding do not count.
    UnderReplicatedPartitions {
        /// The partitions, sorted.
        partitions: Vec<TopicPartition>,
        /// The brokers of the out-of-sync replicas.
        brokers: Vec<i32>,
    },
    /// The clocks of two brokers differ by a second or more.
    ClockSkew(ClockSkew),
    /// A jump of a broker's clock delays its retention for long.
    ClockJump(ClockJump),
    /// Brokers have found the same problem in their configuration.
    Misconfiguration {
        /// The brokers.
        brokers: Vec<i32>,
        /// Their description of the problem.
        warning: String,
    },
    /// A log directory has failed.
    OfflineLogDir(DiskUsage),
    /// A log directory is out of disk space.
    FullLogDir(DiskUsage),
    /// Replicas in one log directory have corruption that has not been repaired.
    CorruptReplicas {
        /// Their broker.
        broker: i32,
        /// The replicas.
        replicas: Vec<CorruptReplica>,
        /// True if they take no appends.
        rejects_writes: bool,
    },
    /// Replicas in one log directory have lost records, and no operator has acknowledged that.
    LostRecords {
        /// Their broker.
        broker: i32,
        /// The records.
        losses: Vec<LostRecords>,
    },
    /// A log directory has records that were taken out of live partitions.
    SetAsideRecords(DiskUsage),
}

pub(super) fn of_quorum(quorum: &Quorum) -> Vec<Problem> {
    let is_unreachable = |voter: &&Controller| voter.since_last_seen_ms.is_none_or(|ms| ms > VOTER_TIMEOUT_MS);
    quorum.voters().filter(is_unreachable).map(|voter| Problem::UnreachableVoter(voter.id)).collect()
}

pub(super) fn of_brokers(brokers: &[BrokerHealth]) -> Vec<Problem> {
    let (fenced, unreachable): (Vec<_>, Vec<_>) =
        brokers.iter().filter(|it| !it.is_reachable).partition(|it| it.broker.fenced);
    let unreachable = unreachable.into_iter().map(|it| match &it.lookup_problem {
        Some(problem) => Problem::UnresolvedBroker(it.broker.id, problem.clone()),
        None => Problem::UnreachableBroker(it.broker.clone()),
    });
    fenced.into_iter().map(|it| Problem::FencedBroker(it.broker.clone())).chain(unreachable).collect()
}

/// One problem for each set of brokers that offline partitions wait for. `eligible` has their ELRs.
pub(super) fn of_offline(topics: &[Topic], eligible: &ByPartition<Vec<i32>>, brokers: &[BrokerHealth]) -> Vec<Problem> {
    let registered = |id: &i32| brokers.iter().find(|it| it.broker.id == *id);
    let is_running = |id: &i32| registered(id).is_some_and(|it| it.is_reachable);
    let mut waits = BTreeMap::<_, Vec<TopicPartition>>::new();
    for topic in topics {
        for state in topic.partitions.iter().filter(|state| state.leader.is_none()) {
            let partition = TopicPartition::new(&topic.name, state.partition);
            let complete = state.in_sync_replicas.iter().chain(eligible.get(&partition).into_iter().flatten());
            let mut candidates: BTreeSet<i32> = complete.copied().collect();
            let needs_all = candidates.is_empty();
            if needs_all {
                // The election does not wait for an unregistered broker, unless there is no other.
                let has_registered = state.replicas.iter().any(|id| registered(id).is_some());
                candidates.extend(state.replicas.iter().filter(|id| !has_registered || registered(id).is_some()));
            }
            let is_sole = state.replicas.len() == 1 && !(needs_all && is_running(&state.replicas[0]));
            let sole_replica = is_sole.then(|| state.replicas[0]);
            waits.entry((candidates, needs_all, sole_replica)).or_default().push(partition);
        }
    }
    let problems = waits.into_iter().map(|((candidates, needs_all, sole_replica), partitions)| {
        if let Some(broker) = sole_replica {
            return Problem::OfflineSoleReplicas { partitions, broker, is_running: is_running(&broker) };
        }
        let (running, down) = candidates.into_iter().partition(is_running);
        Problem::OfflinePartitions { partitions, running, down, needs_all }
    });
    problems.collect()
}

pub(super) fn of_under_replicated(topics: &[Topic], reassignments: &[Reassignment]) -> Option<Problem> {
    let adding = reassignments.iter().map(|it| (&it.partition, &it.adding)).collect_map();
    let mut partitions = Vec::new();
    let mut out_of_sync = BTreeSet::<i32>::new();
    for topic in topics {
        for state in topic.partitions.iter().filter(|state| state.leader.is_some()) {
            let partition = TopicPartition::new(&topic.name, state.partition);
            let is_adding = |id: &i32| adding.get(&partition).is_some_and(|adding| adding.contains(id));
            let missing = Vec::from_iter(
                state.replicas.iter().filter(|id| !state.in_sync_replicas.contains(id) && !is_adding(id)),
            );
            if !missing.is_empty() {
                partitions.push(partition);
                out_of_sync.extend(missing);
            }
        }
    }
    let brokers = out_of_sync.into_iter().collect();
    (!partitions.is_empty()).then_some(Problem::UnderReplicatedPartitions { partitions, brokers })
}

/// A stray directory without a reason is no problem: a reassigned replica is one until it is verified.
pub(super) fn of_findings(disk: &DiskUsage) -> Vec<Problem> {
    let mut problems = Vec::new();
    if !disk.findings.losses.is_empty() {
        problems.push(Problem::LostRecords { broker: disk.broker, losses: disk.findings.losses.clone() });
    }
    for rejects_writes in [true, false] {
        let replicas = disk.findings.corrupt_replicas.iter().filter(|it| it.rejects_writes == rejects_writes);
        let replicas = Vec::from_iter(replicas.cloned());
        if !replicas.is_empty() {
            problems.push(Problem::CorruptReplicas { broker: disk.broker, replicas, rejects_writes });
        }
    }
    if disk.findings.strays.iter().any(|stray| stray.reason.is_some()) {
        problems.push(Problem::SetAsideRecords(disk.clone()));
    }
    problems
}

/// Problems with the clocks and the configuration of brokers.
pub(super) fn of_hosts(brokers: &[BrokerHealth]) -> Vec<Problem> {
    let clocks = Vec::from_iter(brokers.iter().filter_map(|it| Some((it.broker.id, it.clock?))));
    let mut warnings = BTreeMap::<String, Vec<i32>>::new();
    for BrokerHealth { broker, config_warnings, .. } in brokers {
        config_warnings.iter().for_each(|warning| warnings.entry(warning.clone()).or_default().push(broker.id));
    }
    let warnings = warnings.into_iter().map(|(warning, brokers)| Problem::Misconfiguration { brokers, warning });
    let jumps = brokers.iter().filter_map(|it| it.clock_jump).filter(ClockJump::is_problem).map(Problem::ClockJump);
    ClockSkew::find(&clocks).map(Problem::ClockSkew).into_iter().chain(jumps).chain(warnings).collect()
}

pub(super) fn of_disk(disk: &DiskUsage) -> Option<Problem> {
    match disk {
        DiskUsage { offline: true, .. } => Some(Problem::OfflineLogDir(disk.clone())),
        DiskUsage { full: true, .. } => Some(Problem::FullLogDir(disk.clone())),
        DiskUsage { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::ClockOffset;
    use crate::topics::Partition;

    fn broker(id: i32) -> BrokerHealth {
        let broker = Broker { id, host: format!("b{id}"), port: 9092, rack: None, fenced: false };
        BrokerHealth { is_reachable: true, ..BrokerHealth::new(broker) }
    }

    /// The topic `t`, with partitions on brokers 1 and 3 that have these ISRs.
    fn topic(isrs: &[&[i32]]) -> [Topic; 1] {
        let partitions = (0..).zip(isrs).map(|(partition, isr)| Partition {
            partition,
            leader: isr.first().copied(),
            leader_epoch: 0,
            replicas: vec![1, 3],
            in_sync_replicas: isr.to_vec(),
        });
        [Topic {
            name: "t".to_owned(),
            id: ottla_base::Uuid([0; 16]),
            is_internal: false,
            partitions: partitions.collect(),
        }]
    }

    #[test]
    fn a_replica_that_a_reassignment_is_adding_is_no_problem() {
        let partition = TopicPartition::new("t", 1);
        let adding = Reassignment { partition, replicas: vec![1, 3], adding: vec![3], removing: Vec::new() };
        assert!(of_under_replicated(&topic(&[&[3, 1], &[1]]), &[adding]).is_none());
    }

    #[test]
    fn partition_problems_name_the_brokers_at_fault() {
        let brokers = [broker(1), BrokerHealth { is_reachable: false, ..broker(3) }];
        let topics = topic(&[&[], &[1], &[1, 3]]);
        let mut found = of_offline(&topics, &ByPartition::new(), &brokers);
        found.extend(of_under_replicated(&topics, &[]));
        let [
            Problem::OfflinePartitions { partitions: offline, running, down, needs_all: true },
            Problem::UnderReplicatedPartitions { partitions, brokers },
        ] = &found[..]
        else {
            panic!("{found:?}")
        };
        assert_eq!([offline, partitions], [&[TopicPartition::new("t", 0)], &[TopicPartition::new("t", 1)]]);
        assert_eq!([running, down, brokers], [&[1], &[3], &[3]]);
    }

    #[test]
    fn an_offline_partition_waits_for_its_eligible_replicas_or_else_for_all() {
        let brokers = [1, 3].map(|id| BrokerHealth { is_reachable: false, ..broker(id) });
        let eligible = ByPartition::from([(TopicPartition::new("t", 1), vec![3])]);
        let found = of_offline(&topic(&[&[], &[]]), &eligible, &brokers);
        let [
            Problem::OfflinePartitions { down: all, needs_all: true, .. },
            Problem::OfflinePartitions { down: eligible, needs_all: false, .. },
        ] = &found[..]
        else {
            panic!("{found:?}")
        };
        assert_eq!((all, eligible), (&vec![1, 3], &vec![3]));
    }

    #[test]
    fn a_fenced_broker_differs_from_an_unreachable_one() {
        let mut brokers = [1, 2, 3].map(|id| BrokerHealth { is_reachable: id == 1, ..broker(id) });
        brokers[2].broker.fenced = true;
        let found = of_brokers(&brokers);
        assert!(
            matches!(
                found[..],
                [Problem::FencedBroker(Broker { id: 3, .. }), Problem::UnreachableBroker(Broker { id: 2, .. })]
            ),
            "{found:?}"
        );
    }

    #[test]
    fn a_voter_that_has_not_responded_for_seconds_is_unreachable() {
        let seen = [(true, Some(400)), (true, Some(4000)), (true, None), (false, None)];
        let controllers = (1..).zip(seen).map(|(id, (voter, since_last_seen_ms))| Controller {
            id,
            voter,
            since_last_seen_ms,
            ..Controller::default()
        });
        let found = of_quorum(&Quorum { leader: 1, epoch: 1, high_watermark: 1, controllers: controllers.collect() });
        assert!(matches!(found[..], [Problem::UnreachableVoter(2), Problem::UnreachableVoter(3)]), "{found:?}");
    }

    #[test]
    fn skew_is_found_and_equal_warnings_are_merged() {
        let brokers = [(1, 0, "a"), (2, 2500, "b"), (3, 10, "a")].map(|(id, ahead_ms, warning)| BrokerHealth {
            clock: Some(ClockOffset { ahead_ms, error_ms: 0 }),
            config_warnings: vec![warning.to_owned()],
            ..broker(id)
        });
        let found = of_hosts(&brokers);
        let [Problem::ClockSkew(skew), Problem::Misconfiguration { brokers, warning }, _] = &found[..] else {
            panic!("{found:?}")
        };
        assert_eq!((skew.ahead, skew.behind, skew.skew.as_millis()), (2, 1, 2500));
        assert_eq!((warning.as_str(), brokers), ("a", &vec![1, 3]));
    }
}
