//! Rules about the console.

use super::values::{Conflict, Values};
use crate::BrokerSettings;

pub(super) fn conflicts(broker: &BrokerSettings, values: Values<'_>) -> Vec<Conflict> {
    let console = &broker.console;
    let lacks_listener = broker.node.process_roles.broker && broker.console_listener().is_none();
    let is_segment = |segment: &str| is_word(segment) && !matches!(segment, "" | "." | "..");
    let faults = [
        (
            "console.access",
            lacks_listener && console.listener_name.is_none() && console.access == "login",
            "needs a SASL_SSL client listener, so that passwords are encrypted: add one, or set console.listener.name",
        ),
        (
            "console.listener.name",
            lacks_listener && console.listener_name.is_some(),
            "must name a client listener of this node that is SASL_SSL or SSL",
        ),
        ("console.hosts", !console.hosts.iter().all(|host| is_word(host)), "must be host names without scheme or port"),
        (
            "console.path.prefix",
            !broker.console_path_prefix().split('/').skip(1).all(is_segment),
            "must be a path of letters, digits, dots, dashes and underscores, such as /ottla",
        ),
    ];
    let found = faults.into_iter().filter(|(_, is_wrong, _)| *is_wrong);
    found.map(|(name, _, fault)| values.conflict(name, fault)).collect()
}

/// True if `text` has only the characters of a host name.
pub(super) fn is_word(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}
