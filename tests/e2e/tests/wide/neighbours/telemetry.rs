//! The metrics that librdkafka pushes of itself (KIP-714).

use std::time::Duration;

use ottla_protocol::messages::IncrementalAlterConfigsRequest;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use rdkafka::producer::{BaseProducer, BaseRecord};
use testkit::{Page, wait};

/// Kafka's `ConfigResource.Type.CLIENT_METRICS`.
const CLIENT_METRICS: i8 = 16;

#[test]
fn a_subscription_brings_a_clients_metrics_to_the_page() {
    let broker = super::start(0);
    let configs = [("metrics", "*"), ("interval.ms", "200"), ("match", "client_software_name=.*rdkafka")];
    let configs =
        configs.map(|(name, value)| AlterableConfig::default().with_name(name.into()).with_value(Some(value.into())));
    let resource = AlterConfigsResource::default().with_resource_type(CLIENT_METRICS).with_resource_name("all".into());
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(configs.into())]);
    let response = broker.client().and_then(|mut client| client.call(1, &request)).expect("it is answered");
    assert_eq!(response.responses[0].error_code, 0);

    let producer: BaseProducer =
        e2e::config(&broker.bootstrap(), &[("client.id", "shop")]).create().expect("valid settings");
    producer.send(BaseRecord::<(), _>::to("empty").payload("value")).expect("the queue has room");
    wait::until("the page has a counter and a gauge of the client", || {
        producer.poll(Duration::from_millis(50));
        let page = Page::get(broker.admin_address(), "/metrics").expect("the page is served").body;
        let has = |family: &str, name: &str| {
            page.lines().any(|line| line.starts_with(&format!(r#"{family}{{client_id="shop""#)) && line.contains(name))
        };
        let has_counter = has("ottla_client_counter_total", "org.apache.kafka.producer.connection.creation.total");
        (has_counter && has("ottla_client_gauge", "org.apache.kafka.producer.node.request.latency.max")).then_some(())
    });
}
