//! A consumer that reads from the follower in its rack (KIP-392).

use e2e::{consumer, produce, read_messages, samples};
use ottla_protocol::messages::DeleteRecordsRequest;
use ottla_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use rdkafka::{Message as _, Offset};
use testkit::{ClusterPlan, requests, wait};

const TOPIC: &str = "orders";
const DELETE_RECORDS_VERSION: i16 = 2;

#[test]
fn a_consumer_with_a_rack_is_reset_when_its_offset_is_out_of_range() {
    let plan = ClusterPlan::combined(3)
        .setting("broker.rack", "rack-{node}")
        .setting("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");
    let mut cluster = plan.start().expect("the cluster starts");
    let bootstrap = cluster.bootstrap();
    let mut client = cluster.node(1).client().expect("it listens");
    requests::make_replicated_topic(&mut client, TOPIC, 1, 3, &[("retention.ms", "-1")]);
    cluster.wait_until_in_sync(TOPIC);
    let deliveries = produce(&bootstrap, TOPIC, 0, &[("enable.idempotence", "true")], &samples()[..6]);
    assert!(deliveries.iter().all(Result::is_ok), "{deliveries:?}");

    let partitions = vec![DeleteRecordsPartition::default().with_offset(4)];
    let topic = DeleteRecordsTopic::default().with_name(requests::topic_name(TOPIC)).with_partitions(partitions);
    let delete = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(5000);
    let leader = wait::until("the first records are deleted", || {
        let leader = cluster.leader(TOPIC, 0);
        let response = cluster.node(leader).client().ok()?.call(DELETE_RECORDS_VERSION, &delete).ok()?;
        (response.topics[0].partitions[0].error_code == 0).then_some(leader)
    });

    let rack = format!("rack-{}", leader % 3 + 1);
    for offset in [1, 100] {
        let settings = [("client.rack", rack.as_str()), ("auto.offset.reset", "earliest")];
        let consumer = consumer(&bootstrap, TOPIC, 0, Offset::Offset(offset), &settings);
        assert_eq!(read_messages(&consumer, 2, |message| message.offset()), [4, 5], "from offset {offset}");
    }
}
