//! Tests of transactions in a partition: guards, markers and their delivery. The tests play the coordinator, and sync the disk.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use ottla_base::{
    BrokerId, ClockDoubt, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicId,
    TopicPartition,
};
use ottla_broker::error::Failure;
use ottla_broker::transactions::links::TransactionItem;
use ottla_broker::transactions::markers::{Fenced, WriteMarker, deliver};
use ottla_broker::transactions::stamp::{Stamper, Target};
use ottla_broker::wire;
use ottla_metadata::{DeleteTopics, TopicReference};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::{FetchRequest, ProduceRequest};
use ottla_records::{BatchBuilder, TransactionResult};
use ottla_replica::{Marker, ProduceOptions, RequiredAcks, TransactionGuard};

use crate::testing::{LedPartition, TestBroker, run};

const PRODUCER: ProducerId = ProducerId(7);
const NOW: Timestamp = Timestamp(5);

/// The marker of a coordinator in epoch 1 for a transaction of the older generation.
const COMMIT: Marker = Marker {
    producer_id: PRODUCER,
    producer_epoch: ProducerEpoch(0),
    result: TransactionResult::Commit,
    coordinator_epoch: 1,
    has_raised_epoch: false,
};

/// A broker that leads the only partition of the topic `t`.
struct Story {
    broker: TestBroker,
    led: LedPartition,
    topic_id: TopicId,
}

impl Story {
    async fn begin() -> Story {
        let broker = TestBroker::start(&[]).await;
        broker.upgrade().await;
        let (led, topic_id) = create(&broker).await;
        Story { broker, led, topic_id }
    }

    /// Deletes the topic, and creates another of its name.
    async fn create_anew(&mut self) {
        let deleted = self.broker.decide(DeleteTopics { topics: vec![TopicReference::Id(self.topic_id)] }).await;
        assert!(deleted[0].is_ok());
        self.broker.replicas().remove(&self.name());
        self.led.partition.delete();
        (self.led, self.topic_id) = create(&self.broker).await;
    }

    fn name(&self) -> TopicPartition {
        self.led.partition.topic_partition().clone()
    }

    fn guard(&self, epoch: i16, sequence: i32) -> TransactionGuard {
        self.led.partition.guard_transaction(PRODUCER, ProducerEpoch(epoch), sequence).unwrap()
    }

    fn append(&self, epoch: i16, sequence: i32, guard: TransactionGuard) -> ErrorCode {
        let options = ProduceOptions {
            acks: RequiredAcks::Leader,
            zstd_is_allowed: true,
            may_block: true,
            now: NOW,
            doubt: ClockDoubt::NONE,
        };
        let appended = self.led.partition.append_guarded(batch(epoch, sequence), &options, Some(&guard));
        self.led.syncs.run_all();
        appended.map_or_else(|error| Failure::from(error).code, |_| ErrorCode::None)
    }

    /// Appends a batch of a transaction that the coordinator has confirmed.
    fn write(&self, epoch: i16, sequence: i32) {
        assert_eq!(self.append(epoch, sequence, self.guard(epoch, sequence)), ErrorCode::None);
    }

    /// Sends `marker` as a broker does in its round `round`, which takes `leader_epoch` for that of the partition.
    async fn send_in(&self, round: u64, leader_epoch: i32, marker: Marker) -> ErrorCode {
        let target = Target { name: self.name(), topic_id: self.topic_id, leader_epoch: LeaderEpoch(leader_epoch) };
        let items = [WriteMarker { marker, targets: vec![target] }];
        let request = WriteMarker::request(&items, &Stamper::new(&self.broker.broker().cluster, round).unwrap());
        let response = self.syncing(self.broker.call(WriteMarker::VERSION, request)).await;
        ErrorCode::from_code(WriteMarker::codes(&items, &response)[0]).unwrap()
    }

    async fn send(&self, marker: Marker) -> ErrorCode {
        self.send_in(0, 0, marker).await
    }

