//! The cases of the handshake, each with the sentences that the two nodes log.

use ottla_base::{DirectoryId, Generation, Incarnation, Uuid};

use super::*;
use crate::{ControllerIdentity, KnownStart, Lineage};

fn id(byte: u8) -> Uuid {
    Uuid([byte; 16])
}

/// A controller and broker of the one cluster that there is, at its fifth start.
fn node(node_id: u8) -> HandshakeParty {
    let directory_id = DirectoryId(id(node_id));
    let controller = ControllerIdentity { is_empty: false, ..ControllerIdentity::new(directory_id, true) };
    let identity = Identity {
        versions: 0..=2,
        node_id: BrokerId(node_id.into()),
        incarnation: Incarnation(id(100 + node_id)),
        start_counter: 5,
        directories: vec![directory_id],
        cluster_id: Some(id(50)),
        position: None,
        is_new: false,
        generation: Some(Lineage { generation: Generation(id(60)), earlier: Vec::new() }),
        is_broker: true,
        controller: Some(controller),
    };
    HandshakeParty { identity, known: KnownNode::default() }
}

fn lineage(node: &mut HandshakeParty) -> &mut Lineage {
    node.identity.generation.as_mut().expect("it has one")
}

/// Lets node 1 call node 2 for the quorum, after `change`. Returns the version, or the sentences for 1 and for 2.
fn meet(change: impl FnOnce(&mut HandshakeRequest, &mut HandshakeParty)) -> Result<i16, [String; 2]> {
    let mut handshake_request =
        HandshakeRequest { purpose: Purpose::Quorum, expected: Some(BrokerId(2)), caller: node(1) };
    let mut called = node(2);
    change(&mut handshake_request, &mut called);
    check(&handshake_request, &called).map_err(|refusal| [refusal.to_caller, refusal.to_called])
}

fn known_start(start_counter: u64, run: u8, directory: u8) -> KnownNode {
    let directories = vec![DirectoryId(id(directory))];
    let last_start = Some(KnownStart { incarnation: Incarnation(id(run)), start_counter, directories });
    KnownNode { last_start, ..KnownNode::default() }
}

#[test]
fn nodes_of_one_cluster_talk_in_the_newest_version_that_both_speak() {
    assert_eq!(meet(|_, _| ()), Ok(2));
    assert_eq!(meet(|_, called| called.identity.versions = 1..=7), Ok(2));
    assert_eq!(meet(|handshake_request, _| handshake_request.caller.identity.versions = 0..=1), Ok(1));
}

#[test]
fn new_nodes_and_known_nodes_are_accepted() {
    let new = |identity: &mut Identity| (identity.cluster_id, identity.generation) = (None, None);
    assert_eq!(meet(|handshake_request, _| new(&mut handshake_request.caller.identity)), Ok(2));
    assert_eq!(meet(|_, called| new(&mut called.identity)), Ok(2));
    assert_eq!(meet(|_, called| called.known = known_start(4, 99, 1)), Ok(2), "the start after the one that is known");
    assert_eq!(meet(|_, called| called.known = known_start(5, 101, 1)), Ok(2), "the run that is known");
    assert_eq!(meet(|_, called| called.known = known_start(9, 99, 8)), Ok(2), "a disk that was emptied counts anew");
    let voter = KnownNode { voter_directory: Some(DirectoryId(id(1))), ..KnownNode::default() };
    assert_eq!(meet(|_, called| called.known = voter), Ok(2));
    assert_eq!(
        meet(|handshake_request, called| handshake_request.caller = called.clone()),
        Ok(2),
        "a node may reach itself"
    );
    let itself = meet(|handshake_request, called| {
        (handshake_request.caller, handshake_request.expected) = (called.clone(), Some(BrokerId(3)))
    });
    let [reason, _] = itself.expect_err("it takes itself for node 3");
    assert!(reason.starts_with("this node expected node 3 but reached node 2"), "{reason}");
}

