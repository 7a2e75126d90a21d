//! [`ConsoleAccess`]: who can use a node's console, by its settings.

use crate::{BrokerSettings, SecurityProtocol};

/// The effective value of `console.access`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConsoleAccess {
    /// Nobody, for this reason.
    Off(&'static str),
    /// Anyone, without a login.
    Open,
    /// The users of the listener with this name.
    Login(String),
}

impl BrokerSettings {
    /// Resolves `console.access`. By default the console is reachable only on loopback, and asks no less than the client listeners do.
    pub fn console_access(&self) -> ConsoleAccess {
        const NEEDS_SETTING: ConsoleAccess = ConsoleAccess::Off("set console.access to login or open");
        let login = self.console_listener().map(ConsoleAccess::Login);
        match self.console.access.as_str() {
            _ if !self.node.process_roles.broker => ConsoleAccess::Off("this node is only a controller; use a broker"),
            "open" => ConsoleAccess::Open,
            "login" => login.unwrap_or(NEEDS_SETTING),
            "off" => ConsoleAccess::Off("console.access is off"),
            _ if self.network.admin_listeners.is_some() => NEEDS_SETTING,
            _ if !self.restricts_clients() => ConsoleAccess::Open,
            _ => login.unwrap_or(NEEDS_SETTING),
        }
    }

    /// `console.path.prefix` with a slash at the start and none at the end, or empty.
    pub fn console_path_prefix(&self) -> String {
        match self.console.path_prefix.trim_matches('/') {
            "" => String::new(),
            path => format!("/{path}"),
        }
    }

    /// Returns true if there is an authorizer, or a client listener that is not PLAINTEXT.
    pub fn restricts_clients(&self) -> bool {
        let is_plaintext = |name: &str| self.protocol(name) == Some(SecurityProtocol::Plaintext);
        self.authorization.has_authorizer() || !self.client_listeners().all(|own| is_plaintext(&own.listener))
    }

    /// The listener for logins; `None` if there is no suitable one.
    pub(crate) fn console_listener(&self) -> Option<String> {
        let is_suitable = |listener: &&String| match &self.console.listener_name {
            Some(name) => name.eq_ignore_ascii_case(listener) && self.has_tls(listener),
            None => self.protocol(listener) == Some(SecurityProtocol::SaslSsl),
        };
        self.client_listeners().map(|own| &own.listener).find(is_suitable).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SASL: &str = "listeners=PLAINTEXT://:9092,SASL_SSL://:9094";
    const EXPOSED: &str = "admin.listeners=http://0.0.0.0:9644";
    const ACLS: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

    fn access(overrides: &[&str]) -> Result<ConsoleAccess, String> {
        let overrides: Vec<String> = overrides.iter().map(ToString::to_string).collect();
        crate::load(None, &overrides).map(|loaded| loaded.broker.console_access()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_console_is_open_by_default_only_on_loopback_and_where_clients_are_unrestricted() {
        assert_eq!(access(&[]), Ok(ConsoleAccess::Open));
        assert_eq!(access(&[SASL]), Ok(ConsoleAccess::Login("SASL_SSL".to_owned())));
        let (plain_sasl, tls) = ("listeners=SASL_PLAINTEXT://:9092", "listeners=SSL://:9092");
        for closed in [&[EXPOSED][..], &[ACLS], &[SASL, EXPOSED], &[plain_sasl], &[tls], &["console.access=off"]] {
            assert!(matches!(access(closed), Ok(ConsoleAccess::Off(_))), "{closed:?}: {:?}", access(closed));
        }
        assert_eq!(access(&[EXPOSED, "console.access=open"]), Ok(ConsoleAccess::Open));
    }

    #[test]
    fn a_login_needs_a_listener_with_tls() {
        let login = "console.access=login";
        assert_eq!(access(&[SASL, EXPOSED, login]), Ok(ConsoleAccess::Login("SASL_SSL".to_owned())));
        assert!(access(&[login]).unwrap_err().contains("needs a SASL_SSL client listener"));
        assert!(access(&[SASL, login, "console.listener.name=PLAINTEXT"]).unwrap_err().contains("SASL_SSL or SSL"));
    }

    #[test]
    fn openid_connect_needs_a_login_a_client_and_a_protected_issuer() {
        let client = "console.oidc.client.id=ottla";
        let with_issuer = |url: &str| access(&[SASL, ACLS, client, &format!("console.oidc.issuer.url={url}")]);
        assert!(with_issuer("https://login.example/realms/a").is_ok() && with_issuer("http://[::1]:8080").is_ok());
        assert!(["http://login.example", "login.example", "https://a/?b"].iter().all(|url| with_issuer(url).is_err()));

        let issuer = "console.oidc.issuer.url=https://login.example";
        assert!(access(&[SASL, issuer]).unwrap_err().contains("needs console.oidc.client.id"));
        assert!(access(&[issuer, client]).unwrap_err().contains("needs a console with a login"));
    }

    #[test]
    fn openid_connect_without_acls_needs_a_list_of_its_accounts() {
        let with = |list| access(&[SASL, "console.oidc.client.id=ottla", "console.oidc.issuer.url=https://a", list]);
        assert!(
            with("console.oidc.allowed.domains=example.com").is_ok() && with("console.oidc.allowed.users=ann").is_ok()
        );
        for (list, advice) in [
            ("console.oidc.allowed.users=", "admits nobody"),
            ("console.oidc.allowed.users=*", "without User: or wildcards"),
            ("console.oidc.linked.users=User:admin", "without User: or wildcards"),
            ("console.oidc.allowed.domains=@example.com", "without @"),
        ] {
            assert!(with(list).unwrap_err().contains(advice), "{list}");
        }
    }

    #[test]
    fn hosts_and_prefix_are_checked() {
        assert!(access(&["console.path.prefix=ops/kafka-1/", "console.hosts=a.example.com,b"]).is_ok());
        for wrong in ["console.path.prefix=/a b", "console.path.prefix=/a/../b", "console.hosts=https://a.example"] {
            assert!(access(&[wrong]).is_err(), "{wrong}");
        }
    }
}
