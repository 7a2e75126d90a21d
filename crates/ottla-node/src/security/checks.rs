//! Checks of the security settings, for startup and for `ottla config check`.

use ottla_metadata::{Image, Rebuild};
use ottla_security::audit::Audit;
use ottla_security::client::ClientSecurity;
use ottla_security::tls::Usage;
use ottla_security::{problems, sasl};
use ottla_settings::{BrokerSettings, ConsoleAccess, Layers, RegistryAccess};

/// The TLS errors that would keep a node with these settings from starting. Blocks on the disk.
pub fn tls_errors(settings: &BrokerSettings, layers: &Layers) -> Vec<String> {
    let needed = Usage::all(settings)
        .into_iter()
        .filter(|usage| !(settings.is_sole_voter() && settings.is_controller_listener(&usage.listener)));
    needed
        .filter_map(|usage| Some(format!("TLS of listener {}: {}", usage.listener, usage.check_start(layers).err()?)))
        .collect()
}

/// The errors in the bucket's settings, with which a node starts but cannot reach the store. Blocks on the disk.
pub fn bucket_errors(settings: &BrokerSettings) -> Vec<String> {
    Vec::from_iter(ottla_backup::store::ca_error(&settings.bucket))
}

/// The SASL errors that would keep a node with these settings from starting.
pub fn sasl_errors(settings: &BrokerSettings, layers: &Layers) -> Vec<String> {
    let (seams, has_others) = (sasl::Seams::of_system(), !settings.is_sole_voter());
    let server = sasl::Server::new(settings, layers, seams.clone(), Audit::default());
    let of_clients = settings.client_listeners().chain(settings.resp_listeners());
    let own = of_clients.chain(settings.controller_listeners().filter(|_| has_others));
    let of_own = own.filter_map(|own| Some(server.check(&own.listener).err()?.to_string()));
    let dialled =
        [settings.controller_listener_name(), settings.inter_broker_listener().map(|own| own.listener.clone())];
    let of_dialled = dialled.into_iter().flatten().filter(|_| has_others).filter_map(|name| {
        let error = ClientSecurity::of_node(settings, &name, &layers.of_listener(&name), None, seams.clone()).err()?;
        Some(format!("connections to listener {name} of other nodes: {error}"))
    });
    of_own.chain(of_dialled).collect()
}

/// The TLS and SASL problems that do not keep a node from starting. Blocks on the disk.
pub fn security_warnings(settings: &BrokerSettings, layers: &Layers) -> Vec<String> {
    // Only a warning, because the other nodes may have different trust stores.
    let between_nodes = |usage: Usage| {
        let error = usage.check_between_nodes(layers).err().filter(|_| usage.check_start(layers).is_ok())?;
        Some(format!("TLS of listener {}: if all nodes have settings like these, {error}", usage.listener))
    };
    let of_tls = Usage::all(settings).into_iter().filter(|_| !settings.is_sole_voter()).filter_map(between_nodes);
    let is_bypassed = settings.console_access() == ConsoleAccess::Open && settings.restricts_clients();
    let of_console = "console.access=open lets anyone who reaches admin.listeners act as User:ANONYMOUS, without the TLS or the login \
                      of the client listeners: set console.access=login";
    let of_http = is_bypassed.then_some(of_console).into_iter().chain(registry_warning(settings)).map(str::to_owned);
    of_tls.chain(of_http).chain(problems::of_settings(settings, layers)).collect()
}

fn registry_warning(settings: &BrokerSettings) -> Option<&'static str> {
    match settings.registry_access()? {
        RegistryAccess::Open => settings.restricts_clients().then_some(
            "registry.access=open lets anyone who reaches registry.listeners act as User:ANONYMOUS, without the TLS or \
             the login of the client listeners: set registry.access=login",
        ),
        RegistryAccess::Login(listener) => (!settings.has_tls(&listener)).then_some(
            "registry.listener.name has no TLS, so the registry's clients send their passwords and tokens unencrypted: \
             name a SASL_SSL listener",
        ),
    }
}

/// Warns if the settings leave the cluster's ACLs without effect, or allow no principal to create the first one.
pub(super) fn warn_about_acls(BrokerSettings { authorization, .. }: &BrokerSettings, image: &Image) {
    let is_closed = authorization.super_users().next().is_none() && !authorization.allow_everyone_if_no_acl_found;
    // A rebuild leaves ACLs on a node that may never have had an authorizer, and cannot delete them without one.
    let has_no_own_acls = image.acls.iter().all(Rebuild::is_denial);
    match (authorization.has_authorizer(), has_no_own_acls) {
        (false, false) => tracing::warn!(
            code = "acls-not-enforced",
            "the cluster has ACLs, but this node has no authorizer and allows all requests: set authorizer.class.name"
        ),
        (true, true) if is_closed => {
            tracing::warn!(
                code = "no-super-users",
                "the authorizer denies all requests because there are no ACLs and no super users: set super.users"
            )
        }
        _ => {}
    }
}
