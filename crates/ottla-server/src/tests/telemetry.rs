//! Tests of telemetry with whole requests, in paused time.

use std::time::Duration;

use ottla_broker::telemetry::otlp::*;
use ottla_broker::wire;
use ottla_net::timer;
use ottla_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use ottla_protocol::messages::*;
use ottla_protocol::{ApiKey, ErrorCode};
use ottla_records::{Compression, compress};
use prost::Message;

use crate::testing::{TestBroker, run};

async fn start() -> TestBroker {
    let broker = TestBroker::start(&[]).await;
    broker.upgrade().await;
    broker.apply_metadata();
    broker.follow_metadata();
    broker
}

async fn subscribe(broker: &TestBroker, metrics: &str, interval_ms: &str, condition: &str) {
    let configs = [("metrics", metrics), ("interval.ms", interval_ms), ("match", condition)];
    let configs = configs.map(|(name, value)| {
        AlterableConfig::default().with_name(wire::text(name)).with_value(Some(wire::text(value)))
    });
    let resource = AlterConfigsResource::default().with_resource_type(16).with_resource_name(wire::text(metrics));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(configs.into())]);
    assert_eq!(broker.call(1, request).await.responses[0].error_code, 0);
}

/// Pushes `metrics` after a second.
async fn push(broker: &TestBroker, terms: &GetTelemetrySubscriptionsResponse, metrics: &[u8]) -> ErrorCode {
    timer::sleep(Duration::from_secs(1)).await;
    let mut compressed = Vec::new();
    compress(Compression::Zstd, metrics, &mut compressed);
    let request = PushTelemetryRequest::default()
        .with_client_instance_id(terms.client_instance_id)
        .with_subscription_id(terms.subscription_id)
        .with_compression_type(4)
        .with_metrics(compressed.into());
    ErrorCode::from_code(broker.call(0, request).await.error_code).expect("known")
}

/// A counter with `count` series, each of which has grown by 2 and has its number as the value of all attributes `keys`.
fn counter(count: i64, keys: &[&str]) -> Vec<u8> {
    let point = |number| {
        let value = Some(AnyValue { string_value: None, int_value: Some(number) });
        let attributes = keys.iter().map(|key| KeyValue { key: (*key).to_owned(), value: value.clone() }).collect();
        NumberDataPoint { as_double: None, as_int: Some(2), attributes }
    };
    let sum = Some(Numbers {
        data_points: (0..count).map(point).collect(),
        aggregation_temporality: DELTA,
        is_monotonic: true,
    });
    let scope_metrics = vec![ScopeMetrics { metrics: vec![Metric { name: "sent".to_owned(), gauge: None, sum }] }];
    MetricsData { resource_metrics: vec![ResourceMetrics { resource: None, scope_metrics }] }.encode_to_vec()
}

#[test]
fn a_client_learns_of_the_subscriptions_that_match_it() {
    run(async {
        let broker = start().await;
        let is_offered = async || {
            let apis = broker.call(0, ApiVersionsRequest::default()).await.api_keys;
            apis.iter().any(|api| api.api_key == ApiKey::PushTelemetry.code())
        };
        assert!(!is_offered().await);
        subscribe(&broker, "a", "5000", "client_source_address=10.*").await;
        subscribe(&broker, "b", "1000", "client_id=other").await;
        assert!(is_offered().await);
        let terms = broker.call(0, GetTelemetrySubscriptionsRequest::default()).await;
        assert_eq!((&terms.requested_metrics, terms.push_interval_ms), (&vec![wire::text("a")], 5_000));
        assert_eq!(push(&broker, &terms, b"").await, ErrorCode::None);
        assert_eq!(push(&broker, &terms, b"").await, ErrorCode::ThrottlingQuotaExceeded);

        subscribe(&broker, "*", "2000", "").await;
        assert_eq!(push(&broker, &terms, b"").await, ErrorCode::UnknownSubscriptionId);
        let again = GetTelemetrySubscriptionsRequest::default().with_client_instance_id(terms.client_instance_id);
        let terms = broker.call(0, again).await;
        assert_eq!((terms.requested_metrics, terms.push_interval_ms), (vec![wire::text("*")], 2_000));
    });
}

#[test]
fn sums_add_up_under_valid_labels_and_bad_pushes_change_nothing() {
    run(async {
        let broker = start().await;
        subscribe(&broker, "*", "1000", "").await;
        let terms = broker.call(0, GetTelemetrySubscriptionsRequest::default()).await;
        let metrics = counter(1, &["node.id", "node-id", "__name__", "1st", "", "name"]);
        assert_eq!(push(&broker, &terms, &metrics).await, ErrorCode::None);
        assert_eq!(push(&broker, &terms, &metrics[..20]).await, ErrorCode::InvalidRecord);
        assert_eq!(push(&broker, &terms, &vec![0; 2 << 20]).await, ErrorCode::TelemetryTooLarge);
        assert_eq!(push(&broker, &terms, &metrics).await, ErrorCode::None);
        let report = broker.telemetry().reports().remove(0);
        let (series, value) = report.values.first_key_value().expect("there is one");
        let names: Vec<_> = series.labels.iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["client_id", "client_instance_id", "name", "node_id"]);
        assert_eq!((series.labels[2].1.as_str(), series.is_counter, *value), ("sent", true, 4.0));

        assert_eq!(push(&broker, &terms, &counter(5_000, &["n"])).await, ErrorCode::None);
        let kept = broker.telemetry().reports()[0].values.len() as u64;
        assert!(kept < 2_000 && kept + broker.telemetry().dropped_values() == 5_000, "{kept}");
        timer::sleep(Duration::from_secs(60)).await;
        assert!(broker.telemetry().reports().is_empty());
    });
}
