//! [`RawConnection`]: an accepted connection whose protocol is not Kafka's. Its [`RawService`] reads and writes the bytes itself, within
//! the limits and the memory that all connections share.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::BufMut;
use tokio::io::AsyncReadExt;

use crate::connection::Shares;
use crate::end::End;
use crate::signal::Signal;
use crate::transport::{BoxFuture, Stream};
use crate::{ConnectionInfo, Limits, RequestMemory, TaskScope};

/// Serves the connections of a listener with another protocol than Kafka's.
pub trait RawService: Send + Sync {
    /// Serves one connection, after the handshake of its listener, and returns the cause of its end.
    fn serve(self: Arc<Self>, connection: RawConnection) -> BoxFuture<End>;
}

/// A connection's socket, and its shares of the node's memory. It has no deadlines: the service sets them.
pub struct RawConnection {
    stream: Box<dyn Stream>,
    info: ConnectionInfo,
    shares: Shares,
    /// Raised by a stop, and when other connections need the memory of this one's replies.
    signal: Signal,
    /// `None` once the node stops.
    stopping: Option<BoxFuture<()>>,
}

impl RawConnection {
    pub(crate) fn new(
        stream: Box<dyn Stream>,
        info: ConnectionInfo,
        shares: Shares,
        scope: &TaskScope,
    ) -> RawConnection {
        RawConnection { stream, info, shares, signal: Signal::new(), stopping: Some(Box::pin(scope.stopping())) }
    }

    /// The identity and the addresses of the connection.
    pub fn info(&self) -> &ConnectionInfo {
        &self.info
    }

    /// The limits of the node's connections.
    pub fn limits(&self) -> &Limits {
        &self.shares.limits
    }

    /// The memory to charge for requests.
    pub fn memory(&self) -> &RequestMemory {
        &self.shares.memory
    }

    /// Notes that the client has not taken `unsent_bytes` of its replies, and has a stop wake the task. To be called in each poll.
    /// Errors: [`End::Unread`] if other connections need that memory.
    pub fn check(&mut self, context: &Context<'_>, unsent_bytes: usize) -> Result<(), End> {
        self.signal.register(context);
        self.shares.held_replies.update(unsent_bytes, unsent_bytes > 0, self.signal.waker());
        if self.signal.take() {
            if self.shares.held_replies.must_close() {
                return Err(End::Unread);
            }
            self.stopping.take_if(|stopping| stopping.as_mut().poll(&mut self.signal.context()).is_ready());
        }
        Ok(())
    }

    /// Returns true once [`RawConnection::check`] has found that the node stops.
    pub fn is_stopping(&self) -> bool {
        self.stopping.is_none()
    }

    /// The wait until replies may be made again; `None` unless the unsent replies of all connections hold too much memory.
    pub fn wait_for_reply_memory(&self) -> Option<BoxFuture<()>> {
        let memory = self.shares.held_replies.memory();
        (!memory.has_room()).then(|| Box::pin(memory.clone().room()) as BoxFuture<()>)
    }

    /// Reads into the free space of `buffer`. Returns the number of bytes, which is 0 once the client has closed its side.
    pub fn poll_read(&mut self, context: &mut Context<'_>, buffer: &mut impl BufMut) -> Poll<io::Result<usize>> {
        let received = ready!(pin!(self.stream.read_buf(buffer)).poll(context))?;
        self.shares.traffic.add_received(received);
        Poll::Ready(Ok(received))
    }

    /// Writes the beginning of `slices`, and returns the number of these bytes.
    pub fn poll_write(&mut self, context: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let stream = Pin::new(&mut *self.stream);
        let sent = match slices {
            [only] => ready!(stream.poll_write(context, only))?,
            _ => ready!(stream.poll_write_vectored(context, slices))?,
        };
        self.shares.held_replies.note_taken();
        self.shares.traffic.add_sent(sent);
        Poll::Ready(if sent == 0 { Err(io::ErrorKind::WriteZero.into()) } else { Ok(sent) })
    }

    /// Sends the written bytes that TLS still holds.
    pub fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_flush(context)
    }

    /// Flushes, and closes this side.
    pub fn poll_shutdown(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_shutdown(context)
    }
}
