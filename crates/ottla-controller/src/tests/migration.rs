//! The migration of the metadata of an older release.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::{Bootstrap, METADATA_LEVELS};
use ottla_net::timer;
use ottla_storage::disk::sim::SimDisk;

use crate::testing::{Node, new_disk, options, registration, simulate};
use crate::{Error, Handle, Options};

/// A controller that has started with an empty log, and has the metadata of an older release.
async fn with_older_metadata() -> Node {
    let founding = Bootstrap { level: 3, ..Bootstrap::default() };
    let node = Node::start(new_disk(), 1, Options { founding, ..options(1) }).await.expect("the disk is sound");
    assert!(node.handle.image().needs_migration());
    node
}

/// The disk after a power cut at `delay` into a start.
async fn cut_during_start(disk: Arc<SimDisk>, delay: u64) -> Arc<SimDisk> {
    let (scope, seams) = Node::surroundings(&disk, delay);
    let _started = timer::timeout(Duration::from_millis(delay), scope.enter(Handle::start(options(1), seams))).await;
    let left = disk.crash(delay);
    scope.abort();
    scope.ended().await;
    left
}

#[test]
fn a_start_migrates_the_metadata_wherever_the_last_one_was_cut_off() {
    simulate(1, async {
        for delay in 0..30 {
            let older = with_older_metadata().await;
            let cluster_id = older.handle.cluster_id();
            let disk = cut_during_start(older.stop().await, delay).await;

            let node = Node::start(disk, 2, options(1)).await.expect("the disk is sound");

            let image = node.handle.image();
            assert!(!image.needs_migration(), "after {delay} ms");
            assert_eq!((image.cluster_id, image.metadata_level()), (cluster_id, METADATA_LEVELS.max));
            node.stop().await;
        }
    });
}

#[test]
fn a_controller_that_has_started_empty_decides_nothing_on_older_metadata() {
    simulate(2, async {
        let node = with_older_metadata().await;
        let before = node.handle.image();

        assert_eq!(node.handle.submit(registration(1)).await.map(drop), Err(Error::NotActive { active: None }));

        assert_eq!(node.handle.image(), before);
    });
}
