//! An active controller with a full disk leaves its role to another voter.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::Offset;
use ottla_net::timer;
use ottla_storage::Ballast;
use ottla_storage::disk::sim::{SimDisk, SimOptions};
use ottla_storage::disk::{Disk, Open};

use crate::Error;
use crate::raft::types::Proposal;
use crate::testing::{Cluster, directory_id, registration, simulate};

/// The interval at which a broker repeats a request that was refused.
const RETRY: Duration = Duration::from_millis(250);

/// Three voters on small disks without a reserve. Returns them and the active one.
async fn cluster_without_reserves(seed: u64) -> (Cluster, i32) {
    let mut cluster = Cluster::start(seed, BTreeMap::new()).await;
    for node_id in 1..=3 {
        let disk = SimDisk::new(SimOptions { capacity: Some(8 << 20), ..SimOptions::default() });
        let file_system = disk.file_system(Path::new("/")).expect("the root exists");
        let ballast = Ballast::new(disk.clone(), file_system, Path::new("/"), 0).expect("it takes no room");
        cluster.boot_with_ballast(directory_id(node_id), node_id, disk, Some(Arc::new(ballast))).await;
    }
    cluster.found().await;
    loop {
        let active = cluster.active().await;
        if cluster.nodes[&active].handle.submit(registration(1)).await.is_ok() {
            return (cluster, active);
        }
    }
}

/// Leaves room for votes, and too little for requests.
fn fill(disk: &SimDisk) {
    let space = disk.file_system(Path::new("/")).and_then(|it| it.space()).expect("no fault is set");
    let filler = disk.open(Path::new("/filler"), Open::CreateNew).expect("a new file");
    filler.allocate(0..space.free - (48 << 10)).expect("there is that much room");
}

/// Submits a request to the active controller, again and again. Returns false if none has accepted it after `time`.
async fn is_accepted_within(cluster: &Cluster, time: Duration) -> bool {
    let retrying = async {
        while cluster.nodes[&cluster.active().await].handle.submit(registration(2)).await.is_err() {
            timer::sleep(RETRY).await;
        }
    };
    timer::timeout(time, retrying).await.is_ok()
}

#[test]
fn a_failed_hand_over_is_repeated_soon() {
    simulate(1, async {
        let (cluster, active) = cluster_without_reserves(1).await;
        let node = &cluster.nodes[&active];

        // No other voter can take over, because they lack the last entry.
        cluster.network.cut_off(active);
        let entry = node.handle.inner.raft.client_write(Proposal { decided_on: Offset::ZERO, records: Bytes::new() });
        assert!(timer::timeout(Duration::from_millis(50), entry).await.is_err());
        fill(&node.disk);
        assert_eq!(node.handle.submit(registration(2)).await.expect_err("there is no room"), Error::DiskFull);
        cluster.network.heal();

        assert!(is_accepted_within(&cluster, Duration::from_secs(5)).await);
        assert!(cluster.network.calls("transfer-leader") > 0);
    });
}

#[test]
fn the_role_comes_to_rest_if_all_disks_are_full() {
    simulate(1, async {
        let (cluster, _) = cluster_without_reserves(1).await;
        cluster.nodes.values().for_each(|node| fill(&node.disk));
        assert!(!is_accepted_within(&cluster, Duration::from_secs(90)).await);

        let before = cluster.network.calls("transfer-leader");
        assert!(!is_accepted_within(&cluster, Duration::from_secs(30)).await);
        // Each voter hands over once at most, and tells the two others.
        assert!(cluster.network.calls("transfer-leader") - before <= 3 * 2);
    });
}
