//! GetTelemetrySubscriptions (key 71): gives a client an id, and tells it which of its metrics to push and how often (KIP-714).
//!
//! Version 0.

use std::sync::Arc;

use ottla_base::Uuid;
use ottla_broker::{Broker, wire};
use ottla_net::timer;
use ottla_protocol::messages::{self, GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};
use ottla_records::Compression;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// The codecs for metrics, in Kafka's order of preference.
const CODECS: [Compression; 4] = [Compression::Zstd, Compression::Lz4, Compression::Gzip, Compression::Snappy];

impl Handler for GetTelemetrySubscriptionsRequest {
    const ACCESS: Access<Self> = Access::Open;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: GetTelemetrySubscriptionsRequest,
) -> Outcome<GetTelemetrySubscriptionsResponse> {
    let instance_id = match Uuid(request.client_instance_id.into_bytes()) {
        Uuid::ZERO => Uuid::random(&**broker.coordinators.entropy()),
        known => known,
    };
    let terms =
        broker.telemetry.subscriptions.terms(&broker.image(), call.connection, call.client_id.as_deref(), instance_id);
    if let Err(error) = broker.telemetry.instances.lock().on_subscribe(&terms, timer::now()) {
        return Outcome::Done(GetTelemetrySubscriptionsResponse::default().with_error_code(error.code()));
    }
    let response = GetTelemetrySubscriptionsResponse::default()
        .with_client_instance_id(messages::Uuid::from_bytes(instance_id.0))
        .with_subscription_id(terms.subscription_id)
        .with_accepted_compression_types(CODECS.map(|codec| codec.id().cast_signed()).into())
        .with_push_interval_ms(i32::try_from(terms.interval.as_millis()).unwrap_or(i32::MAX))
        .with_telemetry_max_bytes(i32::try_from(broker.settings().metrics.telemetry_max_bytes).unwrap_or(i32::MAX))
        .with_delta_temporality(true)
        .with_requested_metrics(terms.metrics.iter().map(wire::text).collect());
    Outcome::Done(response)
}
