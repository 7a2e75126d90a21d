//! A quorum goes on from one survivor: after any crash on the way, and with new voters.

use std::ops::AddAssign;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{BrokerId, DirectoryId, Uuid};
use ottla_metadata::Image;
use ottla_net::timer;
use ottla_storage::disk::sim::{SimDisk, SimOptions};
use parking_lot::Mutex;

use crate::recover;
use crate::testing::{Cluster, Node, new_disk, options, simulate};
use crate::{RecoverError, Recovered};

fn recover_on(disk: &Arc<SimDisk>, node_id: i32) -> Result<Recovered, RecoverError> {
    let (_scope, seams) = Node::surroundings(disk, 1);
    recover(&options(node_id), &seams, Default::default())
}

/// Has three voters record some requests. Returns the image of one of them, and its disk; the others are lost.
async fn survivor_of_three(seed: u64) -> (Arc<Image>, i32, Arc<SimDisk>) {
    let mut cluster = Cluster::of_three(seed).await;
    for start in 1..40 {
        cluster.write(start).await;
    }
    let survivor = 1 + cluster.active().await % 3;
    let mut images = cluster.nodes[&survivor].handle.images();
    let is_newest =
        |image: &Arc<Image>| image.brokers.get(BrokerId(7)).is_some_and(|broker| broker.start_counter == 39);
    let newest = images.wait_for(is_newest).await.expect("it runs").clone();
    // The others may have committed the last entry before the survivor has it on its disk.
    timer::sleep(Duration::from_secs(1)).await;
    (newest, survivor, cluster.crash(survivor).await)
}

#[test]
fn one_survivor_of_three_goes_on_and_gets_new_voters() {
    for seed in 0..4 {
        simulate(seed, async {
            let (before, survivor, disk) = survivor_of_three(seed).await;
            let recovered = recover_on(&disk, survivor).expect("it has all of the metadata");

            let mut cluster = Cluster::start(seed, [(survivor, disk.kill())].into()).await;
            assert_eq!(cluster.active().await, survivor);
            let image = cluster.nodes[&survivor].handle.image();
            assert_eq!((image.cluster_id, image.metadata_offset), (before.cluster_id, recovered.metadata_offset));
            let (old, new) =
                (before.generation.as_ref().expect("level 2"), image.generation.as_ref().expect("level 2"));
            assert_eq!((Some(new.generation), &new.earlier[..]), (recovered.generation, &[old.generation][..]));
            assert!(image.next_producer_id > before.next_producer_id);
            let epoch_in = |image: &Image| image.brokers.get(BrokerId(7)).expect("registered").broker_epoch;
            assert_eq!(epoch_in(&image), epoch_in(&before));

            for node_id in [1, 2, 3].into_iter().filter(|id| *id != survivor) {
                let directory_id = DirectoryId(Uuid([100 + node_id as u8; 16]));
                cluster.boot_in(directory_id, node_id, new_disk()).await;
                cluster.register(node_id, directory_id).await;
                cluster.add(node_id).await.expect("it is there");
            }
            cluster.crash(survivor).await;
            cluster.write(40).await;
        });
    }
}

#[test]
fn a_crash_during_the_recovery_leaves_the_old_quorum_or_the_new_one() {
    simulate(5, async {
        let (before, survivor, disk) = survivor_of_three(5).await;
        let images = Arc::new(Mutex::new(Vec::new()));
        disk.on_each_io({
            let images = images.clone();
            Box::new(move |point| images.lock().extend((0..3).map(|seed| point.image(&point.draw_fates(seed)))))
        });
        recover_on(&disk, survivor).expect("it has all of the metadata");
        let images = std::mem::take(&mut *images.lock());
        let (mut old, mut new) = (0, 0);
        for image in images {
            let disk = SimDisk::from_image(image, SimOptions::default());
            let mut cluster = Cluster::start(5, [(survivor, disk)].into()).await;
            timer::sleep(Duration::from_secs(5)).await;
            let node = &cluster.nodes[&survivor].handle;
            let is_new = node.image().generation != before.generation;
            assert_eq!((node.voters().len(), node.is_active()), if is_new { (1, true) } else { (3, false) });
            if is_new { &mut new } else { &mut old }.add_assign(1);
            let disk = cluster.crash(survivor).await;
            recover_on(&disk, survivor).expect("it can be repeated");
        }
        assert!(old > 3 && new > 0, "{old} crashes before and {new} after the change");
    });
}

#[test]
fn a_node_without_metadata_recovers_nothing() {
    simulate(6, async {
        assert!(matches!(recover_on(&new_disk(), 1), Err(RecoverError::Empty)));
    });
}
