//! Tests of the responses to a client of the broker `NEAR`, by an image that also has the broker `FAR`.

use std::collections::BTreeMap;

use ottla_base::{
    BrokerEpoch, BrokerId, DirectoryId, Incarnation, LeaderEpoch, Offset, PartitionIndex, TopicPartition, Uuid,
};
use ottla_broker::cluster::endpoints::EndpointResolver;
use ottla_metadata::{ClusterIdRecord, LevelRanges, Listener, Partition, PartitionRecord, Record, TopicRecord};
use ottla_net::Reply;
use ottla_protocol::{ApiKey, Response};

use super::*;
use crate::api::table::served_versions;
use crate::testing::{TestBroker, connection_to, run, settings};

const NEAR: BrokerId = BrokerId(1);
const FAR: BrokerId = BrokerId(2);

fn directory(broker_id: BrokerId) -> DirectoryId {
    DirectoryId(Uuid([broker_id.0 as u8; 16]))
}

fn broker(broker_id: BrokerId, listener: &str, fenced: bool) -> Record {
    Record::RegisterBroker(ottla_metadata::Broker {
        broker_id,
        broker_epoch: BrokerEpoch(1),
        incarnation: Incarnation(Uuid([9; 16])),
        start_counter: 1,
        directories: vec![directory(broker_id)],
        listeners: vec![Listener {
            name: listener.to_owned(),
            host: "far.example.com".to_owned(),
            port: 9092,
            security_protocol: None,
        }],
        rack: None,
        fenced,
        features: LevelRanges::new(),
        is_dialable: false,
        deletion_defaults: None,
        shutting_down: false,
    })
}

fn id_of(topic: &str) -> TopicId {
    TopicId(Uuid([topic.as_bytes()[0]; 16]))
}

fn topic(name: &str, leader: Option<BrokerId>) -> [Record; 2] {
    let topic_id = id_of(name);
    let in_sync = Partition::new(vec![NEAR, FAR], vec![directory(NEAR), directory(FAR)], vec![NEAR, FAR]);
    let state = Partition { leader, leader_epoch: LeaderEpoch(4), ..in_sync };
    let partition = PartitionRecord { topic_id, partition: PartitionIndex(0), state };
    [Record::Topic(TopicRecord { name: TopicName::new(name).unwrap(), topic_id }), Record::Partition(partition)]
}

fn image(far: Record, topics: impl IntoIterator<Item = [Record; 2]>) -> Image {
    let cluster = Record::ClusterId(ClusterIdRecord { cluster_id: Uuid([3; 16]) });
    let mut records = vec![cluster, broker(NEAR, "PLAINTEXT", false), far];
    records.extend(topics.into_iter().flatten());
    Image::empty().apply(&records, Offset(1))
}

fn query(version: i16, topics: RequestedTopics) -> Query {
    let endpoints = EndpointResolver::new(NEAR, &settings(&[]).broker, &connection_to("127.0.0.1:9092"));
    let view = ClientView { version, endpoints, unserved: Arc::default(), is_isolated: false };
    Query {
        view,
        rights: Rights::UNLIMITED,
        topics,
        forbidden: BTreeSet::new(),
        departed: BTreeSet::new(),
        cluster_operations: false,
        topic_operations: false,
    }
}

fn names(names: &[&str]) -> RequestedTopics {
    RequestedTopics::Names(names.iter().map(|name| (*name).to_owned()).collect())
}

