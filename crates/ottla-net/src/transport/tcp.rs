//! [`TcpTransport`]: the operating system's TCP.

use std::net::{SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{io, thread};

use rustix::fs::sendfile;
use rustix::io::Errno;
use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::sync::oneshot;

use super::{BoxFuture, Endpoint, FilePosition, Listener, Stream, Transport};

/// The number of connections that the kernel queues for a listener; it caps this at `net.core.somaxconn`.
const BACKLOG: i32 = 1024;

/// The number of bytes that the kernel takes of a connection before it sends them (TCP_NOTSENT_LOWAT). Without this limit it holds up to 4
/// MB for each client that does not read, which count as memory of the node's container.
const UNSENT_BYTES_MAX: u32 = 512 * 1024;

/// The same for a client that has taken [`EAGER_AFTER_BYTES`] from files. Such bytes are pages of the page cache and no copies, and to send
/// them in small portions takes twice the CPU time.
const UNSENT_BYTES_MAX_OF_EAGER: u32 = 4 * 1024 * 1024;
const EAGER_AFTER_BYTES: usize = 32 * 1024 * 1024;

/// TCP with Nagle's algorithm off on both sides. Nagle's algorithm costs 44 ms on a 16 KB batch.
#[derive(Clone, Copy, Debug, Default)]
pub struct TcpTransport;

impl Transport for TcpTransport {
    fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        // So that a restarted broker can bind at once, though connections of its previous run have not timed out.
        socket.set_reuse_address(true)?;
        if address.is_ipv6() {
            // So that `[::]` and `0.0.0.0` can each have a listener on one port, whatever the system's default is.
            socket.set_only_v6(true)?;
        }
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        listener(socket)
    }

    fn connect(&self, peer: &Endpoint) -> BoxFuture<io::Result<Box<dyn Stream>>> {
        Box::pin(connect(peer.address()))
    }

    /// Nothing can interrupt a lookup. So each has a thread of its own, for which no other work and no shutdown waits.
    #[expect(clippy::disallowed_methods, reason = "this is the seam")]
    fn resolve(&self, peer: &Endpoint) -> BoxFuture<io::Result<Vec<SocketAddr>>> {
        let ((sender, receiver), peer) = (oneshot::channel(), peer.clone());
        let started =
            thread::Builder::new().name("ottla-dns".to_owned()).spawn(move || drop(sender.send(look_up(&peer))));
        Box::pin(async move {
            started?;
            receiver.await.map_err(io::Error::other)?
        })
    }
}

#[expect(clippy::disallowed_types, reason = "this is the seam")]
fn listener(socket: Socket) -> io::Result<Box<dyn Listener>> {
    let listener = tokio::net::TcpListener::from_std(std::net::TcpListener::from(socket))?;
    let local_address = listener.local_addr()?;
    Ok(Box::new(TcpListener { listener, local_address }))
}

fn look_up(peer: &Endpoint) -> io::Result<Vec<SocketAddr>> {
    let addresses = (peer.host.as_str(), peer.port).to_socket_addrs().map_err(|error| {
        let reason = error.to_string().replace("failed to lookup address information: ", "");
        io::Error::new(io::ErrorKind::HostUnreachable, reason)
    })?;
    Ok(addresses.collect())
}

#[expect(clippy::disallowed_types, reason = "this is the seam")]
async fn connect(address: Option<SocketAddr>) -> io::Result<Box<dyn Stream>> {
    let address = address.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "a host name needs a dialer"))?;
    TcpStream::boxed(tokio::net::TcpStream::connect(address).await?, address)
}

#[derive(Debug)]
#[expect(clippy::disallowed_types, reason = "this is the seam")]
struct TcpListener {
    listener: tokio::net::TcpListener,
    local_address: SocketAddr,
}

impl Listener for TcpListener {
    fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Box<dyn Stream>>> {
        self.listener.poll_accept(context).map(|accepted| {
            let (stream, peer_address) = accepted?;
            // Where the system does not have this limit, the kernel holds more.
            let _ = SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
            // An error here concerns this one client, which has left. Only an error of `accept` itself concerns the listener.
            TcpStream::boxed(stream, peer_address).map_err(|e| io::Error::new(io::ErrorKind::ConnectionAborted, e))
        })
    }

    fn local_address(&self) -> SocketAddr {
        self.local_address
    }
}

#[derive(Debug)]
#[expect(clippy::disallowed_types, reason = "this is the seam")]
struct TcpStream {
    stream: tokio::net::TcpStream,
    local_address: SocketAddr,
    peer_address: SocketAddr,
    bytes_from_files: usize,
}

