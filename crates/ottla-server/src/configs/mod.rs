//! Settings that change while the cluster runs.
//!
//! - `request.rs`: reads what AlterConfigs and IncrementalAlterConfigs have in common. `alter.rs` carries it out.
//! - `loggers.rs`: the levels of this node's log, which are not in the metadata.

mod alter;
mod loggers;
mod request;
#[cfg(test)]
mod stories;

use ottla_base::BrokerId;
use ottla_metadata::{ConfigResource, Image};
use ottla_protocol::ErrorCode;
use ottla_settings::DynamicConfigs;

pub(crate) use alter::alter;
pub use loggers::Loggers;
pub(crate) use loggers::describe_loggers;
pub(crate) use request::{Mode, ResourceRequest, SET, code_and_message};

use crate::error::Failure;

/// The part of `image` that the settings of the node `broker_id` depend on.
pub fn dynamic_configs(image: &Image, broker_id: BrokerId) -> DynamicConfigs {
    DynamicConfigs {
        cluster: image.configs(&ConfigResource::ClusterDefault),
        broker: image.configs(&ConfigResource::Broker(broker_id)),
        has_shared: image.metadata_level() >= 2,
    }
}

/// INVALID_REQUEST, explained by `message`.
pub(crate) fn invalid<T>(message: impl ToString) -> Result<T, Failure> {
    Err(Failure::new(ErrorCode::InvalidRequest, message))
}
