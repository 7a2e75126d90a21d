//! [`Service`]: the interface through which a connection hands its requests to the layer above.

use std::any::Any;
use std::borrow::Cow;
use std::fmt;
use std::future::Future;
use std::io;
use std::iter;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ottla_base::Principal;
use ottla_protocol::{ApiKey, Encoded};
use parking_lot::Mutex;

use crate::timer::{self, Instant};
use crate::transport::{BoxFuture, FilePosition};
use crate::{ClientName, MemoryPermit};

/// Serves the requests of any number of connections.
pub trait Service: Send + Sync {
    /// Takes one request and runs its ordered part. The requests of one connection come in the order in which they were sent. The next one
    /// comes when this call has returned and its outcome allows it, and sees the effects of this one.
    ///
    /// Runs in the connection's own task, so it must not block. A slice of the frame that is kept after the call prevents the receive
    /// buffer from being reused: copy small ones.
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome;

    /// Counts a connection that begins to log in, which a service in front of this one sees to. Returns false if the connection must end;
    /// one that has to wait is [muted](Session::mute).
    fn count_login(&self, _connection: &ConnectionInfo) -> bool {
        true
    }

    /// Brings `records`, the record data that is sent next, into memory, so that sending it does not wait for the disk. `None` if it is
    /// there. The service has done so for the first [`PIECE_BYTES`](crate::PIECE_BYTES) of a reply when it returns the reply. Errors end
    /// the connection.
    fn load(&self, _records: &[Bytes]) -> Option<BoxFuture<io::Result<()>>> {
        None
    }

    /// The place of `records` in a file, if they are a slice of its map.
    fn file_of(&self, _records: &[u8]) -> Option<FilePosition> {
        None
    }
}

/// The outcome of a request's ordered part.
pub enum ServiceOutcome {
    /// The reply is there.
    Done(Encoded),
    /// The request has no reply, and the client expects none (a Produce with acks=0).
    NoReply,
    /// The reply comes later, and the connection's next requests are handled meanwhile. The future is dropped if the connection ends
    /// before.
    Later(Pin<Box<dyn Future<Output = Reply> + Send>>),
    /// The reply comes later. Until it is there, the connection handles only requests of these APIs: the first other one waits, and so do
    /// all behind it.
    LaterInOrder(Pin<Box<dyn Future<Output = Reply> + Send>>, &'static [ApiKey]),
    /// The reply comes later, and the connection's next request is not handled before the reply is there and mostly sent. For a reply that
    /// may take much memory: a client that requests many and reads none makes the node hold one.
    LaterAlone(Pin<Box<dyn Future<Output = Reply> + Send>>),
    /// The ordered part goes on elsewhere, and the connection's next request waits for its outcome. Only for APIs with
    /// short replies: this one does not wait for reply memory.
    Unfinished(Pin<Box<dyn Future<Output = ServiceOutcome> + Send>>),
    /// The connection ends, because the request is invalid or has no response. Replies to earlier requests are sent first.
    Close,
}

/// The output of a [`ServiceOutcome::Later`].
#[derive(Debug)]
pub enum Reply {
    /// The message to send.
    Send(Encoded),
    /// The message to send, after which the connection ends.
    Last(Encoded),
    /// There is no reply: see [`ServiceOutcome::NoReply`].
    Nothing,
    /// The connection ends once the replies to earlier requests are sent.
    Close,
}

/// A received request: header and body, without the length field.
#[derive(Debug)]
pub struct Frame {
    /// The bytes, a slice of the connection's receive buffer.
    pub bytes: Bytes,
    /// The memory that was charged for the bytes and for what they decode to. Drop it as soon as nothing holds the bytes any more: for a
    /// Produce that is when it is appended, not when it is acknowledged.
    pub memory: MemoryPermit,
}

/// The identity and the addresses of a connection.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The connection's number, which is unique until the node restarts.
    pub id: ConnectionId,
    /// The name, in `listeners`, of the listener that accepted it.
    pub listener: Arc<str>,
    /// The client's address.
    pub peer_address: SocketAddr,
    /// The address that the client connected to.
    pub local_address: SocketAddr,
    /// The client's name, and the log of rejected clients.
    pub client: ClientName,
    /// The facts that services have learnt about the client.
    pub session: Session,
}

/// A place for the facts that services learn about a connection's client, such as who it is. It has one value of each type, which is set
/// once, so services that do not know each other can share a connection. Clones share the facts.
#[derive(Clone, Default)]
pub struct Session(Arc<Place>);

/// A place for one value and those after it.
type Place = OnceLock<Box<Attribute>>;

/// The result of a connection's authentication, a fact of its [`Session`]. A re-authentication has to find the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authenticated {
    /// The client.
    pub principal: Principal,
    /// The SASL mechanism, or `SSL` for a certificate.
    pub mechanism: &'static str,
    /// True if the client has shown a delegation token of the principal.
    pub by_token: bool,
}

/// The HTTP client that a connection acts for, a fact of its [`Session`]. The client's rights and quotas replace those of the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forwarded {
    /// The client.
    pub principal: Principal,
    /// The client's address.
    pub address: SocketAddr,
}

impl Forwarded {
    /// The listener's name for such clients in the audit log. No configured listener has it, because their names are in upper case.
    pub const LISTENER: &str = "http";
}

/// Says that the client is known.
struct Admitted;

/// Says that the client is another broker.
struct OfBroker;

