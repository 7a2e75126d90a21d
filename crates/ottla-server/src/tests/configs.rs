//! Tests of whole requests that alter, describe and list settings.

use ottla_base::BrokerId;
use ottla_broker::configs::request::{APPEND, DELETE, SET, SUBTRACT};
use ottla_broker::wire;
use ottla_protocol::ErrorCode::{self, InvalidConfig, InvalidRequest};
use ottla_protocol::ResourceType;
use ottla_protocol::messages::describe_configs_request::DescribeConfigsResource;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
    alter_configs_request,
};

use crate::testing::{TestBroker, run};

type Resource = (ResourceType, &'static str);

const TOPIC: Resource = (ResourceType::Topic, "t");
const BROKER: Resource = (ResourceType::Broker, "1");
const CLUSTER: Resource = (ResourceType::Broker, "");
const GROUP: Resource = (ResourceType::Group, "g");
const SUBSCRIPTION: Resource = (ResourceType::ClientMetrics, "m");

async fn start(overrides: &[&str]) -> TestBroker {
    let broker = TestBroker::start(overrides).await;
    broker.create_topic("t", 1, &[BrokerId(1)]).await;
    broker.apply_metadata();
    broker.follow_metadata();
    broker
}

/// A request with one operation for each `name=value` or `name` in `configs`.
fn request((resource_type, name): Resource, operation: i8, configs: &str) -> IncrementalAlterConfigsRequest {
    let config = |text: &str| {
        let (name, value) = text.split_once('=').map_or((text, None), |(name, value)| (name, Some(wire::text(value))));
        AlterableConfig::default().with_name(wire::text(name)).with_config_operation(operation).with_value(value)
    };
    let resource =
        AlterConfigsResource::default().with_resource_type(resource_type.code()).with_resource_name(wire::text(name));
    IncrementalAlterConfigsRequest::default()
        .with_resources(vec![resource.with_configs(configs.split(' ').map(config).collect())])
}

async fn alter(broker: &TestBroker, resource: Resource, operation: i8, configs: &str) {
    let response = broker.call(1, request(resource, operation, configs)).await.responses.remove(0);
    assert_eq!((response.error_code, response.error_message), (0, None), "{configs}");
}

/// The value of a setting with the code of its source; empty if it is not listed.
async fn described(broker: &TestBroker, (resource_type, name): Resource, setting: &str) -> String {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type.code())
        .with_resource_name(wire::text(name))
        .with_configuration_keys(Some(vec![wire::text(setting)]));
    let result =
        broker.call(4, DescribeConfigsRequest::default().with_resources(vec![resource])).await.results.remove(0);
    let shown =
        result.configs.first().map(|it| format!("{} from {}", it.value.as_deref().unwrap_or("null"), it.config_source));
    shown.unwrap_or_default()
}

#[test]
fn each_layer_wins_over_the_one_below_until_its_value_is_deleted() {
    run(async {
        let broker = start(&["log.retention.ms=4000"]).await;
        let layers = [(TOPIC, "retention.ms"), (BROKER, "log.retention.ms"), (CLUSTER, "log.retention.ms")];
        for (source, (resource, name)) in (1..).zip(layers) {
            alter(&broker, resource, SET, &format!("{name}={source}000")).await;
        }
        assert_eq!(described(&broker, CLUSTER, "log.retention.ms").await, "3000 from 3");
        for (source, (resource, name)) in (1..).zip(layers) {
            assert_eq!(described(&broker, TOPIC, "retention.ms").await, format!("{source}000 from {source}"));
            alter(&broker, resource, DELETE, name).await;
        }
        assert_eq!(described(&broker, TOPIC, "retention.ms").await, "4000 from 4");
    });
}

#[test]
fn a_list_begins_with_the_elements_in_effect() {
    run(async {
        let broker = start(&["log.cleanup.policy=compact"]).await;
        alter(&broker, TOPIC, APPEND, "cleanup.policy=delete,compact").await;
        assert_eq!(described(&broker, TOPIC, "cleanup.policy").await, "compact,delete from 1");
        alter(&broker, TOPIC, SUBTRACT, "cleanup.policy=compact,other").await;
        assert_eq!(described(&broker, TOPIC, "cleanup.policy").await, "delete from 1");
    });
}

