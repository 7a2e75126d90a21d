//! The sole controller of a cluster: founding, restarts, batches, snapshots, and clearly reported failures.

use std::io::IoSlice;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use ottla_base::testing::HandWorkers;
use ottla_base::{BrokerId, DirectoryId, Job, Lane, ProducerId, Saturated, Uuid, Workers};
use ottla_metadata::{AllocateProducerIds, Bootstrap, CreateTopics, Image, ProducerIdBlock, RegisterBroker};
use ottla_net::timer;
use ottla_storage::Ballast;
use ottla_storage::disk::sim::{SimDisk, SimOptions, SyncFault};
use ottla_storage::disk::{self, Disk, Open, ensure_dir};

use crate::testing::{Node, founding, new_disk, options, registration, simulate};
use crate::{Error, Handle, Options, Seams, StartError};

/// Registers broker 7 and takes `blocks` of producer ids, one entry each.
async fn take_producer_ids(node: &Node, start: u64, blocks: usize) -> ProducerId {
    let registered = node.handle.submit(registration(start)).await.expect("committed").expect("new");
    let request = AllocateProducerIds { broker_id: BrokerId(7), broker_epoch: registered.broker_epoch };
    for _ in 0..blocks {
        node.handle.submit(request).await.expect("committed").expect("registered");
    }
    node.handle.image().next_producer_id
}

async fn start_on(disk: Arc<SimDisk>, seed: u64) -> Node {
    Node::start(disk, seed, options(1)).await.expect("the disk is sound")
}

#[test]
fn new_cluster_has_an_id_that_survives_a_restart() {
    simulate(1, async {
        let node = start_on(new_disk(), 1).await;
        let cluster_id = node.handle.cluster_id().expect("founded");
        assert!(node.handle.is_active());
        let node = start_on(node.stop().await, 2).await;
        assert_eq!(node.handle.cluster_id(), Some(cluster_id));
        assert_eq!(node.handle.submit(Bootstrap::default()).await, Ok(cluster_id));
    });
}

#[test]
fn acknowledged_requests_survive_a_power_cut() {
    simulate(2, async {
        let mut disk = new_disk();
        let mut next = ProducerId(0);
        for round in 1..6 {
            let begin = timer::now();
            let node = start_on(disk, round).await;
            assert!(node.handle.is_active());
            assert!(begin.elapsed() < Duration::from_millis(100), "a sole voter waits for no timeout");
            assert_eq!(node.handle.image().next_producer_id, next);
            next = take_producer_ids(&node, round, 5).await;
            disk = node.crash(round).await;
        }
    });
}

#[test]
fn large_concurrent_requests_are_split_into_several_entries() {
    simulate(3, async {
        let several = Options { founding: founding(), ..options(1) };
        let node = Node::start(new_disk(), 1, several).await.expect("the disk is sound");
        // Together the requests are larger than a segment of the log.
        let tasks = (1..13).map(|number| {
            let request = RegisterBroker {
                broker_id: BrokerId(number),
                directories: vec![DirectoryId(Uuid([number as u8; 16]))],
                rack: Some("x".repeat(3 << 20)),
                ..registration(1)
            };
            let handle = node.handle.clone();
            node.scope.spawn(async move { handle.submit(request).await.expect("committed").expect("a new broker") })
        });
        for task in tasks.collect::<Vec<_>>() {
            task.await.expect("it ends");
        }
        assert!(node.handle.is_active());
    });
}

/// Workers whose background jobs never run once `held` is set.
#[derive(Debug)]
struct HeldBackground {
    held: OnceLock<HandWorkers>,
    others: Arc<dyn Workers>,
}

impl Workers for HeldBackground {
    fn submit(&self, lane: Lane, job: Job) -> Result<(), Saturated> {
        match self.held.get() {
            Some(held) if lane == Lane::Background => held.submit(lane, job),
            _ => self.others.submit(lane, job),
        }
    }
}