    /// Awaits `future`, and syncs the log when that has begun.
    async fn syncing<T>(&self, future: impl Future<Output = T>) -> T {
        tokio::join!(biased; future, async { self.led.syncs.run_all() }).0
    }

    fn stable_and_end(&self) -> (i64, i64) {
        (self.led.partition.last_stable_offset().0, self.led.partition.log().log_end_offset().0)
    }
}

async fn create(broker: &TestBroker) -> (LedPartition, TopicId) {
    let led = broker.lead_topic("t", &[BrokerId(1)]).await;
    let topic_id = led.partition.topic_id();
    broker.apply_metadata();
    (led, topic_id)
}

fn batch(epoch: i16, sequence: i32) -> Bytes {
    let mut batch = BatchBuilder::default().producer(PRODUCER, ProducerEpoch(epoch), sequence).transactional();
    batch.append(NOW, None, Some(b"value"));
    batch.build().bytes()
}

#[test]
fn no_transaction_begins_after_its_marker() {
    run(async {
        let story = Story::begin().await;
        let guard = story.guard(0, 0);
        assert_eq!(story.send(COMMIT).await, ErrorCode::None);
        let next = story.guard(0, 0);
        assert_eq!(story.append(0, 0, guard), ErrorCode::InvalidTxnState, "another's guard does not help it");
        assert_eq!(story.stable_and_end(), (1, 1));

        assert_eq!(story.append(0, 0, next), ErrorCode::None);
        let open = story.guard(0, 1);
        assert!(!open.needs_coordinator());
        assert_eq!(story.send(COMMIT).await, ErrorCode::None);
        assert_eq!(story.append(0, 1, open), ErrorCode::InvalidTxnState);
        assert_eq!(story.stable_and_end(), (3, 3));
    });
}

#[test]
fn a_guard_ends_with_the_leader_epoch_and_the_producer_tries_again() {
    run(async {
        let story = Story::begin().await;
        let guard = story.guard(0, 0);
        story.led.lead(LeaderEpoch(1));
        story.guard(0, 0);
        assert_eq!(story.append(0, 0, guard), ErrorCode::NotLeaderOrFollower);
    });
}

#[test]
fn a_batch_does_not_overtake_one_that_the_coordinator_could_not_confirm() {
    run(async {
        let story = Story::begin().await;
        story.guard(0, 4);
        assert_eq!(story.append(0, 5, story.guard(0, 5)), ErrorCode::OutOfOrderSequenceNumber);
        story.write(0, 4);
        story.write(0, 5);
    });
}

// KIP-1228.
#[test]
fn a_marker_with_a_raised_epoch_leaves_the_next_transaction_alone() {
    run(async {
        let story = Story::begin().await;
        let raised = Marker { producer_epoch: ProducerEpoch(1), has_raised_epoch: true, ..COMMIT };
        story.write(0, 0);
        let (late, next) = (story.guard(0, 1), story.guard(1, 0));
        assert_eq!([story.send(raised).await, story.send(raised).await], [ErrorCode::None; 2]);
        assert_eq!(story.append(0, 1, late), ErrorCode::InvalidProducerEpoch);
        assert_eq!(story.append(1, 0, next), ErrorCode::None);
        assert_eq!(story.send(raised).await, ErrorCode::InvalidProducerEpoch);
        assert_eq!(story.stable_and_end(), (3, 4));
    });
}

#[test]
fn a_marker_that_its_sender_has_given_up_on_does_not_end_the_next_transaction() {
    run(async {
        let story = Story::begin().await;
        story.write(0, 0);
        assert_eq!(story.send_in(1, 0, COMMIT).await, ErrorCode::None);
        story.write(0, 1);
        assert_eq!(story.send_in(0, 0, COMMIT).await, ErrorCode::NotLeaderOrFollower);
        story.led.lead(LeaderEpoch(2));
        assert_eq!(story.send_in(0, 0, COMMIT).await, ErrorCode::NotLeaderOrFollower, "the rounds are forgotten");
        assert_eq!(story.stable_and_end(), (2, 3));
        assert!(story.led.partition.has_transaction_idle_since(Timestamp(NOW.0 + 1)));

        assert_eq!(story.send_in(1, 2, COMMIT).await, ErrorCode::None);
        assert_eq!(story.stable_and_end(), (4, 4));
        assert!(!story.led.partition.has_transaction_idle_since(Timestamp(NOW.0 + 1)));
    });
}

