//! Opens a connection to another node: finds its address, connects, and handshakes.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use ottla_base::BrokerId;
use ottla_net::transport::{Endpoint, Transport, connect_within};
use ottla_net::{Client, ClientOptions, TaskScope};

use crate::messages::{GREETING, HandshakeResponse, Malformed, from_json, to_json};
use crate::{HandshakeRequest, Identity, LocalNode, Purpose};

/// The largest reply of another node, in bytes.
const REPLY_BYTES_MAX: usize = 16 << 20;

/// The cause for which there is no connection to another node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DialError {
    /// This node has not got so far in its start that it could introduce itself.
    #[error("this node is not ready for handshakes yet")]
    NotReady,
    /// Nothing says where the node is.
    #[error("no address of node {node_id} is known")]
    NoAddress {
        /// The node's id.
        node_id: BrokerId,
    },
    /// The connection is being opened, and took longer than the caller could wait.
    #[error("the connection to node {node_id} is not open yet")]
    Pending {
        /// The node's id.
        node_id: BrokerId,
    },
    /// The host is there, and no process listens at the address.
    #[error("nothing is listening at {endpoint}")]
    NotListening {
        /// The address.
        endpoint: Endpoint,
    },
    /// The name is not found, or nobody responds in time. This may pass.
    #[error("{endpoint} is unreachable: {reason}")]
    Unreachable {
        /// The address.
        endpoint: Endpoint,
        /// The cause, in words.
        reason: String,
    },
    /// A process accepts connections at the address, and does not answer a handshake. It may start or stop, or be no node.
    #[error("{endpoint} accepts connections but does not respond: {reason}")]
    Unanswered {
        /// The address.
        endpoint: Endpoint,
        /// The cause, in words.
        reason: String,
    },
    /// The handshake of TLS or SASL has ended in a refusal.
    #[error("failed to establish a secure connection to another node: {reason}")]
    Untrusted {
        /// The cause, in words.
        reason: String,
    },
    /// One of the two nodes does not talk to the other: see [`check`](crate::check).
    #[error("{reason}")]
    Refused {
        /// The sentence for this node's operator.
        reason: String,
    },
}

/// A connection whose handshake has succeeded.
#[derive(Debug)]
pub(crate) struct Dialled {
    pub(crate) client: Client,
    /// The version of the protocol that both nodes speak.
    pub(crate) version: i16,
    /// The node at the other end.
    pub(crate) identity: Identity,
    /// The address of this end.
    pub(crate) local_address: IpAddr,
}

/// The address to dial.
#[derive(Clone, Debug)]
pub(crate) struct Destination {
    pub(crate) endpoint: Endpoint,
    /// The node that is expected there, if its id is known.
    pub(crate) expected: Option<BrokerId>,
}

/// Opens a connection for `purpose`. Its tasks belong to `scope`. `step_max` is the time to connect, and again the time to be welcomed.
pub(crate) async fn dial(
    transport: &dyn Transport,
    scope: &TaskScope,
    node: &LocalNode,
    destination: &Destination,
    purpose: Purpose,
    step_max: Duration,
) -> Result<Dialled, DialError> {
    let Destination { endpoint, expected } = destination;
    let unreachable = |reason: String| DialError::Unreachable { endpoint: endpoint.clone(), reason };
    let options = ClientOptions { response_bytes_max: REPLY_BYTES_MAX, ..ClientOptions::default() };
    let connected = connect_within(transport, endpoint, step_max).await;
    let stream = connected.map_err(|error| match error.kind() {
        ErrorKind::ConnectionRefused => DialError::NotListening { endpoint: endpoint.clone() },
        ErrorKind::PermissionDenied if error.raw_os_error().is_none() => {
            DialError::Untrusted { reason: error.to_string() }
        }
        ErrorKind::ConnectionAborted => DialError::Unanswered { endpoint: endpoint.clone(), reason: error.to_string() },
        _ => unreachable(error.to_string()),
    })?;
    let local_address = stream.local_address().ip();
    let client = Client::over(stream, options, scope);

    let handshake_request =
        HandshakeRequest { purpose, expected: *expected, caller: node.introduction(*expected).await };
    let handshake_response = client.call_raw(GREETING, 0, &to_json(&handshake_request), step_max).await;
    let unanswered = |reason: String| DialError::Unanswered { endpoint: endpoint.clone(), reason };
    let handshake_response = handshake_response.map_err(|error| unanswered(error.to_string()))?;
    match from_json(&handshake_response) {
        Ok(HandshakeResponse::Accepted { version, identity }) => {
            Ok(Dialled { client, version, identity, local_address })
        }
        Ok(HandshakeResponse::Refused { reason }) => Err(DialError::Refused { reason }),
        Err(Malformed(reason)) => Err(unanswered(reason)),
    }
}
