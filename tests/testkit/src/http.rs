//! HTTP/1.1 over one blocking socket, with or without TLS. [`HttpClient`] says how to connect, [`HttpConnection`] is one connection, and
//! [`Page`] one response. Nothing is retried, no redirect is followed, and no cookie is kept.
#![expect(clippy::disallowed_types, reason = "a client of the process under test, outside of any simulation")]

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, connect, socket_with};
use rustls::StreamOwned;
use serde_json::Value;

use crate::TlsClient;
use crate::wait::{self, TIMEOUT};

/// An HTTP response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The status code.
    pub status: u16,
    /// The status line and headers, unparsed.
    pub head: String,
    /// The body.
    pub body: String,
}

/// A server, and the headers of every request to it.
#[derive(Clone)]
pub struct HttpClient {
    address: SocketAddr,
    source: Option<IpAddr>,
    tls: Option<TlsClient>,
    headers: Vec<(String, String)>,
    idle: Option<Arc<Idle>>,
}

/// A connection that can be reused, and the time of its last response.
type Idle = Mutex<Option<(HttpConnection, Instant)>>;

/// One connection, which stays open between requests.
pub struct HttpConnection {
    socket: BufReader<Box<dyn Socket>>,
    headers: String,
    is_head_request: bool,
    unread: Body,
}

trait Socket: Read + Write + Send {}

impl<T: Read + Write + Send> Socket for T {}

/// The rest of the current response.
#[derive(Clone, Copy)]
enum Body {
    None,
    Bytes(usize),
    Chunks,
    UntilClosed,
}

impl Page {
    /// Sends a GET request for `path`.
    pub fn get(address: SocketAddr, path: &str) -> Result<Self> {
        Self::request(address, "GET", path)
    }

    /// Sends a request without a body.
    pub fn request(address: SocketAddr, method: &str, path: &str) -> Result<Self> {
        HttpClient::new(address).call(method, path, "")
    }

    /// Sends a PUT request with `json` as its body.
    pub fn put_json(address: SocketAddr, path: &str, json: &str) -> Result<Self> {
        HttpClient::new(address).header("Content-Type", "application/json").call("PUT", path, json)
    }

    /// The value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().skip(1).filter_map(|line| line.split_once(':'));
        headers.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }

    /// The body as JSON. Errors: the status is not 200, or the body is something else.
    pub fn json(&self) -> Result<Value> {
        ensure!(self.status == 200, "status {}: {}", self.status, self.body);
        serde_json::from_str(&self.body).with_context(|| format!("parse {}", self.body))
    }
}

impl HttpClient {
    /// A client of plain HTTP, whose only header is `Host`.
    pub fn new(address: SocketAddr) -> Self {
        let headers = vec![("Host".to_owned(), address.to_string())];
        Self { address, source: None, tls: None, headers, idle: None }
    }

    /// The same client with HTTPS.
    #[must_use]
    pub fn over_tls(&self, tls: &TlsClient) -> Self {
        Self { tls: Some(tls.clone()), idle: None, ..self.clone() }
    }

    /// The same client at another IPv4 address of this machine, so that the server can tell it from others.
    #[must_use]
    pub fn bound_to(&self, source: IpAddr) -> Self {
        Self { source: Some(source), idle: None, ..self.clone() }
    }

    /// The same client, but it and those that differ only in headers reuse a connection. A TLS handshake is slow in a debug build.
    #[must_use]
    pub fn keep_alive(&self) -> Self {
        Self { idle: Some(Arc::default()), ..self.clone() }
    }

    /// The same client with a header, which replaces one of that name.
    #[must_use]
    pub fn header(&self, name: &str, value: &str) -> Self {
        let others = self.headers.iter().filter(|(key, _)| !key.eq_ignore_ascii_case(name)).cloned();
        Self { headers: others.chain([(name.to_owned(), value.to_owned())]).collect(), ..self.clone() }
    }

    /// Sends a GET request.
    pub fn get(&self, path: &str) -> Result<Page> {
        self.call("GET", path, "")
    }

