//! Transactions whose requests arrive at the worst moment.

use std::time::Duration;

use ottla_base::{Clock, Offset};
use ottla_net::timer;
use ottla_protocol::messages::{EndTxnRequest, FindCoordinatorRequest, GroupId, OffsetFetchRequest, StrBytes, Uuid};
use ottla_protocol::{ErrorCode, Request};
use sim::{Protocol, Session, views};
use testkit::requests;

use super::cluster::{Cluster, PATIENCE, TOPIC, check, run_seeds};

const TRANSACTIONAL_ID: &str = "checkout";

/// The node that leads the partition.
const LEADER: i32 = 1;

/// A producer whose steps the script takes one by one.
struct Producer {
    protocol: Protocol,
    session: Session,
    coordinator: i32,
    next_sequence: i32,
}

/// KAFKA-17754: the older protocol cannot tell to which transaction an EndTxn belongs.
#[test]
fn a_late_commit_tears_the_next_transaction_in_the_older_protocol() {
    run_seeds(1, async |cluster| {
        assert_eq!(commit_twice(cluster, Protocol::OLDER).await, (Ok(()), vec![1, 2]));
    });
}

#[test]
fn a_late_commit_is_fenced_in_the_newer_protocol() {
    run_seeds(1, async |cluster| {
        assert_eq!(commit_twice(cluster, Protocol::NEWER).await, (Err(ErrorCode::ProducerFenced), vec![1]));
    });
}

/// The offsets of a node that is cut off may be older than those that a transaction has committed with its successor.
#[test]
fn a_coordinator_that_is_cut_off_gives_no_stable_offsets() {
    run_seeds(1, async |cluster| {
        for id in 1..=3 {
            cluster.node(id).settings_mut().push("offsets.topic.num.partitions=1".to_owned());
        }
        cluster.start(&[1, 2, 3]).await;
        let group = StrBytes::from_static_str("billing");
        let find = FindCoordinatorRequest::default().with_key(group.clone());
        let found = ask(cluster, LEADER, 3, &find, |found| found.error_code).await;
        let coordinator = found.expect("a coordinator").node_id.0;
        let any = OffsetFetchRequest::default().with_group_id(GroupId(group));
        let stable = any.clone().with_require_stable(true);
        ask(cluster, coordinator, 7, &stable, |fetched| fetched.error_code).await.expect("it is answered");

        cluster.cut(coordinator, &Vec::from_iter((1..=3).filter(|id| *id != coordinator)));
        assert_eq!(check(cluster.call(coordinator, 7, &any).await.error_code), Ok(()));
        let refusal = check(cluster.call(coordinator, 7, &stable).await.error_code);
        assert!(matches!(refusal, Err(ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator)), "{refusal:?}");
    });
}

#[test]
fn a_transaction_ends_although_all_disks_are_at_their_limit() {
    run_seeds(1, async |cluster| {
        for id in 1..=3 {
            cluster.node(id).settings_mut().push(format!("log.dir.min.free.bytes={}", 64 << 20));
        }
        let mut producer = Producer::start(cluster, Protocol::NEWER).await;
        producer.write(cluster, 1).await;
        for id in 1..=3 {
            let node = cluster.node(id);
            node.disk().set_capacity(Some(node.used_bytes() + (60 << 20)));
        }
        // By then the nodes have measured their room again.
        timer::sleep(Duration::from_secs(2)).await;
        producer.end(cluster, &producer.session.end(true)).await.expect("the commit succeeds");
        // Producers try again meanwhile, and each leader that refuses them hands the partition on.
        for _ in 0..50 {
            for id in 1..=3 {
                cluster.produce(id, "refused").await.expect_err("no disk has room");
            }
            timer::sleep(Duration::from_millis(100)).await;
        }
        let leader = cluster.watch(LEADER, |_| true).await.and_then(|partition| partition.leader).expect("a leader");
        assert_eq!(read_committed(cluster, leader.0, Duration::from_millis(500)).await, [1]);
    });
}

