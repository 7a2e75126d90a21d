//! PushTelemetry (key 72): takes the metrics of a client (KIP-714).
//!
//! Version 0. The metrics of a client that no subscription asks for any are dropped, and so are those of a client without any right, before
//! they are decompressed. Source of the checks and their order: Kafka `ClientMetricsManager.validatePushRequest`.

use std::sync::Arc;

use ottla_base::Uuid;
use ottla_broker::Broker;
use ottla_broker::telemetry::Push;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{PushTelemetryRequest, PushTelemetryResponse};
use ottla_records::Compression;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for PushTelemetryRequest {
    const ACCESS: Access<Self> = Access::Open;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: PushTelemetryRequest) -> Outcome<PushTelemetryResponse> {
    let push = match check(broker, &call, request) {
        Ok(Some(push)) => push,
        other => return Outcome::Done(response(other.err())),
    };
    let (broker, memory) = (broker.clone(), call.memory);
    Outcome::later(async move {
        // The metrics are a slice of the request.
        let _memory = memory;
        let bytes_max = broker.settings().metrics.telemetry_max_bytes;
        response(push.store(&broker.telemetry, bytes_max, &**broker.workers()).await.err())
    })
}

/// Returns the metrics to keep, if there are any.
fn check(broker: &Broker, call: &Call<'_>, request: PushTelemetryRequest) -> Result<Option<Push>, ErrorCode> {
    let (instance_id, metrics) = (Uuid(request.client_instance_id.into_bytes()), request.metrics);
    if instance_id == Uuid::ZERO {
        return Err(ErrorCode::InvalidRequest);
    }
    let terms =
        broker.telemetry.subscriptions.terms(&broker.image(), call.connection, call.client_id.as_deref(), instance_id);
    let mut instances = broker.telemetry.instances.lock();
    instances.on_push(&terms, request.terminating, timer::now())?;
    let compression = match Compression::from_id(request.compression_type.cast_unsigned()) {
        _ if request.subscription_id != terms.subscription_id => Err(ErrorCode::UnknownSubscriptionId),
        known => known.map_err(|_| ErrorCode::UnsupportedCompressionType),
    };
    let compression = compression.inspect_err(|_| instances.on_wrong_terms(instance_id))?;
    if metrics.len() > broker.settings().metrics.telemetry_max_bytes {
        return Err(ErrorCode::TelemetryTooLarge);
    }
    let client_id = call.client_id.as_deref().unwrap_or_default().to_owned();
    let is_wanted = !metrics.is_empty() && !terms.metrics.is_empty() && call.rights.has_any();
    Ok(is_wanted.then_some(Push { instance_id, client_id, compression, metrics }))
}

fn response(error: Option<ErrorCode>) -> PushTelemetryResponse {
    PushTelemetryResponse::default().with_error_code(error.unwrap_or(ErrorCode::None).code())
}
