//! The unit that serves mirrors. Their thread starts with the first one.

use std::sync::Arc;

use ottla_broker::{Broker, Forwarder};
use ottla_mirror::{Mirrors, Parts};

use crate::context::NodeContext;
use crate::listeners::Listeners;
use crate::security::sasl_seams;

/// Starts the unit; `None` on a controller-only node.
pub(crate) fn start(context: &NodeContext, listeners: &Listeners, broker: &Broker) -> Option<Arc<Mirrors>> {
    let address = listeners.inter_broker_address?;
    let on_demand = context.environment.on_demand.clone();
    let mirrors = Mirrors::start(Parts {
        cluster: broker.cluster.clone(),
        controller: broker.controller.clone(),
        partitions: broker.partitions.clone(),
        config: broker.config.clone(),
        authorization: broker.authorization.clone(),
        forwarder: Forwarder::new(&broker.inter_broker, broker.settings(), listeners.acceptor.clone(), address),
        backup: broker.backup.clone(),
        state_copy: broker.state_copy.clone(),
        configuration_reader: context.environment.configuration_reader.clone(),
        sources: context.settings.mirror_sources.clone(),
        seams: sasl_seams(&context.environment),
        start_thread: Box::new(move || on_demand.start("ottla-mirror").map_err(|error| format!("{error:#}"))),
        scope: context.scope.child("mirrors", context.environment.control.clone()),
    });
    broker.mirrors.attach(mirrors.clone());
    Some(mirrors)
}
