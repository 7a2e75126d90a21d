//! Tests of whole requests to a broker with its controller: encoded frames in, encoded frames out.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_base::{TopicId, Uuid};
use ottla_broker::wire;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_protocol::messages::create_topics_request::CreatableTopic;
use ottla_protocol::messages::delete_topics_request::DeleteTopicState;
use ottla_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::metadata_response::MetadataResponseTopic;
use ottla_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, DescribeTopicPartitionsRequest, FetchRequest,
    InitProducerIdRequest, MetadataRequest, ProduceRequest,
};

use crate::testing::{TestBroker, run};

fn create(name: &str, partitions: i32, timeout_ms: i32) -> CreateTopicsRequest {
    let topic = CreatableTopic::default()
        .with_name(wire::topic_name(name))
        .with_num_partitions(partitions)
        .with_replication_factor(-1);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms)
}

async fn metadata(broker: &TestBroker, name: &str, auto_create: bool) -> MetadataResponseTopic {
    let topic = MetadataRequestTopic::default().with_name(Some(wire::topic_name(name)));
    let request = MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(auto_create);
    broker.call(12, request).await.topics.remove(0)
}

fn error(topic: &MetadataResponseTopic) -> ErrorCode {
    ErrorCode::from_code(topic.error_code).expect("a code of Kafka's")
}

#[test]
fn create_topics_responds_once_the_broker_has_applied_the_topic() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        let mut response = Box::pin(broker.call(7, create("t", 3, 60_000)));
        assert!(timer::timeout(Duration::from_secs(10), &mut response).await.is_err(), "nothing is applied yet");
        assert_eq!(error(&metadata(&broker, "t", false).await), ErrorCode::UnknownTopicOrPartition);

        broker.apply_metadata();
        let topic = response.await.topics.remove(0);
        assert_eq!((topic.error_code, topic.num_partitions, topic.replication_factor), (0, 3, 1));
        let described = metadata(&broker, "t", false).await;
        assert_eq!((described.topic_id, described.partitions.len()), (topic.topic_id, 3));
        assert_eq!(described.partitions[0].leader_id.0, 1);
    });
}

#[test]
fn create_topics_succeeds_though_the_broker_does_not_apply_the_topic_in_time() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        for (name, timeout_ms) in [("patient", 500), ("at-once", 0), ("negative", -1)] {
            let response = broker.call(7, create(name, 1, timeout_ms)).await;
            assert_eq!(response.topics[0].error_code, 0, "{name}");
        }
    });
}

#[test]
fn metadata_creates_a_missing_topic_and_waits_for_it() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let created = metadata(&broker, "u", true).await;
        assert_eq!((error(&created), created.partitions.len()), (ErrorCode::None, 1));
        assert_eq!(error(&metadata(&broker, "u", true).await), ErrorCode::None, "it was there already");
        assert_eq!(error(&metadata(&broker, "v", false).await), ErrorCode::UnknownTopicOrPartition);
        assert_eq!(error(&metadata(&broker, "u/v", true).await), ErrorCode::InvalidTopic);
        assert_eq!(error(&metadata(&broker, "__consumer_offsets", true).await), ErrorCode::UnknownTopicOrPartition);
    });
}

/// A producer would wait with its records for all other topics.
#[test]
fn metadata_does_not_wait_for_a_new_topic_while_creations_time_out() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        let ask = async |name| {
            let began_at = timer::now();
            (error(&metadata(&broker, name, true).await), began_at.elapsed().as_secs())
        };
        assert_eq!(ask("t").await, (ErrorCode::UnknownTopicOrPartition, 5), "not applied in time");
        assert_eq!([ask("u").await, ask("v").await], [(ErrorCode::UnknownTopicOrPartition, 0); 2]);

        broker.follow_metadata();
        timer::sleep(Duration::from_secs(1)).await;
        assert_eq!(error(&metadata(&broker, "u", false).await), ErrorCode::None, "it was created in the background");
        assert_eq!(ask("v").await, (ErrorCode::None, 0), "the response waits again");
    });
}

#[test]
fn metadata_creates_nothing_if_auto_creation_is_off() {
    run(async {
        let broker = TestBroker::start(&["auto.create.topics.enable=false"]).await;
        broker.follow_metadata();
        assert_eq!(error(&metadata(&broker, "t", true).await), ErrorCode::UnknownTopicOrPartition);
    });
}

