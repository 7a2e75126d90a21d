//! The producer and the consumers, against one broker with one partition.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, Timestamp};
use ottla_client::offsets::Offsets;
use ottla_client::{
    ClusterClient, ClusterClientOptions, ConsumerOptions, Error, FailedBatch, Fetcher, GroupConsumer, Producer,
    ProducerOptions, ProducerRecord, StartOffset, topic_name,
};
use ottla_net::transport::Endpoint;
use ottla_net::{ClientOptions, Frame, ServiceOutcome};
use ottla_protocol::consumer::Assignment;
use ottla_protocol::messages::*;
use ottla_protocol::{ApiKey, ErrorCode, Request, RequestHeader, Response};
use ottla_records::{Batch, Record};
use parking_lot::Mutex;

use crate::testing::{PORT, serve, steady_network};

pub(crate) const TOPIC: &str = "orders";

/// The APIs that the broker serves, each in one version.
const APIS: &[(ApiKey, i16)] = &[
    (ApiKey::Metadata, 9),
    (ApiKey::DescribeCluster, 0),
    (ApiKey::InitProducerId, 4),
    (ApiKey::Produce, 9),
    (ApiKey::Fetch, 12),
    (ApiKey::ListOffsets, 6),
    (ApiKey::OffsetForLeaderEpoch, 4),
    (ApiKey::FindCoordinator, 3),
    (ApiKey::JoinGroup, 5),
    (ApiKey::SyncGroup, 3),
    (ApiKey::Heartbeat, 3),
    (ApiKey::LeaveGroup, 3),
    (ApiKey::OffsetFetch, 7),
    (ApiKey::OffsetCommit, 8),
];

#[derive(Default)]
struct Broker {
    log: Vec<Batch>,
    /// The errors for the next Produce requests.
    produce_errors: VecDeque<ErrorCode>,
    /// The producer id, base sequence and record count of each batch that was received.
    received: Vec<(i64, i32, i32)>,
    producer_ids: i64,
    leader_epoch: i32,
    committed: Option<i64>,
    committed_epoch: Option<i32>,
    /// True if the next heartbeat announces a rebalance.
    is_rebalancing: bool,
}

impl Broker {
    fn respond(&mut self, frame: Frame) -> ServiceOutcome {
        let mut body = frame.bytes.clone();
        let header = RequestHeader::decode(&mut body).expect("a request");
        let (version, id) = (header.api_version, header.correlation_id);
        let encoded = match header.api_key {
            ApiKey::ApiVersions => api_versions().encode(version, id),
            ApiKey::Metadata => metadata().encode(version, id),
            ApiKey::InitProducerId => {
                self.producer_ids += 1;
                InitProducerIdResponse::default().with_producer_id(self.producer_ids.into()).encode(version, id)
            }
            ApiKey::Produce => self.produce(&decode(version, body)).encode(version, id),
            ApiKey::Fetch => self.fetch(&decode(version, body)).encode(version, id),
            ApiKey::ListOffsets => self.list_offsets(&decode(version, body)).encode(version, id),
            ApiKey::OffsetForLeaderEpoch => self.offset_for_epoch(&decode(version, body)).encode(version, id),
            ApiKey::FindCoordinator => {
                FindCoordinatorResponse::default().with_host("broker".into()).with_port(PORT.into()).encode(version, id)
            }
            ApiKey::JoinGroup => {
                let joined = JoinGroupResponse::default().with_protocol_name(Some("range".into()));
                joined.with_leader("other".into()).with_member_id("me".into()).encode(version, id)
            }
            ApiKey::SyncGroup => {
                let assignment = Assignment::encode(0, &[(TOPIC.into(), vec![0])]);
                SyncGroupResponse::default().with_assignment(assignment).encode(version, id)
            }
            ApiKey::Heartbeat => {
                let is_rebalancing = std::mem::take(&mut self.is_rebalancing);
                let code = if is_rebalancing { ErrorCode::RebalanceInProgress } else { ErrorCode::None };
                HeartbeatResponse::default().with_error_code(code.code()).encode(version, id)
            }
            ApiKey::LeaveGroup => LeaveGroupResponse::default().encode(version, id),
            ApiKey::OffsetFetch => self.offset_fetch().encode(version, id),
            ApiKey::OffsetCommit => {
                let request: OffsetCommitRequest = decode(version, body);
                self.committed = Some(request.topics[0].partitions[0].committed_offset);
                self.committed_epoch = Some(request.topics[0].partitions[0].committed_leader_epoch);
                OffsetCommitResponse::default().encode(version, id)
            }
            other => panic!("{other} was not offered"),
        };
        ServiceOutcome::Done(encoded.expect("the version exists"))
    }

    fn end(&self) -> i64 {
        self.log.last().map_or(0, |batch| batch.header().next_offset().0)
    }

