//! [`Output`]: the replies that a connection has not sent yet.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::task::{Context, Poll};

use bytes::{Buf, Bytes, BytesMut};
use ottla_net::RawConnection;

/// The size from which a reply is not copied, and at which copied replies are closed as one piece.
const PIECE_BYTES: usize = 16 * 1024;

/// The most pieces of one write.
const SLICES_MAX: usize = 32;

/// The send buffer: `pieces`, and then `tail`.
#[derive(Default)]
pub(super) struct Output {
    pieces: VecDeque<Bytes>,
    tail: BytesMut,
    len: usize,
    /// True if TLS may still hold written bytes.
    needs_flush: bool,
}

impl Output {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_sent(&self) -> bool {
        self.len == 0 && !self.needs_flush
    }

    pub(super) fn push(&mut self, bytes: Bytes) {
        self.len += bytes.len();
        if !self.tail.is_empty() && self.tail.len() + bytes.len() >= PIECE_BYTES {
            self.pieces.push_back(std::mem::take(&mut self.tail).freeze());
        }
        if bytes.len() < PIECE_BYTES {
            self.tail.extend_from_slice(&bytes);
        } else {
            self.pieces.push_back(bytes);
        }
    }

    /// Sends as much as the socket takes, and returns the number of these bytes. If some are left, the socket wakes the task.
    pub(super) fn send(&mut self, context: &mut Context<'_>, socket: &mut RawConnection) -> io::Result<usize> {
        let before = self.len;
        while self.len > 0 {
            let Poll::Ready(sent) = self.poll_write(context, socket)? else { return Ok(before - self.len) };
            self.advance(sent);
            self.needs_flush = true;
        }
        self.needs_flush = self.needs_flush && socket.poll_flush(context)?.is_pending();
        Ok(before)
    }

    fn poll_write(&self, context: &mut Context<'_>, socket: &mut RawConnection) -> Poll<io::Result<usize>> {
        if self.pieces.is_empty() {
            return socket.poll_write(context, &[IoSlice::new(&self.tail)]);
        }
        let all = self.pieces.iter().map(|piece| &piece[..]).chain([&self.tail[..]]);
        socket.poll_write(context, &all.take(SLICES_MAX).map(IoSlice::new).collect::<Vec<_>>())
    }

    fn advance(&mut self, mut sent: usize) {
        self.len -= sent;
        while let Some(piece) = self.pieces.pop_front_if(|piece| piece.len() <= sent) {
            sent -= piece.len();
        }
        match self.pieces.front_mut() {
            Some(piece) => piece.advance(sent),
            None if sent == self.tail.len() => self.tail.clear(),
            None => self.tail.advance(sent),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_replies_keep_their_order_through_partial_writes() {
        let lengths = [3, PIECE_BYTES, 5, PIECE_BYTES - 1, 2, 3 * PIECE_BYTES, 1];
        let replies: Vec<Bytes> = lengths.iter().zip(0..).map(|(len, byte)| vec![byte; *len].into()).collect();
        let mut output = Output::default();
        replies.iter().for_each(|reply| output.push(reply.clone()));
        let mut expected = &replies.concat()[..];
        for step in [1, 2, PIECE_BYTES + 1, 3 * PIECE_BYTES, 7].into_iter().cycle().take(10) {
            let sent = step.min(output.len());
            output.advance(sent);
            expected = &expected[sent..];
            assert!(output.pieces.iter().flatten().chain(&output.tail).eq(expected) && output.len() == expected.len());
        }
        assert!(output.is_sent());
    }
}
