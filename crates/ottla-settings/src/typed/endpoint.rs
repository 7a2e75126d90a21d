//! Addresses of listeners, `NAME://host:port`, and of the admin listener, `http://host:port`.

use std::collections::BTreeMap;
use std::fmt;

use super::{FromValue, elements};
use crate::value::Value;

/// A listener's name with the address that it is bound to, or that it advertises to clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The listener's name, in capitals. It is also the name of its security protocol, unless
    /// `listener.security.protocol.map` has another.
    pub listener: String,
    /// A host name or address, an IPv6 address without its brackets; empty for every address of the machine.
    pub host: String,
    /// The port; 0 lets the system choose.
    pub port: u16,
}

impl Endpoint {
    /// Reads `NAME://host:port`; the host may be empty or `[an IPv6 address]` (Kafka
    /// `SocketServerConfigs.listenerListToEndPoints`).
    pub fn parse(text: &str) -> Option<Endpoint> {
        let (listener, address) = text.split_once("://")?;
        let (host, port) = parse_address(address).filter(|_| !listener.is_empty())?;
        Some(Endpoint { listener: listener.to_ascii_uppercase(), host: host.to_owned(), port })
    }
}

/// Reads `host:port`; the host may be empty or `[an IPv6 address]`.
fn parse_address(text: &str) -> Option<(&str, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok()?;
    let host = match host.strip_prefix('[') {
        Some(bracketed) => bracketed.strip_suffix(']').filter(|host| host.contains(':'))?,
        // In an IPv6 address without brackets, the start of the port is ambiguous.
        None => Some(host).filter(|host| !host.contains(':'))?,
    };
    is_host(host).then_some((host, port))
}

/// True if `text` has only characters of host names and addresses; so has empty text.
fn is_host(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_alphanumeric() || "-%._:".contains(c))
}

/// Reads the address of a server to connect to: `host:port`, or a host alone if there is a `default_port`. The host may be empty.
/// A protocol before it and brackets around the host count for nothing. Source: Kafka `Utils.HOST_PORT_PATTERN`.
pub fn parse_server(text: &str, default_port: Option<u16>) -> Option<(&str, u16)> {
    let text = text.trim();
    let (protocol, address) = text.split_once("://").unwrap_or(("", text));
    let is_bare_ipv6 = !address.starts_with('[') && address.matches(':').count() > 1;

    let (host, port) = match (address.rsplit_once(':'), default_port) {
        (_, Some(port)) if is_bare_ipv6 || address.ends_with(']') => (address, port),
        (Some((host, port)), _) if port.bytes().all(|byte| byte.is_ascii_digit()) => (host, port.parse().ok()?),
        (None, Some(port)) => (address, port),
        _ => return None,
    };

    let host = host.strip_prefix('[').unwrap_or(host);
    let host = host.strip_suffix(']').unwrap_or(host);
    (is_host(protocol) && !protocol.contains(':') && is_host(host)).then_some((host, port))
}

/// The address of a controller, as the settings of a node name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerAddress {
    /// Its `node.id`, which `controller.quorum.voters` has and `controller.quorum.bootstrap.servers` has not.
    pub node_id: Option<i32>,
    /// A host name or address, an IPv6 address without its brackets.
    pub host: String,
    /// The port of its controller listener.
    pub port: u16,
}

impl ControllerAddress {
    /// Reads an entry of `controller.quorum.voters`: `id@host:port`. Source: Kafka `QuorumConfig.parseVoterConnections`.
    pub(crate) fn of_voter(text: &str) -> Option<ControllerAddress> {
        let (node_id, address) = text.split_once('@')?;
        Some(ControllerAddress { node_id: Some(node_id.parse().ok()?), ..ControllerAddress::of_server(address)? })
    }

    /// Reads an entry of `controller.quorum.bootstrap.servers`: `host:port`.
    pub(crate) fn of_server(text: &str) -> Option<ControllerAddress> {
        let (host, port) = parse_server(text, None)?;
        Some(ControllerAddress { node_id: None, host: host.to_owned(), port })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Endpoint { listener, host, port } = self;
        match host.contains(':') {
            true => write!(f, "{listener}://[{host}]:{port}"),
            false => write!(f, "{listener}://{host}:{port}"),
        }
    }
}

