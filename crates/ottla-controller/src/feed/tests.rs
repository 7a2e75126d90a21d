use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use ottla_base::TopicName;
use ottla_metadata::{CreateTopics, NewTopic};

use super::*;
use crate::Options;
use crate::testing::{Node, founding, new_disk, options, registration, registration_of, simulate, unfencing};

async fn start() -> Node {
    let options = Options { founding: founding(), snapshot_record_bytes: 2000, ..options(0) };
    Node::start(new_disk(), 1, options).await.expect("its disk is sound")
}

/// Registers a broker that creates a topic whose partitions take several pieces.
async fn create_large_topic(handle: &Handle) {
    handle.submit(registration_of(1)).await.expect("active").expect("a new broker");
    handle.submit(unfencing(&handle.image(), 1)).await.expect("active").expect("it has caught up");
    let topic = NewTopic {
        name: TopicName::new("large").expect("a legal name"),
        partitions: 9000,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: BTreeMap::new(),
    };
    let created = handle.submit(CreateTopics { topics: vec![topic], validate_only: false }).await.expect("active");
    assert!(created[0].is_ok(), "{created:?}");
}

/// Takes updates until `image` is the newest. Returns the base of each.
async fn follow(handle: &Handle, image: &mut Image) -> Vec<Option<Offset>> {
    let (mut bases, mut received, mut bytes) = (Vec::new(), None, Vec::new());
    loop {
        let position = image.cluster_id.map(|_| FeedPosition::of(image));
        let request = FeedRequest { position, received, ..FeedRequest::default() };
        let Some(piece) = handle.feed(request).await.expect("it runs") else { return bases };
        assert_eq!((piece.begin, piece.bytes.len() <= PIECE_BYTES), (bytes.len() as u64, true));
        bytes.extend_from_slice(&piece.bytes);
        received = Some((piece.update, bytes.len() as u64));
        if bytes.len() as u64 == piece.update.length {
            assert_eq!(crc32c::crc32c(&bytes), piece.update.crc);
            *image = piece.update.apply(image, &bytes).expect("of this version");
            bases.push(piece.update.base);
            (received, bytes) = (None, Vec::new());
        }
    }
}

#[test]
fn an_image_that_is_fed_equals_that_of_the_controller() {
    simulate(1, async {
        let node = start().await;
        let mut image = Image::empty();
        assert_eq!(follow(&node.handle, &mut image).await, [None]);
        for start in 1..3 {
            let before = image.metadata_offset;
            node.handle.submit(registration(start)).await.expect("active").expect("a new start");
            assert_eq!(follow(&node.handle, &mut image).await, [Some(before)]);
            assert_eq!(image, *node.handle.image());
        }
        let before = image.metadata_offset;
        create_large_topic(&node.handle).await;
        assert_eq!(follow(&node.handle, &mut image).await.first(), Some(&Some(before)));
        assert_eq!(image, *node.handle.image());
        let mut other = Image::empty();
        assert_eq!(follow(&node.handle, &mut other).await[0], None);
        assert_eq!(other, image);
    });
}

#[test]
fn a_node_that_is_further_behind_than_the_log_goes_back_gets_a_snapshot() {
    simulate(2, async {
        let node = start().await;
        let mut image = Image::empty();
        follow(&node.handle, &mut image).await;
        for start in 1..1300 {
            node.handle.submit(registration(start)).await.expect("active").expect("a new start");
        }
        assert_eq!(follow(&node.handle, &mut image).await[0], None);
        assert_eq!(image, *node.handle.image());
    });
}

#[test]
fn many_nodes_do_not_multiply_memory() {
    simulate(3, async {
        let node = start().await;
        let handle = &node.handle;
        let mut image = Image::empty();
        follow(handle, &mut image).await;
        create_large_topic(handle).await;
        let behind = FeedRequest { position: Some(FeedPosition::of(&image)), ..FeedRequest::default() };
        for request in [FeedRequest::default(), behind] {
            let pieces = join_all((0..1000).map(|_| handle.feed(request))).await;
            let addresses =
                pieces.iter().map(|piece| piece.as_ref().expect("it runs").as_ref().expect("news").bytes.as_ptr());
            assert_eq!(addresses.collect::<BTreeSet<_>>().len(), 1, "all are slices of the same bytes");
        }

        // Those that come a little later share the snapshot too, though there is newer metadata.
        handle.submit(registration(9)).await.expect("active").expect("a new start");
        let snapshot = handle.inner.feed.snapshot.lock().await.as_ref().expect("kept").0.update;
        let piece = handle.feed(FeedRequest::default()).await.expect("it runs").expect("news");
        assert_eq!(piece.update, snapshot);
        timer::sleep(2 * KEPT_FOR).await;
        assert!(handle.inner.feed.snapshot.lock().await.is_none(), "nobody needs it any more");
    });
}

#[test]
fn a_node_that_has_everything_waits_and_gets_nothing_older() {
    simulate(4, async {
        let node = start().await;
        let known = FeedRequest { position: Some(FeedPosition::of(&node.handle.image())), ..FeedRequest::default() };
        let begin = timer::now();
        assert_eq!(node.handle.feed(known).await.expect("it runs"), None);
        assert!(begin.elapsed() >= WAIT_MAX);
        let ahead = FeedPosition { offset: Offset(1 << 40), ..FeedPosition::of(&node.handle.image()) };
        let ahead = FeedRequest { position: Some(ahead), ..FeedRequest::default() };
        assert_eq!(node.handle.feed(ahead).await.expect("it runs"), None, "a controller that lags gives nothing older");
    });
}
