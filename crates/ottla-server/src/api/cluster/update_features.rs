//! UpdateFeatures (key 57): raises the levels of features, all or none (KIP-584).
//!
//! Versions 0 to 2. 1 adds the type of change and can only validate (KIP-778), 2 has one error for all. A level never goes back.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::error::Failure;
use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, Image, UpdateFeatures, supported_features};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::update_features_request::FeatureUpdateKey;
use ottla_protocol::messages::update_features_response::UpdatableFeatureResult;
use ottla_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// Kafka's `FeatureUpdate.UpgradeType.UPGRADE`.
const UPGRADE: i8 = 1;
/// Kafka's `FeatureUpdate.UpgradeType.UNSAFE_DOWNGRADE`.
const UNSAFE_DOWNGRADE: i8 = 3;

/// The last version whose responses have a result for each feature.
const RESULTS_UNTIL: i16 = 1;

impl Handler for UpdateFeaturesRequest {
    const ACCESS: Access<Self> =
        Access::Cluster(AclOperation::Alter, |request, failure, version| response(version, request, Err(failure)));
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: UpdateFeaturesRequest) -> Outcome<UpdateFeaturesResponse> {
    let (version, broker, memory) = (call.version, broker.clone(), call.memory);
    Outcome::later(async move {
        let _memory = memory;
        let updated = match levels(&broker.image(), &request.feature_updates) {
            Ok(levels) => {
                let decision = UpdateFeatures { levels, validate_only: request.validate_only };
                let decided = broker.controller.decide(decision, wire::millis(request.timeout_ms)).await;
                decided.and_then(|refused| Ok(refused?))
            }
            Err(failure) => Err(failure),
        };
        response(version, &request, updated)
    })
}

/// The requested level of each feature. Source: Kafka `FeatureControlManager.updateFeature`.
fn levels(image: &Image, updates: &[FeatureUpdateKey]) -> Result<BTreeMap<String, i16>, Failure> {
    let mut levels = BTreeMap::new();
    for FeatureUpdateKey { feature, max_version_level: level, upgrade_type, .. } in updates {
        let current = image.feature_level(feature);
        let refuse = |code, reason: &str| {
            Err(Failure::new(code, format!("Invalid update version {level} for feature {feature}. {reason}")))
        };
        if !(UPGRADE..=UNSAFE_DOWNGRADE).contains(upgrade_type) {
            return refuse(ErrorCode::InvalidUpdateVersion, "The controller does not support the given upgrade type.");
        }
        if *upgrade_type != UPGRADE && *level > current {
            return refuse(ErrorCode::InvalidUpdateVersion, "Can't downgrade to a newer version.");
        }
        if *level == 0 && !supported_features().contains_key(feature.as_str()) {
            return refuse(ErrorCode::InvalidUpdateVersion, &format!("Feature {feature} not found."));
        }
        if levels.insert(feature.to_string(), *level).is_some() {
            return refuse(ErrorCode::InvalidRequest, "The feature is named more than once.");
        }
    }
    Ok(levels)
}

fn response(version: i16, request: &UpdateFeaturesRequest, updated: Result<(), Failure>) -> UpdateFeaturesResponse {
    let response = UpdateFeaturesResponse::default().with_error_message(None);
    match updated {
        Ok(()) if version <= RESULTS_UNTIL => {
            let result = |update: &FeatureUpdateKey| {
                let feature = wire::text(&update.feature);
                UpdatableFeatureResult::default().with_feature(feature).with_error_message(None)
            };
            response.with_results(request.feature_updates.iter().map(result).collect())
        }
        Ok(()) => response,
        Err(Failure { code, message, .. }) => {
            response.with_error_code(code.code()).with_error_message(message.map(wire::text))
        }
    }
}