impl TcpStream {
    /// The caller passes `peer_address`, because a socket that its client has reset does not know it any more.
    #[expect(clippy::disallowed_types, reason = "this is the seam")]
    fn boxed(stream: tokio::net::TcpStream, peer_address: SocketAddr) -> io::Result<Box<dyn Stream>> {
        stream.set_nodelay(true)?;
        let local_address = stream.local_addr()?;
        Ok(Box::new(TcpStream { stream, local_address, peer_address, bytes_from_files: 0 }))
    }

    fn on_sent_from_file(&mut self, bytes: usize) {
        let was_eager = self.bytes_from_files >= EAGER_AFTER_BYTES;
        self.bytes_from_files = self.bytes_from_files.saturating_add(bytes);
        if !was_eager && self.bytes_from_files >= EAGER_AFTER_BYTES {
            let _ = SockRef::from(&self.stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX_OF_EAGER);
        }
    }
}

impl Stream for TcpStream {
    fn local_address(&self) -> SocketAddr {
        self.local_address
    }

    fn peer_address(&self) -> SocketAddr {
        self.peer_address
    }

    #[expect(clippy::disallowed_types, reason = "this is the seam")]
    fn move_to_current_runtime(&mut self) -> io::Result<()> {
        self.stream = tokio::net::TcpStream::from_std(SockRef::from(&self.stream).try_clone()?.into())?;
        Ok(())
    }

    fn set_corked(&mut self, is_corked: bool) -> io::Result<()> {
        SockRef::from(&self.stream).set_tcp_cork(is_corked)
    }

    fn limit_unsent(&mut self, bytes: u32) -> io::Result<()> {
        SockRef::from(&self.stream).set_tcp_notsent_lowat(bytes)
    }

    fn keep_alive(&mut self, silence: Duration) -> io::Result<()> {
        SockRef::from(&self.stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(silence))
    }

    fn poll_send_file(
        &mut self,
        context: &mut Context<'_>,
        from: &FilePosition,
        len: usize,
    ) -> Poll<io::Result<usize>> {
        let send = || match sendfile(&self.stream, &from.file, Some(&mut { from.position }), len) {
            // Some file systems cannot hand their pages to a socket.
            Err(Errno::INVAL) => Err(io::ErrorKind::Unsupported.into()),
            sent => Ok(sent?),
        };
        loop {
            ready!(self.stream.poll_write_ready(context))?;
            match self.stream.try_io(Interest::WRITABLE, send) {
                Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                sent => return Poll::Ready(sent.inspect(|bytes| self.on_sent_from_file(*bytes))),
            }
        }
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::timer;
    use crate::transport::suite::{self, Hosts};

    #[tokio::test]
    async fn passes_the_suite_of_all_transports() {
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        suite::run(&Hosts { client: &TcpTransport, server: &TcpTransport, address }).await;
    }

    #[tokio::test]
    async fn listens_on_both_loopbacks_at_one_port() {
        let v4 = TcpTransport.bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("there is a free port");
        let same_port = SocketAddr::from(([0, 0, 0, 0, 0, 0, 0, 1], v4.local_address().port()));
        match TcpTransport.bind(same_port) {
            Ok(v6) => assert_eq!(v6.local_address(), same_port),
            // The machine has no IPv6.
            Err(e) => assert_eq!(e.kind(), io::ErrorKind::AddrNotAvailable),
        }
    }

    #[tokio::test]
    async fn the_kernel_takes_little_for_a_client_that_does_not_read() {
        let mut listener = TcpTransport.bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("there is a free port");
        let client = TcpTransport.connect(&Endpoint::from(listener.local_address())).await.expect("it listens");
        let mut stream = poll_fn(|context| listener.poll_accept(context)).await.expect("a client waits");
        let (bytes, mut taken) = (vec![7; 1 << 20], 0);
        while let Ok(written) = timer::timeout(Duration::from_millis(200), stream.write(&bytes)).await {
            taken += written.expect("open");
        }
        // The client's side takes some too.
        assert!(taken < 2 << 20, "{taken} bytes");
        drop(client);
    }

    /// Load balancers' health checks reset their connections like this.
    #[tokio::test]
    async fn a_client_that_resets_before_it_is_accepted_leaves_the_listener_usable() {
        let mut listener = TcpTransport.bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("there is a free port");
        let client = Socket::new(Domain::IPV4, Type::STREAM, Some(Protocol::TCP)).expect("a socket");
        client.connect(&listener.local_address().into()).expect("the kernel accepts");
        let address = client.local_addr().expect("it is connected").as_socket().expect("it is of IPv4");
        client.set_linger(Some(Duration::ZERO)).expect("a reset instead of a close");
        drop(client);

        let stream = poll_fn(|context| listener.poll_accept(context)).await.expect("the listener is well");
        assert_eq!(stream.peer_address(), address);
    }
}
