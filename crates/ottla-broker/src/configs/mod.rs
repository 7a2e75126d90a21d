//! Settings that change while the cluster runs.
//!
//! - `request.rs`: reads what AlterConfigs and IncrementalAlterConfigs have in common. `alter.rs` carries it out.
//! - `deletion.rs`: the pause of deletion, and the retention defaults of all brokers.
//! - `loggers.rs`: the levels of this node's log, which are not in the metadata.

mod alter;
mod broker_config;
mod dead_letters;
mod deletion;
mod loggers;
pub mod request;
mod tiering;
mod tls;

use std::sync::Arc;

use ottla_base::{BrokerId, Clock, Workers};
use ottla_metadata::{AclOperation, ConfigResource, Image};
use ottla_protocol::{ErrorCode, ResourceType};
use ottla_security::acl::{Resource, Rights};
use ottla_settings::DynamicConfigs;

pub use alter::alter;
pub use broker_config::BrokerConfig;
pub use deletion::{DELETION_IS_PAUSED, paused_deletion_note, paused_deletion_problem};
pub use loggers::Loggers;
pub use loggers::describe_loggers;
pub use request::{Mode, ResourceRequest, SET, code_and_message};

use crate::error::Failure;
use crate::state_store::StateStore;
use crate::{Authorization, BrokerParts, ClusterView, ControllerChannel};

/// The service that [alters](alter()) dynamic settings.
pub struct ConfigManager {
    config: BrokerConfig,
    cluster: ClusterView,
    controller: ControllerChannel,
    authorization: Arc<Authorization>,
    state_store: Arc<StateStore>,
    clock: Arc<dyn Clock>,
    workers: Arc<dyn Workers>,
}

impl ConfigManager {
    pub(crate) fn new(parts: &BrokerParts, state_store: Arc<StateStore>) -> ConfigManager {
        ConfigManager {
            config: parts.config.clone(),
            cluster: parts.cluster.clone(),
            controller: parts.controller.clone(),
            authorization: parts.authorization.clone(),
            state_store,
            clock: parts.clock.clone(),
            workers: parts.workers.clone(),
        }
    }
}

/// The part of `image` that the settings of the node `broker_id` depend on.
pub fn dynamic_configs(image: &Image, broker_id: BrokerId) -> DynamicConfigs {
    DynamicConfigs {
        cluster: image.configs(&ConfigResource::ClusterDefault),
        broker: image.configs(&ConfigResource::Broker(broker_id)),
        has_shared: image.metadata_level() >= 2,
        defaults: deletion::registered_defaults(image, broker_id),
    }
}

/// INVALID_REQUEST, explained by `message`.
pub fn invalid<T>(message: impl ToString) -> Result<T, Failure> {
    Err(Failure::new(ErrorCode::InvalidRequest, message))
}

/// Checks a right to the settings of a resource, as requests name it. All but those of topics and groups belong to the
/// cluster.
pub fn authorize(rights: &Rights, operation: AclOperation, type_code: i8, name: &str) -> Result<(), Failure> {
    let resource = match ResourceType::of(type_code) {
        Some(ResourceType::Topic) => Resource::topic(name),
        Some(ResourceType::Group) => Resource::group(name),
        Some(ResourceType::Broker | ResourceType::BrokerLogger | ResourceType::ClientMetrics) | None => {
            Resource::CLUSTER
        }
    };
    rights.check(operation, resource).map_err(Failure::unauthorized)
}
