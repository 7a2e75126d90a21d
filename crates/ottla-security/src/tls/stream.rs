//! [`TlsStream`]: one connection over TLS.
//!
//! rustls is driven by hand for two reasons. It would read its socket in steps of 4 KiB, where this takes up to 128 KiB at once, without a
//! buffer of that size for each connection. And a handshake's cryptography has to run on another thread than the connections.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, BufRead, IoSlice, Write};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::Bytes;
use ottla_net::transport::Stream;
use rustls::Connection;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};

use super::failure::Failure;

/// The bounds of one read from the socket, which otherwise is as large as the caller's.
const READ_BYTES_MIN: usize = 4 * 1024;
const READ_BYTES_MAX: usize = 128 * 1024;

/// The most bytes that are encrypted at once, and so the most that are held for a client that does not read. A client that has taken
/// [`EAGER_AFTER_BYTES`] gets larger writes, which are cheaper.
const WRITE_BYTES: usize = 48 * 1024;
const WRITE_BYTES_OF_EAGER: usize = 256 * 1024;
const EAGER_AFTER_BYTES: usize = 32 * 1024 * 1024;

thread_local! {
    static RECEIVED: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES_MAX]);
}

#[derive(Debug)]
pub(super) struct TlsStream {
    socket: Box<dyn Stream>,
    pub(super) session: Connection,
    /// Received bytes for whose content the last read had no room.
    undecrypted: Bytes,
    written_bytes: usize,
}

impl TlsStream {
    /// A stream whose handshake is still to come: [`TlsStream::exchange`] and [`TlsStream::process`] by turns.
    pub(super) fn new(socket: Box<dyn Stream>, session: impl Into<Connection>) -> TlsStream {
        TlsStream { socket, session: session.into(), undecrypted: Bytes::new(), written_bytes: 0 }
    }

    /// Sends this side's part of the handshake, and receives some of the other's. Returns the number of these bytes; `None` once the
    /// handshake is over.
    pub(super) async fn exchange(&mut self) -> io::Result<Option<usize>> {
        self.flush().await?;
        if !self.session.is_handshaking() {
            return Ok(None);
        }
        let TlsStream { socket, session, .. } = self;
        match poll_fn(|context| polled(session.read_tls(&mut Nonblocking(&mut **socket, context)))).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            received => Ok(Some(received)),
        }
    }

    /// Does the cryptography that the received bytes call for.
    pub(super) fn process(&mut self) -> Result<(), Failure> {
        let Err(error) = self.session.process_new_packets() else { return Ok(()) };
        // The alert tells the other side why. Nobody waits for a socket that does not take it.
        let _ = self.poll_send(&mut Context::from_waker(Waker::noop()));
        Err(error.into())
    }

    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.session.wants_write() {
            if ready!(polled(self.session.write_tls(&mut Nonblocking(&mut *self.socket, context))))? == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Decrypts `received` as far as `into` has room, and keeps the rest. Returns false if the other side has said that it is done.
    fn decrypt(&mut self, mut received: &[u8], into: &mut ReadBuf<'_>) -> io::Result<bool> {
        while into.remaining() > 0 {
            let mut reader = self.session.reader();
            match polled(reader.fill_buf())? {
                Poll::Ready([]) => return Ok(false),
                Poll::Ready(content) => {
                    let len = content.len().min(into.remaining());
                    into.put_slice(&content[..len]);
                    reader.consume(len);
                }
                Poll::Pending if received.is_empty() => break,
                Poll::Pending => {
                    self.session.read_tls(&mut received)?;
                    self.process()?;
                }
            }
        }
        self.undecrypted = Bytes::copy_from_slice(received);
        Ok(true)
    }
}

impl Stream for TlsStream {
    fn local_address(&self) -> SocketAddr {
        self.socket.local_address()
    }

    fn peer_address(&self) -> SocketAddr {
        self.socket.peer_address()
    }

    fn encrypts(&self) -> Option<usize> {
        Some(if self.written_bytes < EAGER_AFTER_BYTES { WRITE_BYTES } else { WRITE_BYTES_OF_EAGER })
    }
}

impl AsyncRead for TlsStream {
    /// A socket that ends without TLS's own goodbye, as those of many clients do, reads as the end too: frames have lengths, so none can be
    /// cut short unnoticed.
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let (room, earlier) = (into.remaining(), std::mem::take(&mut self.undecrypted));
        let mut is_open = self.decrypt(&earlier, into)?;
        RECEIVED.with_borrow_mut(|buffer| {
            while is_open && room > 0 && into.remaining() == room {
                let mut received = ReadBuf::new(&mut buffer[..room.clamp(READ_BYTES_MIN, READ_BYTES_MAX)]);
                ready!(Pin::new(&mut *self.socket).poll_read(context, &mut received))?;
                is_open = !received.filled().is_empty() && self.decrypt(received.filled(), into)?;
            }
            Poll::Ready(Ok(()))
        })
    }
}

impl AsyncWrite for TlsStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_send(context))?;
        let bytes_max = self.encrypts();
        self.session.set_buffer_limit(bytes_max);
        let taken = self.session.writer().write_vectored(slices)?;
        self.written_bytes = self.written_bytes.saturating_add(taken);
        // The next write or flush sends what the socket does not take now.
        let _ = self.poll_send(context)?;
        Poll::Ready(Ok(taken))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_send(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.session.send_close_notify();
        ready!(self.poll_send(context))?;
        Pin::new(&mut *self.socket).poll_shutdown(context)
    }
}

/// A socket as rustls takes it: `Pending` is the error `WouldBlock`.
struct Nonblocking<'a, 'b>(&'a mut dyn Stream, &'a mut Context<'b>);

impl io::Read for Nonblocking<'_, '_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut into = ReadBuf::new(into);
        unpolled(Pin::new(&mut *self.0).poll_read(self.1, &mut into))?;
        Ok(into.filled().len())
    }
}

impl Write for Nonblocking<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        unpolled(Pin::new(&mut *self.0).poll_write(self.1, bytes))
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        unpolled(Pin::new(&mut *self.0).poll_write_vectored(self.1, slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn polled<T>(result: io::Result<T>) -> Poll<io::Result<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
        result => Poll::Ready(result),
    }
}

fn unpolled<T>(poll: Poll<io::Result<T>>) -> io::Result<T> {
    match poll {
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        Poll::Ready(result) => result,
    }
}