#[test]
fn simultaneous_changes_take_account_of_each_other() {
    run(async {
        let (broker, list) = (start(&[]).await, "leader.replication.throttled.replicas");
        let append = async |replica: &str| alter(&broker, TOPIC, APPEND, &format!("{list}={replica}")).await;
        tokio::join!(append("0:1"), append("0:2"));
        assert_eq!(described(&broker, TOPIC, list).await, "0:1,0:2 from 1");

        let set = async |config| broker.call(1, request(TOPIC, SET, config)).await.responses[0].error_code;
        let codes = tokio::join!(set("min.compaction.lag.ms=9"), set("max.compaction.lag.ms=5"));
        assert_eq!(codes, (0, InvalidConfig.code()));
    });
}

#[test]
fn refused_and_validated_changes_leave_nothing() {
    let longest = format!("flush.ms={}", "x".repeat(32_767));
    let refused = [
        (TOPIC, SET, "flush.ms=1 retention.ms=x", InvalidConfig, "Not a number"),
        (TOPIC, SET, &longest, InvalidConfig, "Invalid value xxx"),
        (TOPIC, SET, "retention.m=1", InvalidConfig, "did you mean retention.ms?"),
        (TOPIC, SET, "flush.ms", InvalidRequest, "Null value"),
        (TOPIC, SET, "flush.ms=1 flush.ms=2", InvalidRequest, "duplicate"),
        (TOPIC, APPEND, "flush.ms=1", InvalidConfig, "not LIST"),
        (TOPIC, 4, "flush.ms=1", InvalidRequest, "Unknown operation"),
        ((ResourceType::Topic, "u"), SET, "flush.ms=1", ErrorCode::UnknownTopicOrPartition, "'u' does not exist"),
        ((ResourceType::Broker, "2"), SET, "log.roll.ms=1", InvalidRequest, "expected 1"),
        (BROKER, SET, "log.dirs=/a", InvalidRequest, "only at startup"),
        (BROKER, SET, "log.retention.hours=1", InvalidRequest, "set log.retention.ms"),
        (BROKER, SET, "log.roll.ms=0", InvalidRequest, "at least 1"),
        (BROKER, SET, "retention.ms=1", InvalidRequest, "did you mean log.retention.ms?"),
        (BROKER, SET, "min.insync.replicas=2", InvalidConfig, "for all brokers"),
        (CLUSTER, SET, "log.retention.ms=0", InvalidRequest, "would delete every record"),
        (CLUSTER, SET, "max.connections=0", InvalidRequest, "to undo it"),
        (CLUSTER, SET, "listener.name.a.ssl.key.password=x", InvalidRequest, "broker id must be specified"),
        (GROUP, SET, "consumer.session.timeout.ms=5", InvalidConfig, "group.consumer.min.session.timeout.ms"),
        (GROUP, SET, "streams.num.standby.replicas=9", InvalidConfig, "group.streams.max.standby.replicas"),
        (GROUP, SET, "share.auto.offset.reset=by_duration:PT", InvalidConfig, "either"),
        (SUBSCRIPTION, SET, "interval.ms=1", InvalidRequest, "between 100"),
        (SUBSCRIPTION, SET, "match=x", InvalidConfig, "Illegal client matching pattern"),
    ];
    run(async {
        let broker = start(&[]).await;
        let before = broker.image();
        for (resource, operation, configs, code, words) in refused {
            let response = broker.call(0, request(resource, operation, configs)).await.responses.remove(0);
            assert_eq!(response.error_code, code.code(), "{response:?}");
            assert!(response.error_message.as_ref().unwrap().contains(words), "{response:?}");
        }
        let mut valid = request(TOPIC, SET, "flush.ms=1");
        assert_eq!(broker.call(1, valid.clone().with_validate_only(true)).await.responses[0].error_code, 0);
        valid.resources.extend_from_within(..);
        let codes: Vec<_> = broker.call(1, valid).await.responses.iter().map(|it| it.error_code).collect();
        assert_eq!(codes, [InvalidRequest.code(); 2]);
        broker.apply_metadata();
        assert_eq!(broker.image(), before);
    });
}

