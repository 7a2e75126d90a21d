//! DescribeCluster (key 60): the brokers of the cluster, and its id (KIP-700).
//!
//! Versions 0 to 2. 1 has the type of endpoint that the client expects (KIP-919): brokers are described here, controllers are not. 2 can
//! request fenced brokers too (KIP-1073). The response also has the broker's time, so that `ottla cluster describe` can compare clocks,
//! and the problems of its settings for a client that may read those. On request it has a report too (`reports/mod.rs`).

use std::sync::Arc;

use ottla_broker::cluster::endpoints::EndpointResolver;
use ottla_broker::configs::{paused_deletion_note, paused_deletion_problem};
use ottla_broker::error::Failure;
use ottla_broker::{Broker, reports, wire};
use ottla_metadata::{AclOperation, Image};
use ottla_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use ottla_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeClusterResponse};
use ottla_protocol::report::ReportRequest;
use ottla_protocol::{BrokerClock, BrokerClockJump, BrokerProblems, ErrorCode, tags};
use ottla_security::acl::Resource;
use ottla_security::problems;

use crate::api::access::Access;
use crate::api::handler::{Call, HandleFn, Handler, Outcome};

/// Kafka's `EndpointType.BROKER`.
const BROKERS: i8 = 1;
/// Kafka's `EndpointType.CONTROLLER`.
const CONTROLLERS: i8 = 2;

impl Handler for DescribeClusterRequest {
    const ACCESS: Access<Self> = Access::Open;
    const HANDLE: HandleFn<Self> = handle;
}

fn handle(broker: &Arc<Broker>, call: Call<'_>, request: DescribeClusterRequest) -> Outcome<DescribeClusterResponse> {
    if let Err(failure) = check_endpoint_type(request.endpoint_type) {
        let response = DescribeClusterResponse::default()
            .with_error_code(failure.code.code())
            .with_error_message(failure.message.map(wire::text));
        return Outcome::Done(response);
    }
    let endpoints = EndpointResolver::new(broker.broker_id(), broker.settings(), call.connection);
    let image = broker.image();
    let shown = image.brokers.iter().filter(|broker| request.include_fenced_brokers || !broker.fenced);
    let brokers = shown.filter_map(|broker| {
        let endpoint = endpoints.endpoint(broker)?;
        let described = DescribeClusterBroker::default()
            .with_broker_id(BrokerId(broker.broker_id.0))
            .with_host(wire::text(endpoint.host))
            .with_port(endpoint.port.into())
            .with_rack(broker.rack.as_ref().map(wire::text))
            .with_is_fenced(broker.fenced);
        Some(described)
    });
    let operations = if request.include_cluster_authorized_operations {
        call.rights.operations(Resource::CLUSTER)
    } else {
        i32::MIN
    };
    let response = DescribeClusterResponse::default()
        .with_error_message(None)
        .with_cluster_id(image.cluster_id.map(wire::text).unwrap_or_default())
        .with_controller_id(BrokerId(endpoints.controller_id(&image).map_or(-1, |id| id.0)))
        .with_brokers(brokers.collect())
        .with_cluster_authorized_operations(operations);
    let mut problems = BrokerProblems::default();
    if call.rights.allows(AclOperation::DescribeConfigs, Resource::CLUSTER) {
        problems.0.extend(problems::of_settings(broker.settings(), &broker.config.layers()));
        problems.0.extend_from_slice(broker.config.layers().deletion_problems());
        problems.0.extend(broker.node_problems.service().iter().flat_map(|node| node.problems()));
    }
    if call.rights.allows(AclOperation::Describe, Resource::CLUSTER) {
        problems.0.extend(paused_deletion_problem(&image, broker.own_clock().wall()));
        problems.0.extend(broker.backup.service().iter().flat_map(|backup| backup.problems()));
    }
    let mut response = problems.add_to(BrokerClock(broker.own_clock().wall()).add_to(response));
    if call.rights.allows(AclOperation::Describe, Resource::CLUSTER) {
        response = add_status(response, broker, &image);
    }

    let Some(wanted) = ReportRequest::of(&request) else { return Outcome::Done(response) };
    match reports::authorize(&broker.cluster, &call.rights, &call.connection.session, &wanted) {
        Ok(()) => Outcome::LaterAlone(Box::pin(reports::add_to(response, broker.reports.clone(), call.rights, wanted))),
        Err(code) => Outcome::Done(response.with_error_code(code.code())),
    }
}

/// Checks that the client expects a broker. Source: Kafka `AuthHelper.computeDescribeClusterResponse`.
fn check_endpoint_type(endpoint_type: i8) -> Result<(), Failure> {
    match endpoint_type {
        BROKERS => Ok(()),
        CONTROLLERS => Err(Failure::new(
            ErrorCode::MismatchedEndpointType,
            "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
        )),
        other => Err(Failure::new(ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {other}"))),
    }
}

/// Adds the state of balancing, and the reasons why retention waits.
fn add_status(mut response: DescribeClusterResponse, broker: &Broker, image: &Image) -> DescribeClusterResponse {
    if let Some(status) = balancing_status(broker) {
        response.unknown_tagged_fields.insert(tags::BALANCING, status.into());
    }
    if let Some(note) = paused_deletion_note(image, broker.own_clock().wall()) {
        response.unknown_tagged_fields.insert(tags::DELETION_NOTE, note.into());
    }
    if let Some(jump) = broker.clock().pending_jump() {
        response = BrokerClockJump(jump).add_to(response);
    }
    response
}

/// `None` while automatic balancing is off.
fn balancing_status(broker: &Broker) -> Option<String> {
    let settings = &broker.config.live().get().replication;
    settings.auto_balance_status.clone().or_else(|| settings.auto_balance_enable.then(String::new))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_endpoint_type_of_brokers_is_served() {
        let code = |endpoint_type| check_endpoint_type(endpoint_type).map_err(|failure| failure.code);
        assert_eq!(code(BROKERS), Ok(()));
        assert_eq!(code(CONTROLLERS), Err(ErrorCode::MismatchedEndpointType));
        assert_eq!(code(7), Err(ErrorCode::UnsupportedEndpointType));
    }
}
