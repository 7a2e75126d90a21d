//! IncrementalAlterConfigs (key 44): sets and deletes single settings, adds to lists and takes from them (KIP-339), or only validates that.
//!
//! Versions 0 and 1; 1 is flexible. It also changes the levels of loggers (KIP-412). `configs/alter.rs` does the work.

use std::sync::Arc;

use ottla_broker::configs::{Mode, ResourceRequest, alter, code_and_message};
use ottla_broker::{Broker, wire};
use ottla_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use ottla_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use ottla_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use ottla_security::audit::Actor;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for IncrementalAlterConfigsRequest {
    const ACCESS: Access<Self> = Access::ByHandler;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: IncrementalAlterConfigsRequest,
) -> Outcome<IncrementalAlterConfigsResponse> {
    let (broker, memory, validate_only) = (broker.clone(), call.memory, request.validate_only);
    let (rights, actor) = (call.rights, Actor::of(call.connection));
    let resources: Vec<_> = request.resources.into_iter().map(read).collect();
    Outcome::later(async move {
        // The changes were read from the request and live until the response, so its memory stays charged as long.
        let _memory = memory;
        let outcomes =
            alter(&broker.config_manager, &rights, &actor, &resources, Mode::Incremental, validate_only).await;
        let responses = resources.into_iter().zip(outcomes).map(|(resource, outcome)| {
            let (code, message) = code_and_message(outcome);
            AlterConfigsResourceResponse::default()
                .with_resource_type(resource.type_code)
                .with_resource_name(wire::text(resource.name))
                .with_error_code(code)
                .with_error_message(message)
        });
        IncrementalAlterConfigsResponse::default().with_responses(responses.collect())
    })
}

fn read(resource: AlterConfigsResource) -> ResourceRequest {
    let configs = resource.configs.into_iter().map(|config| (config.name, config.config_operation, config.value));
    ResourceRequest {
        type_code: resource.resource_type,
        name: resource.resource_name.to_string(),
        configs: configs.collect(),
    }
}
