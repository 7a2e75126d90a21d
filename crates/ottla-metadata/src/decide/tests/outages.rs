//! Stories of real clusters: nodes that end together, one after the other, or for good.

use ottla_base::BrokerId;

use super::cluster::{elect, reassign};
use super::replicas::set;
use crate::testing::{Cluster, brokers, name, roles};
use crate::{
    ConfigResource, ElectionReason, LeaderRecoveryState, ReplicaCondition, ReportReplicas, ShutDownBroker,
    UnregisterBroker,
};

const MIN_ISR_1: [(&str, &str); 1] = [("min.insync.replicas", "1")];

/// Asserts that `broker_id` leads the topic `t` with everything that was acknowledged.
fn assert_leads(cluster: &Cluster, broker_id: i32) {
    let partition = cluster.partition("t");
    assert_eq!(partition.leader, Some(BrokerId(broker_id)), "{partition:?}");
    assert_eq!(partition.recovery_state, LeaderRecoveryState::Recovered);
}

/// Has `broker_id` report its replica of the topic `t`, which has lost its leader while the broker was running.
fn report(cluster: &mut Cluster, broker_id: i32, end: i64) {
    let replicas = vec![cluster.report("t", 0, end, ReplicaCondition::Sound)];
    let report =
        ReportReplicas { broker_id: BrokerId(broker_id), broker_epoch: cluster.broker_epoch(broker_id), replicas };
    cluster.submit(&report).expect("it is registered");
}

/// After a power cut the metadata still says that all brokers run. Two of them come back, and the session of the third ends, in any order.
#[test]
fn power_cut_after_which_one_of_three_nodes_never_returns() {
    for condition in [ReplicaCondition::Sound, ReplicaCondition::Suspect] {
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            for lost in 0..3 {
                let mut cluster = Cluster::of(3);
                cluster.create_on("t", &[0, 1, 2], &[]);
                for broker_id in order {
                    if broker_id == lost {
                        cluster.fence(lost);
                        continue;
                    }
                    cluster.submit(&cluster.registration(broker_id, 2, false)).expect("restarted");
                    let report = cluster.report("t", 0, 10 + i64::from(broker_id), condition);
                    cluster.unfence_with(broker_id, vec![report]);
                }
                if cluster.partition("t").leader.is_none() {
                    assert_eq!(condition, ReplicaCondition::Suspect, "sound replicas do not wait");
                    elect(&mut cluster, ElectionReason::Overdue, "t").expect_err("the third may hold more");
                    elect(&mut cluster, ElectionReason::Unclean, "t").expect("an operator ends the wait");
                    continue;
                }
                let leader = cluster.partition("t").leader.expect("two of three are there");
                assert_ne!(leader, BrokerId(lost));
                assert_leads(&cluster, leader.0);
            }
        }
    }
}

#[test]
fn rolling_restart_leaves_no_moment_without_a_leader() {
    let mut cluster = Cluster::of(3);
    cluster.create_on("t", &[0, 1, 2], &[]);
    for broker_id in 0..3 {
        let others = |cluster: &Cluster| {
            let leader = cluster.partition("t").leader.expect("somebody leads");
            assert_ne!(leader, BrokerId(broker_id));
            assert_leads(cluster, leader.0);
        };
        let stop = ShutDownBroker { broker_id: BrokerId(broker_id), broker_epoch: cluster.broker_epoch(broker_id) };
        assert_eq!(cluster.submit(&stop), Ok(0));
        others(&cluster);
        cluster.fence(broker_id);
        others(&cluster);
        assert_eq!(cluster.partition("t").isr.len(), 2, "producers go on");
        cluster.start(broker_id, 2, true);
        others(&cluster);
        cluster.alter(&cluster.isr_change("t", &[0, 1, 2])).expect("it has caught up");
    }
    assert_eq!(roles(cluster.partition("t")), (Some(0), vec![0, 1, 2], vec![]));
}