#[test]
fn the_controller_stays_active_while_it_applies_a_large_change() {
    simulate(3, async {
        let (scope, seams) = Node::surroundings(&new_disk(), 1);
        let workers = Arc::new(HeldBackground { held: OnceLock::new(), others: seams.workers.clone() });
        let seams = Seams { workers: workers.clone(), ..seams };
        let founding = Bootstrap::of_several(&options(1).defaults);
        let start = Handle::start(Options { founding, ..options(1) }, seams);
        let controller = scope.enter(start).await.expect("the disk is sound");

        let background = workers.held.get_or_init(HandWorkers::default);
        let large = RegisterBroker { rack: Some("x".repeat(5 << 20)), ..registration(1) };
        let unanswered = timer::timeout(Duration::from_secs(1), controller.submit(large)).await;
        assert!(unanswered.is_err() && controller.image().has_fragments());
        assert!(background.jobs_waiting() > 0);

        assert!(controller.has_quorum().await);
    });
}

#[test]
fn concurrent_requests_share_an_entry() {
    simulate(3, async {
        let node = start_on(new_disk(), 1).await;
        let registered = node.handle.submit(registration(1)).await.expect("committed").expect("new");
        let before = node.handle.image().metadata_offset;
        let request = AllocateProducerIds { broker_id: BrokerId(7), broker_epoch: registered.broker_epoch };
        let submitted: Vec<_> = (0..100).map(|_| (node.handle.clone(), request)).collect();
        let tasks = submitted.into_iter().map(|(handle, request)| {
            node.scope
                .spawn(async move { handle.submit(request).await.expect("committed").expect("registered").first.0 })
        });
        let mut firsts = Vec::new();
        for task in tasks.collect::<Vec<_>>() {
            firsts.push(task.await.expect("not aborted"));
        }
        assert_eq!(firsts, (0..100).map(|n| n * ProducerIdBlock::LEN).collect::<Vec<_>>());
        assert!(node.handle.image().metadata_offset - before <= 3, "a hundred requests, a few entries");
    });
}

#[test]
fn request_without_records_gets_a_response_and_no_entry() {
    simulate(4, async {
        let node = start_on(new_disk(), 1).await;
        let before = node.handle.image().metadata_offset;
        let request = CreateTopics { topics: Vec::new(), validate_only: false };
        assert_eq!(node.handle.submit(request).await, Ok(Vec::new()));
        assert_eq!(node.handle.image().metadata_offset, before);
    });
}

#[test]
fn log_is_purged_behind_a_snapshot() {
    simulate(5, async {
        let small = || Options { snapshot_record_bytes: 200, ..options(1) };
        let node = Node::start(new_disk(), 1, small()).await.expect("the disk is sound");
        take_producer_ids(&node, 1, 1200).await;
        let image = node.handle.image();
        let node = Node::start(node.crash(1).await, 2, small()).await.expect("the disk is sound");
        let purged = node.handle.inner.raft.metrics().borrow_watched().purged;
        assert!(purged.is_some(), "the log was cut off behind a snapshot");
        assert_eq!(node.handle.image(), image);
        take_producer_ids(&node, 2, 1).await;
    });
}

#[test]
fn images_arrive_in_order_up_to_the_last() {
    simulate(6, async {
        let node = start_on(new_disk(), 1).await;
        let mut images = node.handle.images();
        let seen = node.scope.spawn(async move {
            let mut offsets = Vec::new();
            while images.changed().await.is_ok() {
                let image: Arc<Image> = images.borrow_and_update().clone();
                offsets.push(image.metadata_offset);
                if image.next_producer_id.0 == 3 * ProducerIdBlock::LEN {
                    return offsets;
                }
            }
            offsets
        });
        take_producer_ids(&node, 1, 3).await;
        let offsets = seen.await.expect("not aborted");
        assert!(offsets.is_sorted() && !offsets.is_empty());
    });
}

#[test]
fn failed_sync_stops_the_quorum_and_fails_the_request() {
    simulate(7, async {
        let node = start_on(new_disk(), 1).await;
        node.disk.fail_next_sync(SyncFault::DropsPages);
        let answer = node.handle.submit(registration(1)).await;
        assert_eq!(answer.expect_err("its entry is not durable"), Error::Stopped);
        let failure = node.handle.failed().await.to_string();
        assert!(failure.contains("sync"), "{failure}");
        assert!(node.handle.submit(Bootstrap::default()).await.is_err());
    });
}

