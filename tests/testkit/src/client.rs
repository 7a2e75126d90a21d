//! [`Client`]: Kafka's protocol over one blocking socket, with or without TLS.
//!
//! The client does not retry, validate or follow metadata. It sends exactly what a test gives it, and returns exactly what the broker
//! sends.
#![expect(clippy::disallowed_types, reason = "a client of the process under test, outside of any simulation")]

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::{BufMut as _, Bytes, BytesMut};
use ottla_protocol::messages::{ApiVersionsRequest, ApiVersionsResponse};
use ottla_protocol::{Request, Response as _};
use rustls::{ClientConnection, Stream};

use crate::wait::TIMEOUT;
use crate::{TlsClient, requests};

/// Larger than any response that a test requests.
const FRAME_BYTES_MAX: usize = 256 << 20;

/// The result of reading from the connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// A frame, without its length prefix.
    Frame(Bytes),
    /// The broker closed or reset the connection.
    Closed,
    /// Nothing arrived within the time limit.
    Timeout,
}

/// One connection.
#[derive(Debug)]
pub struct Client {
    stream: TcpStream,
    tls: Option<Box<ClientConnection>>,
    correlation_id: i32,
    /// The longest wait for a response.
    limit: Duration,
}

impl Client {
    /// Connects to `address`.
    pub fn connect(address: SocketAddr) -> Result<Self> {
        Self::connect_within(address, TIMEOUT)
    }

    /// Connects to `address`. Waits up to `limit` for the connection, and later for each response.
    pub fn connect_within(address: SocketAddr, limit: Duration) -> Result<Self> {
        let stream = TcpStream::connect_timeout(&address, limit).with_context(|| format!("connect to {address}"))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(limit))?;
        stream.set_write_timeout(Some(limit))?;
        Ok(Self { stream, tls: None, correlation_id: 0, limit })
    }

    /// Connects to `address`, and does the client's part of the handshake.
    pub fn over_tls(address: SocketAddr, tls: &TlsClient) -> Result<Self> {
        let (mut client, mut session) = (Self::connect(address)?, Box::new(tls.begin(address)?));
        session.complete_io(&mut client.stream)?;
        Ok(Self { tls: Some(session), ..client })
    }

    /// Sends `request` and waits for its response.
    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        let sent = self.send(version, request)?;
        let (correlation_id, response) = self.read_answer::<R>(version)?;
        ensure!(correlation_id == sent, "answer {correlation_id} to request {sent}");
        Ok(response)
    }

    /// Does the same as [`Client::call`], and reads the response into `buffer`. Its memory is reused if the previous response is dropped,
    /// which lets the client read large responses as fast as a real consumer.
    pub fn call_into<R: Request>(&mut self, version: i16, request: &R, buffer: &mut Bytes) -> Result<R::Response> {
        let (sent, mut length) = (self.send(version, request)?, [0; 4]);
        self.read_exact(&mut length).context("read from the broker")?;
        let length = u32::from_be_bytes(length) as usize;
        ensure!(length <= FRAME_BYTES_MAX, "a frame of {length} bytes");
        let mut memory = BytesMut::from(std::mem::take(buffer));
        memory.resize(memory.len().max(length), 0);
        self.read_exact(&mut memory[..length]).context("read a frame from the broker")?;
        *buffer = memory.freeze();
        let (correlation_id, response) = R::Response::decode(version, buffer.slice(..length))?;
        ensure!(correlation_id == sent, "answer {correlation_id} to request {sent}");
        Ok(response)
    }

    /// Waits for the response to the oldest unanswered request, which must be of type `R`. Responses come in the order of the requests.
    pub fn receive<R: Request>(&mut self, version: i16) -> Result<R::Response> {
        Ok(self.read_answer::<R>(version)?.1)
    }

    fn read_answer<R: Request>(&mut self, version: i16) -> Result<(i32, R::Response)> {
        match self.read_reply()? {
            Reply::Frame(frame) => Ok(R::Response::decode(version, frame)?),
            nothing => bail!("no answer to {} version {version}: {nothing:?}", R::KEY),
        }
    }

    /// Sends `request` without waiting for the response. Returns the correlation id.
    pub fn send<R: Request>(&mut self, version: i16, request: &R) -> Result<i32> {
        self.correlation_id += 1;
        let frame = requests::frame(version, self.correlation_id, request)?;
        self.send_frame(&frame)?;
        Ok(self.correlation_id)
    }

    /// Sends `frame` with its length prefix.
    pub fn send_frame(&mut self, frame: &[u8]) -> Result<()> {
        let mut bytes = BytesMut::with_capacity(4 + frame.len());
        bytes.put_i32(i32::try_from(frame.len())?);
        bytes.put_slice(frame);
        self.send_bytes(&bytes)
    }

    /// Sends `bytes` unchanged.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        let sent = match &mut self.tls {
            Some(tls) => {
                let mut stream = Stream::new(&mut **tls, &mut self.stream);
                stream.write_all(bytes).and_then(|()| stream.flush())
            }
            None => self.stream.write_all(bytes),
        };
        sent.context("send to the broker")
    }

    fn read_exact(&mut self, into: &mut [u8]) -> std::io::Result<()> {
        match &mut self.tls {
            Some(tls) => Stream::new(&mut **tls, &mut self.stream).read_exact(into),
            None => self.stream.read_exact(into),
        }
    }

    /// Sets the time limit for later sends. After a send has timed out, the connection is unusable.
    pub fn give_up_sending_after(&mut self, limit: Duration) -> Result<()> {
        self.stream.set_write_timeout(Some(limit)).context("set a limit for sending")
    }

    /// Closes the sending side of the connection.
    pub fn finish_sending(&mut self) -> Result<()> {
        self.stream.shutdown(Shutdown::Write).context("close the sending side")
    }

    /// Waits for the next frame, up to [`TIMEOUT`] or the limit that the connection was given.
    pub fn read_reply(&mut self) -> Result<Reply> {
        self.read_reply_for(self.limit)
    }

    /// Waits up to `limit` for the next frame. `limit` must not be zero.
    pub fn read_reply_for(&mut self, limit: Duration) -> Result<Reply> {
        self.stream.set_read_timeout(Some(limit))?;
        let mut length = [0; 4];
        match self.read_exact(&mut length) {
            Ok(()) => {}
            Err(error) => return reply_without_frame(&error).context("read from the broker"),
        }
        self.stream.set_read_timeout(Some(self.limit))?;
        let length = usize::try_from(i32::from_be_bytes(length)).context("a negative frame length")?;
        ensure!(length <= FRAME_BYTES_MAX, "a frame of {length} bytes");
        let mut frame = vec![0; length];
        self.read_exact(&mut frame).context("read a frame from the broker")?;
        Ok(Reply::Frame(frame.into()))
    }

    /// Requests the served API versions, with version 0 of ApiVersions.
    pub fn api_versions(&mut self) -> Result<ApiVersionsResponse> {
        self.call(0, &ApiVersionsRequest::default())
    }
}

fn reply_without_frame(error: &std::io::Error) -> Result<Reply> {
    match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => Ok(Reply::Closed),
        ErrorKind::WouldBlock | ErrorKind::TimedOut => Ok(Reply::Timeout),
        _ => bail!("{error}"),
    }
}
