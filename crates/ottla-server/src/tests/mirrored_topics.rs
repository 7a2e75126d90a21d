//! Tests of the ways into a mirrored topic, with real partitions and metadata on one broker. The tests play the mirror.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Timestamp, TopicId, TopicName, Uuid,
};
use ottla_broker::topics::internal::QUEUE_STATE;
use ottla_broker::transactions::markers::deliver;
use ottla_broker::{StreamClient, queues, wire};
use ottla_metadata::{
    AlterMirror, AlterMirroredTopics, CopyEnd, CopyEvent, CopyReport, CreateMirror, Ending, MIRROR_FEATURE,
    MirrorChange, MirrorSpec, NewMirroredTopic, NewTopic, ReportCopies, Topic, TopicsChange, UpdateFeatures,
};
use ottla_net::timer;
use ottla_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_protocol::messages::describe_producers_request::TopicRequest;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_protocol::messages::{
    AddPartitionsToTxnRequest, DescribeProducersRequest, GroupId, ProduceRequest, ShareAcknowledgeResponse,
    ShareFetchRequest, TransactionalId, WriteTxnMarkersRequest,
};
use ottla_protocol::queue::{self, QueueAction, QueueCommand, QueueReply};
use ottla_protocol::{ErrorCode, tags};
use ottla_records::{Batch, BatchBuilder, EndTxnMarker, Rules, TimestampType, TransactionResult};
use ottla_replica::{Marker, PartitionConfig, Writer};
use ottla_stream::{ID_HEADER, Outcome, Parsed, Protocol, parse};

use crate::testing::{LedPartition, TestBroker, connection_to, run};

const SOURCE_TOPIC_ID: TopicId = TopicId(Uuid([9; 16]));
const PARTITION: PartitionIndex = PartitionIndex(0);
const STOP_EPOCH: LeaderEpoch = LeaderEpoch(1);
const NOW: Timestamp = Timestamp(5);

/// The offset at which the source's log begins.
const START: i64 = 1000;

/// A broker that leads the only partition of `__queue_state`, and the mirrored topic `t`.
struct Story {
    broker: TestBroker,
    state: LedPartition,
    led: LedPartition,
    mirror_id: Uuid,
}

impl Story {
    async fn begin() -> Story {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        broker.upgrade().await;
        let levels = [(MIRROR_FEATURE.to_owned(), 2)].into();
        broker.decide(UpdateFeatures { levels, validate_only: false }).await.unwrap();
        let state = broker.lead_topic(QUEUE_STATE, &[BrokerId(1)]).await;
        broker.coordinators().lead(&state.partition, LeaderEpoch(0));
        let mirror = CreateMirror { name: "m".into(), source_cluster_id: "other".into(), spec: MirrorSpec::of("m") };
        broker.decide(mirror).await.unwrap();
        broker.apply_metadata();
        let mirror_id = broker.image().mirrors["m"].mirror_id;
        let topic = NewTopic {
            name: TopicName::new("t").unwrap(),
            partitions: 1,
            replication_factor: 1,
            assignments: Vec::new(),
            configs: Default::default(),
        };
        let change = TopicsChange::Create(vec![NewMirroredTopic { topic, source_topic_id: None }]);
        assert_eq!(broker.decide(AlterMirroredTopics { mirror_id, change }).await, Ok(vec![Ok(())]));
        broker.apply_metadata();
        let topic_id = broker.image().topics.by_name("t").unwrap().topic_id;
        let led = LedPartition::of_topic(("t", topic_id), PARTITION, LeaderEpoch(0));
        led.lead_for(Writer::Mirror, LeaderEpoch(0));
        broker.replicas().insert(led.partition.clone());
        let story = Story { broker, state, led, mirror_id };
        story.pass(Duration::from_millis(100)).await;
        story
    }

    /// Appends `batch` as the source's next one.
    async fn copy(&self, batch: Batch) {
        let position = self.led.partition.mirror_position(LeaderEpoch(0), Offset(START), NOW).unwrap();
        let batch = batch.with_position(position.offset, LeaderEpoch(3));
        self.led.partition.append_mirrored(position, batch.bytes(), NOW).unwrap();
        self.pass(Duration::from_millis(10)).await;
    }

