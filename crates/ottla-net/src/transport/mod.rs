//! The network seam: the traits by which a node listens and connects.
//!
//! [`TcpTransport`] is the operating system's TCP. [`SimNetwork`] gives each simulated host a transport. `suite.rs` has the tests of
//! everything that both promise. A [`Dialer`] lies above either, and connects to names.

mod dialer;
mod pipe;
mod sim;
#[cfg(test)]
mod suite;
mod tcp;
mod wildcard;

pub use dialer::{Dialer, LookupProblem};
pub use pipe::pipe;
pub use sim::{DnsFault, LinkFault, SimNetwork, SimOptions, SimTransport};
pub use tcp::TcpTransport;
pub use wildcard::bind_dual_stack;

use std::fmt;
use std::fs::File;
use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};

use crate::timer;

/// A future that a seam returns.
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A host's access to the network.
pub trait Transport: Send + Sync + fmt::Debug {
    /// Listens on `address`; port 0 picks a free one. Connections are queued from now on. To be called within a runtime.
    ///
    /// Errors: `AddrInUse` if the address has a listener, `AddrNotAvailable` if it is not this host's.
    fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>>;

    /// Opens a connection to `peer`, whose host may be a name only above a [`Dialer`]. Has no deadline: see [`connect_within`].
    ///
    /// Errors: `ConnectionRefused` if nothing listens there; `HostUnreachable` if the name is not found. The latter may pass, as when a
    /// container is down, so the caller should try again.
    fn connect(&self, peer: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>>;

    /// Looks up all addresses of `peer`. One name may stand for several hosts. Errors: `HostUnreachable`, as for `connect`.
    ///
    /// Below a [`Dialer`], the lookup begins with the call and goes on whether or not the future is polled.
    fn resolve(&self, peer: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>>;

    /// The trouble with `peer`'s name, if its last lookup has failed or the present one is slow. Looks nothing up.
    fn lookup_problem(&self, _peer: &Endpoint) -> Option<LookupProblem> {
        None
    }
}

/// Accepts the connections to one address.
pub trait Listener: Send + fmt::Debug {
    /// Accepts the next connection. The listener stays usable after an error: that concerns a single connection, or descriptors that are
    /// short for the moment.
    fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>>;

    /// The address that it listens on, with the actual port where port 0 was asked for.
    fn local_address(&self) -> SocketAddr;
}

/// One connection. Bytes arrive in order or not at all. An orderly close by the peer reads as end of file, a reset as an error.
///
/// Written bytes are sent at once, unless the stream is [corked](Stream::set_corked). A stream that [encrypts](Stream::encrypts) keeps
/// what its socket does not take until it is flushed.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + fmt::Debug {
    /// This side's address.
    fn local_address(&self) -> SocketAddr;

    /// The other side's address.
    fn peer_address(&self) -> SocketAddr;

    /// The most bytes that one write takes, if the process itself reads them, to encrypt or to copy them. Such a stream must not be given
    /// the map of a file.
    fn encrypts(&self) -> Option<usize> {
        None
    }

    /// Writes up to `len` bytes of a file without copying them, and returns their number. Errors: `Unsupported` if the stream or the file
    /// cannot do that, and those of a write.
    fn poll_send_file(
        &mut self,
        _context: &mut Context<'_>,
        _from: &FilePosition,
        _len: usize,
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(Err(io::ErrorKind::Unsupported.into()))
    }

    /// While `is_corked`, the stream sends only full packets (TCP_CORK). Uncorking sends the rest.
    fn set_corked(&mut self, _is_corked: bool) -> io::Result<()> {
        Ok(())
    }

    /// Has a write wait while the system holds this many `bytes` that it has not sent yet (TCP_NOTSENT_LOWAT).
    fn limit_unsent(&mut self, _bytes: u32) -> io::Result<()> {
        Ok(())
    }

    /// Has the system probe the peer after `silence`, and fail the stream if the peer is gone (SO_KEEPALIVE).
    fn keep_alive(&mut self, _silence: Duration) -> io::Result<()> {
        Ok(())
    }

    /// Has the caller's runtime poll the stream's socket from now on, instead of the runtime that accepted it.
    fn move_to_current_runtime(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// Returns true if this side has authenticated for a limited time, and has to [renew](Stream::renew) that before its next request.
    fn needs_renewal(&self) -> bool {
        false
    }

    /// Authenticates again (KIP-368). No request may be under way. After an error the stream is unusable.
    fn renew(&mut self) -> Pin<Box<dyn Future<Output = io::Result<()>> + Send + '_>> {
        Box::pin(async { Ok(()) })
    }
}

/// A place in an open file.
#[derive(Debug)]
pub struct FilePosition {
    /// The file.
    pub file: Arc<File>,
    /// The distance from its beginning, in bytes.
    pub position: u64,
}

/// Connects to `peer` within `span`. Errors: those of [`Transport::connect`], and `TimedOut`. The error names DNS if that is the cause.
pub async fn connect_within(transport: &dyn Transport, peer: &Endpoint, span: Duration) -> io::Result<Box<dyn Stream>> {
    timer::timeout(span, transport.connect(peer)).await.unwrap_or_else(|_| {
        Err(match transport.lookup_problem(peer) {
            Some(problem) if problem.has_address => {
                io::Error::new(io::ErrorKind::TimedOut, format!("timed out at its last known address, and {problem}"))
            }
            Some(problem) => io::Error::new(io::ErrorKind::HostUnreachable, problem.to_string()),
            None => io::ErrorKind::TimedOut.into(),
        })
    })
}

/// Waits for `listener`'s next connection. Dropping the future loses no connection.
pub async fn accept(listener: &mut dyn Listener) -> io::Result<Box<dyn Stream>> {
    poll_fn(|context| listener.poll_accept(context)).await
}

/// The address of a node: a host's name or IP address, and a port.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Debug)]
#[debug("{self}")]
pub struct Endpoint {
    /// A name, or an IP address without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl Endpoint {
    /// The endpoint of `host` and `port`.
    pub fn new(host: impl Into<String>, port: u16) -> Endpoint {
        Endpoint { host: host.into(), port }
    }

    /// The socket address; `None` if the host is a name.
    pub fn address(&self) -> Option<SocketAddr> {
        self.to_string().parse().ok()
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Endpoint {
        Endpoint::new(address.ip().to_string(), address.port())
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}