/// Fills the free space of the disk.
fn fill(disk: &SimDisk) {
    let file = disk.open(Path::new("/data/filler"), Open::CreateIfMissing).expect("a name takes no room");
    let mut position = 0;
    while file.write_all_at(&[IoSlice::new(&[1; 4096])], position).is_ok() {
        position += 4096;
    }
}

#[test]
fn ballast_keeps_the_quorum_running_on_a_full_disk() {
    simulate(9, async {
        let disk = SimDisk::new(SimOptions { capacity: Some(8 << 20), ..SimOptions::default() });
        ensure_dir(&*disk, Path::new("/data")).expect("an empty disk");
        let file_system = disk.file_system(Path::new("/data")).expect("the folder exists");
        let ballast = Ballast::new(disk.clone(), file_system, Path::new("/data"), 256 << 10).expect("there is room");
        let ballast = Arc::new(ballast);
        let small = Options { snapshot_record_bytes: 200, ..options(1) };
        let node = Node::start_with_ballast(disk, 1, small, Some(ballast.clone())).await.expect("there is room");
        fill(&node.disk);
        take_producer_ids(&node, 1, 1200).await;
        assert!(!ballast.is_held());
        let purged = node.handle.inner.raft.metrics().borrow_watched().purged;
        assert!(purged.is_some(), "a snapshot was taken, and the log cut off behind it");
        let image = node.handle.image();
        assert_eq!(start_on(node.crash(1).await, 2).await.handle.image(), image);
    });
}

#[test]
fn requests_are_refused_once_the_ballast_is_used_up_too() {
    simulate(9, async {
        let disk = SimDisk::new(SimOptions { capacity: Some(8 << 20), ..SimOptions::default() });
        ensure_dir(&*disk, Path::new("/data")).expect("an empty disk");
        let file_system = disk.file_system(Path::new("/data")).expect("the folder exists");
        let ballast = Ballast::new(disk.clone(), file_system, Path::new("/data"), 256 << 10).expect("there is room");
        let node = Node::start_with_ballast(disk, 1, options(1), Some(Arc::new(ballast))).await.expect("there is room");
        node.disk.remove_file(Path::new("/data/.ballast")).expect("an operator needs room");
        fill(&node.disk);
        assert_eq!(node.handle.submit(registration(1)).await.expect_err("there is no room"), Error::DiskFull);
        node.disk.remove_file(Path::new("/data/filler")).expect("it is there");
        assert!(node.handle.submit(registration(1)).await.is_ok(), "the quorum goes on");
    });
}

#[test]
fn start_refuses_a_log_that_lost_durable_entries() {
    simulate(10, async {
        let log = Path::new("/data/quorum/log/00000000000000000000.log");
        let damages: [fn(&SimDisk, &Path) -> disk::Result<()>; 2] =
            [|disk, log| disk.rot(log, 100, 1), |disk, log| disk.remove_file(log)];
        for damage in damages {
            let node = start_on(new_disk(), 1).await;
            take_producer_ids(&node, 1, 5).await;
            let disk = node.stop().await;
            damage(&disk, log).expect("the log is there");
            let started = Node::start(disk, 2, options(1)).await.map(|node| node.handle.image());
            assert!(matches!(started, Err(StartError::Damaged { .. })), "{started:?}");
        }
    });
}

#[test]
fn full_disk_stops_the_quorum_with_a_clear_failure() {
    simulate(8, async {
        let disk = SimDisk::new(SimOptions { capacity: Some(256 << 10), ..SimOptions::default() });
        let node = start_on(disk, 1).await;
        let fill = async { take_producer_ids(&node, 1, 10_000).await };
        let failure = tokio::select! {
            biased;
            failure = node.handle.failed() => failure.to_string(),
            _ = fill => panic!("the disk is too small for that"),
        };
        assert!(failure.contains("No space left"), "{failure}");
    });
}