    async fn stop(&self) {
        let change = MirrorChange::Stop { topics: Vec::new(), ending: Ending::Failover };
        self.broker.decide(AlterMirror { mirror_id: self.mirror_id, change }).await.unwrap();
        self.led.lead_for(Writer::Promotion { stop_epoch: STOP_EPOCH }, STOP_EPOCH);
        self.pass(Duration::from_millis(10)).await;
    }

    /// Ends the promotion that [`Story::stop`] has begun.
    async fn promote(&self) {
        let ended = self.led.partition.end_mirror(true, NOW).unwrap();
        self.pass(Duration::from_millis(10)).await;
        let writable_from = ended.writable_from;
        self.led.lead_for(
            Writer::Promoted { stop_epoch: STOP_EPOCH, writable_from, mirrored_end: ended.mirrored_end, keep_ms: None },
            STOP_EPOCH,
        );
        let end = CopyEnd { mirrored_end: ended.mirrored_end, writable_from, source_end: None, aborted: Vec::new() };
        let topic_id = self.led.partition.topic_id();
        let report =
            CopyReport { topic_id, partition: PARTITION, leader_epoch: STOP_EPOCH, event: CopyEvent::Ended(end) };
        self.broker.decide(ReportCopies { reports: vec![report] }).await;
        self.broker.apply_metadata();
        self.led
            .partition
            .set_promotion_markers(std::iter::once(ended.mirrored_end..writable_from).collect(), Offset::ZERO);
    }

    /// Waits for `future`, and makes all records durable as soon as they are written.
    async fn syncing<R>(&self, future: impl Future<Output = R>) -> R {
        let mut future = Box::pin(future);
        loop {
            if let Ok(output) = timer::timeout(Duration::from_millis(2), &mut future).await {
                return output;
            }
            self.led.syncs.run_all();
            self.state.syncs.run_all();
        }
    }

    async fn pass(&self, time: Duration) {
        self.syncing(timer::sleep(time)).await;
    }

    /// The codes for a plain Produce, a transactional one, AddPartitionsToTxn and WriteTxnMarkers.
    async fn write_codes(&self) -> [ErrorCode; 4] {
        let topic = AddPartitionsToTxnTopic::default().with_name(wire::topic_name("t")).with_partitions(vec![0]);
        let add = AddPartitionsToTxnRequest::default().with_v3_and_below_transactional_id(transactional_id());
        let added = self.broker.call(3, add.with_v3_and_below_topics(vec![topic])).await;
        let added = added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code;
        [self.produce(plain()).await, self.produce(transactional()).await, code(added), self.abort(ProducerId(7)).await]
    }

    async fn produce(&self, batch: Batch) -> ErrorCode {
        let partition = PartitionProduceData::default().with_records(Some(batch.bytes()));
        let topic = TopicProduceData::default().with_name(wire::topic_name("t")).with_partition_data(vec![partition]);
        let request = ProduceRequest::default().with_acks(1).with_transactional_id(Some(transactional_id()));
        let response = self.syncing(self.broker.call(12, request.with_topic_data(vec![topic]))).await;
        code(response.responses[0].partition_responses[0].error_code)
    }

    async fn abort(&self, producer_id: ProducerId) -> ErrorCode {
        let topic = WritableTxnMarkerTopic::default().with_name(wire::topic_name("t")).with_partition_indexes(vec![0]);
        let marker = WritableTxnMarker::default().with_producer_id(producer_id.0.into()).with_topics(vec![topic]);
        let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        code(self.syncing(self.broker.call(1, request)).await.markers[0].topics[0].partitions[0].error_code)
    }

    fn redis_client(&self) -> StreamClient {
        StreamClient::new(self.broker.broker().streams.clone(), connection_to("127.0.0.1:6379"))
    }

