//! Rules about the console.

use super::values::{Conflict, Values};
use crate::{BrokerSettings, ConsoleAccess, parse_server};

const NAMES: &str = "must be names without User: or wildcards";

pub(super) fn conflicts(broker: &BrokerSettings, values: Values<'_>) -> Vec<Conflict> {
    let console = &broker.console;
    let lacks_listener = broker.node.process_roles.broker && broker.console_listener().is_none();
    let is_segment = |segment: &str| is_word(segment) && !matches!(segment, "" | "." | "..");
    let lacks_login = broker.node.process_roles.broker
        && console.access != "off"
        && !matches!(broker.console_access(), ConsoleAccess::Login(_));
    let is_callback =
        |url: &str| url.starts_with("https://") && url.ends_with(&(broker.console_path_prefix() + "/login/callback"));
    let admitted = [
        &console.oidc_allowed_users,
        &console.oidc_allowed_domains,
        &console.oidc_allowed_groups,
        &console.oidc_linked_users,
    ];
    let admits_nobody = !broker.authorization.has_authorizer() && admitted.iter().all(|list| list.is_empty());
    let has_principal = |users: &[String]| users.iter().any(|user| user.starts_with("User:") || user == "*");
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
        (
            "console.oidc.issuer.url",
            console.oidc_issuer.as_deref().is_some_and(|url| !is_protected(url)),
            "must begin with https://, and have no query; http:// is only for localhost",
        ),
        (
            "console.oidc.issuer.url",
            console.oidc_issuer.is_some() && console.oidc_client_id.is_none(),
            "needs console.oidc.client.id",
        ),
        (
            "console.oidc.issuer.url",
            console.oidc_issuer.is_some() && lacks_login,
            "needs a console with a login: set console.access=login",
        ),
        (
            "console.oidc.issuer.url",
            console.oidc_issuer.is_some() && admits_nobody,
            "admits nobody on a node without ACLs: set console.oidc.allowed.users, console.oidc.allowed.domains or \
             console.oidc.allowed.groups",
        ),
        ("console.oidc.allowed.users", has_principal(&console.oidc_allowed_users), NAMES),
        ("console.oidc.linked.users", has_principal(&console.oidc_linked_users), NAMES),
        (
            "console.oidc.allowed.domains",
            !console.oidc_allowed_domains.iter().all(|domain| is_word(domain)),
            "must be domains without @ or wildcards, such as example.com",
        ),
        (
            "console.oidc.client.id",
            console.oidc_issuer.is_none() && console.oidc_client_id.is_some(),
            "needs console.oidc.issuer.url",
        ),
        (
            "console.oidc.redirect.url",
            console.oidc_redirect_url.as_deref().is_some_and(|url| !is_callback(url)),
            "must be https://, the console's host and path prefix, and /login/callback",
        ),
    ];
    let found = faults.into_iter().filter(|(_, is_wrong, _)| *is_wrong);
    found.map(|(name, _, fault)| values.conflict(name, fault)).collect()
}

/// True for a URL without a query, whose traffic nobody on the network can read.
fn is_protected(url: &str) -> bool {
    let Some((scheme, rest)) = url.split_once("://").filter(|_| !url.contains(['?', '#', ' '])) else { return false };
    let Some((host, _)) = parse_server(rest.split('/').next().unwrap_or_default(), Some(0)) else { return false };
    let is_local = host == "localhost" || host.parse().is_ok_and(|address: std::net::IpAddr| address.is_loopback());
    (scheme == "https" && !host.is_empty()) || (scheme == "http" && is_local)
}

/// True if `text` has only the characters of a host name.
pub(super) fn is_word(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}