#[test]
fn validate_only_creates_nothing() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let response = broker.call(7, create("t", 3, 1000).with_validate_only(true)).await;
        assert_eq!((response.topics[0].error_code, response.topics[0].num_partitions), (0, 3));
        assert_eq!(error(&metadata(&broker, "t", false).await), ErrorCode::UnknownTopicOrPartition);
    });
}

#[test]
fn a_topic_gets_more_partitions_is_deleted_by_id_and_recreated_with_a_new_id() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let first = broker.call(7, create("t", 1, 1000)).await.topics.remove(0).topic_id;

        let grown =
            CreatePartitionsTopic::default().with_name(wire::topic_name("t")).with_count(4).with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![grown]).with_timeout_ms(1000);
        assert_eq!(broker.call(3, request.clone()).await.results[0].error_code, 0);
        assert_eq!(metadata(&broker, "t", false).await.partitions.len(), 4);
        let again = broker.call(3, request).await.results.remove(0);
        assert_eq!(again.error_code, ErrorCode::InvalidPartitions.code());
        assert_eq!(again.error_message.unwrap().as_str(), "Topic already has 4 partition(s).");

        let by_id = DeleteTopicState::default().with_name(None).with_topic_id(first);
        let request = DeleteTopicsRequest::default().with_topics(vec![by_id]).with_timeout_ms(1000);
        let deleted = broker.call(6, request.clone()).await.responses.remove(0);
        assert_eq!((deleted.error_code, deleted.name.unwrap().as_str()), (0, "t"));
        let gone = broker.call(6, request).await.responses.remove(0);
        assert_eq!((gone.error_code, gone.name), (ErrorCode::UnknownTopicId.code(), None));

        let second = broker.call(7, create("t", 1, 1000)).await.topics.remove(0).topic_id;
        assert_ne!(first, second);
    });
}

#[test]
fn fetch_finds_topics_by_id_from_version_13_on() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let created = broker.call(7, create("t", 1, 1000)).await.topics.remove(0).topic_id;
        let fetch = async |topic_id| {
            // The response has a repeated partition only once.
            let partitions = vec![FetchPartition::default(); 2];
            let topic = FetchTopic::default().with_topic_id(topic_id).with_partitions(partitions);
            let fetched = broker.call(17, FetchRequest::default().with_topics(vec![topic])).await.responses.remove(0);
            assert_eq!((fetched.topic_id, fetched.partitions.len()), (topic_id, 1));
            ErrorCode::from_code(fetched.partitions[0].error_code).expect("a code of Kafka's")
        };
        assert_eq!(fetch(created).await, ErrorCode::NotLeaderOrFollower, "this broker has no partitions");
        assert_eq!(fetch(wire::topic_id(TopicId(Uuid([9; 16])))).await, ErrorCode::UnknownTopicId);
    });
}

#[test]
fn a_client_that_has_asked_the_wrong_broker_is_told_the_leader() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.follow_metadata();
        let topic_id = broker.call(7, create("t", 1, 1000)).await.topics.remove(0).topic_id;
        let fetch = async |version| {
            let topic = FetchTopic::default().with_partitions(vec![FetchPartition::default()]);
            let fetched =
                broker.call(version, FetchRequest::default().with_topics(vec![topic.with_topic_id(topic_id)])).await;
            let partition = &fetched.responses[0].partitions[0];
            assert_eq!(partition.error_code, ErrorCode::NotLeaderOrFollower.code(), "this broker has no partitions");
            let nodes: Vec<_> =
                fetched.node_endpoints.iter().map(|n| (n.node_id.0, n.host.to_string(), n.port)).collect();
            (partition.current_leader.leader_id.0, partition.current_leader.leader_epoch, nodes)
        };
        let leader = (1, 0, vec![(1, "127.0.0.1".to_owned(), 9092)]);
        assert_eq!([fetch(15).await, fetch(16).await], [(-1, -1, vec![]), leader.clone()]);

        let produce = async |version| {
            let data = TopicProduceData::default()
                .with_name(wire::topic_name("t"))
                .with_partition_data(vec![PartitionProduceData::default()]);
            let request = ProduceRequest::default().with_acks(-1).with_timeout_ms(500).with_topic_data(vec![data]);
            let produced = broker.call(version, request).await;
            let partition = &produced.responses[0].partition_responses[0];
            assert_eq!(partition.error_code, ErrorCode::NotLeaderOrFollower.code());
            let nodes: Vec<_> =
                produced.node_endpoints.iter().map(|n| (n.node_id.0, n.host.to_string(), n.port)).collect();
            (partition.current_leader.leader_id.0, partition.current_leader.leader_epoch, nodes)
        };
        assert_eq!([produce(9).await, produce(10).await], [(-1, -1, vec![]), leader]);
    });
}