#[test]
fn a_delivery_ends_when_the_marker_is_durable_or_fenced() {
    run(async {
        let story = Story::begin().await;
        story.write(0, 0);
        let missing = TopicPartition { partition: PartitionIndex(1), ..story.name() };
        let delivery =
            |marker| deliver(&story.broker.broker().transactions, marker, vec![story.name(), missing.clone()]);
        story.broker.replicas().remove(&story.name());
        let mut first = pin!(delivery(COMMIT));
        assert!(timer::timeout(Duration::from_secs(60), &mut first).await.is_err(), "the partition is not open");
        story.broker.replicas().insert(story.led.partition.clone());
        assert!(timer::timeout(Duration::from_secs(60), &mut first).await.is_err(), "the disk has not synced");
        assert_eq!(story.syncing(first).await, Ok(()));
        assert_eq!(story.stable_and_end(), (2, 2));

        assert_eq!(delivery(Marker { coordinator_epoch: 0, ..COMMIT }).await, Err(Fenced::Coordinator));
        story.write(1, 0);
        assert_eq!(delivery(COMMIT).await, Err(Fenced::Producer));
    });
}

#[test]
fn a_topic_that_is_made_again_gets_neither_batches_nor_markers_of_the_old_one() {
    run(async {
        let mut story = Story::begin().await;
        let (broker, old_id) = (story.broker.broker().clone(), story.topic_id);
        let mut delivery = pin!(deliver(&broker.transactions, COMMIT, vec![story.name()]));
        assert_eq!((&mut delivery).now_or_never(), None);
        story.create_anew().await;
        assert_eq!(delivery.await, Ok(()));

        let data = vec![PartitionProduceData::default().with_records(Some(batch(0, 0)))];
        let topic = TopicProduceData::default().with_topic_id(wire::topic_id(old_id)).with_partition_data(data);
        let response = story.broker.call(13, ProduceRequest::default().with_acks(1).with_topic_data(vec![topic])).await;
        assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::UnknownTopicId.code());
        story.topic_id = old_id;
        assert_eq!(story.send(COMMIT).await, ErrorCode::UnknownTopicOrPartition);
        assert_eq!(story.led.partition.log().log_end_offset(), Offset(0));
    });
}

#[test]
fn a_marker_wakes_the_session_that_waits_at_the_last_stable_offset() {
    run(async {
        let story = Story::begin().await;
        story.write(0, 0);
        let partitions = vec![FetchPartition::default().with_partition_max_bytes(1000)];
        let topic = FetchTopic::default().with_topic(wire::topic_name("t")).with_partitions(partitions);
        let fetch = FetchRequest::default().with_isolation_level(1).with_min_bytes(1).with_max_wait_ms(500);
        let first = story.broker.call(12, fetch.clone().with_session_epoch(0).with_topics(vec![topic])).await;
        let read = &first.responses[0].partitions[0];
        assert_eq!((read.high_watermark, read.last_stable_offset, read.records.clone()), (1, 0, Some(Bytes::new())));

        let next = story.broker.call(12, fetch.with_session_id(first.session_id).with_session_epoch(1));
        let (began, abort) = (timer::now(), story.send(Marker { result: TransactionResult::Abort, ..COMMIT }));
        let (next, _) = tokio::join!(biased; next, abort);
        let read = &next.responses[0].partitions[0];
        let aborted: Vec<_> = read.aborted_transactions.iter().flatten().map(|it| it.first_offset).collect();
        assert_eq!((read.last_stable_offset, aborted, began.elapsed()), (2, vec![0], Duration::ZERO));
    });
}