/// Commits record 1, and aborts a transaction with the records 2 and 3, between which the first EndTxn arrives once more. Returns the
/// answer to that, and the records that a consumer gets.
async fn commit_twice(cluster: &mut Cluster, protocol: Protocol) -> (Result<(), ErrorCode>, Vec<u64>) {
    let mut producer = Producer::start(cluster, protocol).await;
    producer.write(cluster, 1).await;
    let commit = producer.session.end(true);
    producer.end(cluster, &commit).await.expect("the commit succeeds");

    producer.write(cluster, 2).await;
    let late = producer.end(cluster, &commit).await;
    producer.write(cluster, 3).await;
    producer.end(cluster, &producer.session.end(false)).await.expect("the abort succeeds");
    (late, read_committed(cluster, LEADER, PATIENCE).await)
}

impl Producer {
    /// Starts a cluster with the topic, and a producer.
    async fn start(cluster: &mut Cluster, protocol: Protocol) -> Producer {
        for id in 1..=3 {
            cluster.node(id).settings_mut().push("transaction.state.log.num.partitions=1".to_owned());
        }
        cluster.start(&[1, 2, 3]).await;
        cluster.create_topic(&[LEADER, 2, 3], 2).await;
        let find =
            FindCoordinatorRequest::default().with_key_type(1).with_key(StrBytes::from_static_str(TRANSACTIONAL_ID));
        let coordinator =
            ask(cluster, LEADER, 3, &find, |found| found.error_code).await.expect("a coordinator").node_id.0;
        let session = Session::new(TRANSACTIONAL_ID);
        let init = session.init(PATIENCE);
        let given = ask(cluster, coordinator, Protocol::INIT, &init, |given| given.error_code).await.expect("an epoch");
        let session = Session { producer_id: given.producer_id.0, producer_epoch: given.producer_epoch, ..session };
        Producer { protocol, session, coordinator, next_sequence: 0 }
    }

    /// Writes one record.
    async fn write(&mut self, cluster: &mut Cluster, number: u64) {
        if !self.protocol.is_newer() {
            let add = self.session.add_partitions(TOPIC, vec![0]);
            let added = ask(cluster, self.coordinator, Protocol::ADD, &add, |added| {
                added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            });
            added.await.expect("the partition is added");
        }
        let batch = self.session.batch(self.next_sequence, cluster.world.clock.wall(), [number]);
        let produce = self.session.produce((TOPIC, Uuid::nil()), vec![(0, batch)]);
        let written = ask(cluster, LEADER, self.protocol.produce, &produce, |it| {
            it.responses[0].partition_responses[0].error_code
        });
        written.await.expect("the record is written");
        self.next_sequence += 1;
    }

    async fn end(&mut self, cluster: &mut Cluster, request: &EndTxnRequest) -> Result<(), ErrorCode> {
        let ended = ask(cluster, self.coordinator, self.protocol.end, request, |ended| ended.error_code).await?;
        if self.protocol.is_newer() {
            (self.session.producer_epoch, self.next_sequence) = (ended.producer_epoch, 0);
        }
        Ok(())
    }
}

/// Sends a request to node `id` for as long as a client would retry it. `code` finds the error code in a response.
async fn ask<R: Request>(
    cluster: &mut Cluster,
    id: i32,
    version: i16,
    request: &R,
    code: impl Fn(&R::Response) -> i16,
) -> Result<R::Response, ErrorCode> {
    let begin = timer::now();
    loop {
        let response = cluster.call(id, version, request).await;
        match check(code(&response)) {
            Err(error) if error.is_retriable() || error == ErrorCode::ConcurrentTransactions => {
                assert!(begin.elapsed() < PATIENCE, "{:?} is still answered {error}", R::KEY);
                timer::sleep(Duration::from_millis(20)).await;
            }
            result => return result.map(|()| response),
        }
    }
}

/// Waits until no transaction is open, and returns the numbers in the records that a `read_committed` consumer gets from node `id`.
async fn read_committed(cluster: &mut Cluster, id: i32, patience: Duration) -> Vec<u64> {
    let (begin, request) = (timer::now(), requests::fetch(TOPIC, 0, Offset::ZERO, 1 << 20, 0).with_isolation_level(1));
    loop {
        let view = views(&cluster.call(id, requests::FETCH_VERSION, &request).await).remove(0);
        if view.error == ErrorCode::None && view.last_stable_offset == view.high_watermark {
            return view.committed_from(0).into_iter().map(|(_, value)| value.0).collect();
        }
        assert!(begin.elapsed() < patience, "a transaction hangs: {view:?}");
        timer::sleep(Duration::from_millis(20)).await;
    }
}
