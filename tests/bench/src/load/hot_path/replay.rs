//! The replayer: it sends prebuilt requests as fast as the responses come back, so that the benchmark measures the
//! server and not a client library.
//!
//! It has one thread, non-blocking sockets, and an epoll that is polled without ever sleeping. On a virtual machine,
//! waking an idle core takes microseconds, which would count as the server's CPU time. Every connection keeps a fixed
//! number of requests in flight. Each request is written with one call and has a correlation id of its own. Its
//! response must have the same id and the expected length, and no error. The latency of a request is the time from the
//! first attempt to write it until the last byte of its response was read.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use hdrhistogram::Histogram;
use rustix::event::{Timespec, epoll};

use super::prebuilt::{CORRELATION_ID_AT, PrebuiltRequest};
use crate::metric::{latency_histogram, nanoseconds};

/// Time without any response after which the run fails.
const SILENCE_MAX: Duration = Duration::from_secs(15);

const AT_ONCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 0 };

/// The maximum number of bytes per read. The buffer fits into the second-level cache.
const READ_BYTES: usize = 256 * 1024;

/// The part of a response that is kept for checking. The rest is read and dropped.
const HEAD_BYTES: usize = 256;

/// Connections to one server. Each has its own copy of the requests, which it repeats in turn.
#[derive(Debug)]
pub(crate) struct Replayer {
    connections: Vec<Connection>,
    in_flight_max: usize,
    epoll: OwnedFd,
    received: Box<[u8]>,
}

impl Replayer {
    /// Opens `connections` connections. Connection `n` starts with request `n`, so that several connections spread over
    /// the requests.
    pub(crate) fn connect(
        address: SocketAddr,
        connections: usize,
        in_flight_max: usize,
        requests: &[PrebuiltRequest],
    ) -> Result<Replayer> {
        ensure!(!requests.is_empty(), "no request to send");
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC).context("create an epoll")?;
        let connections = (0..connections)
            .map(|index| Connection::open(address, requests.to_vec(), index))
            .collect::<Result<Vec<_>>>()?;
        for (index, connection) in connections.iter().enumerate() {
            epoll::add(&epoll, &connection.socket, event_data(index), epoll::EventFlags::IN)
                .context("watch a socket")?;
        }
        Ok(Replayer { connections, in_flight_max, epoll, received: vec![0; READ_BYTES].into_boxed_slice() })
    }

    /// Sends `count` requests and returns their latencies. No request is in flight afterwards.
    ///
    /// Errors: a response has an unexpected form, a connection is closed, or no response arrives for [`SILENCE_MAX`].
    pub(crate) fn run(&mut self, count: u64) -> Result<Histogram<u64>> {
        let mut latency = latency_histogram();
        let mut unsent = count;
        let mut unanswered = count;
        for index in 0..self.connections.len() {
            self.send(index, &mut unsent)?;
        }
        let mut events = Vec::with_capacity(64);
        let mut last_response_at = Instant::now();
        while unanswered > 0 {
            epoll::wait(&self.epoll, rustix::buffer::spare_capacity(&mut events), Some(&AT_ONCE))
                .context("look at the sockets")?;
            if events.is_empty() {
                let silence = last_response_at.elapsed();
                ensure!(silence < SILENCE_MAX, "no answer for {} s; {unanswered} are missing", silence.as_secs());
                continue;
            }
            last_response_at = Instant::now();
            for event in events.drain(..) {
                let index = usize::try_from(event.data.u64()).expect("it was a usize");
                let answered = self.connections[index].receive(&mut self.received, &mut latency)?;
                unanswered -= answered;
                self.send(index, &mut unsent)?;
            }
        }
        Ok(latency)
    }

    /// Sends requests until the connection's window is full. If the socket does not accept all bytes, epoll reports
    /// when it does again.
    fn send(&mut self, index: usize, unsent: &mut u64) -> Result<()> {
        let connection = &mut self.connections[index];
        let blocked = connection.send(self.in_flight_max, unsent)?;
        if blocked == connection.blocked {
            return Ok(());
        }
        connection.blocked = blocked;
        let interest = if blocked { epoll::EventFlags::IN | epoll::EventFlags::OUT } else { epoll::EventFlags::IN };
        epoll::modify(&self.epoll, &connection.socket, event_data(index), interest).context("watch a socket")
    }
}

fn event_data(index: usize) -> epoll::EventData {
    epoll::EventData::new_u64(index as u64)
}

/// A request that waits for its response.
#[derive(Debug)]
struct Pending {
    correlation_id: i32,
    request: usize,
    begun: Instant,
}

#[derive(Debug)]
struct Connection {
    socket: TcpStream,
    requests: Vec<PrebuiltRequest>,
    /// The index of the next request, or of the one that is partly written.
    next: usize,
    /// The number of bytes of `next` that are written; 0 before it is started.
    written: usize,
    /// True if epoll watches for the socket to accept bytes again.
    blocked: bool,
    next_correlation_id: i32,
    pending: VecDeque<Pending>,
    answers: ResponseReader,
}

impl Connection {
    fn open(address: SocketAddr, requests: Vec<PrebuiltRequest>, index: usize) -> Result<Connection> {
        let socket = TcpStream::connect(address).with_context(|| format!("connect to {address}"))?;
        socket.set_nodelay(true).context("set TCP_NODELAY")?;
        socket.set_nonblocking(true).context("make the socket non-blocking")?;
        let next = index % requests.len();
        Ok(Connection {
            socket,
            requests,
            next,
            written: 0,
            blocked: false,
            next_correlation_id: 1,
            pending: VecDeque::new(),
            answers: ResponseReader::new(),
        })
    }