/// The end of the time for which the connection is muted; `None` once that is known to have passed.
#[derive(Default)]
struct Muted(Mutex<Option<Instant>>);

struct Attribute {
    value: Box<dyn Any + Send + Sync>,
    next: Place,
}

impl Session {
    /// Sets the facts of type `T`. Returns false if there are some already, which stay.
    pub fn begin<T: Any + Send + Sync>(&self, facts: T) -> bool {
        let mut fact = Box::new(Attribute { value: Box::new(facts), next: Place::new() });
        let mut place = &*self.0;
        loop {
            match place.get() {
                Some(set) if set.value.is::<T>() => return false,
                Some(set) => place = &set.next,
                None => match place.set(fact) {
                    Ok(()) => return true,
                    // Another thread was faster, perhaps with a value of the same type.
                    Err(refused) => fact = refused,
                },
            }
        }
    }

    /// The client's principal, which is the anonymous one unless it is [`Forwarded`] or [`Authenticated`].
    pub fn principal(&self) -> &Principal {
        match self.get::<Forwarded>() {
            Some(forwarded) => &forwarded.principal,
            None => self.get::<Authenticated>().map_or(Principal::anonymous(), |it| &it.principal),
        }
    }

    /// Returns true if a broker of this cluster acts for one of its mirrors. No authentication leads to that.
    pub fn is_mirror(&self) -> bool {
        self.get::<Forwarded>().is_some_and(|client| client.principal.is_mirror())
    }

    /// True if a broker acts for a mirror or for a service of the cluster, to which no ACL applies.
    pub fn is_internal(&self) -> bool {
        self.get::<Forwarded>().is_some_and(|client| client.principal.is_internal())
    }

    /// Notes that the client is known, which ends the [pre-authentication limits](crate::PreAuthLimits).
    pub fn admit(&self) {
        self.begin(Admitted);
    }

    pub(crate) fn is_admitted(&self) -> bool {
        self.get::<Admitted>().is_some()
    }

    /// Notes that the client has proven to be another broker of the cluster. From now on its replies do not count towards the
    /// [memory of clients' replies](crate::Limits::held_reply_bytes_max), and it is never closed to make room there.
    pub fn mark_as_broker(&self) {
        if !self.is_broker() {
            self.begin(OfBroker);
        }
    }

    /// Returns true after [`Session::mark_as_broker`].
    pub fn is_broker(&self) -> bool {
        self.get::<OfBroker>().is_some()
    }

    /// Has the connection handle no further request before `until`, or before the end of an earlier muting. Replies are still sent.
    pub fn mute(&self, until: Instant) {
        self.begin(Muted::default());
        let mut muted = self.get::<Muted>().expect("it is set by now").0.lock();
        *muted = (*muted).max(Some(until));
    }

    /// The time until which the connection is muted, if it is. The clock is read only then.
    pub fn muted_until(&self) -> Option<Instant> {
        let mut muted = self.get::<Muted>()?.0.lock();
        *muted = muted.filter(|until| *until > timer::now());
        *muted
    }

    /// The facts of type `T`, if they are set.
    pub fn get<T: Any>(&self) -> Option<&T> {
        iter::successors(self.0.get(), |fact| fact.next.get()).find_map(|fact| fact.value.downcast_ref())
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Session({})", if self.0.get().is_some() { "begun" } else { "not begun" })
    }
}

/// The number of a connection, counted from 0 since the node's start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display, derive_more::Debug)]
#[debug("ConnectionId({_0})")]
pub struct ConnectionId(pub u64);

impl ConnectionInfo {
    /// The connection as handlers see it: with the address of the [`Forwarded`] client, if there is one.
    pub fn of_client(&self) -> Cow<'_, ConnectionInfo> {
        let Some(Forwarded { address, .. }) = self.session.get() else { return Cow::Borrowed(self) };
        Cow::Owned(ConnectionInfo { listener: Forwarded::LISTENER.into(), peer_address: *address, ..self.clone() })
    }

    /// Logs that the client is rejected: see [`ClientName::refuse`].
    pub fn refuse(&self, kind: (&'static str, &'static str), reason: impl fmt::Display, client_id: Option<&str>) {
        self.client.refuse(self.peer_address, kind, reason, client_id);
    }
}

impl ServiceOutcome {
    /// The reply comes later: it is the output of `future`.
    pub fn later(future: impl Future<Output = Reply> + Send + 'static) -> ServiceOutcome {
        ServiceOutcome::Later(Box::pin(future))
    }
}

impl fmt::Debug for ServiceOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServiceOutcome::Done(reply) => f.debug_tuple("Done").field(reply).finish(),
            ServiceOutcome::NoReply => f.write_str("NoReply"),
            ServiceOutcome::Later(_) => f.write_str("Later"),
            ServiceOutcome::LaterInOrder(_, pipelined) => f.debug_tuple("LaterInOrder").field(pipelined).finish(),
            ServiceOutcome::LaterAlone(_) => f.write_str("LaterAlone"),
            ServiceOutcome::Unfinished(_) => f.write_str("Unfinished"),
            ServiceOutcome::Close => f.write_str("Close"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_has_one_value_of_each_type() {
        let session = Session::default();
        assert_eq!(session.get::<u8>(), None);
        assert!(session.begin(1_u8) && session.begin("principal"));
        assert!(!session.begin(2_u8) && !session.clone().begin("another"));
        assert_eq!((session.get(), session.get(), session.get::<u16>()), (Some(&1_u8), Some(&"principal"), None));
    }
}
