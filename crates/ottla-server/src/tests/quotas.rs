//! Tests of quotas with whole requests, in paused time. Each call comes by a new connection.

use std::time::Duration;

use futures_util::future::join_all;
use ottla_broker::wire;
use ottla_metadata::QuotaKind::*;
use ottla_net::{Reply, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use ottla_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use ottla_protocol::messages::create_topics_request::CreatableTopic;
use ottla_protocol::messages::describe_client_quotas_request::ComponentData;
use ottla_protocol::messages::metadata_request::MetadataRequestTopic;
use ottla_protocol::messages::*;

use crate::testing::{TestBroker, connection_to, run};

/// Sets a quota for an entity such as `user=a,client-id`, in which a type alone stands for the default. Returns the error's message.
async fn alter(broker: &TestBroker, entity: &str, key: &str, value: f64) -> Option<String> {
    let parts = entity.split_terminator(',').map(|part| {
        let mut words = part.split('=').map(wire::text);
        EntityData::default().with_entity_type(words.next().expect("a type")).with_entity_name(words.next())
    });
    let operation = OpData::default().with_key(wire::text(key)).with_value(value);
    let entry = EntryData::default().with_entity(parts.collect()).with_ops(vec![operation]);
    let result = broker.call(1, AlterClientQuotasRequest::default().with_entries(vec![entry])).await.entries.remove(0);
    assert_eq!(result.error_code == 0, result.error_message.is_none());
    result.error_message.map(|message| message.to_string())
}

#[test]
fn quotas_are_found_by_the_parts_of_their_entities() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        broker.upgrade().await;
        broker.apply_metadata();
        broker.follow_metadata();
        for (entity, value) in [("client-id=c", 1.0), ("user", 2.0), ("user=u", 3.0), ("user=u,client-id", 4.0)] {
            assert_eq!(alter(&broker, entity, "producer_byte_rate", value).await, None);
        }
        assert_eq!(alter(&broker, "ip=0::01", "connection_creation_rate", 5.0).await, None);
        let found = async |entity_type: &str, match_type, name: Option<&str>, strict| {
            let component = ComponentData::default().with_entity_type(wire::text(entity_type));
            let component = component.with_match_type(match_type).with_match(name.map(wire::text));
            let request = DescribeClientQuotasRequest::default().with_components(vec![component]).with_strict(strict);
            Some(broker.call(0, request).await.entries?.iter().map(|entry| entry.values[0].value as u8).collect())
        };
        assert_eq!(found("user", 0, Some("u"), false).await, Some(vec![3, 4]));
        assert_eq!(found("user", 0, Some("u"), true).await, Some(vec![3]));
        assert_eq!(found("user", 1, None, false).await, Some(vec![2]));
        assert_eq!(found("client-id", 2, None, false).await, Some(vec![1, 4]));
        assert_eq!(found("ip", 0, Some("0:0::1"), true).await, Some(vec![5]));
        assert_eq!(found("user", 0, None, false).await, None);
    });
}

#[test]
fn a_refused_quota_is_explained() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        for (entity, key, value, expected) in [
            ("", "producer_byte_rate", 1.0, "empty client quota entity"),
            ("group=g", "producer_byte_rate", 1.0, "Unhandled"),
            ("user=", "producer_byte_rate", 1.0, "Empty user"),
            ("user,ip", "producer_byte_rate", 1.0, "combination"),
            ("ip=host", "connection_creation_rate", 1.0, "not a valid IP"),
            ("ip", "producer_byte_rate", 1.0, "Invalid configuration key"),
            ("user", "producer_byte_rate", 1.5, "fractional"),
            ("user", "request_percentage", f64::NAN, "greater than 0"),
            ("user", "request_percentage", f64::INFINITY, "too large"),
        ] {
            let message = alter(&broker, entity, key, value).await.expect("it is refused");
            assert!(message.contains(expected), "{message}");
        }
    });
}

#[test]
fn connections_share_a_debt_until_it_is_paid_or_its_quota_changes() {
    run(async {
        let broker = TestBroker::start(&[]).await;
        // The request has 12 bytes.
        let produce = async || broker.call(3, ProduceRequest::default().with_acks(1)).await.throttle_time_ms;
        broker.set_quota(ProducerByteRate, Some(12.0)).await;
        assert_eq!([produce().await, produce().await, produce().await], [0, 1_000, 2_000]);
        timer::sleep(Duration::from_secs(2)).await;
        broker.set_quota(ConsumerByteRate, Some(1.0)).await;
        assert_eq!(produce().await, 1_000);

        let connection = connection_to("127.0.0.1:9092");
        assert!(matches!(broker.send(&connection, 3, ProduceRequest::default().with_acks(0)).await, Reply::Nothing));
        assert_eq!(connection.session.muted_until(), Some(timer::now() + Duration::from_secs(2)));

        broker.set_quota(ProducerByteRate, Some(6.0)).await;
        assert_eq!(produce().await, 1_000);
        broker.set_quota(ProducerByteRate, None).await;
        assert_eq!(produce().await, 0);
    });
}

