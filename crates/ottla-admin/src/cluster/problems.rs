//! [`Problem`], and the plain functions that find problems.

use std::collections::{BTreeMap, BTreeSet};

use super::{Broker, BrokerHealth, ClockSkew, DiskUsage};
use crate::quorum::{Controller, Quorum};
use crate::reassignments::Reassignment;
use crate::topics::Topic;
use crate::{Error, TopicPartition};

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
    /// Partitions have no leader.
    OfflinePartitions {
        /// The partitions, sorted.
        partitions: Vec<TopicPartition>,
        /// The reachable brokers that host their replicas.
        running: Vec<i32>,
        /// The other brokers that host their replicas.
        down: Vec<i32>,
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
}

pub(super) fn of_quorum(quorum: &Quorum) -> Vec<Problem> {
    let is_unreachable = |voter: &&Controller| voter.since_last_seen_ms.is_none_or(|ms| ms > VOTER_TIMEOUT_MS);
    quorum.voters().filter(is_unreachable).map(|voter| Problem::UnreachableVoter(voter.id)).collect()
}

pub(super) fn of_brokers(brokers: &[BrokerHealth]) -> Vec<Problem> {
    let down = brokers.iter().filter(|it| !it.is_reachable).map(|it| it.broker.clone());
    let (fenced, unreachable): (Vec<_>, Vec<_>) = down.partition(|broker| broker.fenced);
    fenced
        .into_iter()
        .map(Problem::FencedBroker)
        .chain(unreachable.into_iter().map(Problem::UnreachableBroker))
        .collect()
}

pub(super) fn of_partitions(
    topics: &[Topic],
    reassignments: &[Reassignment],
    brokers: &[BrokerHealth],
) -> Vec<Problem> {
    let adding: BTreeMap<_, _> = reassignments.iter().map(|it| (&it.partition, &it.adding)).collect();
    let (mut offline, mut hosts) = (Vec::new(), BTreeSet::<i32>::new());
    let (mut under_replicated, mut out_of_sync) = (Vec::new(), BTreeSet::<i32>::new());
    for topic in topics {
        for state in &topic.partitions {
            let partition = TopicPartition::new(&topic.name, state.partition);
            let is_adding = |id: &i32| adding.get(&partition).is_some_and(|adding| adding.contains(id));
            let missing = Vec::from_iter(
                state.replicas.iter().filter(|id| !state.in_sync_replicas.contains(id) && !is_adding(id)),
            );
            if state.leader.is_none() {
                offline.push(partition);
                hosts.extend(&state.replicas);
            } else if !missing.is_empty() {
                under_replicated.push(partition);
                out_of_sync.extend(missing);
            }
        }
    }
    let mut problems = Vec::new();
    if !offline.is_empty() {
        let is_running = |id: &i32| brokers.iter().any(|it| it.broker.id == *id && it.is_reachable);
        let (running, down) = hosts.into_iter().partition(is_running);
        problems.push(Problem::OfflinePartitions { partitions: offline, running, down });
    }
    if !under_replicated.is_empty() {
        let brokers = out_of_sync.into_iter().collect();
        problems.push(Problem::UnderReplicatedPartitions { partitions: under_replicated, brokers });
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
    ClockSkew::find(&clocks).map(Problem::ClockSkew).into_iter().chain(warnings).collect()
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
        BrokerHealth { broker, clock: None, is_reachable: true, config_warnings: Vec::new() }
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
        assert!(of_partitions(&topic(&[&[3, 1], &[1]]), &[adding], &[broker(1), broker(3)]).is_empty());
    }

    #[test]
    fn partition_problems_name_the_brokers_at_fault() {
        let brokers = [broker(1), BrokerHealth { is_reachable: false, ..broker(3) }];
        let found = of_partitions(&topic(&[&[], &[1], &[1, 3]]), &[], &brokers);
        let [
            Problem::OfflinePartitions { partitions: offline, running, down },
            Problem::UnderReplicatedPartitions { partitions, brokers },
        ] = &found[..]
        else {
            panic!("{found:?}")
        };
        assert_eq!([offline, partitions], [&[TopicPartition::new("t", 0)], &[TopicPartition::new("t", 1)]]);
        assert_eq!([running, down, brokers], [&[1], &[3], &[3]]);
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
