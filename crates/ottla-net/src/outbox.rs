//! [`Outbox`]: the frames that wait to be sent, gathered so that they leave in one vectored write. Record data comes from its file,
//! and not through its map, whose pages would stay in the process's resident memory (decision 0004).

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_protocol::{Chunk, Encoded};

use crate::gather::{SLICES_MAX, gather, gather_slices};
use crate::transport::{FilePosition, Stream};

/// Chunks of up to this many bytes are copied together, which is cheaper than one more slice in the write.
const COPY_MAX: usize = 1024;

/// Shared chunks of at least this many bytes are sent with `sendfile`, which is worth its additional system calls.
const FROM_FILE_MIN: usize = 48 * 1024;

/// The initial size of the buffer for small chunks. The buffer is reused unless it grew beyond four times that.
const TAIL_BYTES: usize = 4 * 1024;

/// Frames that wait to be sent.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// The first part, in order.
    slices: VecDeque<Chunk>,
    /// The part after `slices`: lengths and small chunks.
    tail: BytesMut,
    bytes: usize,
    /// The part of `bytes` that is in shared chunks.
    shared_bytes: usize,
    /// The number of sent bytes of the first of `slices`, or of `tail` if there is none. They take memory until all of it is sent.
    sent_of_first: usize,
    /// True if the stream has taken all bytes, and has yet to send some.
    is_flushing: bool,
}

impl Outbox {
    /// Adds a frame: the length of `message`, then `message`.
    pub(crate) fn push(&mut self, message: Encoded) {
        let size = message.size_in_bytes();
        if self.tail.capacity() == 0 {
            self.tail.reserve(TAIL_BYTES);
        }
        self.tail.put_i32(i32::try_from(size).expect("encoded messages are below 2 GiB"));
        self.bytes += 4 + size;
        for chunk in message.into_chunks() {
            if chunk.bytes.len() <= COPY_MAX {
                self.tail.extend_from_slice(&chunk.bytes);
                continue;
            }
            if !self.tail.is_empty() {
                self.slices.push_back(Chunk { bytes: self.tail.split().freeze(), is_shared: false });
            }
            self.shared_bytes += if chunk.is_shared { chunk.bytes.len() } else { 0 };
            self.slices.push_back(chunk);
        }
    }

    /// The number of unsent bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// True if nothing is left to send, here or in the stream.
    pub(crate) fn is_empty(&self) -> bool {
        self.bytes == 0 && !self.is_flushing
    }

    /// The number of bytes that take memory: all but those of shared chunks.
    pub(crate) fn held_bytes(&self) -> usize {
        let is_first_shared = self.slices.front().is_some_and(|first| first.is_shared);
        self.bytes - self.shared_bytes + if is_first_shared { 0 } else { self.sent_of_first }
    }

    /// Returns true if some of the unsent bytes are in shared chunks.
    pub(crate) fn has_shared_chunks(&self) -> bool {
        self.shared_bytes > 0
    }

    /// The parts of shared chunks among `bytes_max` bytes, of which the first comes after `skipped` others.
    pub(crate) fn shared_chunks(&self, mut skipped: usize, mut bytes_max: usize) -> Vec<Bytes> {
        let mut shared = Vec::new();
        for Chunk { bytes, is_shared } in &self.slices {
            let start = skipped.min(bytes.len());
            let end = bytes.len().min(start + bytes_max);
            if *is_shared && start < end {
                shared.push(bytes.slice(start..end));
            }
            skipped -= start;
            bytes_max -= end - start;
            if bytes_max == 0 {
                break;
            }
        }
        shared
    }