#[test]
fn the_time_of_requests_costs_a_pause_of_at_most_one_window() {
    run(async {
        let broker = TestBroker::start(&["quota.window.size.seconds=2"]).await;
        broker.set_quota(RequestPercentage, Some(1e-12)).await;
        assert_eq!(broker.call(12, MetadataRequest::default()).await.throttle_time_ms, 2_000);
        assert_eq!(broker.call(1, MetadataRequest::default()).await.throttle_time_ms, 0, "it has no such field");
    });
}

#[test]
fn changes_of_topics_are_refused_while_their_client_is_in_debt() {
    run(async {
        let broker = TestBroker::start(&["controller.quota.window.num=5"]).await;
        broker.follow_metadata();
        broker.set_quota(ControllerMutationRate, Some(2.0)).await;
        // Each decision takes a few milliseconds, which pay a little of the debt.
        let rounded = |millis: i32| millis.unsigned_abs().next_multiple_of(100);
        let create = async |version, name: &str, partitions, factor| {
            let topic = CreatableTopic::default().with_name(wire::topic_name(name));
            let topics = vec![topic.with_num_partitions(partitions).with_replication_factor(factor)];
            let response = broker.call(version, CreateTopicsRequest::default().with_topics(topics)).await;
            (ErrorCode::from_code(response.topics[0].error_code).expect("known"), rounded(response.throttle_time_ms))
        };
        assert_eq!(create(7, "free", 500, 0).await, (ErrorCode::InvalidReplicationFactor, 0));
        assert_eq!(create(7, "a", 16, 1).await, (ErrorCode::None, 0));
        assert_eq!(create(7, "b", 2, 1).await, (ErrorCode::ThrottlingQuotaExceeded, 3_000));
        assert_eq!(create(5, "b", 2, 1).await, (ErrorCode::None, 4_000), "an old client only pauses");

        let more =
            CreatePartitionsTopic::default().with_name(wire::topic_name("b")).with_count(6).with_assignments(None);
        let more = CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(1_000);
        assert_eq!(rounded(broker.call(2, more).await.throttle_time_ms), 6_000);
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![wire::topic_name("b")]);
        assert_eq!(rounded(broker.call(4, delete).await.throttle_time_ms), 9_000);
        let missing = MetadataRequestTopic::default().with_name(Some(wire::topic_name("auto")));
        assert_eq!(
            rounded(
                broker.call(12, MetadataRequest::default().with_topics(Some(vec![missing]))).await.throttle_time_ms
            ),
            9_500
        );

        timer::sleep(Duration::from_millis(9_500)).await;
        assert_eq!(create(7, "c", 1, 1).await, (ErrorCode::None, 0));
    });
}

/// Opens five connections at once. Returns the milliseconds until each has its first response; `None` if it is closed.
async fn connect_five(broker: &TestBroker) -> Vec<Option<u128>> {
    let began_at = timer::now();
    let connect = async |_| {
        let reply = broker.send(&connection_to("127.0.0.1:9092"), 0, ApiVersionsRequest::default()).await;
        matches!(reply, Reply::Send(_)).then(|| began_at.elapsed().as_millis())
    };
    join_all((0..5).map(connect)).await
}

#[test]
fn new_connections_wait_for_their_turn_unless_it_is_too_far_off() {
    run(async {
        let expected = [Some(0), Some(0), Some(500), Some(1_000), None];
        for limit in ["max.connection.creation.rate=2", "listener.name.plaintext.max.connection.creation.rate=2"] {
            assert_eq!(connect_five(&TestBroker::start(&["quota.window.num=1", limit]).await).await, expected);
        }
        let broker =
            TestBroker::start(&["quota.window.num=1", "listener.name.other.max.connection.creation.rate=2"]).await;
        assert_eq!(connect_five(&broker).await, [Some(0); 5]);
        broker.set_quota(ConnectionCreationRate, Some(2.0)).await;
        assert_eq!(connect_five(&broker).await, expected);
    });
}
