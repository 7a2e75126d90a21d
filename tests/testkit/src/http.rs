//! [`Page`]: the response to one HTTP request over a plain socket.
#![expect(clippy::disallowed_types, reason = "a client of the process under test, outside of any simulation")]

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context as _, Result};

use crate::wait::TIMEOUT;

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

impl Page {
    /// Sends a GET request for `path`.
    pub fn get(address: SocketAddr, path: &str) -> Result<Self> {
        Self::request(address, "GET", path)
    }

    /// Sends a request without a body, and reads until the server closes the connection.
    pub fn request(address: SocketAddr, method: &str, path: &str) -> Result<Self> {
        Self::exchange(address, &format!("{method} {path} HTTP/1.1\r\nHost: {address}\r\n\r\n"))
    }

    /// Sends a PUT request with `json` as its body.
    pub fn put_json(address: SocketAddr, path: &str, json: &str) -> Result<Self> {
        let headers = format!("Host: {address}\r\nContent-Type: application/json\r\nContent-Length: {}", json.len());
        Self::exchange(address, &format!("PUT {path} HTTP/1.0\r\n{headers}\r\n\r\n{json}"))
    }

    fn exchange(address: SocketAddr, request: &str) -> Result<Self> {
        let mut stream =
            TcpStream::connect_timeout(&address, TIMEOUT).with_context(|| format!("connect to {address}"))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).context("read a page")?;
        let (head, body) = answer.split_once("\r\n\r\n").with_context(|| format!("no page: {answer:?}"))?;
        let status = head.split(' ').nth(1).context("a status line")?.parse().context("a status")?;
        Ok(Self { status, head: head.to_owned(), body: body.to_owned() })
    }
}
