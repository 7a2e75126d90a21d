//! [`Writer`]: encodes replies in RESP2 or RESP3.

use bytes::Bytes;

use crate::{EntryId, Error};

/// The version of the protocol that a connection speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The version that every connection begins with.
    Resp2,
    /// The version after `HELLO 3`, which has maps, sets and one null.
    Resp3,
}

/// Encodes replies one after the other. An aggregate is its length, followed by its elements.
#[derive(Clone, Debug)]
pub struct Writer {
    protocol: Protocol,
    bytes: Vec<u8>,
}

impl Writer {
    /// An empty writer.
    pub fn new(protocol: Protocol) -> Writer {
        Writer { protocol, bytes: Vec::new() }
    }

    /// A simple string, in which line breaks become spaces.
    pub fn simple(&mut self, text: &str) {
        self.bytes.push(b'+');
        self.bytes.extend(text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
        self.raw(b"\r\n");
    }

    /// An error.
    pub fn error(&mut self, error: &Error) {
        self.bytes.push(b'-');
        self.raw(error.as_str().as_bytes());
        self.raw(b"\r\n");
    }

    /// An integer.
    pub fn integer(&mut self, value: i64) {
        self.raw(if value < 0 { b":-" } else { b":" });
        self.raw(Decimal::new(value.unsigned_abs()).as_bytes());
        self.raw(b"\r\n");
    }

    /// A bulk string.
    pub fn bulk(&mut self, bytes: &[u8]) {
        self.length(b'$', bytes.len());
        self.raw(bytes);
        self.raw(b"\r\n");
    }

    /// The null that stands for a string.
    pub fn null(&mut self) {
        self.raw(match self.protocol {
            Protocol::Resp2 => b"$-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// The null that stands for an array.
    pub fn null_array(&mut self) {
        self.raw(match self.protocol {
            Protocol::Resp2 => b"*-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// Begins an array of `len` elements.
    pub fn array(&mut self, len: usize) {
        self.length(b'*', len);
    }

    /// Begins a map of `len` pairs, which is a flat array in RESP2.
    pub fn map(&mut self, len: usize) {
        match self.protocol {
            Protocol::Resp2 => self.length(b'*', len * 2),
            Protocol::Resp3 => self.length(b'%', len),
        }
    }

    /// Begins a set of `len` elements, which is an array in RESP2.
    pub fn set(&mut self, len: usize) {
        match self.protocol {
            Protocol::Resp2 => self.length(b'*', len),
            Protocol::Resp3 => self.length(b'~', len),
        }
    }

    /// Text for people to read, which is a bulk string in RESP2.
    pub fn verbatim(&mut self, text: &str) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text.as_bytes()),
            Protocol::Resp3 => {
                self.length(b'=', "txt:".len() + text.len());
                self.raw(b"txt:");
                self.raw(text.as_bytes());
                self.raw(b"\r\n");
            }
        }
    }

    /// Bytes that are encoded already.
    pub fn raw(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// The number of bytes written.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns true if nothing is written.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// The bytes written.
    pub fn finish(self) -> Bytes {
        self.bytes.into()
    }

    /// An ID, as a bulk string.
    pub(crate) fn id(&mut self, id: EntryId) {
        let (ms, seq) = (Decimal::new(id.ms), Decimal::new(id.seq));
        self.length(b'$', ms.as_bytes().len() + 1 + seq.as_bytes().len());
        self.raw(ms.as_bytes());
        self.bytes.push(b'-');
        self.raw(seq.as_bytes());
        self.raw(b"\r\n");
    }

    /// A number of things, as an integer.
    pub(crate) fn count(&mut self, count: usize) {
        self.length(b':', count);
    }

    /// Makes an array of the `len` elements that were written since `position`.
    pub(crate) fn array_since(&mut self, position: usize, len: usize) {
        let (end, len) = (self.len(), Decimal::new(len as u64));
        let width = len.as_bytes().len() + 3;
        self.bytes.resize(end + width, 0);
        self.bytes.copy_within(position..end, position + width);
        let header = &mut self.bytes[position..position + width];
        header[0] = b'*';
        header[1..width - 2].copy_from_slice(len.as_bytes());
        header[width - 2..].copy_from_slice(b"\r\n");
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn truncate(&mut self, len: usize) {
        self.bytes.truncate(len);
    }

    pub(crate) fn into_vec(self) -> Vec<u8> {
        self.bytes
    }

    fn length(&mut self, marker: u8, len: usize) {
        self.bytes.push(marker);
        self.raw(Decimal::new(len as u64).as_bytes());
        self.raw(b"\r\n");
    }
}

/// The digits of a number. Every entry needs several, and `std::fmt` takes longer for them than all the rest.
struct Decimal {
    digits: [u8; 20],
    start: usize,
}

impl Decimal {
    fn new(mut value: u64) -> Decimal {
        let mut decimal = Decimal { digits: [0; 20], start: 20 };
        loop {
            decimal.start -= 1;
            decimal.digits[decimal.start] = b'0' + (value % 10) as u8;
            value /= 10;
            if value == 0 {
                return decimal;
            }
        }
    }

    fn as_bytes(&self) -> &[u8] {
        &self.digits[self.start..]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(write: impl Fn(&mut Writer), resp2: &str, resp3: &str) {
        for (protocol, expected) in [(Protocol::Resp2, resp2), (Protocol::Resp3, resp3)] {
            let mut out = Writer::new(protocol);
            write(&mut out);
            assert_eq!(out.finish(), expected);
        }
    }

    #[test]
    fn each_protocol_has_its_own_nulls_and_aggregates() {
        check(Writer::null, "$-1\r\n", "_\r\n");
        check(Writer::null_array, "*-1\r\n", "_\r\n");
        check(|out| out.map(2), "*4\r\n", "%2\r\n");
        check(|out| out.set(2), "*2\r\n", "~2\r\n");
        check(|out| out.verbatim("a"), "$1\r\na\r\n", "=5\r\ntxt:a\r\n");
    }

    #[test]
    fn scalars_are_the_same_in_both_protocols() {
        let same = |write: fn(&mut Writer), expected| check(write, expected, expected);
        same(|out| out.integer(0), ":0\r\n");
        same(|out| out.integer(i64::MIN), ":-9223372036854775808\r\n");
        same(|out| out.id(EntryId { ms: u64::MAX, seq: 0 }), "$22\r\n18446744073709551615-0\r\n");
        same(|out| out.simple("a\r\nb"), "+a  b\r\n");
        same(|out| out.error(&Error::new("ERR a\r\n+OK")), "-ERR a  +OK\r\n");
    }
}
