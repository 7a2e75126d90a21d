//! Clients that write to a partition as soon as they have created it, and never retry.

use std::time::Duration;

use futures_util::future::join;
use ottla_base::Lane;
use ottla_net::timer;
use ottla_protocol::Request;
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::{CreatePartitionsRequest, CreateTopicsRequest, MetadataRequest};
use ottla_records::Compression;
use sim::{Climate, SimWorkers};
use testkit::requests::{self, CREATE_TOPICS_VERSION, METADATA_VERSION, PRODUCE_VERSION};

use super::cluster::{Cluster, TOPIC, check, run, run_in};

const NODES: [i32; 4] = [1, 2, 3, 4];

/// The time by which a slow broker applies metadata later than the others.
const LAG: Duration = Duration::from_millis(700);

#[test]
fn new_topics_and_partitions_are_served_at_once_by_a_broker_that_lags() {
    run(async |cluster| {
        cluster.start(&NODES).await;
        create_while_lagging(cluster, CREATE_TOPICS_VERSION, &create_topic(TOPIC), TOPIC, 4).await;

        let more = CreatePartitionsTopic::default().with_name(requests::topic_name(TOPIC));
        let more = vec![more.with_count(8).with_assignments(None)];
        let request = CreatePartitionsRequest::default().with_topics(more).with_timeout_ms(10_000);
        create_while_lagging(cluster, 3, &request, TOPIC, 8).await;

        let request = metadata("automatic").with_allow_auto_topic_creation(true);
        create_while_lagging(cluster, METADATA_VERSION, &request, "automatic", 1).await;
    });
}

#[test]
fn a_new_topic_is_served_at_once_on_slow_disks_far_apart() {
    let climate = Climate { sync: Duration::from_millis(250), round_trip: Duration::from_millis(100) };
    run_in(climate, 3, async |cluster| {
        cluster.start(&NODES).await;
        cluster.call(1, CREATE_TOPICS_VERSION, &create_topic(TOPIC)).await;
        assert_served(cluster, TOPIC, 4).await;
    });
}

#[test]
fn a_hung_broker_delays_a_creation_briefly_and_within_its_timeout() {
    run(async |cluster| {
        cluster.start(&NODES).await;
        assert!(time_creation(cluster, "healthy", 30_000).await < Duration::from_millis(500));
        workers(cluster, 4).hold(Lane::Roles);
        assert!(time_creation(cluster, "patient", 30_000).await < Duration::from_millis(2500));
        assert!(time_creation(cluster, "hurried", 1000).await < Duration::from_millis(1000));
        workers(cluster, 4).release(Lane::Roles);
        cluster.cut(4, &[1, 2, 3]);
        assert!(time_creation(cluster, "silent", 30_000).await < Duration::from_millis(2500));
    });
}

/// Sends `request` to node 1 while node 4 lags, and uses the topic as soon as the response is there.
async fn create_while_lagging(cluster: &mut Cluster, version: i16, request: &impl Request, topic: &str, count: usize) {
    let slow = workers(cluster, 4);
    slow.hold(Lane::Roles);
    let lag = async {
        timer::sleep(LAG).await;
        slow.release(Lane::Roles);
    };
    let client = async {
        cluster.call(1, version, request).await;
        assert_served(cluster, topic, count).await;
    };
    join(lag, client).await;
}

/// Asserts that every broker knows `count` partitions, and that the leaders that it names accept a record.
async fn assert_served(cluster: &mut Cluster, topic: &str, count: usize) {
    for id in NODES.into_iter().rev() {
        let partitions = cluster.call(id, METADATA_VERSION, &metadata(topic)).await.topics.remove(0).partitions;
        assert_eq!(partitions.len(), count, "the partitions of {topic} that node {id} knows");
        for partition in partitions {
            let batch = requests::batch(Compression::None, ["first".as_bytes()]);
            let request = requests::produce(topic, partition.partition_index, batch, -1);
            let response = cluster.call(partition.leader_id.0, PRODUCE_VERSION, &request).await;
            assert_eq!(check(response.responses[0].partition_responses[0].error_code), Ok(()), "{partition:?}");
        }
    }
}

async fn time_creation(cluster: &mut Cluster, topic: &str, timeout_ms: i32) -> Duration {
    let began_at = timer::now();
    let response = cluster.call(1, CREATE_TOPICS_VERSION, &create_topic(topic).with_timeout_ms(timeout_ms)).await;
    assert_eq!(check(response.topics[0].error_code), Ok(()));
    began_at.elapsed()
}

fn workers(cluster: &mut Cluster, id: i32) -> SimWorkers {
    cluster.node(id).workers().expect("the node runs").clone()
}

fn create_topic(topic: &str) -> CreateTopicsRequest {
    let mut request = requests::create_topic(topic, 4, &[]);
    request.topics[0].replication_factor = 3;
    request
}

fn metadata(topic: &str) -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(Some(requests::topic_name(topic)));
    MetadataRequest::default().with_topics(Some(vec![topic])).with_allow_auto_topic_creation(false)
}
