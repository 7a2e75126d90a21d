//! [`Posting`]: small records over HTTP, one plain POST each, on connections that are kept alive.
//!
//! Like the hot path's replayer, the client never sleeps, so that the broker does not pay for waking it.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hdrhistogram::Histogram;
use rustix::event::{Timespec, epoll};

use super::{ACK_LATENCY, Driver};
use crate::case::ONE_RECORD;
use crate::meter::Meter;
use crate::metric::{Metric, Round, latency_histogram, nanoseconds};
use crate::topic::Topic;

/// The requests for each second of a window's nominal length.
const REQUESTS_PER_SECOND: f64 = 10_000.0;

/// The time without any response after which a turn fails.
const SILENCE_MAX: Duration = Duration::from_secs(30);

const AT_ONCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };

pub(super) struct Posting<'c> {
    topic: Topic<'c>,
    request: Vec<u8>,
    connections: Vec<Connection>,
    epoll: OwnedFd,
    /// The requests of all turns so far.
    sent: u64,
}

/// A connection with at most one request in flight.
struct Connection {
    socket: TcpStream,
    sent_at: Instant,
    /// The part of the response that has arrived.
    response: Vec<u8>,
}

impl<'c> Posting<'c> {
    pub(super) fn new(topic: &Topic<'c>, connections: usize) -> Result<Posting<'c>> {
        let address = topic.cluster.http_address.context("the node does not serve HTTP")?;
        let value = "x".repeat(ONE_RECORD.value_bytes);
        let headers = format!("Host: {address}\r\nContent-Type: text/plain\r\nContent-Length: {}", value.len());
        let request = format!("POST /api/v1/topics/{}/records HTTP/1.1\r\n{headers}\r\n\r\n{value}", topic.name);
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).context("create an epoll")?;
        let connect = |index| {
            let socket = TcpStream::connect(address).with_context(|| format!("connect to {address}"))?;
            socket.set_nodelay(true).and_then(|()| socket.set_nonblocking(true)).context("configure a socket")?;
            epoll::add(&epoll, &socket, epoll::EventData::new_u64(index), epoll::EventFlags::IN)?;
            Ok(Connection { socket, sent_at: Instant::now(), response: Vec::new() })
        };
        let connections = (0..connections as u64).map(connect).collect::<Result<_>>()?;
        Ok(Posting { topic: topic.clone(), request: request.into_bytes(), connections, epoll, sent: 0 })
    }

    /// Sends `count` requests, and returns the times to their responses.
    fn post(&mut self, count: u64) -> Result<Histogram<u64>> {
        let mut latency = latency_histogram();
        let mut unsent = 0..count;
        for (connection, _) in self.connections.iter_mut().zip(&mut unsent) {
            connection.send(&self.request)?;
        }
        let mut events = Vec::with_capacity(64);
        let mut last_response_at = Instant::now();
        while latency.len() < count {
            epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut events), Some(&AT_ONCE))?;
            ensure!(last_response_at.elapsed() < SILENCE_MAX, "no response for {SILENCE_MAX:?}");
            for event in events.drain(..) {
                let connection = &mut self.connections[event.data.u64() as usize];
                if connection.receive()? {
                    last_response_at = Instant::now();
                    latency.saturating_record(nanoseconds(last_response_at - connection.sent_at));
                    unsent.next().map_or(Ok(()), |_| connection.send(&self.request))?;
                }
            }
        }
        self.sent += count;
        Ok(latency)
    }
}

impl Driver for Posting<'_> {
    fn turn(&mut self, meter: &Meter, seconds: f64) -> Result<Round> {
        let count = (seconds * REQUESTS_PER_SECOND).ceil() as u64;
        let (latency, mut usage) = meter.measure(&self.topic.cluster.pids(), || self.post(count))?;
        let stored: i64 = self.topic.positions()?.iter().map(|position| position.end_offset).sum();
        ensure!(stored as u64 == self.sent, "the topic has {stored} records after {} requests", self.sent);
        usage.add_count(Metric::RequestsPerS, Metric::CpuUsPerRequest, count);
        usage.add_latency(ACK_LATENCY, &latency);
        Ok(usage.round)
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
