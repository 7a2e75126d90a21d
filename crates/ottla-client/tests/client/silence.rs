//! Three brokers, of which the first is silent or slow. Broker N leads partition N.

use std::net::IpAddr;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{
    ClusterClient, ClusterClientOptions, ConsumerOptions, Error, Fetcher, Producer, ProducerOptions, ProducerRecord,
    Topics, topic_name,
};
use ottla_net::transport::{Endpoint, SimNetwork};
use ottla_net::{ClientOptions, Frame, ServiceOutcome, timer};
use ottla_protocol::messages::*;
use ottla_protocol::{ApiKey, RequestHeader, Response};
use parking_lot::Mutex;

use crate::records::{TOPIC, api_versions, decode, producer, records};
use crate::testing::{PORT, serve, steady_network};

const CLIENT: u8 = 9;
const TIMEOUT: Duration = Duration::from_secs(30);
const AT_ONCE: Duration = Duration::from_millis(100);
const SOON: Duration = Duration::from_secs(2);

#[derive(Default)]
struct State {
    /// The leader of partition 0. If it is not broker 0, that is fenced.
    leader: i32,
    /// The broker and partition of each batch that was received.
    produced: Vec<(i32, i32)>,
    fetches: usize,
}

struct Cluster {
    network: SimNetwork,
    state: Arc<Mutex<State>>,
    client: ClusterClient,
}

fn host(id: u8) -> IpAddr {
    [10, 0, 1, id].into()
}

impl State {
    fn respond(&mut self, broker_id: i32, frame: Frame) -> ServiceOutcome {
        let mut body = frame.bytes.clone();
        let RequestHeader { api_key, api_version: version, correlation_id: id, .. } =
            RequestHeader::decode(&mut body).expect("a request");
        let encoded = match api_key {
            ApiKey::ApiVersions => api_versions().encode(version, id),
            ApiKey::Metadata => self.metadata().encode(version, id),
            ApiKey::InitProducerId => InitProducerIdResponse::default().with_producer_id(1.into()).encode(version, id),
            ApiKey::DescribeCluster => {
                let broker =
                    |id| describe_cluster_response::DescribeClusterBroker::default().with_broker_id(BrokerId(id));
                let unfenced = (0..3).filter(|id| *id != 0 || self.leader == 0).map(broker);
                DescribeClusterResponse::default().with_brokers(unfenced.collect()).encode(version, id)
            }
            ApiKey::Produce => {
                let index = decode::<ProduceRequest>(version, body).topic_data[0].partition_data[0].index;
                self.produced.push((broker_id, index));
                let partition = produce_response::PartitionProduceResponse::default().with_index(index);
                let topic = produce_response::TopicProduceResponse::default().with_partition_responses(vec![partition]);
                ProduceResponse::default().with_responses(vec![topic]).encode(version, id)
            }
            ApiKey::ListOffsets => {
                let partition = list_offsets_response::ListOffsetsPartitionResponse::default();
                let partitions = vec![partition.with_partition_index(broker_id).with_offset(0)];
                let topic = list_offsets_response::ListOffsetsTopicResponse::default().with_partitions(partitions);
                ListOffsetsResponse::default().with_topics(vec![topic]).encode(version, id)
            }
            ApiKey::Fetch => {
                self.fetches += 1;
                FetchResponse::default().encode(version, id)
            }
            other => panic!("{other} was not expected"),
        };
        ServiceOutcome::Done(encoded.expect("the version exists"))
    }

    fn metadata(&self) -> MetadataResponse {
        let broker = |id| {
            let broker = metadata_response::MetadataResponseBroker::default().with_node_id(BrokerId(id));
            broker.with_host(format!("broker-{id}").into()).with_port(PORT.into())
        };
        let partition = |(index, leader)| {
            let partition = metadata_response::MetadataResponsePartition::default();
            partition.with_partition_index(index).with_leader_id(BrokerId(leader))
        };
        let topic = metadata_response::MetadataResponseTopic::default()
            .with_name(Some(topic_name(TOPIC)))
            .with_partitions((0..).zip([self.leader, 1, 2]).map(partition).collect());
        MetadataResponse::default().with_brokers((0..3).map(broker).collect()).with_topics(vec![topic])
    }
}

impl Cluster {
    /// The name `alias` also stands for broker 0.
    fn start(bootstrap: &[&str]) -> Cluster {
        let (network, scope) = steady_network();
        let state = Arc::<Mutex<State>>::default();
        for id in 0..3_u8 {
            let state = state.clone();
            let broker = network.host(&format!("broker-{id}"), host(id));
            serve(&broker, host(id), &scope, move |frame| state.lock().respond(id.into(), frame));
        }
        network.add_to_name("alias", host(0));
        let bootstrap = bootstrap.iter().map(|name| Endpoint::new(*name, PORT)).collect();
        let options = ClusterClientOptions { bootstrap, client: ClientOptions::default(), request_max: TIMEOUT };
        let client = ClusterClient::new(Arc::new(network.host("client", host(CLIENT))), options, scope);
        Cluster { network, state, client }
    }