    /// Runs a Redis command, and returns its reply with spaces for line ends.
    async fn redis(&self, line: &str) -> String {
        let mut client = self.redis_client();
        let args: Vec<_> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let outcomes = match parse(&args).unwrap().unwrap() {
            Parsed::Command(command) => self.syncing(client.run(&[command], Protocol::Resp2, false)).await,
            Parsed::Read { reads, block } => self.syncing(client.read(&reads, Protocol::Resp2, block)).await,
            Parsed::Help(_) => panic!("no stream is named"),
        };
        let Outcome::Reply(reply) = &outcomes.unwrap()[0] else { return "empty".to_owned() };
        String::from_utf8_lossy(reply).trim_end().replace("\r\n", " ")
    }

    async fn command(&self, action: QueueAction) -> QueueReply {
        let topic_id = self.led.partition.topic_id();
        let mut request =
            queue::request_of(&[QueueCommand { group_id: "g".into(), topic_id, partition: PARTITION, action }]);
        let body = request.unknown_tagged_fields.remove(&tags::QUEUE_COMMANDS).unwrap();
        let client = connection_to("127.0.0.1:9092");
        let results =
            self.syncing(queues::serve_commands(self.broker.broker().queues.clone(), client, None, body)).await;
        let fields = [(tags::QUEUE_COMMANDS, results.unwrap())].into();
        let response = ShareAcknowledgeResponse::default().with_unknown_tagged_fields(fields);
        queue::results_of(&response).unwrap().remove(0).unwrap()
    }

    /// The first offsets of the jobs that a new member gets within a second.
    async fn take_jobs(&self) -> Vec<i64> {
        let topic = FetchTopic::default().with_topic_id(wire::topic_id(self.led.partition.topic_id()));
        let request = ShareFetchRequest::default()
            .with_group_id(Some(GroupId(wire::text("g"))))
            .with_member_id(Some(wire::text("a")))
            .with_max_wait_ms(1000)
            .with_max_bytes(10_000)
            .with_max_records(10)
            .with_topics(vec![topic.with_partitions(vec![FetchPartition::default()])]);
        let response = self.syncing(self.broker.call(1, request)).await;
        let partition = &response.responses[0].partitions[0];
        assert_eq!(partition.error_code, 0);
        partition.acquired_records.iter().map(|acquired| acquired.first_offset).collect()
    }
}

fn code(code: i16) -> ErrorCode {
    ErrorCode::from_code(code).unwrap()
}

fn transactional_id() -> TransactionalId {
    TransactionalId(wire::text("tx"))
}

fn with_record(mut batch: BatchBuilder) -> Batch {
    batch.append(NOW, None, Some(b"v"));
    batch.build()
}

fn plain() -> Batch {
    with_record(BatchBuilder::default())
}

fn transactional() -> Batch {
    with_record(BatchBuilder::default().producer(ProducerId(7), ProducerEpoch(0), 0).transactional())
}

/// An entry whose ID a client of the source has chosen.
fn entry(id: &str, offset: i64) -> Batch {
    let mut batch = BatchBuilder::default().with_entry_ids();
    let header = format!("{id} {SOURCE_TOPIC_ID} {offset}");
    batch.append_with_headers(NOW, None, Some(b"v"), &[(ID_HEADER, Some(header.as_bytes()))]);
    batch.build()
}

#[test]
fn producers_are_rejected_and_retry_during_the_promotion() {
    run(async {
        use ErrorCode::{ConcurrentTransactions, NotLeaderOrFollower as NotLeader};
        let story = Story::begin().await;
        assert_eq!(story.write_codes().await, [ErrorCode::PolicyViolation; 4]);
        story.stop().await;
        assert_eq!(story.write_codes().await, [NotLeader, NotLeader, ConcurrentTransactions, NotLeader]);
        assert_eq!(story.led.partition.log().log_end_offset(), Offset::ZERO);

        story.promote().await;
        assert_eq!([story.produce(plain()).await, story.abort(ProducerId(7)).await], [ErrorCode::None; 2]);
        assert_eq!(story.abort(EndTxnMarker::PRODUCER_RESET).await, ErrorCode::InvalidRequest);
    });
}