/// Checks the sentence, in which each node reads "this node" for its own name.
fn check_refusal(sentence: &str, change: impl FnOnce(&mut HandshakeRequest, &mut HandshakeParty)) {
    let refusal = meet(change).expect_err("refused");
    assert_eq!(refusal, ["node 1", "node 2"].map(|reader| sentence.replace(reader, "this node")));
    // The log cuts longer ones.
    assert!(refusal.iter().all(|sentence| sentence.len() <= 300), "{refusal:?}");
}

#[test]
fn a_node_that_is_too_old_is_named() {
    check_refusal(
        "node 1 supports the inter-node protocol up to version 2, but node 2 requires at least version 3: read upgrades.md \
         before you upgrade node 1",
        |_, called| called.identity.versions = 3..=4,
    );
}

#[test]
fn a_foreign_cluster_is_refused() {
    check_refusal(
        "node 1 belongs to the cluster MjIyMjIyMjIyMjIyMjIyMg, node 2 to MzMzMzMzMzMzMzMzMzMzMw: correct controller.quorum.voters, or, \
         if the controllers lost their disks, restore them or see recovery.md; only if a node was started alone by mistake, \
         start it with new log.dirs and keep the old ones",
        |_, called| called.identity.cluster_id = Some(id(51)),
    );
}

#[test]
fn a_node_once_started_alone_under_the_same_cluster_id_is_refused() {
    check_refusal(
        "node 1 has the metadata log PDw8PDw8PDw8PDw8PDw8PA, node 2 has PT09PT09PT09PT09PT09PQ, although their cluster id is the same: \
         if the controllers lost their disks, restore them; only if a node was once started alone, \
         start it with new log.dirs and keep the old ones",
        |_, called| lineage(called).generation = Generation(id(61)),
    );
}

#[test]
fn nodes_that_are_to_found_a_cluster_need_one_cluster_id() {
    check_refusal(
        "node 1 has CLUSTER_ID=MjIyMjIyMjIyMjIyMjIyMg, node 2 has MzMzMzMzMzMzMzMzMzMzMw: set the same one on all nodes, or none",
        |handshake_request, called| {
            called.identity.cluster_id = Some(id(51));
            for identity in [&mut handshake_request.caller.identity, &mut called.identity] {
                (identity.generation, identity.is_new) = (None, true);
                identity.controller.as_mut().expect("it is one").is_empty = true;
            }
        },
    );
}

#[test]
fn a_new_node_with_another_cluster_id_is_refused() {
    check_refusal(
        "node 2 has CLUSTER_ID=MzMzMzMzMzMzMzMzMzMzMw, but node 1 belongs to the cluster MjIyMjIyMjIyMjIyMjIyMg: correct CLUSTER_ID or \
         controller.quorum.voters",
        |_, called| (called.identity.cluster_id, called.identity.is_new) = (Some(id(51)), true),
    );
}

/// Its log.dirs may have the only copies of some records.
#[test]
fn a_node_that_has_missed_a_recovery_is_let_in_to_get_the_metadata() {
    let recovered =
        Lineage { generation: Generation(id(62)), earlier: [60, 61].map(|byte| Generation(id(byte))).into() };
    for purpose in [Purpose::Introduction, Purpose::Metadata] {
        let meeting = meet(|handshake_request, called| {
            handshake_request.purpose = purpose;
            called.identity.generation = Some(recovered.clone());
        });
        assert_eq!(meeting, Ok(2));
    }
    check_refusal(
        "the quorum of node 2 was recovered without node 1, which must first replicate the recovered metadata",
        |_, called| called.identity.generation = Some(recovered.clone()),
    );
    check_refusal(
        "the quorum of node 1 was recovered without node 2, which must first replicate the recovered metadata",
        |handshake_request, _| handshake_request.caller.identity.generation = Some(recovered.clone()),
    );
}