/// At least one listener, and each name at most once.
impl FromValue for Vec<Endpoint> {
    fn from_value(value: &Value) -> Result<Self, String> {
        let mut endpoints: Vec<Endpoint> = Vec::new();
        for text in elements(value)? {
            let endpoint = Endpoint::parse(text)
                .ok_or_else(|| format!("{text} is not an address of the form NAME://host:port, NAME://[ipv6]:port"))?;
            if endpoints.iter().any(|known| known.listener == endpoint.listener) {
                return Err(format!("Each listener must have a different name, and {} comes twice", endpoint.listener));
            }
            endpoints.push(endpoint);
        }
        match endpoints.is_empty() {
            true => Err("Value must name at least one listener".to_owned()),
            false => Ok(endpoints),
        }
    }
}

/// An address that serves HTTP: `http://host:port`, the syntax of Kafka Connect's `admin.listeners`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpEndpoint {
    /// A host name or address, an IPv6 address without its brackets; empty for every address of the machine.
    pub host: String,
    /// The port; 0 lets the system choose.
    pub port: u16,
}

impl HttpEndpoint {
    fn parse(text: &str) -> Option<HttpEndpoint> {
        let (scheme, address) = text.split_once("://")?;
        let (host, port) = parse_address(address).filter(|_| scheme.eq_ignore_ascii_case("http"))?;
        Some(HttpEndpoint { host: host.to_owned(), port })
    }
}

impl fmt::Display for HttpEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HttpEndpoint { host, port } = self;
        match host.contains(':') {
            true => write!(f, "http://[{host}]:{port}"),
            false => write!(f, "http://{host}:{port}"),
        }
    }
}

/// An empty list is allowed and means no listener.
impl FromValue for Vec<HttpEndpoint> {
    fn from_value(value: &Value) -> Result<Self, String> {
        let not_one = |text: &str| format!("{text} is not an address of the form http://host:port, http://[ipv6]:port");
        elements(value)?.iter().map(|text| HttpEndpoint::parse(text).ok_or_else(|| not_one(text))).collect()
    }
}

/// The security protocol of a listener's connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SecurityProtocol {
    /// Kafka's frames on bare TCP.
    Plaintext,
    /// Over TLS.
    Ssl,
    /// On bare TCP, after SASL authentication.
    SaslPlaintext,
    /// Over TLS, after SASL authentication.
    SaslSsl,
    /// Redis' protocol on bare TCP.
    Resp,
    /// Redis' protocol over TLS.
    RespSsl,
}

impl SecurityProtocol {
    /// True if connections are encrypted.
    pub fn has_tls(self) -> bool {
        matches!(self, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl | SecurityProtocol::RespSsl)
    }

    /// True if clients log in.
    pub fn has_sasl(self) -> bool {
        matches!(self, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    }

    /// True if the clients are those of Redis.
    pub fn is_resp(self) -> bool {
        matches!(self, SecurityProtocol::Resp | SecurityProtocol::RespSsl)
    }

    /// The protocol of a listener with this name, in any case.
    pub(crate) fn of_listener(name: &str) -> Option<SecurityProtocol> {
        match name.to_ascii_uppercase().as_str() {
            "RESP" => Some(SecurityProtocol::Resp),
            "RESP_SSL" => Some(SecurityProtocol::RespSsl),
            name => SecurityProtocol::by_name(name),
        }
    }

    /// The protocol with this name of Kafka's, in any case.
    pub fn by_name(name: &str) -> Option<SecurityProtocol> {
        match name.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => Some(SecurityProtocol::Plaintext),
            "SSL" => Some(SecurityProtocol::Ssl),
            "SASL_PLAINTEXT" => Some(SecurityProtocol::SaslPlaintext),
            "SASL_SSL" => Some(SecurityProtocol::SaslSsl),
            _ => None,
        }
    }
}

impl FromValue for SecurityProtocol {
    fn from_value(value: &Value) -> Result<Self, String> {
        let by_name = match value {
            Value::Text(name) => SecurityProtocol::by_name(name),
            _ => None,
        };
        by_name.ok_or_else(|| "String must be one of: PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL".to_owned())
    }
}

