//! [`pipe`]: a connection within the process.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};

use super::Stream;

/// The most unread bytes in each direction.
const BUFFER_BYTES: usize = 64 * 1024;

/// Returns the client's and the server's end of a connection that claims to be between these addresses.
pub fn pipe(client: SocketAddr, server: SocketAddr) -> (Box<dyn Stream>, Box<dyn Stream>) {
    let (of_client, of_server) = tokio::io::duplex(BUFFER_BYTES);
    (
        Box::new(PipeEnd { stream: of_client, local_address: client, peer_address: server }),
        Box::new(PipeEnd { stream: of_server, local_address: server, peer_address: client }),
    )
}

#[derive(Debug)]
struct PipeEnd {
    stream: DuplexStream,
    local_address: SocketAddr,
    peer_address: SocketAddr,
}

impl Stream for PipeEnd {
    fn local_address(&self) -> SocketAddr {
        self.local_address
    }

    fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }

    fn encrypts(&self) -> Option<usize> {
        Some(BUFFER_BYTES)
    }
}

impl AsyncRead for PipeEnd {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for PipeEnd {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
