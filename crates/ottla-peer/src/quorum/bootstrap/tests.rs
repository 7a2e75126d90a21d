//! The decision of a voter without metadata, for all answers that the others can give.

use ottla_base::{Incarnation, Uuid};

use super::*;
use crate::ControllerIdentity;

/// Voters 1, 2 and 3, all of them new, after `change`.
fn step_of(own: i32, change: impl FnOnce(&mut [Result<Identity, DialError>])) -> Step {
    let voters = [1, 2, 3]
        .map(|id| ConfiguredVoter { node_id: Some(BrokerId(id)), endpoint: Endpoint::new(format!("node-{id}"), 9093) });
    let mut answers = [1, 2, 3].map(|id| {
        let directory_id = DirectoryId(Uuid([id as u8; 16]));
        let voters = [1, 2, 3].map(BrokerId).into();
        Ok(Identity {
            versions: 0..=0,
            node_id: BrokerId(id),
            incarnation: Incarnation(Uuid([id as u8; 16])),
            start_counter: 1,
            directories: vec![directory_id],
            cluster_id: None,
            position: None,
            is_new: true,
            generation: None,
            is_broker: true,
            controller: Some(ControllerIdentity { voters, ..ControllerIdentity::new(directory_id, false) }),
        })
    });
    change(&mut answers);
    next_step(BrokerId(own), voters.len(), &voters, &answers)
}

fn controller(answer: &mut Result<Identity, DialError>) -> &mut ControllerIdentity {
    answer.as_mut().expect("it answers").controller.as_mut().expect("it is a controller")
}

fn waits(own: i32, reason: &str, change: impl FnOnce(&mut [Result<Identity, DialError>])) {
    assert_eq!(step_of(own, change), Step::Wait(reason.to_owned()));
}

#[test]
fn the_voter_with_the_lowest_id_founds_once_all_are_empty() {
    let members = [1, 2, 3].map(|id| (BrokerId(id), DirectoryId(Uuid([id as u8; 16])))).into();
    assert_eq!(step_of(1, |_| ()), Step::Found(members));
    waits(2, "voter 1 has not bootstrapped the quorum yet", |_| ());
}

#[test]
fn a_voter_says_for_whom_it_waits_and_where() {
    let reason = "cannot reach voter 2 at node-2:9093 (no address of node 2 is known)";
    waits(1, reason, |answers| answers[1] = Err(DialError::NoAddress { node_id: BrokerId(2) }));
}

#[test]
fn nobody_founds_a_second_quorum() {
    waits(
        1,
        "the cluster of controller 3 has not admitted this node yet, which needs a majority of its voters; if that was a single node, \
         run `ottla cluster upgrade` there; if most voters are permanently lost, run `ottla quorum recover` on a surviving one",
        |answers| {
            controller(&mut answers[2]).is_empty = false;
            answers[1] = Err(DialError::NoAddress { node_id: BrokerId(2) });
        },
    );
}

#[test]
fn nobody_founds_a_cluster_while_a_node_has_the_data_of_one() {
    let reason = "no controller has the metadata, and a new cluster would not know the partitions on the disks of node 2 and 7: restore \
         the metadata log of a controller; to bootstrap a new cluster instead, stop those nodes and restart the controllers";
    waits(1, reason, |answers| {
        let with_data = answers[1].as_mut().expect("it answers");
        (with_data.cluster_id, with_data.is_new) = (Some(Uuid([5; 16])), false);
        controller(&mut answers[2]).callers_with_data.insert(BrokerId(7));
    });
}

#[test]
fn the_founder_draws_no_cluster_id_if_another_voter_names_one() {
    waits(1, "node 3 has a CLUSTER_ID and node 1 has none: set the same one on all nodes", |answers| {
        answers[2].as_mut().expect("it answers").cluster_id = Some(Uuid([5; 16]));
    });
}

#[test]
fn a_node_that_is_not_among_its_own_voters_says_so() {
    waits(4, "the configured voters 1, 2 and 3 do not include this node, 4: correct them, or node.id", |_| ());
}

/// Addresses such as "localhost" lead each node to itself.
#[test]
fn a_node_that_only_meets_itself_founds_nothing() {
    waits(1, "3 voters are configured, but only 1 responded at their addresses", |answers| {
        answers[1] = answers[0].clone();
        answers[2] = answers[0].clone();
    });
}

#[test]
fn voters_with_different_settings_found_nothing() {
    waits(
        1,
        "the voters of this node are 1, 2 and 3, those of node 2 are 2 and 3: configure the same voters on all nodes",
        |answers| controller(&mut answers[1]).voters = [2, 3].map(BrokerId).into(),
    );
    waits(1, "node 3 is configured as a voter but is not a controller", |answers| {
        answers[2].as_mut().expect("it answers").controller = None;
    });
}