#[test]
fn open_transaction_of_the_source_is_not_this_clusters_business() {
    run(async {
        let story = Story::begin().await;
        story.copy(transactional()).await;
        let transactions = &story.broker.broker().transactions;
        assert!(story.led.partition.has_transaction_idle_since(Timestamp(NOW.0 + 1)));
        assert_eq!(transactions.partitions_with_late_transactions(), 0);
        let topic = TopicRequest::default().with_name(wire::topic_name("t")).with_partition_indexes(vec![0]);
        let described = story.broker.call(0, DescribeProducersRequest::default().with_topics(vec![topic])).await;
        assert!(described.topics[0].partitions[0].unknown_tagged_fields.contains_key(&tags::MIRRORED_PRODUCERS));

        // A coordinator may still have a transaction in a deleted topic of this name.
        let marker = Marker {
            producer_id: ProducerId(7),
            producer_epoch: ProducerEpoch(0),
            result: TransactionResult::Commit,
            coordinator_epoch: 0,
            has_raised_epoch: false,
        };
        let delivery = deliver(transactions, marker, vec![story.led.partition.topic_partition().clone()]);
        assert_eq!(timer::timeout(Duration::from_secs(1), delivery).await.ok(), Some(Ok(())));
        assert_eq!(story.led.partition.last_stable_offset(), Offset(START));
    });
}

#[test]
fn stream_is_read_only_and_keeps_its_ids_and_length_through_the_promotion() {
    run(async {
        let story = Story::begin().await;
        let config = (*story.led.partition.config()).clone();
        let rules = Rules { timestamp_type: TimestampType::LogAppendTime, ..config.rules.clone() };
        story.led.partition.reconfigure(PartitionConfig { rules, is_stream: true, ..config });
        let (read, ()) = tokio::join!(story.redis("XREAD BLOCK 5000 STREAMS t 0"), async {
            story.pass(Duration::from_millis(100)).await;
            story.copy(entry("7-1", START)).await;
        });
        assert_eq!(read, "*1 *2 $3 7-1 *2 $5 value $1 v");
        for line in ["XADD t * a b", "XTRIM t MAXLEN 0", "XDEL t 7-1", "XSETID t 9-9"] {
            assert!(story.redis(line).await.starts_with(&format!("-ERR {}", Topic::READ_ONLY)), "{line}");
        }
        assert!(story.redis_client().delete(b"t").await.unwrap_err().as_str().ends_with(Topic::READ_ONLY));

        story.stop().await;
        let (added, ()) = tokio::join!(story.redis("XADD t 7-* value w"), story.promote());
        assert_eq!((added.as_str(), story.redis("XLEN t").await.as_str()), ("$3 7-2", ":2"));
        let both = "*2 *2 $3 7-1 *2 $5 value $1 v *2 $3 7-2 *2 $5 value $1 w";
        assert_eq!(story.redis("XRANGE t - +").await, both);
    });
}

#[test]
fn queue_follows_the_source_and_delivers_as_soon_as_it_is_promoted() {
    run(async {
        let story = Story::begin().await;
        assert!(story.take_jobs().await.is_empty());
        assert_eq!(story.command(QueueAction::Describe).await, QueueReply::NoQueue);
        story.command(QueueAction::Create(Offset::ZERO)).await;
        story.copy(plain()).await;
        story.copy(plain()).await;
        let QueueReply::Status(status) = story.command(QueueAction::Describe).await else { panic!("no queue") };
        assert_eq!((status.start_offset, status.waiting, status.totals.lost), (Offset(START), 2, 0));
        assert_eq!(story.command(QueueAction::Reset(Offset(START + 1))).await, QueueReply::Done);
        assert!(story.take_jobs().await.is_empty());
        let purged = story.command(QueueAction::Purge).await;
        assert!(matches!(purged, QueueReply::Invalid(reason) if reason.starts_with(Topic::READ_ONLY)));

        story.stop().await;
        let mut taking = pin!(story.take_jobs());
        assert!(timer::timeout(Duration::from_millis(300), &mut taking).await.is_err());
        story.promote().await;
        assert_eq!(timer::timeout(Duration::from_millis(50), taking).await.ok(), Some(vec![START + 1]));
    });
}