fn ids(ids: &[messages::BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}

fn request_topic(name: Option<&'static str>, id: u8) -> MetadataRequestTopic {
    MetadataRequestTopic::default()
        .with_name(name.map(wire::topic_name))
        .with_topic_id(messages::Uuid::from_bytes([id; 16]))
}

#[test]
fn an_empty_list_means_all_topics_in_version_0_only() {
    assert_eq!(requested_topics(0, Some(&[])), Some(RequestedTopics::All));
    assert_eq!(requested_topics(1, Some(&[])), Some(names(&[])));
    assert_eq!(requested_topics(1, None), Some(RequestedTopics::All));
}

#[test]
fn topics_can_be_requested_by_id_from_version_12_on() {
    let by_id = [request_topic(None, 7)];
    assert_eq!(requested_topics(12, Some(&by_id)), Some(RequestedTopics::Ids([TopicId(Uuid([7; 16]))].into())));
    assert_eq!(requested_topics(11, Some(&by_id)), None);
    assert_eq!(requested_topics(10, Some(&[request_topic(Some("a"), 7)])), None);
    assert_eq!(requested_topics(12, Some(&[request_topic(None, 0)])), None);
    assert_eq!(
        requested_topics(10, Some(&[request_topic(Some("b"), 0), request_topic(Some("a"), 0)])),
        Some(names(&["a", "b"]))
    );
}

#[test]
fn the_response_has_all_topics_sorted_by_name_the_brokers_and_the_cluster_id() {
    let image = image(broker(FAR, "PLAINTEXT", false), [topic("z", Some(NEAR)), topic("a", Some(FAR))]);
    let response = query(13, RequestedTopics::All).response(&image, &BTreeMap::new());
    let names: Vec<_> = response.topics.iter().map(|topic| topic.name.as_ref().unwrap().to_string()).collect();
    assert_eq!(names, ["a", "z"]);
    assert_eq!(response.topics[0].topic_id, wire::topic_id(id_of("a")));
    let brokers: Vec<_> = response.brokers.iter().map(|b| (b.node_id.0, b.host.to_string(), b.port)).collect();
    assert_eq!(brokers, [(1, "127.0.0.1".to_owned(), 9092), (2, "far.example.com".to_owned(), 9092)]);
    assert_eq!(response.cluster_id.unwrap().to_string(), Uuid([3; 16]).to_string());
    assert_eq!(response.controller_id.0, 1);
}

#[test]
fn a_fenced_broker_is_left_out_and_its_replicas_are_offline() {
    let image = image(broker(FAR, "PLAINTEXT", true), [topic("a", Some(NEAR))]);
    let partition = |version| {
        let mut response = query(version, names(&["a"])).response(&image, &BTreeMap::new());
        assert_eq!(response.brokers.len(), 1);
        response.topics.remove(0).partitions.remove(0)
    };
    let newest = partition(13);
    assert_eq!((newest.error_code, newest.leader_id.0, newest.leader_epoch), (0, 1, 4));
    assert_eq!((ids(&newest.replica_nodes), ids(&newest.offline_replicas)), (vec![1, 2], vec![2]));
    let oldest = partition(0);
    assert_eq!(oldest.error_code, ErrorCode::ReplicaNotAvailable.code());
    assert_eq!(ids(&oldest.replica_nodes), [1]);
}

#[test]
fn a_leader_without_the_clients_listener_is_left_out_with_an_error() {
    let leader = |far: Record, leader, version| {
        let image = image(far, [topic("a", leader)]);
        let mut response = query(version, names(&["a"])).response(&image, &BTreeMap::new());
        let partition = response.topics.remove(0).partitions.remove(0);
        assert_eq!((partition.leader_id.0, partition.leader_epoch), (-1, 4));
        ErrorCode::from_code(partition.error_code).unwrap()
    };
    let internal = || broker(FAR, "INTERNAL", false);
    assert_eq!(leader(internal(), Some(FAR), 6), ErrorCode::ListenerNotFound);
    assert_eq!(leader(internal(), Some(FAR), 5), ErrorCode::LeaderNotAvailable);
    assert_eq!(leader(broker(FAR, "PLAINTEXT", false), None, 13), ErrorCode::LeaderNotAvailable);
}

#[test]
fn a_partition_that_its_leader_could_not_open_has_no_leader() {
    let image = image(broker(FAR, "PLAINTEXT", false), [topic("a", Some(NEAR)), topic("b", Some(NEAR))]);
    let query = query(13, RequestedTopics::All);
    query.view.unserved.set([TopicPartition::new(TopicName::new("b").unwrap(), PartitionIndex(0))].into());
    let response = query.response(&image, &BTreeMap::new());
    let partition = |topic: usize| &response.topics[topic].partitions[0];
    assert_eq!((partition(0).error_code, partition(0).leader_id.0), (0, 1));
    assert_eq!((partition(1).error_code, partition(1).leader_id.0), (ErrorCode::LeaderNotAvailable.code(), -1));
}

#[test]
fn missing_topics_have_the_error_that_explains_it() {
    let image = image(broker(FAR, "PLAINTEXT", false), []);
    let refused = BTreeMap::from([(TopicName::new("r").unwrap(), ErrorCode::InvalidReplicationFactor)]);
    let query_by_name = query(13, names(&["a", "bad/name", "r", "__consumer_offsets"]));
    assert_eq!(query_by_name.missing(&image), ["a", "r"].map(|name| TopicName::new(name).unwrap()));
    let response = query_by_name.response(&image, &refused);
    let errors: Vec<_> = response.topics.iter().map(|t| (t.name.as_ref().unwrap().to_string(), t.error_code)).collect();
    let expected = [
        ("__consumer_offsets", ErrorCode::UnknownTopicOrPartition),
        ("a", ErrorCode::UnknownTopicOrPartition),
        ("bad/name", ErrorCode::InvalidTopic),
        ("r", ErrorCode::InvalidReplicationFactor),
    ];
    assert_eq!(errors, expected.map(|(name, code)| (name.to_owned(), code.code())));

    let unknown = TopicId(Uuid([8; 16]));
    let by_id = query(12, RequestedTopics::Ids([unknown].into())).response(&image, &BTreeMap::new());
    assert_eq!((by_id.topics[0].error_code, by_id.topics[0].name.clone()), (ErrorCode::UnknownTopicId.code(), None));
}

#[test]
fn every_version_can_encode_all_fields() {
    let image = image(broker(FAR, "PLAINTEXT", true), [topic("a", Some(NEAR)), topic("__consumer_offsets", None)]);
    for version in served_versions(ApiKey::Metadata) {
        let topics = RequestedTopics::All;
        let query = Query { cluster_operations: true, topic_operations: true, ..query(version, topics) };
        let response = query.response(&image, &BTreeMap::new());
        assert!(response.encode(version, 1).is_ok(), "version {version}");
        let operations = if version >= 8 { 3576 } else { i32::MIN };
        assert_eq!(response.topics[0].topic_authorized_operations, operations, "version {version}");
        assert!(response.topics[0].is_internal);
    }
}

#[test]
fn a_broker_that_is_isolated_sends_away_a_client_that_keeps_asking_for_leaders() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.register(FAR).await;
        broker.create_topic("t", 1, &[NEAR, FAR]).await;
        broker.apply_metadata();
        broker.set_isolated(true);
        let is_answered = async |connection: &ConnectionInfo| {
            matches!(broker.send(connection, 12, MetadataRequest::default().with_topics(None)).await, Reply::Send(_))
        };
        let (old, new) = (connection_to("127.0.0.1:9092"), connection_to("127.0.0.1:9092"));
        assert!(is_answered(&old).await && is_answered(&old).await);
        timer::sleep(CUT_OFF_PATIENCE).await;
        assert!(!is_answered(&old).await && is_answered(&new).await);
    });
}