/// `listener.security.protocol.map`: `NAME:PROTOCOL` pairs, separated by commas.
impl FromValue for BTreeMap<String, SecurityProtocol> {
    fn from_value(value: &Value) -> Result<Self, String> {
        let Value::Text(text) = value else { return Err("Value must be a string".to_owned()) };
        let pairs = text.split(',').map(str::trim).filter(|pair| !pair.is_empty());
        pairs
            .map(|pair| {
                let (listener, protocol) = pair.split_once(':').unwrap_or((pair, ""));
                let protocol = SecurityProtocol::of_listener(protocol.trim()).ok_or_else(|| {
                    format!("{pair} is not NAME:PROTOCOL, PROTOCOL one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL, RESP, RESP_SSL")
                })?;
                Ok((listener.trim().to_ascii_uppercase(), protocol))
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: Option<(&str, &str, u16)>) {
        let read = Endpoint::parse(text);
        let parts = read.as_ref().map(|e| (e.listener.as_str(), e.host.as_str(), e.port));
        assert_eq!(parts, expected, "{text:?}");
    }

    #[test]
    fn listener_addresses_parse_in_kafkas_syntax() {
        check("PLAINTEXT://:9092", Some(("PLAINTEXT", "", 9092)));
        check("plaintext://localhost:9092", Some(("PLAINTEXT", "localhost", 9092)));
        check("INTERNAL://[::1]:19092", Some(("INTERNAL", "::1", 19092)));
        check("A://0.0.0.0:0", Some(("A", "0.0.0.0", 0)));
        for bad in
            ["localhost:9092", "://h:1", "A://h", "A://h:x", "A://h:65536", "A://::1:9092", "A://[h]:1", "A://a b:1"]
        {
            check(bad, None);
        }
    }

    #[test]
    fn a_server_may_have_a_protocol_and_lack_its_port() {
        for (text, host, port) in [
            ("localhost:9093", "localhost", 9093),
            (" SASL_SSL://a.example:9093", "a.example", 9093),
            ("PLAINTEXT://localhost", "localhost", 9092),
            ("[::1]:9093", "::1", 9093),
            ("[::1]", "::1", 9092),
            ("fe80::1", "fe80::1", 9092),
        ] {
            assert_eq!(parse_server(text, Some(9092)), Some((host, port)), "{text}");
        }
        for wrong in ["localhost:", "localhost:port", "localhost:99999", "me@localhost:1", "a/b:1"] {
            assert_eq!(parse_server(wrong, Some(9092)), None, "{wrong}");
        }
        assert_eq!(parse_server("localhost", None), None);
    }

    #[test]
    fn controllers_are_named_by_address_with_or_without_an_id() {
        let address = |node_id, host: &str| Some(ControllerAddress { node_id, host: host.to_owned(), port: 9093 });
        assert_eq!(ControllerAddress::of_voter("3@node-3:9093"), address(Some(3), "node-3"));
        assert_eq!(ControllerAddress::of_voter("3@CONTROLLER://[::1]:9093"), address(Some(3), "::1"));
        assert_eq!(ControllerAddress::of_server("10.0.0.1:9093"), address(None, "10.0.0.1"));
        for bad in ["node-3:9093", "x@node-3:9093", "3@node-3", "3@node-3:", "3@node-3:+1", "3@node 3:9093"] {
            assert_eq!(ControllerAddress::of_voter(bad), None, "{bad}");
        }
    }

    #[test]
    fn admin_listeners_are_http_addresses_and_may_be_empty() {
        let read = |texts: &[&str]| {
            let list = Value::List(texts.iter().map(|text| (*text).to_owned()).collect());
            Vec::<HttpEndpoint>::from_value(&list)
        };
        assert_eq!(read(&[]), Ok(Vec::new()));
        let several = ["http://localhost:9644", "http://:0", "http://[::1]:9644"];
        let printed: Vec<String> = read(&several).unwrap().iter().map(ToString::to_string).collect();
        assert_eq!(printed, several);
        for bad in ["localhost:9644", "https://localhost:9644", "http://localhost", "http://::1:9644", "http://a/b:1"] {
            assert!(read(&[bad]).unwrap_err().starts_with(bad), "{bad}");
        }
    }

    #[test]
    fn an_address_prints_in_the_syntax_it_is_parsed_from() {
        for text in ["PLAINTEXT://:9092", "PLAINTEXT://broker-1.example:9092", "X://[fe80::1%eth0]:1"] {
            assert_eq!(Endpoint::parse(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn listener_names_are_unique_and_at_least_one_is_required() {
        let list = |texts: &[&str]| Value::List(texts.iter().map(|text| (*text).to_owned()).collect());
        assert!(Vec::<Endpoint>::fits(&list(&["A://:1", "B://:1"])).is_ok());
        assert!(Vec::<Endpoint>::fits(&list(&["A://:1", "a://:2"])).is_err());
        assert!(Vec::<Endpoint>::fits(&list(&[])).is_err());
    }

    #[test]
    fn the_protocol_map_refuses_unknown_protocols() {
        let read = |text: &str| BTreeMap::<String, SecurityProtocol>::from_value(&Value::Text(text.to_owned()));
        let map = read("CONTROLLER:PLAINTEXT, internal:sasl_ssl").unwrap();
        assert_eq!(map["INTERNAL"], SecurityProtocol::SaslSsl);
        assert_eq!(map.len(), 2);
        assert!(read("A:TLS").is_err());
        assert!(read("A").is_err());
    }
}
