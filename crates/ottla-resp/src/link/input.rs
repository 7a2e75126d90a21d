//! [`Input`]: the bytes that a connection has received, and the memory that is charged for them.

use std::io;
use std::task::{Context, Poll, ready};

use bytes::{BufMut, BytesMut};
use ottla_net::transport::BoxFuture;
use ottla_net::{MemoryPermit, RawConnection, RequestMemory};

use crate::parser::{Limits, Parser, ProtocolError, Request};

/// The memory that a connection may take without a charge, so that ordinary commands never touch the shared budget.
pub(super) const FREE_BYTES: usize = 64 * 1024;

/// The bounds of one read. Between them, it is as large as what the buffer already has.
const READ_BYTES_MIN: usize = 16 * 1024;
const READ_BYTES_MAX: usize = 256 * 1024;

/// The least free space in the buffer that is worth a read, while earlier requests keep the buffer from being reused.
const SPARE_BYTES_MIN: usize = 1024;

/// The receive buffer. Its bytes are charged before they are read, and stay so until [`Input::release`].
pub(super) struct Input {
    buffer: BytesMut,
    /// The largest capacity that the buffer's allocation has had.
    allocated_bytes: usize,
    parser: Parser,
    /// The cost of the requests that were taken and are not released.
    taken_bytes: usize,
    memory: RequestMemory,
    /// It is of the share of arriving frames, because the client decides how long it is held.
    charged: MemoryPermit,
    charging: Option<BoxFuture<MemoryPermit>>,
}

impl Input {
    pub(super) fn new(memory: RequestMemory) -> Input {
        let (buffer, parser, charged) = (BytesMut::new(), Parser::default(), MemoryPermit::none());
        Input { buffer, allocated_bytes: 0, parser, taken_bytes: 0, memory, charged, charging: None }
    }

    /// The number of received bytes that are not taken yet.
    pub(super) fn len(&self) -> usize {
        self.buffer.len()
    }

    pub(super) fn is_charged(&self) -> bool {
        self.charged.bytes() > 0
    }

    pub(super) fn take(&mut self, limits: Limits) -> Result<Option<Request>, ProtocolError> {
        let request = self.parser.next(&mut self.buffer, limits)?;
        self.taken_bytes += request.as_ref().map_or(0, |request| request.cost);
        Ok(request)
    }

    /// Returns the memory of the requests that were taken, which the caller has dropped.
    pub(super) fn release(&mut self) {
        self.taken_bytes = 0;
        let kept_bytes = self.buffer.len().max(self.parser.needed_bytes());
        if self.allocated_bytes > FREE_BYTES && kept_bytes < self.allocated_bytes / 2 {
            self.buffer = BytesMut::from(&self.buffer[..]);
            self.allocated_bytes = self.buffer.len();
        }
        if self.is_charged() {
            self.charged.shrink_to((kept_bytes + self.parser.overhead()).saturating_sub(FREE_BYTES));
        }
    }

    /// Reads once, and goes on up to `burst_bytes` while more bytes and their memory are there at once. Returns the number of bytes,
    /// which is 0 if the client has closed its side.
    pub(super) fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        socket: &mut RawConnection,
        burst_bytes: usize,
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_charge(context));
        let mut total = 0;
        loop {
            let space = self.reserve();
            match socket.poll_read(context, &mut (&mut self.buffer).limit(space)) {
                Poll::Ready(Ok(received)) => {
                    total += received;
                    if received < space || self.buffer.len() >= burst_bytes || !self.try_charge() {
                        return Poll::Ready(Ok(total));
                    }
                }
                // The requests that have arrived are served first. A socket that has failed does so again.
                _ if total > 0 => return Poll::Ready(Ok(total)),
                other => return other,
            }
        }
    }

    /// Leaves the line for memory. A wait that is not polled would hold up those behind it.
    pub(super) fn stop_charging(&mut self) {
        self.charging = None;
    }

    /// The most bytes of the next read. An announced argument is charged as a whole, so that no two connections each hold half of one.
    fn read_bytes(&self) -> usize {
        let missing = self.parser.needed_bytes().saturating_sub(self.buffer.len());
        missing.max(self.buffer.len().clamp(READ_BYTES_MIN, READ_BYTES_MAX))
    }

    fn uncharged_bytes(&self) -> usize {
        let bytes = self.taken_bytes + self.parser.overhead() + self.buffer.len() + self.read_bytes();
        bytes.saturating_sub(FREE_BYTES + self.charged.bytes())
    }

    fn try_charge(&mut self) -> bool {
        let bytes = self.uncharged_bytes();
        bytes == 0 || self.memory.try_acquire_arriving(bytes).map(|permit| self.charged.merge(permit)).is_some()
    }

    fn poll_charge(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.charging.is_none() && !self.try_charge() {
            self.charging = Some(Box::pin(self.memory.clone().acquire_arriving(self.uncharged_bytes())));
        }
        if let Some(charging) = &mut self.charging {
            self.charged.merge(ready!(charging.as_mut().poll(context)));
            self.charging = None;
        }
        Poll::Ready(())
    }

    /// Makes space for the next read, and returns its size.
    fn reserve(&mut self) -> usize {
        let wanted = self.read_bytes();
        let spare = |buffer: &BytesMut| buffer.capacity() - buffer.len();
        if !self.buffer.try_reclaim(wanted) && (spare(&self.buffer) < SPARE_BYTES_MIN || wanted > READ_BYTES_MIN) {
            // Growth by a share of the length keeps the copying linear.
            self.buffer.reserve(wanted.max(self.buffer.len() / 2));
            self.allocated_bytes = self.allocated_bytes.max(self.buffer.capacity());
        }
        wanted.min(spare(&self.buffer))
    }
}