    /// Holds back the responses of broker 0, and gives its partition to `leader`.
    fn silence(&self, leader: i32) {
        self.network.cut(host(0), host(CLIENT));
        self.state.lock().leader = leader;
    }
}

fn record_for(partition: i32) -> Vec<ProducerRecord> {
    records(0..1).into_iter().map(|record| ProducerRecord { partition: Some(partition), ..record }).collect()
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> T {
    timer::timeout(limit, work).await.expect("it ends in time")
}

#[tokio::test(start_paused = true)]
async fn a_silent_broker_delays_only_the_first_lookup() {
    for is_connected in [false, true] {
        let cluster = Cluster::start(&["broker-0", "broker-1"]);
        if is_connected {
            cluster.client.any().await.unwrap();
        }
        cluster.silence(0);
        within(SOON, cluster.client.metadata(Topics::None)).await.unwrap();
        within(AT_ONCE, cluster.client.detached(TOPIC).metadata(Topics::None)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_timeout_drops_the_connection() {
    let cluster = Cluster::start(&["broker-0", "broker-1"]);
    let broker = cluster.client.any().await.unwrap();
    cluster.silence(0);
    broker.call_within(AT_ONCE, 9..=9, &MetadataRequest::default()).await.unwrap_err();
    assert!(broker.is_closed());
    assert_ne!(within(AT_ONCE, cluster.client.any()).await.unwrap().endpoint(), broker.endpoint());
}

#[tokio::test(start_paused = true)]
async fn a_request_to_a_silent_bootstrap_address_is_abandoned() {
    let cluster = Cluster::start(&["alias"]);
    cluster.client.metadata(Topics::None).await.unwrap();
    cluster.silence(1);
    let request = MetadataRequest::default();
    assert!(within(TIMEOUT / 3, cluster.client.call_any(9..=9, &request)).await.unwrap_err().is_abandoned());
    within(AT_ONCE, cluster.client.call_any(9..=9, &request)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_batch_for_a_fenced_leader_is_repeated_only_if_it_is_idempotent() {
    for (enable_idempotence, produced) in [(true, &[(0, 0), (1, 0)][..]), (false, &[(0, 0)])] {
        let cluster = Cluster::start(&["broker-0"]);
        let options = ProducerOptions { enable_idempotence, ..ProducerOptions::default() };
        let mut producer = Producer::new(&cluster.client, TOPIC, options).await.unwrap();
        cluster.silence(1);
        let report = within(SOON, producer.send(record_for(0))).await;
        assert_eq!(report.failures.iter().any(|failure| failure.batches[0].in_doubt), !enable_idempotence);
        assert_eq!(cluster.state.lock().produced, produced);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_leader_is_awaited_and_holds_up_no_other() {
    let cluster = Cluster::start(&["broker-0"]);
    let mut producer = producer(&cluster.client).await;
    cluster.silence(0);
    producer.enqueue(record_for(0));
    timer::timeout(TIMEOUT / 2, producer.next_report()).await.unwrap_err();
    for _ in 0..3 {
        producer.enqueue(records(1..2));
        assert_eq!(within(AT_ONCE, producer.next_report()).await.written, 1);
    }
    cluster.network.heal(host(0), host(CLIENT));
    assert_eq!(producer.next_report().await.written, 1);
    assert_eq!(cluster.state.lock().produced, [(0, 0), (1, 1), (2, 2), (1, 1)]);
}

#[tokio::test(start_paused = true)]
async fn records_without_a_key_leave_an_offline_partition_and_return_to_it() {
    let cluster = Cluster::start(&["broker-1"]);
    let mut producer = producer(&cluster.client).await;
    cluster.silence(-1);
    for _ in 0..3 {
        assert_eq!(within(SOON, producer.send(records(0..1))).await.written, 1);
    }
    assert!(producer.send(record_for(0)).await.failures[0].timed_out);
    cluster.state.lock().leader = 2;
    for _ in 0..9 {
        assert_eq!(producer.send(records(0..1)).await.written, 1);
        timer::sleep(SOON).await;
    }
    assert!(cluster.state.lock().produced.contains(&(2, 0)));
}

#[tokio::test(start_paused = true)]
async fn a_fetcher_reads_on_beside_a_silent_leader_or_an_offline_partition() {
    for (leader, is_started) in [(0, true), (0, false), (-1, false)] {
        let cluster = Cluster::start(&["broker-1"]);
        if !is_started {
            cluster.silence(leader);
        }
        let start = Fetcher::new(&cluster.client, TOPIC, &[0, 1, 2], ConsumerOptions::default());
        let mut fetcher = within(SOON, start).await.unwrap();
        cluster.silence(leader);
        while cluster.state.lock().fetches < 10 {
            within(AT_ONCE, fetcher.fetch(|_, _| Ok::<_, Error>(ControlFlow::Continue(())))).await.unwrap();
        }
    }
}
