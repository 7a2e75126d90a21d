//! [`Connection`]: a connection to a node on this machine.
#![expect(clippy::disallowed_types, reason = "talks to real processes, outside of any simulation")]

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, Result};
use socket2::{Domain, Socket, Type};

use crate::codec::Codec;
use crate::value::Value;

/// The answer to a request at which the node closes the connection.
pub(crate) const CLOSED: &str = "closed";
const TIMEOUT: Duration = Duration::from_secs(60);

/// It is opened by the first request, and again after the node has closed it.
#[derive(Debug)]
pub(crate) struct Connection {
    node: SocketAddr,
    /// The loopback address of this end.
    from: Ipv4Addr,
    stream: Option<TcpStream>,
    correlation_id: i32,
}

impl Connection {
    pub(crate) fn new(node: SocketAddr, from: Ipv4Addr) -> Connection {
        Connection { node, from, stream: None, correlation_id: 0 }
    }

    /// Sends `body` with a header that has `claimed_version`.
    pub(crate) fn send(&mut self, codec: Codec<'_>, claimed_version: i16, body: &[u8]) -> Result<()> {
        let stream = match &mut self.stream {
            Some(stream) => stream,
            None => self.stream.insert(self.open().with_context(|| format!("connect to {}", self.node))?),
        };
        self.correlation_id += 1;
        let header = codec.request_header(claimed_version, self.correlation_id);
        let size = i32::try_from(header.len() + body.len())?;
        stream.write_all(&[&size.to_be_bytes()[..], &header, body].concat()).context("send the request")
    }

    /// Returns the response to the last request, or [`CLOSED`].
    pub(crate) fn receive(&mut self, codec: Codec<'_>) -> Result<Value> {
        let stream = self.stream.as_mut().context("no request was sent")?;
        let mut size = [0; 4];
        match stream.read_exact(&mut size) {
            Err(error) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => {
                self.stream = None;
                return Ok(CLOSED.into());
            }
            read => read.context("wait for the response")?,
        }
        let mut frame = vec![0; i32::from_be_bytes(size).try_into()?];
        stream.read_exact(&mut frame).context("read the response")?;
        codec.response(&frame, self.correlation_id)
    }

    fn open(&self) -> Result<TcpStream> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.bind(&SocketAddr::from((self.from, 0)).into())?;
        socket.connect(&self.node.into())?;
        let stream = TcpStream::from(socket);
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        Ok(stream)
    }
}