    fn end_of_epoch(&self, epoch: i32) -> i64 {
        let later = self.log.iter().find(|batch| batch.header().leader_epoch.0 > epoch);
        later.map_or(self.end(), |batch| batch.header().base_offset.0)
    }

    /// Loses all batches but the first, and begins a leader epoch.
    fn elect_uncleanly(&mut self) {
        self.log.truncate(1);
        self.leader_epoch += 1;
    }

    fn offset_for_epoch(&self, request: &OffsetForLeaderEpochRequest) -> OffsetForLeaderEpochResponse {
        use offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
        let epoch = request.topics[0].partitions[0].leader_epoch;
        let end = EpochEndOffset::default().with_leader_epoch(epoch).with_end_offset(self.end_of_epoch(epoch));
        let topic = OffsetForLeaderTopicResult::default().with_partitions(vec![end]);
        OffsetForLeaderEpochResponse::default().with_topics(vec![topic])
    }

    fn produce(&mut self, request: &ProduceRequest) -> ProduceResponse {
        let records = request.topic_data[0].partition_data[0].records.clone().expect("records");
        let batch = Batch::parse(records).expect("a batch");
        let header = batch.header();
        self.received.push((header.producer_id.0, header.base_sequence, header.record_count));
        let code = self.produce_errors.pop_front().unwrap_or(ErrorCode::None);
        if code == ErrorCode::None {
            self.log.push(batch.with_position(Offset(self.end()), LeaderEpoch(self.leader_epoch)));
        }
        let partition =
            produce_response::PartitionProduceResponse::default().with_error_code(code.code()).with_base_offset(-1);
        let topic = produce_response::TopicProduceResponse::default().with_partition_responses(vec![partition]);
        ProduceResponse::default().with_responses(vec![topic])
    }

    /// Returns the whole log for any offset in it, as if it were one batch.
    fn fetch(&self, request: &FetchRequest) -> FetchResponse {
        let fetch_request::FetchPartition { fetch_offset, last_fetched_epoch, .. } = request.topics[0].partitions[0];
        let epoch_end = self.end_of_epoch(last_fetched_epoch);
        let records: Vec<Bytes> = self.log.iter().map(|batch| batch.clone().bytes()).collect();
        let partition = fetch_response::PartitionData::default();
        let partition = if last_fetched_epoch >= 0 && epoch_end < fetch_offset {
            let end = fetch_response::EpochEndOffset::default().with_end_offset(epoch_end);
            partition.with_diverging_epoch(end.with_epoch(last_fetched_epoch))
        } else if fetch_offset <= self.end() {
            partition.with_records(Some(records.concat().into()))
        } else {
            partition.with_error_code(ErrorCode::OffsetOutOfRange.code())
        };
        let topic = fetch_response::FetchableTopicResponse::default().with_partitions(vec![partition]);
        FetchResponse::default().with_responses(vec![topic])
    }

    fn list_offsets(&self, request: &ListOffsetsRequest) -> ListOffsetsResponse {
        let offset = if request.topics[0].partitions[0].timestamp == -2 { 0 } else { self.end() };
        let partition = list_offsets_response::ListOffsetsPartitionResponse::default().with_offset(offset);
        let topic = list_offsets_response::ListOffsetsTopicResponse::default().with_partitions(vec![partition]);
        ListOffsetsResponse::default().with_topics(vec![topic])
    }

    fn offset_fetch(&self) -> OffsetFetchResponse {
        let offset = self.committed.unwrap_or(-1);
        let partition = offset_fetch_response::OffsetFetchResponsePartition::default()
            .with_committed_offset(offset)
            .with_committed_leader_epoch(self.committed_epoch.unwrap_or(-1));
        let topic = offset_fetch_response::OffsetFetchResponseTopic::default().with_partitions(vec![partition]);
        OffsetFetchResponse::default().with_topics(vec![topic])
    }
}

pub(crate) fn decode<R: Request>(version: i16, body: Bytes) -> R {
    R::decode(version, body).expect("a request")
}

pub(crate) fn api_versions() -> ApiVersionsResponse {
    let api = |(api, version): &(ApiKey, i16)| {
        api_versions_response::ApiVersion::default()
            .with_api_key(api.code())
            .with_min_version(*version)
            .with_max_version(*version)
    };
    ApiVersionsResponse::default().with_api_keys(APIS.iter().map(api).collect())
}

fn metadata() -> MetadataResponse {
    let broker = metadata_response::MetadataResponseBroker::default().with_host("broker".into()).with_port(PORT.into());
    let topic = metadata_response::MetadataResponseTopic::default()
        .with_name(Some(topic_name(TOPIC)))
        .with_partitions(vec![metadata_response::MetadataResponsePartition::default()]);
    MetadataResponse::default().with_brokers(vec![broker]).with_topics(vec![topic])
}

