//! ApiVersions (key 18): the served APIs and their versions.
//!
//! This is the only request that gets a response in a version that is not served: in version 0, with UNSUPPORTED_VERSION and only the
//! versions of ApiVersions itself, so that the client can ask again (KIP-511). The response's header never has tagged fields.
//!
//! From version 4 on it also has the levels of features (KIP-584). Those are tagged fields, which librdkafka before 2.2 misreads in version
//! 3. In version 5 a client names the node that it means to reach, and bootstraps again if it has come to another (KIP-1242).
//!
//! Another broker names here the HTTP client that its connection acts for: see `forwarding.rs`.

use std::sync::Arc;

use ottla_broker::{Broker, forwarding, wire};
use ottla_metadata::{Image, supported_features};
use ottla_net::ServiceOutcome;
use ottla_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_protocol::{ApiKey, ErrorCode, ForwardedClient, Response};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};
use crate::api::table::{Api, TABLE};

/// The first version that has features in its responses.
const FEATURES_FROM: i16 = 4;

impl Handler for ApiVersionsRequest {
    const ACCESS: Access<Self> = Access::Open;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: ApiVersionsRequest) -> Outcome<ApiVersionsResponse> {
    if call.version >= 3 && !is_valid_name(&request.client_software_name, &request.client_software_version) {
        return Outcome::Done(ApiVersionsResponse::default().with_error_code(ErrorCode::InvalidRequest.code()));
    }
    let software =
        (call.version >= 3).then(|| format!("{} {}", request.client_software_name, request.client_software_version));
    call.connection.client.introduce(call.client_id.as_deref(), software.as_deref());
    if let Err(error) = check_node(broker, &call, &request) {
        return Outcome::Done(ApiVersionsResponse::default().with_error_code(error.code()));
    }
    tracing::debug!(
        connection = %call.connection.id,
        client_id = call.client_id.as_deref().unwrap_or_default(),
        software = %request.client_software_name,
        version = %request.client_software_version,
        "received ApiVersions request"
    );
    let image = broker.image();
    let offered = TABLE.iter().filter(|api| is_offered(api.key, &image));
    let mut response = ApiVersionsResponse::default().with_api_keys(offered.map(advertised).collect());
    if ForwardedClient::of(&request)
        .is_some_and(|client| forwarding::accept(&broker.cluster, &call.rights, &call.connection.session, client))
    {
        response = ForwardedClient::confirm(response);
    }
    Outcome::Done(if call.version >= FEATURES_FROM { with_features(response, &image) } else { response })
}

/// Errors: REBOOTSTRAP_REQUIRED if the client means another node; INVALID_REQUEST if it names only one of the two ids.
fn check_node(broker: &Broker, call: &Call<'_>, request: &ApiVersionsRequest) -> Result<(), ErrorCode> {
    let (cluster_id, node_id) = match (request.cluster_id.as_deref(), Some(request.node_id).filter(|id| *id != -1)) {
        (None, None) => return Ok(()),
        (Some(cluster_id), Some(node_id)) => (cluster_id, node_id),
        _ => return Err(ErrorCode::InvalidRequest),
    };
    let reason = if broker.image().cluster_id.is_none_or(|own| own.to_string() != cluster_id) {
        format!("it expected cluster {cluster_id} at this address")
    } else if node_id != broker.broker_id().0 {
        format!(
            "it expected node {node_id} at this address: if this persists, check the advertised.listeners of that node"
        )
    } else {
        return Ok(());
    };
    call.connection.refuse(("misrouted", ""), reason, None);
    Err(ErrorCode::RebootstrapRequired)
}

/// Returns true if clients are told of the API. They take up telemetry wherever they see it, so it is hidden until an operator asks
/// for some, as Kafka hides it without a plug-in.
fn is_offered(api: ApiKey, image: &Image) -> bool {
    !matches!(api, ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry) || !image.client_metrics.is_empty()
}

/// Adds the features that this version supports, and the levels of those that the cluster uses.
fn with_features(response: ApiVersionsResponse, image: &Image) -> ApiVersionsResponse {
    let supported = supported_features().into_iter().map(|(name, levels)| {
        let (min, max) = (levels.min, levels.max);
        SupportedFeatureKey::default().with_name(wire::text(name)).with_min_version(min).with_max_version(max)
    });
    let levels = supported_features().into_keys().map(|name| (image.feature_level(&name), name));
    let finalized = levels.filter(|(level, _)| *level > 0).map(|(level, name)| {
        let feature = FinalizedFeatureKey::default().with_name(wire::text(name));
        feature.with_min_version_level(level).with_max_version_level(level)
    });
    response
        .with_supported_features(supported.collect())
        .with_finalized_features_epoch(image.metadata_offset.0)
        .with_finalized_features(finalized.collect())
}

/// The response to ApiVersions in a version that is not served.
pub(crate) fn unsupported(correlation_id: i32) -> ServiceOutcome {
    let api_versions = TABLE.iter().filter(|api| api.key == ApiKey::ApiVersions).map(advertised);
    let response = ApiVersionsResponse::default()
        .with_error_code(ErrorCode::UnsupportedVersion.code())
        .with_api_keys(api_versions.collect());
    match response.encode(0, correlation_id) {
        Ok(encoded) => ServiceOutcome::Done(encoded),
        Err(_) => ServiceOutcome::Close,
    }
}

fn advertised(api: &Api) -> ApiVersion {
    ApiVersion::default()
        .with_api_key(api.key.code())
        .with_min_version(api.advertised_from)
        .with_max_version(*api.served.end())
}

/// Returns true if the client's name and version have only allowed characters. Source: Kafka `ApiVersionsRequest.isValid`.
fn is_valid_name(name: &str, version: &str) -> bool {
    let is_valid = |text: &str| {
        let inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-');
        let edge = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
        text.chars().all(inner) && edge(text.chars().next()) && edge(text.chars().next_back())
    };
    is_valid(name) && is_valid(version)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestBroker, run};

    #[test]
    fn a_client_that_means_another_node_is_told_to_bootstrap_again() {
        run(async {
            let broker = TestBroker::start(&[]).await;
            let own = broker.image().cluster_id.map(|id| id.to_string());
            for (cluster_id, node_id, expected) in [
                (None, None, ErrorCode::None),
                (own.clone(), Some(1), ErrorCode::None),
                (own.clone(), Some(2), ErrorCode::RebootstrapRequired),
                (Some("other".repeat(50)), Some(1), ErrorCode::RebootstrapRequired),
                (own, None, ErrorCode::InvalidRequest),
                (None, Some(1), ErrorCode::InvalidRequest),
            ] {
                let request = ApiVersionsRequest::default()
                    .with_client_software_name("a".into())
                    .with_client_software_version("1".into());
                let request = request.with_cluster_id(cluster_id.map(Into::into)).with_node_id(node_id.unwrap_or(-1));
                let response = broker.call(5, request).await;
                assert_eq!(response.error_code, expected.code());
            }
        });
    }

    #[test]
    fn client_names_have_letters_and_digits_and_inside_also_dots_and_dashes() {
        assert!(is_valid_name("librdkafka", "2.12.1"));
        assert!(is_valid_name("apache-kafka-java", "4.3.1-SNAPSHOT"));
        assert!(!is_valid_name("", "1"));
        assert!(!is_valid_name("-java", "1"));
        assert!(!is_valid_name("java", "1 0"));
    }
}