    /// Writes requests until the window is full, no request is left, or the socket accepts no more. Returns true in the
    /// last case.
    fn send(&mut self, in_flight_max: usize, unsent: &mut u64) -> Result<bool> {
        loop {
            if self.written == 0 {
                if *unsent == 0 || self.pending.len() == in_flight_max {
                    return Ok(false);
                }
                *unsent -= 1;
                self.begin();
            }
            let frame = &self.requests[self.next].frame;
            match self.socket.write(&frame[self.written..]) {
                Ok(count) => self.written += count,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(true),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error).context("send a request"),
            }
            if self.written == frame.len() {
                self.written = 0;
                self.next = (self.next + 1) % self.requests.len();
            }
        }
    }

    fn begin(&mut self) {
        let correlation_id = self.next_correlation_id;
        self.next_correlation_id = correlation_id.wrapping_add(1);
        let frame = &mut self.requests[self.next].frame;
        frame[CORRELATION_ID_AT..CORRELATION_ID_AT + 4].copy_from_slice(&correlation_id.to_be_bytes());
        self.pending.push_back(Pending { correlation_id, request: self.next, begun: Instant::now() });
    }

    /// Reads once, and checks and counts the responses that are complete. Returns their number.
    fn receive(&mut self, buffer: &mut [u8], latency: &mut Histogram<u64>) -> Result<u64> {
        let count = match self.socket.read(buffer) {
            Ok(0) => bail!("the server closed the connection"),
            Ok(count) => count,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => return Ok(0),
            Err(error) => return Err(error).context("receive an answer"),
        };
        let Connection { requests, pending, answers, .. } = self;
        let now = Instant::now();
        let mut answered = 0;
        answers.take(&buffer[..count], |head, length| {
            let request = pending.pop_front().context("an answer came that was not asked for")?;
            let id = i32::from_be_bytes(head[..4].try_into().expect("an answer's head has at least eight bytes"));
            ensure!(
                id == request.correlation_id,
                "the answer to {} has the correlation id {id}",
                request.correlation_id
            );
            requests[request.request].expected.check(head, length)?;
            latency.saturating_record(nanoseconds(now - request.begun));
            answered += 1;
            Ok(())
        })?;
        Ok(answered)
    }
}

/// Splits a stream into responses, and keeps the first bytes of each.
#[derive(Debug)]
struct ResponseReader {
    /// The length prefix and the first [`HEAD_BYTES`] of the current response.
    head: [u8; 4 + HEAD_BYTES],
    /// The number of bytes of the current response that have arrived, including the length prefix.
    taken: usize,
}

impl ResponseReader {
    fn new() -> ResponseReader {
        ResponseReader { head: [0; 4 + HEAD_BYTES], taken: 0 }
    }

    /// Processes received bytes. `complete` is called with the head and the length of each response that ends in them.
    fn take(&mut self, mut bytes: &[u8], mut complete: impl FnMut(&[u8], usize) -> Result<()>) -> Result<()> {
        while !bytes.is_empty() {
            let end = if self.taken < 4 { 4 } else { 4 + self.length()? };
            let count = bytes.len().min(end - self.taken);
            if self.taken < self.head.len() {
                let kept = count.min(self.head.len() - self.taken);
                self.head[self.taken..self.taken + kept].copy_from_slice(&bytes[..kept]);
            }
            self.taken += count;
            bytes = &bytes[count..];
            if self.taken == end && end > 4 {
                let length = end - 4;
                complete(&self.head[4..4 + length.min(HEAD_BYTES)], length)?;
                self.taken = 0;
            }
        }
        Ok(())
    }

    fn length(&self) -> Result<usize> {
        let length = i32::from_be_bytes([self.head[0], self.head[1], self.head[2], self.head[3]]);
        ensure!(length >= 8, "an answer of {length} bytes");
        usize::try_from(length).context("read an answer's length")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(length: usize, fill: u8) -> Vec<u8> {
        let mut bytes = i32::try_from(length).unwrap().to_be_bytes().to_vec();
        bytes.resize(4 + length, fill);
        bytes
    }

    fn answers_in_pieces_of(piece: usize, stream: &[u8]) -> Vec<(u8, usize, usize)> {
        let mut reader = ResponseReader::new();
        let mut seen = Vec::new();
        for bytes in stream.chunks(piece) {
            reader
                .take(bytes, |head, length| {
                    seen.push((head[0], head.len(), length));
                    Ok(())
                })
                .unwrap();
        }
        seen
    }

    #[test]
    fn answers_are_cut_at_their_lengths_however_the_stream_is_split() {
        let stream = [answer(8, 1), answer(10_000, 2), answer(60, 3)].concat();
        let whole = vec![(1, 8, 8), (2, HEAD_BYTES, 10_000), (3, 60, 60)];
        for piece in [1, 3, 7, 259, 4096, stream.len()] {
            assert_eq!(answers_in_pieces_of(piece, &stream), whole, "in pieces of {piece}");
        }
    }

    #[test]
    fn answer_shorter_than_a_header_is_rejected() {
        let mut reader = ResponseReader::new();
        assert!(reader.take(&answer(7, 0), |_, _| Ok(())).is_err());
    }
}
