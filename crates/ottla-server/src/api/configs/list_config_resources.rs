//! ListConfigResources (key 74): the names of everything that has settings.
//!
//! Version 0 lists the subscriptions to clients' metrics (KIP-1000). Version 1 lists the requested types, or all if none is named
//! (KIP-1142). A group is listed if it has settings of its own, whether or not it exists.

use std::sync::Arc;

use ottla_broker::{Broker, wire};
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::messages::list_config_resources_response::ConfigResource;
use ottla_protocol::messages::{ListConfigResourcesRequest, ListConfigResourcesResponse, StrBytes};
use ottla_protocol::{ErrorCode, ResourceType};

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

impl Handler for ListConfigResourcesRequest {
    const ACCESS: Access<Self> = Access::Cluster(AclOperation::DescribeConfigs, |_, failure, _| {
        ListConfigResourcesResponse::default().with_error_code(failure.code.code())
    });
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: ListConfigResourcesRequest,
) -> Outcome<ListConfigResourcesResponse> {
    let response = ListConfigResourcesResponse::default();
    let codes = if call.version == 0 { vec![ResourceType::ClientMetrics.code()] } else { request.resource_types };
    if codes.iter().any(|code| ResourceType::of(*code).is_none()) {
        return Outcome::Done(response.with_error_code(ErrorCode::UnsupportedVersion.code()));
    }
    let image = broker.image();
    let requested = ResourceType::ALL.into_iter().filter(|it| codes.is_empty() || codes.contains(&it.code()));
    let resources = requested.flat_map(|resource_type| {
        let resource = ConfigResource::default().with_resource_type(resource_type.code());
        names(&image, resource_type).into_iter().map(move |name| resource.clone().with_resource_name(name))
    });
    Outcome::Done(response.with_config_resources(resources.collect()))
}

fn names(image: &Image, resource_type: ResourceType) -> Vec<StrBytes> {
    match resource_type {
        ResourceType::Topic => image.topics.iter().map(|topic| wire::text(&topic.name)).collect(),
        ResourceType::Broker | ResourceType::BrokerLogger => {
            image.brokers.iter().map(|broker| wire::text(broker.broker_id)).collect()
        }
        ResourceType::ClientMetrics => image.client_metrics.keys().map(wire::text).collect(),
        ResourceType::Group => image.group_configs.keys().map(wire::text).collect(),
    }
}
