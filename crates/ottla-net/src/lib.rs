//! Moves frames over sockets, real and simulated, and limits what clients may use.
//!
//! [`Acceptor`] is the server side: it hands each frame of each connection to a [`Service`] and sends the replies in request order.
//! [`Client`] is the client side of one connection. Both sides run over a [`Transport`](transport::Transport): the operating system's or a
//! simulated one. All tasks of a node are spawned in its [`TaskScope`], and every wait goes through [`timer`].
//!
//! To follow a request, read `connection.rs`, then `frame.rs` and `limits.rs`. A listener with another protocol hands its connections to a
//! [`RawService`].
//!
//! **Architecture invariant:** net knows frames and no API's policy. The server side reads a request's API key, which decides how large the
//! frame may be, and nothing else of a message.

mod acceptor;
mod backoff;
mod client;
mod clients;
mod connection;
mod end;
mod frame;
mod gather;
mod limits;
mod listener_policy;
mod offload;
mod outbox;
mod raw;
mod rejections;
mod replies;
mod reply_memory;
mod reply_sender;
mod service;
mod signal;
mod tasks;
pub mod timer;
mod traffic;
pub mod transport;

pub use acceptor::{Acceptor, AcceptorCounts, LentConnection};
pub use backoff::Backoff;
pub use client::{CallError, Client, ClientOptions};
pub use clients::Clients;
pub use end::End;
pub use frame::{FrameDecoder, FrameError, FrameHead, FrameSizes};
pub use limits::{ExemptListener, Limits, MemoryPermit, PreAuthLimits, RequestMemory, TRANSFER_BYTES_PER_SECOND_MIN};
pub use listener_policy::{Handshake, ListenerPolicy};
pub use offload::{offload, offload_abandonable};
pub use raw::{RawConnection, RawService};
pub use rejections::ClientName;
pub use reply_sender::PIECE_BYTES;
pub use service::{
    Authenticated, ConnectionId, ConnectionInfo, Forwarded, Frame, Reply, Service, ServiceOutcome, Session,
};
pub use tasks::TaskScope;
pub use tokio_util::task::AbortOnDropHandle as Task;
