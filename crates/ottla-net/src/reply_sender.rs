//! [`ReplySender`]: sends a connection's replies, and never waits for the disk in the connection's thread.
//!
//! Record data is a slice of the log's map, and may have left memory by the time at which the client takes it. So it is sent in pieces.
//! The service brings each piece into memory before it is written, unless it is there already.

use std::io;
use std::task::{Context, Poll, ready};

use ottla_protocol::Encoded;

use crate::Service;
use crate::connection::yield_turn;
use crate::outbox::Outbox;
use crate::transport::{BoxFuture, Stream};

/// The number of bytes that are brought into memory at a time. A service has the first that many bytes of a reply in memory when it returns
/// it.
pub const PIECE_BYTES: usize = 1024 * 1024;

/// The most bytes that are written at once, if they are in memory. A socket seldom takes more.
const WRITE_BYTES_MAX: usize = 4 * PIECE_BYTES;

/// The replies that are being sent.
#[derive(Default)]
pub(crate) struct ReplySender {
    outbox: Outbox,
    /// The number of unsent bytes, from the first on, that were in memory a moment ago.
    loaded_bytes: usize,
    /// The job that brings the piece after `loaded_bytes` into memory.
    loading: Option<BoxFuture<io::Result<()>>>,
}

impl ReplySender {
    /// Adds a reply that the service has returned just now.
    pub(crate) fn push(&mut self, reply: Encoded) {
        let is_loaded = self.loaded_bytes == self.outbox.bytes();
        self.outbox.push(reply);
        if is_loaded {
            self.loaded_bytes = self.outbox.bytes().min(self.loaded_bytes + PIECE_BYTES);
        }
    }

    /// Adds a reply that has waited for an earlier one.
    pub(crate) fn push_late(&mut self, reply: Encoded) {
        self.outbox.push(reply);
    }

    /// The number of unsent bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.outbox.bytes()
    }

    /// The number of bytes that take memory.
    pub(crate) fn held_bytes(&self) -> usize {
        self.outbox.held_bytes()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.outbox.is_empty()
    }

    /// Writes until everything is sent. `Pending` means that the stream takes no more for now, or that data comes from the disk; the task
    /// is woken then. Errors: those of the stream, and of the disk.
    pub(crate) fn poll_send(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut dyn Stream,
        service: &dyn Service,
    ) -> Poll<io::Result<()>> {
        let is_encrypted = stream.encrypts().is_some();
        // When the stream was full, it seldom takes more than a piece.
        let mut bytes_max = if self.loaded_bytes > 0 && !is_encrypted { WRITE_BYTES_MAX } else { PIECE_BYTES };
        while !self.outbox.is_empty() {
            let loaded = self.poll_load(context, service, bytes_max);
            if self.loaded_bytes == 0 {
                ready!(loaded)?;
            }
            match self.outbox.poll_send(context, stream, &mut self.loaded_bytes, &|records| service.file_of(records)) {
                Poll::Ready(sent) => sent?,
                Poll::Pending => {
                    if self.outbox.has_shared_chunks() {
                        // By the time at which the client takes more, record data may have left memory.
                        (self.loaded_bytes, self.loading) = (0, None);
                    }
                    return Poll::Pending;
                }
            }
            if is_encrypted && !self.outbox.is_empty() {
                // A piece takes as long as a connection's turn, and a fast client would take fifty in a row.
                yield_turn(context);
                return Poll::Pending;
            }
            bytes_max = PIECE_BYTES;
        }
        Poll::Ready(Ok(()))
    }

    /// Brings the next bytes into memory, up to `bytes_max`. Where they are not there yet, one piece is loaded while the ones before it are
    /// sent.
    fn poll_load(
        &mut self,
        context: &mut Context<'_>,
        service: &dyn Service,
        bytes_max: usize,
    ) -> Poll<io::Result<()>> {
        while self.loaded_bytes < self.outbox.bytes().min(bytes_max) {
            if self.loading.is_none() {
                self.loading = service.load(&self.outbox.shared_chunks(self.loaded_bytes, PIECE_BYTES));
            }
            if let Some(loading) = &mut self.loading {
                let loaded = ready!(loading.as_mut().poll(context));
                self.loading = None;
                loaded?;
            }
            self.loaded_bytes = self.outbox.bytes().min(self.loaded_bytes + PIECE_BYTES);
        }
        Poll::Ready(Ok(()))
    }
}
