//! Rules about the REST listener of the schema registry.

use super::console::is_word;
use super::values::{Conflict, Values};
use crate::BrokerSettings;

pub(super) fn conflicts(broker: &BrokerSettings, values: Values<'_>) -> Vec<Conflict> {
    let registry = &broker.registry;
    let is_on = !registry.listeners.is_empty();
    let is_broker = broker.node.process_roles.broker;
    let lacks_login = is_on && is_broker && broker.registry_access().is_none();
    let faults = [
        ("registry.listeners", is_on && !is_broker, "is for brokers, and process.roles has no broker: leave it out"),
        (
            "registry.access",
            lacks_login && registry.listener_name.is_none(),
            "means a login here, which needs a SASL_SSL client listener: add one, name an SSL or SASL_PLAINTEXT \
             listener in registry.listener.name, or set registry.access=open",
        ),
        (
            "registry.listener.name",
            lacks_login && registry.listener_name.is_some(),
            "must name a client listener of this node that is SASL_SSL, SSL or SASL_PLAINTEXT",
        ),
        (
            "registry.hosts",
            !registry.hosts.iter().all(|host| is_word(host)),
            "must be host names without scheme or port",
        ),
    ];
    let found = faults.into_iter().filter(|(_, is_wrong, _)| *is_wrong);
    found.map(|(name, _, fault)| values.conflict(name, fault)).collect()
}
