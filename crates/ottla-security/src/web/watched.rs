//! [`Watched`]: the stream under an HTTP client, which notes progress and outlasts a failed write.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use ottla_net::transport::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A server that refuses an upload responds and closes the connection. The write that fails then must not hide the response, so the
/// rest of the request is discarded, and the next read ends the exchange.
pub(super) struct Watched {
    stream: Box<dyn Stream>,
    /// Set whenever bytes are read or written.
    has_moved: Arc<AtomicBool>,
    is_closed: bool,
}

impl Watched {
    pub(super) fn new(stream: Box<dyn Stream>, has_moved: Arc<AtomicBool>) -> Watched {
        Watched { stream, has_moved, is_closed: false }
    }

    /// Returns `discarded` once the server has closed the connection.
    fn write<T>(
        &mut self,
        discarded: T,
        write: impl FnOnce(Pin<&mut Box<dyn Stream>>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if self.is_closed {
            return Poll::Ready(Ok(discarded));
        }
        match ready!(write(Pin::new(&mut self.stream))) {
            Err(error) if matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset) => {
                self.is_closed = true;
                Poll::Ready(Ok(discarded))
            }
            written => Poll::Ready(written),
        }
    }

    fn report<T>(&self, moved: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if let Poll::Ready(Ok(_)) = moved {
            self.has_moved.store(true, Ordering::Relaxed);
        }
        moved
    }
}

impl AsyncRead for Watched {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.stream).poll_read(context, into);
        self.report(read)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = self.write(bytes.len(), |stream| stream.poll_write(context, bytes));
        self.report(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes = slices.iter().map(|slice| slice.len()).sum();
        let written = self.write(bytes, |stream| stream.poll_write_vectored(context, slices));
        self.report(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.write((), |stream| stream.poll_flush(context))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