#[test]
fn alter_configs_deletes_what_it_does_not_name_but_keeps_the_clusters_replication() {
    run(async {
        let broker = start(&[]).await;
        alter(&broker, CLUSTER, SET, "log.roll.ms=5000 min.insync.replicas=2").await;
        let resource = alter_configs_request::AlterConfigsResource::default().with_resource_type(CLUSTER.0.code());
        broker.call(2, AlterConfigsRequest::default().with_resources(vec![resource])).await;
        assert_eq!(described(&broker, CLUSTER, "log.roll.ms").await, "");
        assert_eq!(described(&broker, CLUSTER, "min.insync.replicas").await, "2 from 3");
    });
}

#[test]
fn unlisted_settings_are_described_while_they_are_set_and_secrets_never() {
    run(async {
        let broker = start(&[]).await;
        for (name, shown) in [
            ("leader.replication.throttled.rate", "7"),
            ("listener.name.a.ssl.key.password", "null"),
            ("of.some.plug-in", "null"),
        ] {
            assert_eq!(described(&broker, BROKER, name).await, "");
            alter(&broker, BROKER, SET, &format!("{name}=7")).await;
            assert_eq!(described(&broker, BROKER, name).await, format!("{shown} from 2"));
        }
    });
}

#[test]
fn the_default_of_min_insync_replicas_is_described_as_it_applies() {
    run(async {
        let broker = start(&[]).await;
        broker.register(BrokerId(2)).await;
        broker.register(BrokerId(3)).await;
        broker.create_topic("three", 1, &[1, 2, 3].map(BrokerId)).await;
        broker.apply_metadata();
        assert_eq!(described(&broker, TOPIC, "min.insync.replicas").await, "1 from 5");
        assert_eq!(described(&broker, (ResourceType::Topic, "three"), "min.insync.replicas").await, "2 from 5");
    });
}

#[test]
fn groups_and_subscriptions_are_listed_while_they_have_settings() {
    run(async {
        let broker = start(&[]).await;
        broker.register(BrokerId(2)).await;
        let listed = async |version| {
            let resources = broker.call(version, ListConfigResourcesRequest::default()).await.config_resources;
            resources.iter().map(|it| it.resource_name.as_str()).collect::<Vec<_>>().join(" ")
        };
        alter(&broker, GROUP, SET, "share.auto.offset.reset=by_duration:P1DT2.5S").await;
        alter(&broker, SUBSCRIPTION, APPEND, "metrics=a,b").await;
        assert_eq!(described(&broker, GROUP, "share.auto.offset.reset").await, "by_duration:P1DT2.5S from 8");
        assert_eq!(described(&broker, SUBSCRIPTION, "metrics").await, "a,b from 7");
        assert_eq!([listed(0).await, listed(1).await], ["m", "g m 1 2 1 2 t"]);
        let image = broker.image();
        assert_eq!(ottla_metadata::Image::from_snapshot(&image.snapshot(), image.metadata_offset), *image);
        alter(&broker, SUBSCRIPTION, DELETE, "metrics").await;
        assert_eq!(listed(0).await, "");
    });
}

#[test]
fn a_dead_letter_topic_must_exist_and_take_dead_letters() {
    run(async {
        let broker = start(&[]).await;
        broker.upgrade().await;
        let refusal = async |topic: &str| {
            let request = request(GROUP, SET, &format!("errors.deadletterqueue.topic.name={topic}"));
            let response = broker.call(1, request).await.responses.remove(0);
            assert_eq!(response.error_code, InvalidConfig.code(), "{topic}");
            response.error_message.unwrap().to_string()
        };
        assert!(refusal("__consumer_offsets").await.contains("must not begin with __"));
        assert!(refusal("t").await.contains("must begin with"));
        assert!(refusal("dlq.t").await.contains("the topic 'dlq.t' does not exist"));
        broker.create_topic("dlq.t", 1, &[BrokerId(1)]).await;
        broker.apply_metadata();
        assert!(refusal("dlq.t").await.contains("set its errors.deadletterqueue.group.enable=true"));
        alter(&broker, (ResourceType::Topic, "dlq.t"), SET, "errors.deadletterqueue.group.enable=true").await;
        alter(&broker, GROUP, SET, "errors.deadletterqueue.topic.name=dlq.t").await;
        alter(&broker, GROUP, SET, "errors.deadletterqueue.topic.name=").await;
    });
}
