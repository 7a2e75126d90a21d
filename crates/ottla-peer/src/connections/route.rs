//! [`Route`]: the listener at which this node reaches the controllers, and how.

use std::sync::Arc;

use ottla_metadata::{Listener, SecurityProtocol};
use ottla_net::transport::Transport;

/// A way to other nodes.
#[derive(Clone, Debug)]
pub struct Route {
    /// The name of their listener.
    pub listener: String,
    /// Its protocol.
    pub protocol: SecurityProtocol,
    /// The transport that speaks this protocol.
    pub transport: Arc<dyn Transport>,
    /// The transport below it, which is enough to see if a process listens.
    pub bare: Arc<dyn Transport>,
}

impl Route {
    /// The way to any listener without TLS and SASL.
    pub fn plain(transport: Arc<dyn Transport>) -> Route {
        Route { listener: String::new(), protocol: SecurityProtocol::Plaintext, bare: transport.clone(), transport }
    }

    /// True if this node can talk to `listener`. Another one with TLS or SASL may demand other certificates or passwords.
    pub(crate) fn leads_to(&self, listener: &Listener) -> bool {
        let protocol = listener.security_protocol.unwrap_or(SecurityProtocol::Plaintext);
        protocol == self.protocol && (protocol == SecurityProtocol::Plaintext || listener.name == self.listener)
    }

    pub(crate) fn has_tls(&self) -> bool {
        matches!(self.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }
}
