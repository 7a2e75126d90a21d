//! [`Forwarder`]: carries Kafka requests to any broker on behalf of a client that this node has authenticated over
//! HTTP.
//!
//! ```text
//!   HTTP client ──► this node ──┬── pipe ──────────────────────────────► its own handlers
//!                               └── inter-broker listener, ApiVersions ► the handlers of another broker
//!                                   with a ForwardedClient
//! ```
//!
//! Either way the handlers see the client's principal and address, so its ACLs, its quotas and the audit log apply as
//! to a Kafka client.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ottla_metadata::AclOperation;
use ottla_net::transport::{BoxFuture, Endpoint, Listener, LookupProblem, Stream, Transport, pipe};
use ottla_net::{Acceptor, Forwarded, Session, TaskScope};
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_protocol::{ApiKey, ForwardedClient, Request, RequestHeader, Response};
use ottla_security::acl::{Resource, Rights};
use ottla_settings::BrokerSettings;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::ClusterView;
use crate::cluster::endpoints::EndpointResolver;
use crate::cluster::inter_broker::InterBroker;

/// The first version of ApiVersions with tagged fields.
const VERSION: i16 = 3;

/// The largest response to ApiVersions that is read, in bytes.
const RESPONSE_BYTES_MAX: u32 = 64 << 10;

/// Makes transports for HTTP clients.
#[derive(Clone)]
pub struct Forwarder {
    brokers: InterBroker,
    acceptor: Acceptor,
    /// The bound address of the inter-broker listener.
    address: SocketAddr,
    own_endpoint: Endpoint,
}

impl Forwarder {
    /// The forwarder of a broker whose inter-broker listener is bound to `address`, and is served by `acceptor`.
    pub fn new(brokers: &InterBroker, settings: &BrokerSettings, acceptor: Acceptor, address: SocketAddr) -> Forwarder {
        let endpoints = EndpointResolver::of_forwarded(brokers.cluster.broker_id(), settings, address);
        Forwarder { own_endpoint: endpoints.own_endpoint().clone(), brokers: brokers.clone(), acceptor, address }
    }

    /// The endpoint of this broker, for clients to bootstrap from.
    pub fn own_endpoint(&self) -> &Endpoint {
        &self.own_endpoint
    }

    /// A transport that acts for `client`. It connects only to brokers of this cluster. This broker serves it in tasks
    /// of `scope`.
    pub fn transport(&self, client: Forwarded, scope: TaskScope) -> Arc<dyn Transport> {
        Arc::new(ForwardingTransport { forwarder: self.clone(), client, scope })
    }
}

/// Has `session` act for `client` from its next request on. Returns false unless the sender is a broker of the cluster.
pub fn accept(cluster: &ClusterView, rights: &Rights, session: &Session, client: ForwardedClient) -> bool {
    let ForwardedClient { principal, address, proof } = client;
    rights.check(AclOperation::ClusterAction, Resource::CLUSTER).is_ok()
        && cluster.accepts(&proof)
        && session.begin(Forwarded { principal, address })
}

#[derive(derive_more::Debug)]
#[debug("{client:?}")]
struct ForwardingTransport {
    forwarder: Forwarder,
    client: Forwarded,
    scope: TaskScope,
}

impl Transport for ForwardingTransport {
    fn connect(&self, peer: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        let Forwarder { brokers, acceptor, address, own_endpoint } = &self.forwarder;
        if peer == own_endpoint {
            let (near, far) = pipe(self.client.address, *address);
            acceptor.serve_forwarded(far, self.client.clone(), &self.scope);
            return Box::pin(async { Ok(near) });
        }
        let cluster = &brokers.cluster;
        let image = cluster.image();
        let is_broker = image.brokers.iter().any(|other| cluster.endpoint_of(other.broker_id).as_ref() == Some(peer));
        let Some(proof) = cluster.proof().filter(|_| is_broker) else {
            return Box::pin(async {
                Err(io::Error::new(io::ErrorKind::HostUnreachable, "no broker has this address"))
            });
        };
        let client = ForwardedClient { principal: self.client.principal.clone(), address: self.client.address, proof };
        let connecting = brokers.transport.connect(peer);
        Box::pin(async move {
            let mut stream = connecting.await?;
            introduce(&mut *stream, &client).await.map(|()| stream)
        })
    }

    fn bind(&self, _: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn resolve(&self, _: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }

    fn lookup_problem(&self, peer: &Endpoint) -> Option<LookupProblem> {
        self.forwarder.brokers.transport.lookup_problem(peer)
    }
}

/// Errors: `PermissionDenied` if the broker has not confirmed, and so would serve the client with this node's rights.
async fn introduce(stream: &mut dyn Stream, client: &ForwardedClient) -> io::Result<()> {
    let request = ApiVersionsRequest::default()
        .with_client_software_name("ottla".into())
        .with_client_software_version(env!("CARGO_PKG_VERSION").into());
    let header =
        RequestHeader { api_key: ApiKey::ApiVersions, api_version: VERSION, correlation_id: 0, client_id: None };
    let request = client.add_to(request).encode(&header).map_err(io::Error::other)?.into_bytes();
    stream.write_all(&[&(request.len() as u32).to_be_bytes(), &request[..]].concat()).await?;
    stream.flush().await?;
    let mut frame = vec![0; stream.read_u32().await?.min(RESPONSE_BYTES_MAX) as usize];
    stream.read_exact(&mut frame).await?;
    let (_, response) = ApiVersionsResponse::decode(VERSION, frame.into()).map_err(io::Error::other)?;
    match ForwardedClient::is_confirmed(&response) {
        true => Ok(()),
        false => Err(io::Error::new(io::ErrorKind::PermissionDenied, "it runs a version without the console")),
    }
}
