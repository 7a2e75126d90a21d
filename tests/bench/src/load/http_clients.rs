//! [`HttpClients`]: HTTP connections that are kept alive, each with one request in flight.
//!
//! Like the hot path's replayer, they never sleep, so that the broker does not pay for waking them.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hdrhistogram::Histogram;
use rustix::event::{Timespec, epoll};

use crate::metric::{latency_histogram, nanoseconds};

/// The time without any response after which a turn fails.
const SILENCE_MAX: Duration = Duration::from_secs(30);

const AT_ONCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };
const ONE_SECOND: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

pub(super) struct HttpClients {
    connections: Vec<Connection>,
    epoll: OwnedFd,
    poll_timeout: Timespec,
}

/// A connection with at most one request in flight.
struct Connection {
    socket: TcpStream,
    sent_at: Instant,
    /// The part of the response that has arrived.
    response: Vec<u8>,
}

impl HttpClients {
    pub(super) fn connect(address: SocketAddr, connections: usize) -> Result<HttpClients> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).context("create an epoll")?;
        let connect = |index| {
            let socket = TcpStream::connect(address).with_context(|| format!("connect to {address}"))?;
            socket.set_nodelay(true).and_then(|()| socket.set_nonblocking(true)).context("configure a socket")?;
            epoll::add(&epoll, &socket, epoll::EventData::new_u64(index), epoll::EventFlags::IN)?;
            Ok(Connection { socket, sent_at: Instant::now(), response: Vec::new() })
        };
        let connections = (0..connections as u64).map(connect).collect::<Result<_>>()?;
        Ok(HttpClients { connections, epoll, poll_timeout: AT_ONCE })
    }

    /// Lets them sleep after all, which leaves the cores to the nodes while nothing is measured.
    pub(super) fn sleeping(self) -> HttpClients {
        HttpClients { poll_timeout: ONE_SECOND, ..self }
    }

    /// Sends the `request` of each number below `count`, and returns the times to their responses.
    pub(super) fn run(&mut self, count: u64, request: impl Fn(u64) -> String) -> Result<Histogram<u64>> {
        let mut latency = latency_histogram();
        let mut unsent = 0..count;
        for (connection, number) in self.connections.iter_mut().zip(&mut unsent) {
            connection.send(request(number).as_bytes())?;
        }
        let mut events = Vec::with_capacity(64);
        let mut last_response_at = Instant::now();
        while latency.len() < count {
            epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut events), Some(&self.poll_timeout))?;
            ensure!(last_response_at.elapsed() < SILENCE_MAX, "no response for {SILENCE_MAX:?}");
            for event in events.drain(..) {
                let connection = &mut self.connections[event.data.u64() as usize];
                if connection.receive()? {
                    last_response_at = Instant::now();
                    latency.saturating_record(nanoseconds(last_response_at - connection.sent_at));
                    unsent.next().map_or(Ok(()), |number| connection.send(request(number).as_bytes()))?;
                }
            }
        }
        Ok(latency)
    }

    /// Sends the `request` of each connection's number, and awaits no response.
    pub(super) fn send_on_each(&mut self, request: impl Fn(u64) -> String) -> Result<()> {
        self.connections
            .iter_mut()
            .zip(0..)
            .try_for_each(|(connection, number)| connection.send(request(number).as_bytes()))
    }

    /// Errors: a response has arrived.
    pub(super) fn expect_silence(&mut self) -> Result<()> {
        let mut events = Vec::with_capacity(1);
        epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut events), Some(&AT_ONCE))?;
        let Some(event) = events.first() else { return Ok(()) };
        let connection = &mut self.connections[event.data.u64() as usize];
        connection.receive()?;
        bail!("an unexpected response: {}", String::from_utf8_lossy(&connection.response))
    }
}

impl Connection {
    /// The socket's buffer is empty, so it takes the whole request.
    fn send(&mut self, request: &[u8]) -> Result<()> {
        self.response.clear();
        self.sent_at = Instant::now();
        self.socket.write_all(request).context("send a request")
    }

    /// Reads once, and returns true if the response is complete. Errors: its status is not 200.
    fn receive(&mut self) -> Result<bool> {
        let mut buffer = [0; 2048];
        match self.socket.read(&mut buffer) {
            Ok(0) => bail!("the server closed the connection"),
            Ok(len) => self.response.extend_from_slice(&buffer[..len]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => return Ok(false),
            Err(error) => return Err(error).context("receive a response"),
        }
        let response = String::from_utf8_lossy(&self.response);
        let Some((head, body)) = response.split_once("\r\n\r\n") else { return Ok(false) };
        ensure!(head.starts_with("HTTP/1.1 200 "), "a request failed: {response}");
        let mut headers = head.lines().filter_map(|line| line.split_once(':'));
        let (_, len) = headers.find(|it| it.0.eq_ignore_ascii_case("content-length")).context("no Content-Length")?;
        Ok(body.len() >= len.trim().parse().context("parse Content-Length")?)
    }
}

/// The text of a request to localhost.
pub(super) fn request(method: &str, path: &str, content_type: &str, body: &str) -> String {
    let headers = format!("Host: localhost\r\nContent-Type: {content_type}\r\nContent-Length: {}", body.len());
    format!("{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}")
}
