//! [`Parser`]: splits the bytes of a client into requests.
//!
//! A request is an array of bulk strings, or an inline line (`inline.rs`). The parser keeps its place in an incomplete request, so that no
//! argument is scanned twice. It uses nothing of this crate, because the fuzz target compiles it alone.

mod inline;
#[cfg(test)]
mod tests;

use std::ops::Range;

use bytes::{Bytes, BytesMut};

/// The most arguments of a request.
const ARGUMENTS_MAX: usize = 1 << 20;

/// The longest inline request, in bytes.
const INLINE_BYTES_MAX: usize = 64 * 1024;

/// The most arguments and bytes of a request before a login. HELLO with all options has seven arguments.
const ARGUMENTS_MAX_BEFORE_LOGIN: usize = 10;
const BYTES_MAX_BEFORE_LOGIN: usize = 16 * 1024;

/// The longest line with a number: its marker, a sign, 19 digits and CRLF.
const HEADER_BYTES_MAX: usize = 23;

/// The memory that an argument takes besides its bytes, for its place in the buffer and for its slice.
pub(crate) const ARGUMENT_COST: usize = 48;

/// One command as the client sent it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Request {
    /// The command's name and its arguments, as slices of the receive buffer. Never empty.
    pub(crate) args: Vec<Bytes>,
    /// The memory that the request takes, in bytes.
    pub(crate) cost: usize,
}

/// The limits on a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    /// The highest [cost](Request::cost).
    pub(crate) cost_max: usize,
    pub(crate) is_logged_in: bool,
}

/// The reason why bytes are no request, in Redis' words where Redis has some. It ends the connection.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ProtocolError(pub(crate) String);

/// The progress in the request at the beginning of the buffer.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    /// The number of bytes that have been looked at.
    position: usize,
    /// The number of arguments; `None` before the array's header.
    announced: Option<usize>,
    /// The places of the arguments that are complete.
    complete: Vec<Range<usize>>,
    /// The length of the argument that begins at `position`, once its header is read.
    arriving: Option<usize>,
}

impl Parser {
    /// Takes the next request from `buffer`, which may only have grown at its end since the last call. `None` if it is incomplete. After an
    /// error, each further call returns the same.
    pub(crate) fn next(&mut self, buffer: &mut BytesMut, limits: Limits) -> Result<Option<Request>, ProtocolError> {
        loop {
            let request = match buffer.first() {
                None => None,
                Some(b'*') => self.array(buffer, limits)?,
                Some(0x16) => return Err(error("TLS handshake on a listener without TLS")),
                // The length of a Kafka request begins with this byte.
                Some(0) => return Err(error("this listener is for Redis clients")),
                Some(_) => self.inline(buffer, limits)?,
            };
            // Redis ignores empty arrays and empty lines.
            if request.as_ref().is_none_or(|request| !request.args.is_empty()) {
                return Ok(request);
            }
        }
    }

    /// The length that the buffer must reach to complete the argument that is arriving.
    pub(crate) fn needed_bytes(&self) -> usize {
        self.arriving.map_or(0, |len| self.position + len + 2)
    }

    /// The memory that the incomplete request takes besides its bytes.
    pub(crate) fn overhead(&self) -> usize {
        self.complete.len() * ARGUMENT_COST
    }

    fn array(&mut self, buffer: &mut BytesMut, limits: Limits) -> Result<Option<Request>, ProtocolError> {
        if self.announced.is_none() {
            self.array_header(buffer, limits)?;
        }
        let Some(announced) = self.announced else { return Ok(None) };
        while self.complete.len() < announced {
            if self.arriving.is_none() {
                self.bulk_header(buffer, limits)?;
            }
            let Some(len) = self.arriving else { return Ok(None) };
            let end = self.position + len;
            match buffer.get(end..end + 2) {
                None => return Ok(None),
                Some(b"\r\n") => self.complete.push(self.position..end),
                Some(_) => return Err(error("a bulk string is longer than its length")),
            }
            (self.position, self.arriving) = (end + 2, None);
        }
        let cost = self.position + self.overhead();
        let bytes = buffer.split_to(self.position).freeze();
        let args = self.complete.drain(..).map(|range| bytes.slice(range)).collect();
        self.complete.shrink_to(64);
        (self.position, self.announced) = (0, None);
        Ok(Some(Request { args, cost }))
    }

