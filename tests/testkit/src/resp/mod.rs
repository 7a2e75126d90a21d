//! [`RespClient`]: Redis' protocol over one blocking socket, with or without TLS. It shares no code with the broker, and never retries.
#![expect(clippy::disallowed_types, reason = "a client of the process under test, outside of any simulation")]

mod value;

use std::io::{self, BufRead as _, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use rustls::{ClientConnection, StreamOwned};

pub use self::value::{Resp, StreamEntry, StreamId};
use crate::TlsClient;
use crate::wait::TIMEOUT;

/// One connection. It speaks RESP2 until a test sends `HELLO 3`.
#[derive(Debug)]
pub struct RespClient {
    socket: BufReader<Socket>,
}

#[derive(Debug)]
enum Socket {
    Plain(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl RespClient {
    /// Connects to `address`.
    pub fn connect(address: SocketAddr) -> Result<Self> {
        Self::connect_within(address, TIMEOUT)
    }

    /// Connects to `address`. Waits up to `limit` for the connection, and later for each reply.
    pub fn connect_within(address: SocketAddr, limit: Duration) -> Result<Self> {
        Ok(Self::on(Socket::Plain(open(address, limit)?)))
    }

    /// Connects to `address`, and does the client's part of the handshake.
    pub fn over_tls(address: SocketAddr, tls: &TlsClient) -> Result<Self> {
        let (mut stream, mut session) = (open(address, TIMEOUT)?, tls.begin(address)?);
        session.complete_io(&mut stream)?;
        Ok(Self::on(Socket::Tls(Box::new(StreamOwned::new(session, stream)))))
    }

    fn on(socket: Socket) -> Self {
        Self { socket: BufReader::with_capacity(64 << 10, socket) }
    }

    /// Sends the command whose arguments are the words of `line`, and waits for its reply. Errors: also a reply that is an error.
    pub fn run(&mut self, line: &str) -> Result<Resp> {
        self.call(line.split(' '))?.ok().with_context(|| line.to_owned())
    }

    /// Sends the command whose arguments are the words of `line`, and returns the text of its error. Errors: the reply is no error.
    pub fn rejection(&mut self, line: &str) -> Result<String> {
        match self.call(line.split(' '))? {
            Resp::Error(text) => Ok(text),
            other => bail!("{line} has the reply {other:?}"),
        }
    }

    /// Sends a command and waits for its reply, which may be a [`Resp::Error`].
    pub fn call<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> Result<Resp> {
        self.send(arguments)?;
        self.receive()
    }

    /// Sends a command without waiting for its reply.
    pub fn send<A: AsRef<[u8]>>(&mut self, arguments: impl IntoIterator<Item = A>) -> Result<()> {
        self.send_bytes(&Self::encode(arguments))
    }

    /// A command as bytes. Several of them in one [`RespClient::send_bytes`] are a pipeline.
    pub fn encode<A: AsRef<[u8]>>(arguments: impl IntoIterator<Item = A>) -> Vec<u8> {
        let arguments: Vec<A> = arguments.into_iter().collect();
        let mut bytes = format!("*{}\r\n", arguments.len()).into_bytes();
        for argument in arguments.iter().map(A::as_ref) {
            write!(bytes, "${}\r\n", argument.len()).expect("a vector takes all");
            bytes.extend_from_slice(argument);
            bytes.extend_from_slice(b"\r\n");
        }
        bytes
    }

    /// Sends `bytes` unchanged.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        let sent = match self.socket.get_mut() {
            Socket::Plain(stream) => stream.write_all(bytes),
            Socket::Tls(stream) => stream.write_all(bytes).and_then(|()| stream.flush()),
        };
        sent.context("send a command")
    }

    /// Waits for the next reply. Errors: the connection has ended, the time limit has passed, or the reply is malformed.
    pub fn receive(&mut self) -> Result<Resp> {
        Resp::read(&mut self.socket).context("read a reply")
    }

    /// True if a reply, or a part of one, has been read from the socket and not received yet.
    pub fn has_unread_bytes(&self) -> bool {
        !self.socket.buffer().is_empty()
    }

    /// Waits for the next event, and returns true if it is the end of the connection. A reply stays to be received.
    pub fn is_closed(&mut self) -> Result<bool> {
        match self.socket.fill_buf() {
            Ok(bytes) => Ok(bytes.is_empty()),
            Err(error) if matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => Ok(true),
            Err(error) => Err(error).context("wait for the end of the connection"),
        }
    }
}

impl AsFd for RespClient {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self.socket.get_ref() {
            Socket::Plain(stream) => stream.as_fd(),
            Socket::Tls(stream) => stream.sock.as_fd(),
        }
    }
}

fn open(address: SocketAddr, limit: Duration) -> Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, limit).with_context(|| format!("connect to {address}"))?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(limit))?;
    stream.set_write_timeout(Some(limit))?;
    Ok(stream)
}

impl Read for Socket {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = match self {
                Socket::Plain(stream) => stream.read(into),
                Socket::Tls(stream) => stream.read(into),
            };
            if !read.as_ref().is_err_and(|error| error.kind() == ErrorKind::Interrupted) {
                return read;
            }
        }
    }
}