    /// Sends a request, and waits for its response.
    pub fn call(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Result<Page> {
        let idle = || self.idle.as_ref().map(|idle| idle.lock().expect("nobody panics holding it"));
        let recent = idle().and_then(|mut idle| idle.take()).filter(|(_, since)| wait::now() < *since + TIMEOUT);
        let mut connection = match recent {
            Some((connection, _)) => HttpConnection { headers: self.header_lines(), ..connection },
            None => self.connect()?,
        };
        let page = connection.call(method, path, &body)?;
        // A server that has rejected a request before its body may close the connection without saying so.
        let stays_open = page.header("connection") != Some("close") && (page.status == 200 || body.as_ref().is_empty());
        if let Some(mut idle) = idle().filter(|_| stays_open) {
            *idle = Some((connection, wait::now()));
        }
        Ok(page)
    }

    /// Opens a connection. Each read and write on it may take [`TIMEOUT`].
    pub fn connect(&self) -> Result<HttpConnection> {
        let stream = self.open().with_context(|| format!("connect to {}", self.address))?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let socket: Box<dyn Socket> = match &self.tls {
            Some(tls) => Box::new(StreamOwned::new(tls.begin(self.address)?, stream)),
            None => Box::new(stream),
        };
        let headers = self.header_lines();
        Ok(HttpConnection { socket: BufReader::new(socket), headers, is_head_request: false, unread: Body::None })
    }

    fn header_lines(&self) -> String {
        self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect()
    }

    fn open(&self) -> std::io::Result<TcpStream> {
        let Some(source) = self.source else { return TcpStream::connect_timeout(&self.address, TIMEOUT) };
        let socket = socket_with(AddressFamily::INET, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        bind(&socket, &SocketAddr::new(source, 0))?;
        connect(&socket, &self.address)?;
        Ok(socket.into())
    }
}

impl HttpConnection {
    /// Sends a request, and waits for its response.
    pub fn call(&mut self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Result<Page> {
        self.send(method, path, body)?;
        self.receive().with_context(|| format!("{method} {path}"))
    }

    /// Sends a request without waiting for the response.
    pub fn send(&mut self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Result<()> {
        let body = body.as_ref();
        let length = if body.is_empty() { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
        let head = format!("{method} {path} HTTP/1.1\r\n{}{length}\r\n", self.headers);
        self.is_head_request = method == "HEAD";
        self.send_bytes(&[head.as_bytes(), body].concat())
    }

    /// Sends `bytes` unchanged.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> Result<()> {
        let socket = self.socket.get_mut();
        socket.write_all(bytes).and_then(|()| socket.flush()).context("send a request")
    }

    /// Waits for the next response. Errors: also if its body is not UTF-8.
    pub fn receive(&mut self) -> Result<Page> {
        let page = self.receive_head()?;
        Ok(Page { body: String::from_utf8(self.read_body()?).context("read a page")?, ..page })
    }

    /// Waits for the head of the next response, and leaves the body to [`Self::read_body`] or [`Self::read_piece`].
    pub fn receive_head(&mut self) -> Result<Page> {
        let mut lines = Vec::new();
        while let Some(line) = Some(self.read_line()?).filter(|line| !line.is_empty()) {
            lines.push(line);
        }
        let head = lines.join("\r\n");
        let status = head.split(' ').nth(1).context("a status line")?.parse().context("a status")?;
        let page = Page { status, head, body: String::new() };
        self.unread = match page.header("content-length") {
            _ if self.is_head_request || matches!(status, 204 | 304) => Body::None,
            _ if page.header("transfer-encoding") == Some("chunked") => Body::Chunks,
            Some(length) => Body::Bytes(length.parse().context("a length")?),
            None => Body::UntilClosed,
        };
        Ok(page)
    }

    /// Reads the rest of the body.
    pub fn read_body(&mut self) -> Result<Vec<u8>> {
        let mut body = Vec::new();
        while let Some(piece) = self.read_piece()? {
            body.extend_from_slice(&piece);
        }
        Ok(body)
    }

    /// Waits for the next piece of the body; `None` at its end. Errors: the connection ends before the body does.
    pub fn read_piece(&mut self) -> Result<Option<Vec<u8>>> {
        let mut piece = Vec::new();
        match std::mem::replace(&mut self.unread, Body::None) {
            Body::None => {}
            Body::Bytes(length) => piece = self.read_bytes(length)?,
            Body::UntilClosed => drop(self.socket.read_to_end(&mut piece).context("read a body")?),
            Body::Chunks => {
                let length = usize::from_str_radix(&self.read_line()?, 16).context("the length of a chunk")?;
                piece = self.read_bytes(length)?;
                ensure!(self.read_line()?.is_empty(), "a chunk is longer than it says");
                self.unread = if length > 0 { Body::Chunks } else { Body::None };
            }
        }
        Ok(Some(piece).filter(|piece| !piece.is_empty()))
    }

    fn read_bytes(&mut self, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.socket.read_exact(&mut bytes).context("read a body")?;
        Ok(bytes)
    }

    fn read_line(&mut self) -> Result<String> {
        let mut line = String::new();
        self.socket.read_line(&mut line).context("read a response")?;
        Ok(line.strip_suffix("\r\n").with_context(|| format!("the connection ended after {line:?}"))?.to_owned())
    }
}