/// The leader applies both changes in the order of the metadata. So followers that leave after the raise have everything, and those that
/// left before it may not.
#[test]
fn min_isr_is_raised_while_the_leader_shrinks_its_isr() {
    for (is_raised_first, eligible) in [(true, vec![1, 2]), (false, vec![])] {
        let mut cluster = Cluster::of(3);
        cluster.create_on("t", &[0, 1, 2], &MIN_ISR_1);
        let shrink = cluster.isr_change("t", &[0]);
        let raise = |cluster: &mut Cluster| {
            set(cluster, ConfigResource::Topic(name("t")), "min.insync.replicas", Some("2")).expect("it exists");
        };
        if is_raised_first {
            raise(&mut cluster);
        }
        cluster.alter(&shrink).expect("the partition is as the leader knows it");
        if !is_raised_first {
            raise(&mut cluster);
        }
        assert_eq!(roles(cluster.partition("t")), (Some(0), vec![0], eligible.clone()));
        cluster.fence(0);
        assert_eq!(cluster.partition("t").leader, eligible.first().copied().map(BrokerId));
    }
}

#[test]
fn reassignment_to_a_dead_broker_does_no_harm_and_can_be_cancelled() {
    let mut cluster = Cluster::of(4);
    cluster.create_on("t", &[0, 1], &[]);
    cluster.fence(2);
    reassign(&mut cluster, "t", Some(&[2, 3])).expect("both are registered");
    cluster.alter(&cluster.isr_change("t", &[0, 1, 3])).expect("broker 3 has caught up");
    assert_eq!(cluster.partition("t").replicas.len(), 4, "broker 2 is not there");
    cluster.fence(0);
    assert!(cluster.partition("t").leader.is_some(), "others have everything");
    reassign(&mut cluster, "t", None).expect("there is one");
    assert_eq!(cluster.partition("t").replicas, brokers(&[0, 1]));
    assert_leads(&cluster, 1);
}

#[test]
fn replicas_of_a_dead_broker_move_to_another_one() {
    let mut cluster = Cluster::of(4);
    cluster.create_on("t", &[0, 1, 2], &[]);
    cluster.fence(0);
    assert_eq!(cluster.submit(&UnregisterBroker { broker_id: BrokerId(0) }), Ok(0));
    reassign(&mut cluster, "t", Some(&[3, 1, 2])).expect("all are registered");
    assert_leads(&cluster, 1);
    cluster.alter(&cluster.isr_change("t", &[1, 2, 3])).expect("broker 3 has caught up");
    assert_eq!(cluster.partition("t").replicas, brokers(&[3, 1, 2]));
    assert_eq!(roles(cluster.partition("t")), (Some(1), vec![3, 1, 2], vec![]));
}

/// New replicas are empty. Nothing is gained by one that leads.
#[test]
fn unclean_election_during_a_reassignment_takes_an_old_replica() {
    let mut cluster = Cluster::of(4);
    cluster.create_on("t", &[0, 1], &MIN_ISR_1);
    cluster.alter(&cluster.isr_change("t", &[0])).expect("broker 1 is behind");
    cluster.fence(0);
    reassign(&mut cluster, "t", Some(&[2, 3])).expect("they are registered");
    assert_eq!(cluster.partition("t").leader, None, "only broker 0 has everything");
    report(&mut cluster, 1, 7);
    elect(&mut cluster, ElectionReason::Unclean, "t").expect("an operator wants it");
    assert_eq!(roles(cluster.partition("t")), (Some(1), vec![1], vec![]));
    cluster.alter(&cluster.isr_change("t", &[1])).expect("it has recovered");
    cluster.alter(&cluster.isr_change("t", &[1, 2, 3])).expect("the new ones have caught up");
    assert_eq!(cluster.partition("t").replicas, brokers(&[2, 3]));
    assert_eq!(roles(cluster.partition("t")), (Some(2), vec![2, 3], vec![]));
}
