//! Nodes that come back with less on their disk than they had, or with something else.

use std::future::poll_fn;
use std::path::Path;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use ottla_base::{BrokerId, Entropy};
use ottla_controller::QuorumRequest;
use ottla_metadata::{METADATA_FEATURE, UpdateFeatures};
use ottla_net::timer;
use ottla_storage::disk::sim::{Fate, SimDisk};
use ottla_storage::disk::{Disk, remove_tree};

use super::cluster::{Cluster, FOLDER, PATIENCE, run, run_seeds};

#[test]
fn a_replica_that_lost_its_folder_does_not_lead_though_it_is_killed_before_it_can_say_so() {
    run(async |cluster| {
        cluster.start(&[1, 2, 3, 4, 5]).await;
        cluster.create_topic(&[4, 5], 2).await;
        assert_eq!(cluster.produce(4, "kept").await, Ok(0));
        cluster.crash(&[4, 5]).await;
        cluster.watch(1, |partition| partition.leader.is_none()).await.expect("both are fenced");

        let (disk, folder) = (cluster.node(4).disk().clone(), Path::new("/data").join(FOLDER));
        remove_tree(&*disk, &folder).unwrap();
        disk.sync_dir(Path::new("/data")).unwrap();
        // This is looked at before each step of the start.
        let created_anew = poll_fn(|_| disk.entry(&folder).unwrap().map_or(Poll::Pending, |_| Poll::Ready(())));
        tokio::select! {
            biased;
            created = timer::timeout(PATIENCE, created_anew) => created.expect("the folder is created anew"),
            started = cluster.node(4).start() => panic!("the start ends without the folder: {started:?}"),
        }
        match cluster.world.entropy.one_in(2) {
            true => cluster.node(4).kill().await,
            false => cluster.node(4).crash().await,
        }
        let dropped = cluster.watch(1, |it| !it.isr.iter().chain(&it.elr).any(|id| id.0 == 4)).await;
        assert_eq!(dropped, None, "the script kills the node before the controller hears of the loss");

        cluster.start(&[4]).await;
        assert_eq!(cluster.watch(1, |partition| partition.leader.is_some()).await, None, "an empty replica leads");
        cluster.start(&[5]).await;
        cluster.assert_converges(5, &["kept"]).await;
    });
}

#[test]
fn a_copy_of_a_disk_from_an_earlier_run_neither_votes_nor_leads() {
    run(async |cluster| {
        let copy = start_and_copy_disk(cluster).await;
        cluster.node(3).stop().await;
        cluster.start(&[3]).await;
        assert!(cluster.next_event(3).await.is_none(), "the node runs on");
        assert_refused_until_emptied(cluster, copy, 3).await;
    });
}

#[test]
fn a_copy_of_a_disk_from_ten_minutes_ago_neither_votes_nor_leads() {
    run_seeds(1, async |cluster| {
        let copy = start_and_copy_disk(cluster).await;
        let event = timer::timeout(Duration::from_secs(605), cluster.node(3).next_event()).await;
        assert!(event.is_err(), "the node runs on: {event:?}");
        assert_refused_until_emptied(cluster, copy, 1).await;
    });
}

/// Starts three nodes, writes a record, and returns a snapshot of the disk of node 3.
async fn start_and_copy_disk(cluster: &mut Cluster) -> Arc<SimDisk> {
    cluster.start(&[1, 2, 3]).await;
    cluster.create_topic(&[2, 3], 1).await;
    assert_eq!(cluster.produce(2, "copied").await, Ok(0));
    let disk = cluster.node(3).disk();
    SimDisk::from_image(disk.crash_point().image_of(Fate::Kept), disk.options())
}

/// Restores `copy` on node 3 while node 2 is away: its vote would make a majority, and it would be the only replica in sync.
async fn assert_refused_until_emptied(cluster: &mut Cluster, copy: Arc<SimDisk>, starts: usize) {
    cluster.assert_converges(2, &["copied"]).await;
    assert_eq!(cluster.produce(2, "later").await, Ok(1));
    cluster.crash(&[2, 3]).await;
    cluster.node(3).replace_disk(copy);
    // Whatever supervises a node starts it again and again.
    for attempt in 1..=starts {
        cluster.node(3).begin_start();
        let event = cluster.next_event(3).await;
        assert!(event.is_none(), "start {attempt} on the old copy: {event:?}");
        assert!(cluster.take_log().contains("its disk is an old copy"));
        assert!(!cluster.image(1).brokers.get(BrokerId(2)).expect("registered").fenced, "the copy has voted");
        cluster.node(3).kill().await;
    }

    cluster.start(&[2]).await;
    cluster.empty_disk(3);
    cluster.change_quorum(QuorumRequest::RemoveVoter { node_id: BrokerId(3), directory_id: None }).await;
    cluster.start(&[3]).await;
    cluster.change_quorum(QuorumRequest::AddVoter { node_id: BrokerId(3), directory_id: None }).await;
    cluster.assert_converges(2, &["copied", "later"]).await;
}

#[test]
fn a_node_that_was_alone_under_the_same_cluster_id_joins_only_when_emptied() {
    run(async |cluster| join_after_being_alone(cluster, 1).await);
}

#[test]
fn a_node_that_was_alone_and_upgraded_joins_only_when_emptied() {
    run(async |cluster| join_after_being_alone(cluster, 2).await);
}

/// Node 4 founds a cluster of its own at the metadata `level`, with the cluster id and the topic of the others. Then it names them.
async fn join_after_being_alone(cluster: &mut Cluster, level: i16) {
    cluster.node(4).settings_mut().retain(|setting| setting.contains(".id="));
    cluster.start(&[1, 2, 3, 4]).await;
    assert_eq!(cluster.image(4).cluster_id, cluster.image(1).cluster_id);
    let upgrade = UpdateFeatures { levels: [(METADATA_FEATURE.to_owned(), level)].into(), validate_only: false };
    assert_eq!(cluster.submit(4, upgrade).await, Ok(()));
    cluster.create_topic(&[4], 1).await;
    assert_eq!(cluster.produce(4, "alone").await, Ok(0));
    cluster.create_topic(&[1, 2, 3], 2).await;
    assert_eq!(cluster.produce(1, "together").await, Ok(0));
    cluster.node(4).stop().await;

    let others = "controller.quorum.bootstrap.servers=10.0.0.1:9093,10.0.0.2:9093,10.0.0.3:9093";
    cluster.node(4).settings_mut().push(others.to_owned());
    cluster.node(4).begin_start();
    let events = [cluster.next_event(4).await, cluster.next_event(4).await];
    let image = cluster.image(1);
    let is_known = image.brokers.get(BrokerId(4)).is_some() || image.controllers.contains_key(&BrokerId(4));
    assert!(!is_known, "a node with another metadata log has joined: {events:?}");
    assert!(cluster.take_log().contains("once started alone"), "{events:?}");

    cluster.crash(&[4]).await;
    cluster.empty_disk(4);
    cluster.start(&[4]).await;
    assert_eq!(cluster.image(4).generation_id(), image.generation_id());
    cluster.assert_converges(1, &["together"]).await;
}
