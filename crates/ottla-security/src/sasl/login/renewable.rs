//! [`Renewable`]: a stream whose session has an end (KIP-368).
//!
//! It is renewed in place, because a controller takes the end of a broker's connection as a sign that the broker is gone. A broker closes
//! no connection that is silent, so the renewal can wait for the next request.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use ottla_net::timer::{self, Instant};
use ottla_net::transport::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Login;

/// The longest time that a renewal may take.
const RENEWAL_MAX: Duration = Duration::from_secs(10);

/// The shortest time between two renewals, so that requests get their turn however short the sessions are.
const INTERVAL_MIN: Duration = Duration::from_millis(50);

/// An authenticated stream with the means to authenticate again.
#[derive(Debug)]
pub(super) struct Renewable {
    stream: Box<dyn Stream>,
    login: Login,
    renew_at: Option<Instant>,
}

impl Renewable {
    pub(super) fn new(stream: Box<dyn Stream>, login: Login, lifetime: Duration) -> Renewable {
        Renewable { stream, login, renew_at: renew_at(lifetime) }
    }
}

/// The last quarter of a session is left for requests that are on their way.
fn renew_at(lifetime: Duration) -> Option<Instant> {
    timer::now().checked_add((lifetime / 4 * 3).max(INTERVAL_MIN))
}

impl Stream for Renewable {
    fn local_address(&self) -> SocketAddr {
        self.stream.local_address()
    }

    fn peer_address(&self) -> SocketAddr {
        self.stream.peer_address()
    }

    fn needs_renewal(&self) -> bool {
        self.renew_at.is_some_and(|time| time <= timer::now())
    }

    fn renew(&mut self) -> Pin<Box<dyn Future<Output = io::Result<()>> + Send + '_>> {
        Box::pin(async {
            let lifetime = timer::timeout(RENEWAL_MAX, self.login.converse(&mut *self.stream)).await??;
            self.renew_at = lifetime.and_then(renew_at);
            Ok(())
        })
    }
}

impl AsyncRead for Renewable {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Renewable {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
