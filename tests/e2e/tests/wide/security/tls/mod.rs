//! TLS on one node and between several, and the limits on clients that have not authenticated.
#![expect(clippy::disallowed_methods, reason = "files for the process under test, outside of any simulation")]

mod bulk;
mod cluster;
mod handshakes;
mod reload;
mod rolling;
mod stores;
mod strangers;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use testkit::certificates::Authority;
use testkit::{Broker, Client, Kcat, Launcher, Page, TlsClient, free_port};

/// A node with a certificate, a plaintext listener, and others.
struct Node {
    broker: Broker,
    authority: Authority,
    addresses: BTreeMap<&'static str, SocketAddr>,
}

impl Node {
    /// Starts a node with `listeners`, which have TLS unless their names begin with `SASL_`, and with the lines of `settings`.
    fn start(listeners: &[&'static str], settings: &str) -> Node {
        Node::start_by(Launcher::default(), listeners, settings)
    }

    fn start_by(launcher: Launcher, listeners: &[&'static str], settings: &str) -> Node {
        let (authority, plain) = (Authority::new(), free_address());
        let addresses: BTreeMap<_, _> = listeners.iter().map(|name| (*name, free_address())).collect();
        let (mut bound, mut protocols) = (format!("PLAINTEXT://{plain}"), "PLAINTEXT:PLAINTEXT".to_owned());
        for (name, address) in &addresses {
            bound += &format!(",{name}://{address}");
            protocols += &format!(",{name}:{}", if name.starts_with("SASL_") { name } else { "SSL" });
        }
        let launcher = launcher
            .listen_at(plain)
            .setting("listeners", bound)
            .setting("listener.security.protocol.map", protocols)
            .settings(authority.issue("node").settings())
            .settings(authority.trust_settings())
            .settings(settings.lines());
        Node { broker: launcher.admin().and_then(Launcher::start).expect("the node starts"), authority, addresses }
    }

    /// Opens a connection, and has a request answered.
    fn connect(&self, listener: &str, tls: &TlsClient) -> anyhow::Result<Client> {
        let mut client = Client::over_tls(self.addresses[listener], tls)?;
        client.api_versions()?;
        Ok(client)
    }

    fn metric(&self, series: &str) -> f64 {
        let page = Page::get(self.broker.admin_address(), "/metrics").expect("the page is served").body;
        page.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok()).expect(series)
    }
}

fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free_port().expect("a port")).into()
}

/// kcat over TLS, which checks the server's name.
fn kcat(bootstrap: &str, authority: &Path) -> Kcat {
    let trust = format!("ssl.ca.location={}", authority.display());
    Kcat::new(bootstrap).with([
        "security.protocol=SSL",
        "ssl.endpoint.identification.algorithm=https",
        "broker.address.family=v4",
        &trust,
    ])
}
