//! [`Connector`]: the client's side of TLS.

use std::io;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ottla_base::SystemClock;
use ottla_net::transport::Stream;
use ottla_settings::Properties;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

use super::Error;
use super::config::Material;
use super::failure::Failure;
use super::sources::Sources;
use super::stream::TlsStream;

/// Begins TLS on connections. Clones share the configuration, which a node's [`ListenerTls`](super::ListenerTls) reloads.
#[derive(Clone, derive_more::Debug)]
#[debug("Connector")]
pub struct Connector(Arc<ArcSwap<ClientConfig>>);

impl Connector {
    /// The connector for a client's settings, in Java's or librdkafka's names. Without a trust store it trusts the system's authorities.
    /// Waits for the disk.
    pub fn of_client(properties: &Properties) -> Result<Connector, Error> {
        Ok(Connector::new(Material::of(&Sources::read(properties)?, Arc::new(SystemClock::new()))?.client()?.into()))
    }

    /// A copy of the configuration, for a protocol that adapts it and runs the handshake itself.
    pub fn config(&self) -> ClientConfig {
        ClientConfig::clone(&self.0.load_full())
    }

    /// The error of such a handshake, as [`Connector::connect`] would report it.
    pub fn explain(error: rustls::Error) -> io::Error {
        Failure::from(error).into()
    }

    pub(super) fn new(config: Arc<ClientConfig>) -> Connector {
        Connector(Arc::new(ArcSwap::new(config)))
    }

    pub(super) fn replace(&self, config: Arc<ClientConfig>) {
        self.0.store(config);
    }

    /// Shakes hands with `host` over `socket`. Has no deadline: the caller sets one.
    ///
    /// Errors: `PermissionDenied` if one side does not accept the other. In TLS 1.3 the first read tells if that is the server.
    pub async fn connect(&self, socket: Box<dyn Stream>, host: &str) -> io::Result<Box<dyn Stream>> {
        let host = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let session = ClientConnection::new(self.0.load_full(), host).map_err(io::Error::other)?;
        let mut stream = Box::new(TlsStream::new(socket, session));
        let ended = |_| {
            io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "it closed the connection during the TLS handshake, as a listener without TLS does",
            )
        };
        while stream.exchange().await.map_err(ended)?.is_some() {
            stream.process()?;
        }
        Ok(stream)
    }
}