/// The topics of a page, each with its error and the numbers of its partitions, and the cursor of the next page.
type Page = (Vec<(String, ErrorCode, Vec<i32>)>, Option<(String, i32)>);

#[test]
fn describe_topic_partitions_returns_page_after_page() {
    run(async {
        let broker = TestBroker::start(&["max.request.partition.size.limit=4"]).await;
        broker.follow_metadata();
        for (name, partitions) in [("b", 3), ("a", 2), ("c", 2)] {
            broker.call(7, create(name, partitions, 1000)).await;
        }
        let page = async |topics: &[&str], limit, cursor: Option<(&str, i32)>| -> Page {
            let topic = |name: &&str| TopicRequest::default().with_name(wire::topic_name(name));
            let cursor = cursor.map(|(topic, partition)| {
                Cursor::default().with_topic_name(wire::topic_name(topic)).with_partition_index(partition)
            });
            let request = DescribeTopicPartitionsRequest::default()
                .with_topics(topics.iter().map(topic).collect())
                .with_response_partition_limit(limit)
                .with_cursor(cursor);
            let response = broker.call(0, request).await;
            let described = response.topics.into_iter().map(|topic| {
                assert!(
                    topic.partitions.iter().all(|partition| (partition.error_code, partition.leader_id.0) == (0, 1))
                );
                let error = ErrorCode::from_code(topic.error_code).expect("a code of Kafka's");
                let partitions = topic.partitions.iter().map(|partition| partition.partition_index).collect();
                (topic.name.expect("it was requested by name").to_string(), error, partitions)
            });
            let next = response.next_cursor.map(|next| (next.topic_name.to_string(), next.partition_index));
            (described.collect(), next)
        };
        let topic = |name: &str, partitions: &[i32]| (name.to_owned(), ErrorCode::None, partitions.to_vec());
        let failed = |name: &str, error| (name.to_owned(), error, vec![]);
        let next = |name: &str, partition| Some((name.to_owned(), partition));

        assert_eq!(page(&[], 2000, None).await, (vec![topic("a", &[0, 1]), topic("b", &[0, 1])], next("b", 2)));
        assert_eq!(page(&[], 3, Some(("b", 2))).await, (vec![topic("b", &[2]), topic("c", &[0, 1])], None));
        assert_eq!(page(&[], 2, None).await, (vec![topic("a", &[0, 1])], next("b", 0)));
        assert_eq!(page(&[], 0, Some(("aa", 7))).await, (vec![topic("b", &[0])], next("b", 1)));
        assert_eq!(page(&[], 9, Some(("c", 7))).await, (vec![topic("c", &[])], None), "it has had 8 partitions");

        let missing = failed("x", ErrorCode::UnknownTopicOrPartition);
        let named = vec![failed("a/b", ErrorCode::InvalidTopic), topic("c", &[0, 1]), missing];
        assert_eq!(page(&["x", "c", "a/b", "c"], 9, None).await, (named, None));
        for invalid in [("a", 1), ("b", -1)] {
            let refused = vec![failed("b", ErrorCode::InvalidRequest)];
            assert_eq!(page(&["b"], 9, Some(invalid)).await, (refused, None), "{invalid:?}");
        }
    });
}

#[test]
fn producer_ids_are_unique_across_blocks() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        let mut producer_ids = BTreeSet::new();
        for _ in 0..2500 {
            let request = InitProducerIdRequest::default().with_transactional_id(None);
            let response = broker.call(4, request).await;
            assert_eq!((response.error_code, response.producer_epoch), (0, 0));
            assert!(producer_ids.insert(response.producer_id.0));
        }
    });
}
