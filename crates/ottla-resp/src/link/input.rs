//! [`Input`]: the bytes that a connection has received, and the memory that is charged for them.

use std::io;
use std::task::{Context, Poll, ready};

use bytes::{BufMut, BytesMut};
use ottla_net::RawConnection;

use super::memory::Charge;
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
    charge: Charge,
}

impl Input {
    pub(super) fn new(charge: Charge) -> Input {
        Input { buffer: BytesMut::new(), allocated_bytes: 0, parser: Parser::default(), taken_bytes: 0, charge }
    }

    /// Drops all that was received.
    pub(super) fn clear(&mut self) {
        (self.buffer, self.parser) = Default::default();
        self.charge.stop_waiting();
        self.release();
    }

    /// The number of received bytes that are not taken yet.
    pub(super) fn len(&self) -> usize {
        self.buffer.len()
    }

    pub(super) fn is_charged(&self) -> bool {
        self.charge.bytes() > 0
    }

    pub(super) fn waits_for_memory(&self) -> bool {
        self.charge.is_waiting()
    }

    pub(super) fn take(&mut self, limits: Limits) -> Result<Option<Request>, ProtocolError> {
        let request = self.parser.next(&mut self.buffer, limits)?;
        self.taken_bytes += request.as_ref().map_or(0, |request| request.cost);
        // A MULTI rejects a command only once it has arrived. Both together must fit the three quarters of the budget that a turn has.
        let held_bytes = self.taken_bytes + self.parser.needed_bytes() + self.parser.overhead();
        if request.is_none() && held_bytes > limits.cost_max + limits.cost_max / 2 {
            return Err(ProtocolError(format!("the commands of a MULTI may have at most {} bytes", limits.cost_max)));
        }
        Ok(request)
    }

    /// Returns the memory of the requests that were taken, which the caller has dropped.
    pub(super) fn release(&mut self) {
        self.taken_bytes = 0;
        // The next large argument waits for a turn of its own.
        let announced_bytes = if self.charge.has_turn() { 0 } else { self.parser.needed_bytes() };
        let kept_bytes = self.buffer.len().max(announced_bytes);
        if self.allocated_bytes > FREE_BYTES && kept_bytes < self.allocated_bytes / 2 {
            self.buffer = BytesMut::from(&self.buffer[..]);
            self.allocated_bytes = self.buffer.len();
        }
        if self.is_charged() {
            self.charge.shrink_to((kept_bytes + self.parser.overhead()).saturating_sub(FREE_BYTES));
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
        ready!(self.charge.poll_grow_to(context, self.wanted_charge()));
        let mut total = 0;
        loop {
            let space = self.reserve();
            match socket.poll_read(context, &mut (&mut self.buffer).limit(space)) {
                Poll::Ready(Ok(received)) => {
                    total += received;
                    if received < space || self.buffer.len() >= burst_bytes || !self.may_read_on() {
                        return Poll::Ready(Ok(total));
                    }
                }
                // The requests that have arrived are served first. A socket that has failed does so again.
                _ if total > 0 => return Poll::Ready(Ok(total)),
                other => return other,
            }
        }
    }

    /// True if the next read needs no shared memory.
    pub(super) fn can_read_uncharged(&self) -> bool {
        self.wanted_charge() == 0
    }

    /// Leaves the line for memory. A wait that is not polled would hold up those behind it.
    pub(super) fn stop_charging(&mut self) {
        self.charge.stop_waiting();
    }

    /// The most bytes of the next read. An announced argument is charged as a whole. With the turn, little is read beyond the present
    /// request, so that the turn can be passed on after it.
    fn read_bytes(&self) -> usize {
        let missing = self.parser.needed_bytes().saturating_sub(self.buffer.len());
        let ahead_bytes = if self.charge.has_turn() { 0 } else { self.buffer.len() };
        missing.max(ahead_bytes.clamp(READ_BYTES_MIN, READ_BYTES_MAX))
    }

    /// The charge that the next read needs.
    fn wanted_charge(&self) -> usize {
        (self.taken_bytes + self.parser.overhead() + self.buffer.len() + self.read_bytes()).saturating_sub(FREE_BYTES)
    }

    fn may_read_on(&mut self) -> bool {
        !self.charge.has_turn() && self.charge.try_grow_to(self.wanted_charge())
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