    fn array_header(&mut self, buffer: &[u8], limits: Limits) -> Result<(), ProtocolError> {
        const INVALID: &str = "invalid multibulk length";
        let Some((count, header_bytes)) = header(buffer, INVALID)? else { return Ok(()) };
        let count = usize::try_from(count).unwrap_or(0);
        if count > ARGUMENTS_MAX {
            return Err(error(format!("{INVALID}: a command may have at most {ARGUMENTS_MAX} arguments")));
        }
        if count > ARGUMENTS_MAX_BEFORE_LOGIN && !limits.is_logged_in {
            return Err(error("unauthenticated multibulk length"));
        }
        (self.position, self.announced) = (header_bytes, Some(count));
        Ok(())
    }

    fn bulk_header(&mut self, buffer: &[u8], limits: Limits) -> Result<(), ProtocolError> {
        const INVALID: &str = "invalid bulk length";
        let rest = &buffer[self.position..];
        if let Some(marker) = rest.first().filter(|marker| **marker != b'$') {
            return Err(error(format!("expected '$', got '{}'", marker.escape_ascii())));
        }
        let Some((len, header_bytes)) = header(rest, INVALID)? else { return Ok(()) };
        let len = usize::try_from(len).map_err(|_| error(INVALID))?;
        let end = len.saturating_add(self.position + header_bytes + 2);
        let Limits { cost_max, is_logged_in } = limits;
        if end > BYTES_MAX_BEFORE_LOGIN && !is_logged_in {
            return Err(error("unauthenticated bulk length"));
        }
        if end.saturating_add(self.overhead() + ARGUMENT_COST) > cost_max {
            return Err(error(format!("{INVALID}: a command may have at most {cost_max} bytes")));
        }
        (self.position, self.arriving) = (self.position + header_bytes, Some(len));
        Ok(())
    }

    fn inline(&mut self, buffer: &mut BytesMut, limits: Limits) -> Result<Option<Request>, ProtocolError> {
        let bytes_max = if limits.is_logged_in { INLINE_BYTES_MAX } else { BYTES_MAX_BEFORE_LOGIN };
        let window = &buffer[..buffer.len().min(bytes_max)];
        let Some(distance) = window.iter().skip(self.position).position(|byte| *byte == b'\n') else {
            self.position = window.len();
            return if window.len() < bytes_max { Ok(None) } else { Err(error("too big inline request")) };
        };
        let len = self.position + distance + 1;
        let args = inline::split(&window[..len]).ok_or_else(|| error("unbalanced quotes in request"))?;
        let cost = len + args.len() * ARGUMENT_COST;
        drop(buffer.split_to(len));
        self.position = 0;
        Ok(Some(Request { args, cost }))
    }
}

/// A number as Redis reads it: without blanks, a plus sign or leading zeros.
pub(crate) fn integer(text: &[u8]) -> Option<i64> {
    let is_canonical = matches!(text, b"0" | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..]);
    str::from_utf8(text).ok().filter(|_| is_canonical)?.parse().ok()
}

/// The number in the line at the beginning of `bytes`, and the length of that line; `None` if it is incomplete.
fn header(bytes: &[u8], invalid: &str) -> Result<Option<(i64, usize)>, ProtocolError> {
    match bytes.iter().take(HEADER_BYTES_MAX).position(|byte| *byte == b'\n') {
        None if bytes.len() < HEADER_BYTES_MAX => Ok(None),
        None => Err(error(invalid)),
        Some(end) => {
            let number = bytes[1..end].strip_suffix(b"\r").and_then(integer).ok_or_else(|| error(invalid))?;
            Ok(Some((number, end + 1)))
        }
    }
}

fn error(reason: impl Into<String>) -> ProtocolError {
    ProtocolError(reason.into())
}
