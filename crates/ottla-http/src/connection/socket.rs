//! [`Socket`]: a stream that returns the bytes that were read before it was handed over, and reports its activity.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use ottla_net::transport::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::activity::Activity;

#[derive(Debug)]
pub(super) struct Socket {
    stream: Box<dyn Stream>,
    received: Bytes,
    activity: Arc<Activity>,
}

impl Socket {
    pub(super) fn new(stream: Box<dyn Stream>, received: Vec<u8>, activity: Arc<Activity>) -> Socket {
        Socket { stream, received: received.into(), activity }
    }
}

impl Stream for Socket {
    fn local_address(&self) -> SocketAddr {
        self.stream.local_address()
    }

    fn peer_address(&self) -> SocketAddr {
        self.stream.peer_address()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.received.is_empty() {
            let len = self.received.len().min(buffer.remaining());
            buffer.put_slice(&self.received.split_to(len));
            return Poll::Ready(Ok(()));
        }
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.activity.on_received();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.activity.on_write(written.is_pending());
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