/// Starts a broker that responds to its first Produce requests with `produce_errors`, and returns it with a client.
fn start(produce_errors: &[ErrorCode]) -> (Arc<Mutex<Broker>>, ClusterClient) {
    let (network, scope) = steady_network();
    let broker = Arc::new(Mutex::new(Broker { produce_errors: produce_errors.to_vec().into(), ..Broker::default() }));
    let serving = broker.clone();
    let address = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    serve(&network.host("broker", address), address, &scope, move |frame| serving.lock().respond(frame));
    let options = ClusterClientOptions {
        bootstrap: vec![Endpoint::new("broker", PORT)],
        client: ClientOptions::default(),
        request_max: Duration::from_secs(5),
    };
    (broker, ClusterClient::new(Arc::new(network.host("client", Ipv4Addr::new(10, 0, 0, 2).into())), options, scope))
}

/// Compiles only for a future that can be spawned.
fn spawnable<F: Future + Send>(future: F) -> F {
    future
}

pub(crate) async fn producer(cluster: &ClusterClient) -> Producer<'_> {
    spawnable(Producer::new(cluster, TOPIC, ProducerOptions::default())).await.expect("the topic exists")
}

pub(crate) fn records(ids: std::ops::Range<u64>) -> Vec<ProducerRecord> {
    let value = Some(Bytes::from_static(b"x"));
    let record =
        ProducerRecord { id: 0, partition: None, timestamp: Timestamp(1), key: None, value, headers: [].into() };
    ids.map(|id| ProducerRecord { id, ..record.clone() }).collect()
}