#[test]
fn two_nodes_with_one_id_are_refused() {
    check_refusal("two nodes have node.id=2: give one of them another id", |handshake_request, _| {
        handshake_request.caller.identity.node_id = BrokerId(2);
    });
}

#[test]
fn another_node_than_the_expected_one_is_refused() {
    let refusal = meet(|handshake_request, _| handshake_request.expected = Some(BrokerId(3))).expect_err("refused");
    let sentence = "expected node 3 but reached node 2: correct controller.quorum.voters of";
    assert_eq!(refusal[0], format!("this node {sentence} this node, or the node.id at that address"));
    assert_eq!(refusal[1], format!("node 1 {sentence} node 1, or the node.id at that address"));
    assert_eq!(meet(|handshake_request, _| handshake_request.expected = None), Ok(2));
}

#[test]
fn an_old_copy_of_a_disk_is_refused_whichever_side_calls() {
    check_refusal(
        "node 1 has the start counter 5, but the cluster has seen 9: its disk is an old copy that may lack acknowledged writes; start \
         it on its newest disk or, if that is lost, with empty log.dirs, and keep this copy; if most \
         controllers are old copies, run `ottla quorum recover`",
        |_, called| called.known = known_start(9, 99, 1),
    );
    check_refusal(
        "node 2 has the start counter 5, but the cluster has seen 5: its disk is an old copy that may lack acknowledged writes; start \
         it on its newest disk or, if that is lost, with empty log.dirs, and keep this copy; if most \
         controllers are old copies, run `ottla quorum recover`",
        |handshake_request, _| handshake_request.caller.known = known_start(5, 99, 2),
    );
}

#[test]
fn a_voter_whose_folder_was_emptied_is_refused_by_the_quorum_only() {
    let emptied = KnownNode { voter_directory: Some(DirectoryId(id(9))), ..KnownNode::default() };
    check_refusal(
        "node 2 has its metadata log in the directory AgICAgICAgICAgICAgICAg, but voter 2 has it in CQkJCQkJCQkJCQkJCQkJCQ: after the loss of a \
         disk, the active controller replaces the voter once its old process is gone; if two nodes have this id, change one",
        |handshake_request, _| handshake_request.caller.known = emptied.clone(),
    );
    let submits = |handshake_request: &mut HandshakeRequest, _: &mut HandshakeParty| {
        (handshake_request.purpose, handshake_request.caller.known) = (Purpose::Submissions, emptied.clone());
    };
    assert_eq!(meet(submits), Ok(2), "its broker goes on");
    assert_eq!(meet(|_, called| called.known = emptied.clone()), Ok(2), "a voter that was away meets the new one");
}

/// It keeps its directory, but not the votes that it has given.
#[test]
fn a_voter_that_has_lost_only_its_metadata_log_is_refused_by_the_quorum() {
    let lose_log =
        |called: &mut HandshakeParty| called.identity.controller.as_mut().expect("it is one").is_empty = true;
    check_refusal(
        "node 2 has lost its metadata log, and with it the votes that it cast: run `ottla quorum remove 2` and `ottla quorum add 2`",
        |handshake_request, called| {
            lose_log(called);
            handshake_request.caller.known.voter_directory = Some(DirectoryId(id(2)));
        },
    );
    assert_eq!(meet(|_, called| lose_log(called)), Ok(2), "as an observer it gets the log");
    let is_new = |handshake_request: &mut HandshakeRequest, called: &mut HandshakeParty| {
        lose_log(called);
        called.identity.controller.as_mut().expect("it is one").had_cluster = false;
        handshake_request.caller.known.voter_directory = Some(DirectoryId(id(2)));
    };
    assert_eq!(meet(is_new), Ok(2), "the founder calls it");
}

#[test]
fn a_broker_that_is_named_as_a_voter_is_refused() {
    check_refusal(
        "node 2 is configured as a voter but is not a controller: add controller to its process.roles",
        |_, called| called.identity.controller = None,
    );
}