    /// Writes until everything is sent, or `bytes_max` bytes, from which the sent ones are subtracted. `Pending` means that the stream
    /// takes no more for now and will wake the task. `file_of` tells where the bytes of a shared chunk lie in a file.
    pub(crate) fn poll_send(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut dyn Stream,
        bytes_max: &mut usize,
        file_of: &dyn Fn(&[u8]) -> Option<FilePosition>,
    ) -> Poll<io::Result<()>> {
        // `sendfile` passes 64 KiB at a time to the socket. A client that keeps up would get the end of each portion in a packet of its
        // own, and be woken for it at this thread's expense. A cork is only a hint, but one that stays would delay the reply.
        let is_long = |chunk: &Chunk| chunk.is_shared && chunk.bytes.len() >= FROM_FILE_MIN;
        let sends_file = stream.encrypts().is_none() && self.slices.iter().take(SLICES_MAX).any(is_long);
        let is_corked = sends_file && stream.set_corked(true).is_ok();
        let sent = self.poll_write_all(context, stream, bytes_max, file_of);
        if is_corked {
            stream.set_corked(false)?;
        }
        sent
    }

    fn poll_write_all(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut dyn Stream,
        bytes_max: &mut usize,
        file_of: &dyn Fn(&[u8]) -> Option<FilePosition>,
    ) -> Poll<io::Result<()>> {
        while self.bytes > 0 && *bytes_max > 0 {
            let sent = ready!(self.poll_write(context, stream, *bytes_max, file_of))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.advance(sent);
            *bytes_max -= sent;
        }
        if self.bytes == 0 {
            let flushed = Pin::new(stream).poll_flush(context);
            self.is_flushing = flushed.is_pending();
            return flushed;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_write(
        &self,
        context: &mut Context<'_>,
        stream: &mut dyn Stream,
        bytes_max: usize,
        file_of: &dyn Fn(&[u8]) -> Option<FilePosition>,
    ) -> Poll<io::Result<usize>> {
        let Some(first) = self.slices.front() else {
            return Pin::new(stream).poll_write(context, &self.tail[..self.tail.len().min(bytes_max)]);
        };
        let parts =
            self.slices.iter().map(|chunk| (&chunk.bytes[..], chunk.is_shared)).chain([(&self.tail[..], false)]);
        if let Some(write_bytes_max) = stream.encrypts().filter(|_| self.has_shared_chunks()) {
            // Nothing is copied for a stream that would not take it.
            ready!(Pin::new(&mut *stream).poll_flush(context))?;
            return gather(parts, bytes_max.min(write_bytes_max), file_of, |copy| {
                Pin::new(stream).poll_write(context, copy)
            })?;
        }
        let file_to_send = |chunk: &Chunk, sent: usize| {
            (chunk.is_shared && sent + chunk.bytes.len() >= FROM_FILE_MIN).then(|| file_of(&chunk.bytes))?
        };
        if let Some(from) = file_to_send(first, self.sent_of_first) {
            match ready!(stream.poll_send_file(context, &from, first.bytes.len().min(bytes_max))) {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {}
                sent => return Poll::Ready(sent),
            }
        }
        let next_file = (1..self.slices.len().min(SLICES_MAX)).find(|at| file_to_send(&self.slices[*at], 0).is_some());
        gather_slices(parts.take(next_file.unwrap_or(SLICES_MAX)), bytes_max, file_of, |slices| {
            Pin::new(stream).poll_write_vectored(context, slices)
        })?
    }

    fn advance(&mut self, mut sent: usize) {
        self.bytes -= sent;
        while let Some(Chunk { bytes, is_shared }) = self.slices.front_mut() {
            let len = sent.min(bytes.len());
            self.shared_bytes -= if *is_shared { len } else { 0 };
            if len < bytes.len() {
                bytes.advance(len);
                self.sent_of_first += len;
                return;
            }
            sent -= len;
            self.slices.pop_front();
            self.sent_of_first = 0;
        }
        self.tail.advance(sent);
        self.sent_of_first = if self.tail.is_empty() { 0 } else { self.sent_of_first + sent };
        if self.tail.is_empty() && (self.tail.capacity() > 4 * TAIL_BYTES || !self.tail.try_reclaim(TAIL_BYTES)) {
            self.tail = BytesMut::new();
        }
    }
}