/// A callback that collects the offsets of records, and breaks after `last`.
fn collect(offsets: &mut Vec<i64>, last: i64) -> impl FnMut(i32, &Record) -> Result<ControlFlow<()>, Error> {
    move |_, record| {
        offsets.push(record.offset.0);
        Ok(if record.offset.0 == last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_retried_with_the_same_sequence() {
    let (broker, cluster) = start(&[ErrorCode::RequestTimedOut, ErrorCode::NotLeaderOrFollower]);
    let mut producer = producer(&cluster).await;
    let report = spawnable(producer.send(records(0..3))).await;
    assert_eq!((report.written, report.failures.len()), (3, 0));
    assert_eq!(producer.send(records(3..4)).await.written, 1);
    spawnable(producer.flush()).await.unwrap();
    assert_eq!(broker.lock().received, [(1, 0, 3), (1, 0, 3), (1, 0, 3), (1, 3, 1)]);
}

#[tokio::test(start_paused = true)]
async fn the_parts_of_a_rejected_batch_stay_ahead_of_later_records() {
    let (_, cluster) = start(&[ErrorCode::InvalidRecord]);
    let mut producer = producer(&cluster).await;
    producer.enqueue(records(0..3));
    assert_eq!(producer.next_report().await.failures.len(), 1);
    producer.enqueue(records(3..4));
    producer.retry_in_parts(0, vec![records(0..1), records(1..3)]);
    let written = producer.send(Vec::new()).await.batches.into_iter().map(|batch| batch.record_ids);
    assert_eq!(Vec::from_iter(written), [vec![0], vec![1, 2], vec![3]]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_is_too_large_is_split_until_one_record_fails() {
    let (broker, cluster) = start(&[ErrorCode::MessageTooLarge, ErrorCode::MessageTooLarge]);
    let report = producer(&cluster).await.send(records(7..10)).await;
    let [failure] = &report.failures[..] else { panic!("{report:?}") };
    assert_eq!((report.written, failure.error.code(), failure.timed_out), (2, Some(ErrorCode::MessageTooLarge), false));
    assert_eq!(
        failure.batches,
        [FailedBatch { partition: 0, record_ids: vec![7], invalid_record_id: None, in_doubt: false }]
    );
    assert_eq!(broker.lock().received, [(1, 0, 3), (1, 0, 1), (1, 0, 2)]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_expires_in_doubt_is_followed_by_a_new_producer_id() {
    let (broker, cluster) = start(&[ErrorCode::RequestTimedOut; 100]);
    let mut producer = producer(&cluster).await;
    let report = producer.send(records(0..2)).await;
    let [failure] = &report.failures[..] else { panic!("{report:?}") };
    assert!(failure.timed_out && failure.batches[0].in_doubt, "{failure:?}");
    broker.lock().produce_errors.clear();
    assert_eq!(producer.send(records(2..3)).await.written, 1);
    assert_eq!(broker.lock().received.last(), Some(&(2, 0, 1)));
}

#[tokio::test(start_paused = true)]
async fn a_fetcher_reads_from_its_start_offset_to_the_end_that_it_found() {
    let (_, cluster) = start(&[]);
    let mut producer = producer(&cluster).await;
    assert_eq!(producer.send(records(0..4)).await.written, 4);
    let options = ConsumerOptions { start: StartOffset::Offset(1), stop_at_end: true, ..ConsumerOptions::default() };
    let mut fetcher = spawnable(Fetcher::new(&cluster, TOPIC, &[0], options)).await.unwrap();
    assert_eq!(producer.send(records(4..6)).await.written, 2);
    let mut offsets = Vec::new();
    spawnable(fetcher.fetch(collect(&mut offsets, -1))).await.unwrap();
    assert_eq!((offsets, fetcher.is_finished()), (vec![1, 2, 3], true));
}

#[tokio::test(start_paused = true)]
async fn a_position_beyond_the_log_is_reset_to_its_end() {
    let (_, cluster) = start(&[]);
    assert_eq!(producer(&cluster).await.send(records(0..4)).await.written, 4);
    let options = ConsumerOptions { start: StartOffset::Offset(99), ..ConsumerOptions::default() };
    let mut fetcher = Fetcher::new(&cluster, TOPIC, &[0], options).await.unwrap();
    fetcher.fetch(collect(&mut Vec::new(), -1)).await.unwrap();
    assert_eq!(fetcher.positions(), Offsets::from([(0, 4)]));
}

#[tokio::test(start_paused = true)]
async fn a_group_consumer_resumes_at_its_stored_offsets_after_a_rebalance() {
    let (broker, cluster) = start(&[]);
    assert_eq!(producer(&cluster).await.send(records(0..4)).await.written, 4);
    let (mut consumer, mut offsets) =
        (GroupConsumer::new(&cluster, "g", TOPIC, ConsumerOptions::default()), Vec::new());
    spawnable(consumer.join()).await.unwrap();
    let positions = spawnable(consumer.fetch(collect(&mut offsets, 1))).await.unwrap().unwrap();
    consumer.store_offsets(positions);
    // This record is delivered, but its offset is not stored.
    consumer.fetch(collect(&mut offsets, 2)).await.unwrap();

    broker.lock().is_rebalancing = true;
    assert_eq!(spawnable(consumer.keep_alive(std::future::pending::<()>())).await.unwrap(), None);
    assert!(!consumer.is_assigned() && !spawnable(consumer.is_finished()).await.unwrap());
    consumer.join().await.unwrap();
    let positions = consumer.fetch(collect(&mut offsets, 3)).await.unwrap().unwrap();
    consumer.store_offsets(positions);
    spawnable(consumer.close()).await.unwrap();
    assert_eq!((offsets, broker.lock().committed), (vec![0, 1, 2, 2, 3], Some(4)));
}

#[tokio::test(start_paused = true)]
async fn a_fetcher_reads_the_records_that_reuse_offsets_after_an_unclean_election() {
    let (broker, cluster) = start(&[]);
    let mut producer = producer(&cluster).await;
    assert_eq!(producer.send(records(0..2)).await.written, 2);
    assert_eq!(producer.send(records(2..4)).await.written, 2);
    let mut fetcher = Fetcher::new(&cluster, TOPIC, &[0], ConsumerOptions::default()).await.unwrap();
    let mut offsets = Vec::new();
    fetcher.fetch(collect(&mut offsets, -1)).await.unwrap();

    broker.lock().elect_uncleanly();
    assert_eq!(producer.send(records(4..7)).await.written, 3);
    for _ in 0..3 {
        fetcher.fetch(collect(&mut offsets, -1)).await.unwrap();
    }
    assert_eq!(offsets, [0, 1, 2, 3, 2, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn a_group_consumer_goes_back_if_the_offsets_before_its_commit_were_reused() {
    for stop_at_end in [false, true] {
        let (broker, cluster) = start(&[]);
        let consume = async || {
            let options = ConsumerOptions { stop_at_end, ..ConsumerOptions::default() };
            let mut consumer = GroupConsumer::new(&cluster, "g", TOPIC, options);
            let mut offsets = Vec::new();
            consumer.join().await.unwrap();
            for _ in 0..2 {
                let positions = consumer.fetch(collect(&mut offsets, -1)).await.unwrap().unwrap();
                consumer.store_offsets(positions);
            }
            consumer.close().await.unwrap();
            (offsets, broker.lock().committed_epoch)
        };
        let mut producer = producer(&cluster).await;
        assert_eq!(producer.send(records(0..2)).await.written, 2);
        assert_eq!(producer.send(records(2..4)).await.written, 2);
        assert_eq!(consume().await, (vec![0, 1, 2, 3], Some(0)));

        broker.lock().elect_uncleanly();
        assert_eq!(producer.send(records(4..6)).await.written, 2);
        assert_eq!(consume().await, (vec![2, 3], Some(1)));
    }
}
