//! Nodes that come with an empty disk, with a copy of a disk that is in use, or with the settings of another cluster.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, Entropy};
use ottla_controller::{QuorumDescription, QuorumRequest};
use ottla_net::timer;
use ottla_storage::disk::sim::{Fate, SimDisk};
use sim::{Climate, NodeEvent};

use super::cluster::{Cluster, PATIENCE, run, run_in, run_seeds};

const ALL: [i32; 3] = [1, 2, 3];

fn voters(quorum: &QuorumDescription) -> Vec<i32> {
    quorum.voters.iter().map(|voter| voter.node_id.0).collect()
}

async fn start_with_a_record(cluster: &mut Cluster, nodes: &[i32], replicas: &[i32]) {
    cluster.start(nodes).await;
    cluster.create_topic(replicas, 1).await;
    assert_eq!(cluster.produce(replicas[0], "kept").await, Ok(0));
}

#[test]
fn voters_that_are_emptied_one_after_the_other_regain_their_votes_and_records() {
    run_seeds(2, empty_one_after_the_other);
    run_in(Climate { round_trip: Duration::from_millis(150), ..Climate::default() }, 1, empty_one_after_the_other);
}

async fn empty_one_after_the_other(cluster: &mut Cluster) {
    start_with_a_record(cluster, &ALL, &ALL).await;
    let generation = cluster.image(1).generation_id();
    for id in ALL {
        // A host that has lost its power is silent, and one whose process has ended refuses connections.
        if cluster.world.entropy.below(2) == 0 {
            cluster.node(id).crash().await
        } else {
            cluster.node(id).stop().await
        }
        cluster.empty_disk(id);
        cluster.start(&[id]).await;
        let directory_id = cluster.image(id).controllers[&BrokerId(id)].directory_id;
        let has_vote = |quorum: &QuorumDescription| {
            voters(quorum) == ALL && quorum.voters.iter().any(|voter| voter.directory_id == directory_id)
        };
        cluster.watch_quorum(id, has_vote).await.expect("the new directory gets the vote");
        cluster.watch(id, |partition| partition.isr.len() == 3).await.expect("the replica catches up");
    }
    assert_eq!(cluster.image(1).generation_id(), generation);
    let leader = cluster.watch(1, |partition| partition.leader.is_some()).await.and_then(|it| it.leader);
    cluster.assert_converges(leader.expect("one leads").0, &["kept"]).await;
}

#[test]
fn a_voter_that_was_removed_does_not_regain_its_vote() {
    run_seeds(1, async |cluster| {
        cluster.start(&ALL).await;
        cluster.node(3).stop().await;
        cluster.change_quorum(QuorumRequest::RemoveVoter { node_id: BrokerId(3), directory_id: None }).await;
        cluster.empty_disk(3);
        cluster.start(&[3]).await;
        assert_eq!(cluster.watch_quorum(1, |quorum| voters(quorum) != [1, 2]).await, None);
        assert!(cluster.take_log().contains("run `ottla quorum add 3`"));
    });
}

#[test]
fn emptied_voters_found_no_cluster_while_a_broker_has_its_data() {
    run_seeds(1, async |cluster| {
        start_with_a_record(cluster, &[1, 2, 3, 4], &[4]).await;
        cluster.crash(&ALL).await;
        ALL.into_iter().for_each(|id| cluster.empty_disk(id));
        assert!(timer::timeout(PATIENCE / 2, cluster.start(&ALL)).await.is_err(), "they have founded a cluster");
        assert!(cluster.take_log().contains("would not know the partitions on the disks of node 4"));
    });
}

/// Starts machine 5 with the settings of node `id` and with `disk`, while that node runs. Returns the end of the start.
async fn start_twin(cluster: &mut Cluster, id: i32, disk: Arc<SimDisk>) -> Option<NodeEvent> {
    let settings = cluster.node(id).settings_mut().iter().map(|it| it.replace("//10.0.0.4", "//10.0.0.5")).collect();
    *cluster.node(5).settings_mut() = settings;
    cluster.node(5).replace_disk(disk);
    cluster.node(5).begin_start();
    cluster.next_event(5).await
}

#[test]
fn a_copy_of_the_disk_of_a_running_node_is_rejected() {
    for id in [1, 2, 3, 4] {
        run_seeds(1, async |cluster| {
            start_with_a_record(cluster, &[1, 2, 3, 4], &[id]).await;
            let disk = cluster.node(id).disk();
            let copy = SimDisk::from_image(disk.crash_point().image_of(Fate::Kept), disk.options());
            assert_eq!(cluster.produce(id, "later").await, Ok(1));
            let event = start_twin(cluster, id, copy).await;
            let Some(NodeEvent::NotStarted(error)) = event else { panic!("the copy of node {id}: {event:?}") };
            assert!(format!("{error:#}").contains("a different node.id"), "{error:#}");
            assert!(cluster.next_event(id).await.is_none(), "node {id} runs on");
            cluster.assert_converges(id, &["kept", "later"]).await;
        });
    }
}

#[test]
fn an_empty_node_does_not_replace_a_voter_that_runs() {
    for id in ALL {
        run_seeds(1, async |cluster| {
            cluster.start(&ALL).await;
            let directories =
                |quorum: &QuorumDescription| Vec::from_iter(quorum.voters.iter().map(|it| it.directory_id));
            let before = directories(&cluster.watch_quorum(1, |_| true).await.expect("there is a quorum"));
            let event = start_twin(cluster, id, SimDisk::new(cluster.world.options.disk)).await;
            assert!(event.is_none(), "the twin of node {id}: {event:?}");
            assert!(cluster.watch_quorum(1, |quorum| directories(quorum) == before).await.is_some());
        });
    }
}

#[test]
fn a_broker_joins_a_new_single_node() {
    run(async |cluster| {
        for id in [1, 4] {
            cluster.node(id).settings_mut().push("controller.quorum.voters=1@10.0.0.1:9093".to_owned());
        }
        start_with_a_record(cluster, &[1, 4], &[1, 4]).await;
        cluster.assert_converges(1, &["kept"]).await;
    });
}

#[test]
fn a_node_with_another_cluster_id_is_rejected_whether_it_is_new_or_not() {
    run_seeds(1, async |cluster| {
        cluster.start(&[1, 2, 3, 4]).await;
        cluster.node(4).stop().await;
        for id in [4, 5] {
            cluster.node(id).settings_mut().push("cluster.id=MkU3OEVBNTcwNTJENDM2Qg".to_owned());
        }
        let error = cluster.node(4).start().await.expect_err("its disk belongs to the cluster");
        assert!(error.to_string().contains("but CLUSTER_ID (cluster.id) is MkU3OEVBNTcwNTJENDM2Qg"), "{error}");
        cluster.node(5).begin_start();
        assert!(cluster.next_event(5).await.is_none(), "it has joined");
        assert!(cluster.take_log().contains("this node has CLUSTER_ID=MkU3OEVBNTcwNTJENDM2Qg, but"));
    });
}

#[test]
fn a_voter_without_a_majority_names_the_others_and_the_way_out() {
    run_seeds(1, async |cluster| {
        cluster.start(&ALL).await;
        for id in ALL {
            cluster.node(id).kill().await;
        }
        cluster.node(1).settings_mut().push("controller.quorum.voters=1@10.0.0.1:9093".to_owned());
        cluster.take_log();
        let started = timer::timeout(Duration::from_secs(5), cluster.node(1).start()).await;
        let log = cluster.take_log();
        assert!(
            started.is_err() && log.contains("no connection to voter 2") && log.contains("ottla quorum recover"),
            "{log}"
        );
    });
}
