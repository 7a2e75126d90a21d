//! [`ClientSecurity`]: TLS and SASL for the connections that the command line or a node opens. It wraps a [`Transport`], so that the code
//! above knows of neither.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ottla_net::transport::{BoxFuture, Endpoint, Listener, LookupProblem, Stream, Transport};
use ottla_protocol::messages::{ApiVersionsRequest, StrBytes};
use ottla_protocol::{ApiKey, Request, RequestHeader};
use ottla_settings::{BrokerSettings, Properties, SecurityProtocol};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::sasl::{self, Login, Seams};
use crate::tls::{self, Connector};

/// The most addresses whose names are remembered.
const NAMES_MAX: usize = 1024;

/// Settings with which no connection can be opened.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// `security.protocol` is unknown.
    #[error("security.protocol={0} is not one of PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL")]
    Protocol(String),
    /// The settings or files of TLS cannot be used.
    #[error(transparent)]
    Tls(#[from] tls::Error),
    /// The settings or files of SASL cannot be used.
    #[error(transparent)]
    Sasl(#[from] sasl::Error),
}

/// The steps between opening a connection and its first request. The default has none.
#[derive(Clone, Debug, Default)]
pub struct ClientSecurity {
    tls: Option<Connector>,
    login: Option<Login>,
    /// True if a request has to show that the server has accepted this side's certificate.
    confirms: bool,
}

impl ClientSecurity {
    /// The security that a client's settings ask for, in Java's or librdkafka's names. Waits for the disk.
    pub fn of_client(properties: &Properties) -> Result<ClientSecurity, Error> {
        ClientSecurity::of_client_with(properties, Seams::of_system)
    }

    /// The same for a client within a node, which has its own `seams`.
    pub fn of_client_with(properties: &Properties, seams: impl FnOnce() -> Seams) -> Result<ClientSecurity, Error> {
        let name = properties.get("security.protocol").unwrap_or("PLAINTEXT");
        let protocol = SecurityProtocol::by_name(name).ok_or_else(|| Error::Protocol(name.to_owned()))?;
        let tls = protocol.has_tls().then(|| Connector::of_client(properties)).transpose()?;
        let login = protocol.has_sasl().then(|| Login::of_client(properties, seams())).transpose()?;
        Ok(ClientSecurity { tls, login, confirms: protocol == SecurityProtocol::Ssl })
    }

    /// The security with which a node connects to the `listener` of others. `properties` and `tls` are that listener's.
    pub fn of_node(
        settings: &BrokerSettings,
        listener: &str,
        properties: &Properties,
        tls: Option<Connector>,
        seams: Seams,
    ) -> Result<ClientSecurity, Error> {
        let has_sasl = settings.protocol(listener).is_some_and(SecurityProtocol::has_sasl);
        let login = has_sasl.then(|| Login::of_node(settings, listener, properties, seams)).transpose()?;
        Ok(ClientSecurity { tls, login, confirms: false })
    }

    /// Returns a transport whose connections are secured. Its `connect` has two more errors: `PermissionDenied` if one side refuses the
    /// other, and `ConnectionAborted` if the connection was open and has ended.
    pub fn wrap(&self, transport: Arc<dyn Transport>) -> Arc<dyn Transport> {
        if self.tls.is_none() && self.login.is_none() {
            return transport;
        }
        Arc::new(Secured { security: self.clone(), transport, names: Arc::default() })
    }

    async fn secure(&self, mut stream: Box<dyn Stream>, host: &str) -> io::Result<Box<dyn Stream>> {
        if let Some(tls) = &self.tls {
            stream = tls.connect(stream, host).await?;
        }
        if let Some(login) = &self.login {
            stream = login.authenticate(stream).await?;
        }
        if self.confirms {
            confirm(&mut *stream).await?;
        }
        Ok(stream)
    }
}

/// Waits for the response to a first request. In TLS 1.3 the client's handshake is over before the server has seen its certificate, and a
/// refusal would otherwise look like any closed connection.
async fn confirm(stream: &mut dyn Stream) -> io::Result<()> {
    let client_id = Some(StrBytes::from_static_str("ottla"));
    let header = RequestHeader { api_key: ApiKey::ApiVersions, api_version: 0, correlation_id: 0, client_id };
    let request = ApiVersionsRequest::default().encode(&header).map_err(io::Error::other)?.into_bytes();
    // If the server has closed the connection already, the read finds its reason.
    let _ = stream.write_all(&[&(request.len() as u32).to_be_bytes(), &request[..]].concat()).await;
    let _ = stream.flush().await;
    let len = stream.read_u32().await?;
    tokio::io::copy(&mut stream.take(len.into()), &mut tokio::io::sink()).await.map(drop)
}

#[derive(Debug)]
struct Secured {
    security: ClientSecurity,
    transport: Arc<dyn Transport>,
    /// The names for which addresses were looked up. A certificate has the name, also if the caller connects to each of its addresses.
    names: Arc<Mutex<BTreeMap<Endpoint, String>>>,
}

impl Transport for Secured {
    fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        self.transport.bind(address)
    }

    fn connect(&self, peer: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        let (security, connecting) = (self.security.clone(), self.transport.connect(peer));
        let host = self.names.lock().get(peer).unwrap_or(&peer.host).clone();
        Box::pin(async move {
            security.secure(connecting.await?, &host).await.map_err(|error| match error.kind() {
                io::ErrorKind::PermissionDenied => error,
                io::ErrorKind::UnexpectedEof => io::Error::new(
                    io::ErrorKind::ConnectionAborted,
                    "it closed the connection, and its log may say why",
                ),
                _ => io::Error::new(io::ErrorKind::ConnectionAborted, error),
            })
        })
    }

    fn resolve(&self, peer: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        let (names, host, resolving) = (self.names.clone(), peer.host.clone(), self.transport.resolve(peer));
        Box::pin(async move {
            let addresses = resolving.await?;
            let mut names = names.lock();
            if names.len() >= NAMES_MAX {
                names.clear();
            }
            names.extend(addresses.iter().map(|address| (Endpoint::from(*address), host.clone())));
            Ok(addresses)
        })
    }

    fn lookup_problem(&self, peer: &Endpoint) -> Option<LookupProblem> {
        self.transport.lookup_problem(peer)
    }
}
