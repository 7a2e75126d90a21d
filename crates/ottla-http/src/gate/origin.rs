//! Rejects requests that a foreign web page has caused: by DNS rebinding (`Host`), or across sites (`Origin`, `Sec-Fetch-Site`).

use std::net::IpAddr;

use hyper::header::{HOST, ORIGIN};
use hyper::http::uri::Authority;
use hyper::{HeaderMap, Method};

use crate::error::{Error, Result};

/// The names under which a service is reached.
pub(crate) struct Hosts<'a> {
    /// The hosts of the node's listeners.
    pub(crate) own: &'a [String],
    /// The value of `setting`.
    pub(crate) listed: &'a [String],
    /// True if any `Host` passes, because a page that has rebound its name would still lack the credentials.
    pub(crate) takes_any: bool,
    pub(crate) service: &'static str,
    pub(crate) setting: &'static str,
}

impl Hosts<'_> {
    /// Returns the `Host` header of a request that may pass.
    pub(crate) fn check<'a>(&self, has_tls: bool, method: &Method, headers: &'a HeaderMap) -> Result<&'a str> {
        let Hosts { service, setting, .. } = self;
        let header = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
        let host = header(HOST.as_str()).unwrap_or_default();
        let name = host_name(host).ok_or_else(|| Error::invalid("the request has no valid Host header"))?;
        if !self.takes_any && !is_own(&name, self.own) && !is_among(self.listed, &name) {
            return Err(Error::forbidden(format_args!(
                "{service} is not served as {name}: add that name to {setting}"
            )));
        }
        // A proxy may rewrite the Host header, and may end TLS.
        let is_own_origin = |origin: &str| {
            let authority =
                origin.strip_prefix("https://").or_else(|| origin.strip_prefix("http://").filter(|_| !has_tls));
            authority.is_some_and(|authority| {
                authority.eq_ignore_ascii_case(host)
                    || host_name(authority).is_some_and(|name| is_among(self.listed, &name))
            })
        };
        // Other sites may link to a page. They cannot read it.
        let is_link = method == Method::GET && header("sec-fetch-dest") == Some("document");
        let is_own_site = matches!(header("sec-fetch-site"), None | Some("same-origin" | "none"));
        if !header(ORIGIN.as_str()).is_none_or(is_own_origin) || !(is_own_site || is_link) {
            return Err(Error::forbidden(format_args!(
                "the request comes from another origin; if that is {service}'s proxy, add it to {setting}"
            )));
        }
        Ok(host)
    }
}

/// Returns true if the `Host` header `host` is an address, localhost, or one of `names`.
pub fn is_own_host(host: &str, names: &[String]) -> bool {
    host_name(host).is_some_and(|name| is_own(&name, names))
}

/// An address cannot be rebound, and browsers resolve localhost themselves.
fn is_own(name: &str, names: &[String]) -> bool {
    name.parse::<IpAddr>().is_ok() || name.eq_ignore_ascii_case("localhost") || is_among(names, name)
}

fn is_among(hosts: &[String], name: &str) -> bool {
    hosts.iter().any(|host| host.eq_ignore_ascii_case(name))
}

/// The host of `authority`, without port and brackets.
fn host_name(authority: &str) -> Option<String> {
    let parsed: Authority = authority.parse().ok().filter(|_| !authority.contains('@'))?;
    Some(parsed.host().trim_matches(['[', ']']).trim_end_matches('.').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passes(method: Method, headers: &[(&'static str, &str)]) -> bool {
        let own = ["broker-1".to_owned()];
        let listed = ["ops.example".to_owned()];
        let hosts = Hosts { own: &own, listed: &listed, takes_any: false, service: "it", setting: "hosts" };
        let headers = headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        hosts.check(false, &method, &headers).is_ok()
    }

    #[test]
    fn only_known_names_and_addresses_are_hosts() {
        for host in
            ["localhost:9644", "LOCALHOST", "127.0.0.1:1", "[::1]:9644", "10.0.0.7", "broker-1:9644", "ops.example"]
        {
            assert!(passes(Method::GET, &[("host", host)]), "{host}");
        }
        for host in [
            "",
            "other.example",
            "localhost.other.example",
            "127.0.0.1.other.example",
            "other.example@localhost",
            "a/b",
        ] {
            assert!(!passes(Method::GET, &[("host", host)]), "{host}");
        }
        assert!(!passes(Method::GET, &[]));
    }

    #[test]
    fn another_origin_may_only_link_to_a_page() {
        let from =
            |method, more: &[(&'static str, &str)]| passes(method, &[&[("host", "localhost:9644")], more].concat());
        assert!(from(Method::POST, &[("origin", "http://localhost:9644"), ("sec-fetch-site", "same-origin")]));
        assert!(from(Method::POST, &[("origin", "https://ops.example")]));
        for origin in ["http://localhost:3000", "http://other.example", "null", "http://127.0.0.1:9644"] {
            assert!(
                !from(Method::POST, &[("origin", origin)]) && !from(Method::GET, &[("origin", origin)]),
                "{origin}"
            );
        }
        let link = [("sec-fetch-site", "cross-site"), ("sec-fetch-dest", "document")];
        assert!(from(Method::GET, &link) && !from(Method::POST, &link));
        assert!(!from(Method::GET, &[("sec-fetch-site", "same-site"), ("sec-fetch-dest", "script")]));
    }
}
