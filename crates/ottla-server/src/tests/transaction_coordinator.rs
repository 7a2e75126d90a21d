//! Tests of whole requests to a transaction coordinator. The test decides when its log, and that of the topic, become durable.

use std::pin::pin;
use std::time::Duration;

use ottla_base::{BrokerId, LeaderEpoch};
use ottla_broker::topics::internal::TRANSACTION_STATE;
use ottla_broker::transactions::HOLD_MAX;
use ottla_broker::wire;
use ottla_metadata::FenceBroker;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_protocol::messages::{AddPartitionsToTxnRequest, EndTxnRequest, InitProducerIdRequest, ProducerId};

use crate::testing::{LedPartition, TestBroker, run};

const ID: &str = "payments";
const MOMENT: Duration = Duration::from_millis(1);

/// A broker that coordinates [`ID`], whose transaction has the only partition of `orders`.
struct Story {
    broker: TestBroker,
    state: LedPartition,
    orders: LedPartition,
    producer_id: ProducerId,
}

impl Story {
    async fn begin() -> Story {
        Story::begin_on(TestBroker::start(&[]).await, &[BrokerId(1)]).await
    }

    /// The coordinator's partition has `replicas` in the metadata. `broker` plays its leader in any case.
    async fn begin_on(broker: TestBroker, replicas: &[BrokerId]) -> Story {
        broker.follow_metadata();
        let state = broker.lead_topic(TRANSACTION_STATE, replicas).await;
        let orders = broker.lead_topic("orders", &[BrokerId(1)]).await;
        broker.coordinators().lead(&state.partition, LeaderEpoch(0));
        timer::sleep(MOMENT).await;
        let mut story = Story { broker, state, orders, producer_id: ProducerId(-1) };
        story.producer_id = syncing(&[&story.state], story.init()).await.0;
        assert_eq!(syncing(&[&story.state], story.add()).await, 0);
        story
    }

    async fn init(&self) -> (ProducerId, i16) {
        let request = InitProducerIdRequest::default().with_transactional_id(Some(wire::text(ID).into()));
        let response = self.broker.call(4, request.with_transaction_timeout_ms(60_000)).await;
        assert_eq!(response.error_code, 0);
        (response.producer_id, response.producer_epoch)
    }

    async fn add(&self) -> i16 {
        let topic = AddPartitionsToTxnTopic::default().with_name(wire::topic_name("orders")).with_partitions(vec![0]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(wire::text(ID).into())
            .with_v3_and_below_producer_id(self.producer_id)
            .with_v3_and_below_topics(vec![topic]);
        self.broker.call(3, request).await.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
    }

    async fn commit(&self) -> i16 {
        let request = EndTxnRequest::default().with_transactional_id(wire::text(ID).into()).with_committed(true);
        self.broker.call(3, request.with_producer_id(self.producer_id)).await.error_code
    }

    /// The number of markers in the topic, once every task has had a chance to run.
    async fn marker_count(&self) -> i64 {
        timer::sleep(10 * MOMENT).await;
        self.orders.partition.log().log_end_offset().0
    }
}

/// Waits for a response, and makes the records of `partitions` durable as soon as they are written.
async fn syncing<R>(partitions: &[&LedPartition], response: impl Future<Output = R>) -> R {
    let mut response = pin!(response);
    loop {
        if let Ok(response) = timer::timeout(MOMENT, &mut response).await {
            return response;
        }
        for led in partitions {
            led.syncs.run_all();
        }
    }
}

#[test]
fn no_marker_is_written_before_the_decision_is_durable() {
    run(async {
        let story = Story::begin().await;
        assert_eq!(story.commit().await, ErrorCode::CoordinatorNotAvailable.code());
        assert_eq!(story.marker_count().await, 0);
        story.state.syncs.run_all();
        assert_eq!((story.marker_count().await, story.commit().await), (1, 0));
    });
}

#[test]
fn next_transaction_is_held_for_the_markers_for_a_bounded_time() {
    run(async {
        let story = Story::begin().await;
        assert_eq!(syncing(&[&story.state], story.commit()).await, 0);
        let asked_at = timer::now();
        assert_eq!(story.add().await, ErrorCode::ConcurrentTransactions.code());
        assert!((HOLD_MAX..HOLD_MAX + 10 * MOMENT).contains(&(timer::now() - asked_at)));
        assert_eq!(syncing(&[&story.state, &story.orders], story.add()).await, 0);
    });
}

#[test]
fn new_producer_is_answered_when_the_transaction_of_the_old_one_is_aborted() {
    run(async {
        let story = Story::begin().await;
        assert_eq!(syncing(&[&story.state, &story.orders], story.init()).await, (story.producer_id, 2));
        assert_eq!((story.marker_count().await, story.commit().await), (1, ErrorCode::ProducerFenced.code()));
    });
}

#[test]
fn next_coordinator_ends_a_decided_transaction_unasked_once_it_has_the_metadata_of_its_election() {
    run(async {
        let (broker, first) = (TestBroker::start(&[]).await, BrokerId(2));
        let broker_epoch = broker.register(first).await;
        let story = Story::begin_on(broker, &[first, BrokerId(1)]).await;
        assert_eq!(story.commit().await, ErrorCode::CoordinatorNotAvailable.code());
        story.state.lead(LeaderEpoch(1));
        story.broker.coordinators().lead(&story.state.partition, LeaderEpoch(1));
        assert_eq!(story.marker_count().await, 0);
        story.state.syncs.run_all();
        assert_eq!(story.marker_count().await, 0);
        story.broker.decide(FenceBroker { broker_id: first, broker_epoch }).await.expect("it is registered");
        assert_eq!(story.marker_count().await, 1);
    });
}
