//! [`Proxies`]: the HTTP proxies on the way to a server, as the process's environment names them.

use std::io;
use std::net::IpAddr;

use hyper::Uri;
use hyper::header::HeaderValue;
use hyper_util::client::proxy::matcher::Matcher;
use ottla_net::transport::{Endpoint, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The longest response to CONNECT, in bytes.
const HEAD_BYTES_MAX: usize = 8192;

/// The rules that say which URLs have a proxy.
pub(crate) struct Proxies {
    matcher: Matcher,
    /// The name of the list of hosts that have none.
    exemptions: &'static str,
}

/// One proxy.
#[derive(Clone)]
pub(crate) struct Proxy {
    pub(super) endpoint: Endpoint,
    /// The value of `Proxy-Authorization`, if the proxy's URL has a user.
    pub(super) authorization: Option<HeaderValue>,
    pub(super) exemptions: &'static str,
}

impl Proxies {
    /// The proxies of Java's options in `KAFKA_OPTS`, or else those of `https_proxy`, `http_proxy` and `no_proxy`.
    pub(super) fn of_process() -> Proxies {
        // A developer's proxy is not on the simulated network.
        let matcher = if cfg!(test) { Matcher::builder().build_lossy() } else { Matcher::from_env() };
        let of_jvm = Proxies::of_jvm(&std::env::var("KAFKA_OPTS").unwrap_or_default());
        of_jvm.unwrap_or(Proxies { matcher, exemptions: "no_proxy" })
    }

    /// `None` if the `options` of a JVM name no proxy.
    pub(crate) fn of_jvm(options: &str) -> Option<Proxies> {
        let property = |name: &str| {
            let mut options = options.split_whitespace().rev().map(|option| option.trim_start_matches(['"', '\'']));
            let value = options.find_map(|option| option.strip_prefix("-D")?.strip_prefix(name)?.strip_prefix('='))?;
            Some(value.trim_matches(['"', '\'']))
        };
        let url = |scheme: &str, default_port| {
            let port = property(&format!("{scheme}.proxyPort")).unwrap_or(default_port);
            Some(format!("http://{}:{port}", property(&format!("{scheme}.proxyHost"))?))
        };
        let (http, https) = (url("http", "80"), url("https", "443"));
        http.as_ref().or(https.as_ref())?;
        let exempt = property("http.nonProxyHosts").unwrap_or_default().replace("*.", ".").replace('|', ",");
        let builder = Matcher::builder().http(http.unwrap_or_default()).https(https.unwrap_or_default());
        Some(Proxies { matcher: builder.no(exempt).build_lossy(), exemptions: "http.nonProxyHosts" })
    }

    /// The proxy for `uri`, whose server is `host`. As in Java, this machine has none. Proxies that speak TLS or SOCKS do not count.
    pub(crate) fn find(&self, uri: &Uri, host: &str) -> Option<Proxy> {
        let is_local =
            host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
        let found =
            self.matcher.intercept(uri).filter(|found| !is_local && found.uri().scheme_str() == Some("http"))?;
        let (host, port) = (found.uri().host()?.trim_matches(['[', ']']), found.uri().port_u16().unwrap_or(80));
        let authorization = found.basic_auth().cloned();
        Some(Proxy { endpoint: Endpoint::new(host, port), authorization, exemptions: self.exemptions })
    }
}

impl Proxy {
    /// Turns `stream`, which leads to the proxy, into a tunnel to `server` (RFC 9110, 9.3.6).
    pub(super) async fn open_tunnel(&self, stream: &mut dyn Stream, server: &Endpoint) -> io::Result<()> {
        let authorization = self.authorization.as_ref().and_then(|value| value.to_str().ok());
        let authorization = authorization.map(|value| format!("Proxy-Authorization: {value}\r\n")).unwrap_or_default();
        stream
            .write_all(format!("CONNECT {server} HTTP/1.1\r\nHost: {server}\r\n{authorization}\r\n").as_bytes())
            .await?;
        // Byte by byte, because whatever follows the head is the server's.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            if head.len() == HEAD_BYTES_MAX {
                return Err(io::Error::other("the response to CONNECT is too long"));
            }
            head.push(stream.read_u8().await?);
        }
        match String::from_utf8_lossy(&head).split_whitespace().nth(1).and_then(|status| status.parse::<u16>().ok()) {
            Some(200..300) => Ok(()),
            Some(status) => Err(io::Error::other(format!("the response to CONNECT is {status}"))),
            None => Err(io::Error::other("the response to CONNECT is not HTTP")),
        }
    }
}
