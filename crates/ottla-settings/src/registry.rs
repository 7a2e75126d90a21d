//! [`RegistryAccess`]: who can use a node's `registry.listeners`, by its settings.

use crate::{BrokerSettings, SecurityProtocol};

/// The effective value of `registry.access`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistryAccess {
    /// Anyone, without a login.
    Open,
    /// The users of the listener with this name, over TLS if that listener has it.
    Login(String),
}

impl BrokerSettings {
    /// Resolves `registry.access`, which by default asks no less than the client listeners do. `None` without
    /// `registry.listeners`, and for a login without a suitable listener, with which no node starts.
    pub fn registry_access(&self) -> Option<RegistryAccess> {
        let registry = &self.registry;
        match registry.access.as_str() {
            _ if registry.listeners.is_empty() => None,
            "open" => Some(RegistryAccess::Open),
            "auto" if !self.restricts_clients() && registry.listener_name.is_none() => Some(RegistryAccess::Open),
            _ => self.registry_login_listener().map(RegistryAccess::Login),
        }
    }

    /// A SASL_PLAINTEXT listener has to be named: SCRAM hides a password there, but HTTP Basic does not.
    fn registry_login_listener(&self) -> Option<String> {
        let is_suitable = |listener: &&String| match &self.registry.listener_name {
            Some(name) => name.eq_ignore_ascii_case(listener) && (self.has_tls(listener) || self.has_sasl(listener)),
            None => self.protocol(listener) == Some(SecurityProtocol::SaslSsl),
        };
        self.client_listeners().map(|own| &own.listener).find(is_suitable).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACLS: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

    fn access(settings: &str) -> Result<Option<RegistryAccess>, String> {
        let settings = format!("registry.listeners=http://:8081 {settings}");
        let overrides: Vec<String> = settings.split_whitespace().map(String::from).collect();
        crate::load(None, &overrides).map(|loaded| loaded.broker.registry_access()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_registry_is_off_by_default() {
        assert_eq!(crate::load(None, &[]).unwrap().broker.registry_access(), None);
    }

    #[test]
    fn the_registry_asks_as_much_as_the_client_listeners() {
        let login = |listener: &str| RegistryAccess::Login(listener.to_owned());
        for (settings, expected) in [
            ("", RegistryAccess::Open),
            ("console.access=off console.read.only=true", RegistryAccess::Open),
            ("listeners=PLAINTEXT://:1,SASL_SSL://:2", login("SASL_SSL")),
            ("listeners=SSL://:1 registry.listener.name=ssl", login("SSL")),
            ("listeners=SASL_PLAINTEXT://:1 registry.listener.name=SASL_PLAINTEXT", login("SASL_PLAINTEXT")),
            ("listeners=SASL_PLAINTEXT://:1 registry.access=open", RegistryAccess::Open),
        ] {
            assert_eq!(access(settings), Ok(Some(expected)), "{settings}");
        }
    }

    #[test]
    fn a_registry_that_cannot_be_served_stops_the_start() {
        for (settings, why) in [
            ("listeners=SASL_PLAINTEXT://:1", "needs a SASL_SSL client listener"),
            ("listeners=SSL://:1", "needs a SASL_SSL client listener"),
            (ACLS, "needs a SASL_SSL client listener"),
            ("registry.access=login", "needs a SASL_SSL client listener"),
            ("registry.listener.name=PLAINTEXT", "must name a client listener"),
            ("registry.hosts=registry:8081", "without scheme or port"),
            ("listeners=PLAINTEXT://:8081", "has the port of PLAINTEXT://:8081 of listeners"),
            ("admin.listeners=http://localhost:8081", "of admin.listeners"),
            ("listeners=CONTROLLER://:1 process.roles=controller", "process.roles has no broker"),
        ] {
            let error = access(settings).unwrap_err();
            assert!(error.contains(why), "{settings}: {error}");
        }
    }
}
