//! [`Resp`]: a reply in RESP2 or RESP3, and the entries of a stream in it.

use std::fmt;
use std::io::BufRead;
use std::str::FromStr;

use anyhow::{Context as _, Result, bail, ensure};

/// A reply. Replies that differ on the wire differ here.
#[derive(Clone, PartialEq, Eq)]
pub enum Resp {
    /// `+OK`.
    Simple(String),
    /// `-ERR …`, without the dash.
    Error(String),
    /// `:1`.
    Integer(i64),
    /// `$1`.
    Bulk(Vec<u8>),
    /// RESP3's `=`, with its prefix such as `txt:`.
    Verbatim(Vec<u8>),
    /// RESP3's `_`.
    Null,
    /// RESP2's `$-1`.
    NullBulk,
    /// RESP2's `*-1`.
    NullArray,
    /// `*1`.
    Array(Vec<Resp>),
    /// RESP3's `~`.
    Set(Vec<Resp>),
    /// RESP3's `%`, with keys and values by turns, as RESP2 has them in an array.
    Map(Vec<Resp>),
}

/// The ID of an entry: milliseconds and sequence.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct StreamId(pub u64, pub u64);

/// An entry of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamEntry {
    /// The ID.
    pub id: StreamId,
    /// Names and values by turns; none if the entry is pending and was deleted.
    pub fields: Vec<Vec<u8>>,
}

impl Resp {
    /// Reads one reply. Errors: it is malformed, or `input` ends within it.
    pub fn read(input: &mut impl BufRead) -> Result<Resp> {
        let mut line = Vec::new();
        ensure!(input.read_until(b'\n', &mut line)? > 0, "the connection is closed");
        // An error may quote a binary name.
        let line = String::from_utf8_lossy(&line);
        let parts = line.strip_suffix("\r\n").and_then(|line| line.split_at_checked(1));
        Ok(match parts.with_context(|| format!("a malformed line: {line:?}"))? {
            ("+", text) => Resp::Simple(text.to_owned()),
            ("-", text) => Resp::Error(text.to_owned()),
            (":", number) => Resp::Integer(number.parse()?),
            ("_", "") => Resp::Null,
            ("$", "-1") => Resp::NullBulk,
            ("*", "-1") => Resp::NullArray,
            ("$", length) => Resp::Bulk(read_string(input, length.parse()?)?),
            ("=", length) => Resp::Verbatim(read_string(input, length.parse()?)?),
            ("*", length) => Resp::Array(read_items(input, length.parse()?)?),
            ("~", length) => Resp::Set(read_items(input, length.parse()?)?),
            ("%", length) => Resp::Map(read_items(input, 2 * length.parse::<usize>()?)?),
            _ => bail!("an unknown kind of reply: {line:?}"),
        })
    }

    /// This reply, unless it is an error.
    pub fn ok(self) -> Result<Resp> {
        match self {
            Resp::Error(text) => bail!("{text}"),
            other => Ok(other),
        }
    }

    /// True for each of the three nulls.
    pub fn is_null(&self) -> bool {
        matches!(self, Resp::Null | Resp::NullBulk | Resp::NullArray)
    }

    /// The number of an integer.
    pub fn integer(&self) -> Result<i64> {
        let Resp::Integer(number) = self else { bail!("{self:?} is no integer") };
        Ok(*number)
    }

    /// The text of a string of any kind.
    pub fn text(&self) -> Result<&str> {
        match self {
            Resp::Simple(text) => Ok(text),
            Resp::Bulk(bytes) | Resp::Verbatim(bytes) => Ok(str::from_utf8(bytes)?),
            _ => bail!("{self:?} is no string"),
        }
    }

    /// The ID that a string names.
    pub fn id(&self) -> Result<StreamId> {
        self.text()?.parse()
    }

    /// The items of an array or a set, or the keys and values of a map.
    pub fn items(&self) -> Result<&[Resp]> {
        let (Resp::Array(items) | Resp::Set(items) | Resp::Map(items)) = self else { bail!("{self:?} has no items") };
        Ok(items)
    }

    /// The value of `key` in a map, or in an array of keys and values.
    pub fn get(&self, key: &str) -> Result<&Resp> {
        let (pairs, _) = self.items()?.as_chunks();
        let pair = pairs.iter().find(|[name, _]| name.text().is_ok_and(|text| text == key));
        pair.map(|[_, value]| value).with_context(|| format!("{self:?} has no {key}"))
    }

    /// The entries in the reply to XRANGE or XCLAIM.
    pub fn entries(self) -> Result<Vec<StreamEntry>> {
        self.into_items()?.into_iter().map(Resp::into_entry).collect()
    }

    /// The entries in the reply to an XREAD or XREADGROUP of one stream, in either protocol.
    pub fn entries_read(self) -> Result<Vec<StreamEntry>> {
        let stream = match self {
            Resp::Null | Resp::NullArray => return Ok(Vec::new()),
            Resp::Map(_) => self,
            other => other.into_exactly().map(|[stream]| stream)?,
        };
        let [_key, entries] = stream.into_exactly()?;
        entries.entries()
    }

    fn into_entry(self) -> Result<StreamEntry> {
        let [id, fields] = self.into_exactly()?;
        let fields = if fields.is_null() { Vec::new() } else { fields.into_items()? };
        let bytes = |field| match field {
            Resp::Bulk(bytes) => Ok(bytes),
            other => bail!("{other:?} is no field"),
        };
        Ok(StreamEntry { id: id.id()?, fields: fields.into_iter().map(bytes).collect::<Result<_>>()? })
    }

    fn into_items(self) -> Result<Vec<Resp>> {
        let (Resp::Array(items) | Resp::Map(items)) = self else { bail!("{self:?} has no items") };
        Ok(items)
    }

    fn into_exactly<const N: usize>(self) -> Result<[Resp; N]> {
        self.into_items()?.try_into().or_else(|items| bail!("{items:?} are not {N} items"))
    }
}

fn read_string(input: &mut impl BufRead, length: usize) -> Result<Vec<u8>> {
    let (mut bytes, mut end) = (vec![0; length], [0; 2]);
    input.read_exact(&mut bytes).and_then(|()| input.read_exact(&mut end))?;
    ensure!(end == *b"\r\n", "a string is longer than {length} bytes");
    Ok(bytes)
}

fn read_items(input: &mut impl BufRead, count: usize) -> Result<Vec<Resp>> {
    (0..count).map(|_| Resp::read(input)).collect()
}

/// One line, in which each kind has its own look.
impl fmt::Debug for Resp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Resp::Simple(text) => write!(f, "+{text}"),
            Resp::Error(text) => write!(f, "-{text}"),
            Resp::Integer(number) => write!(f, "{number}"),
            Resp::Bulk(bytes) => write!(f, "\"{}\"", bytes.escape_ascii()),
            Resp::Verbatim(bytes) => write!(f, "=\"{}\"", bytes.escape_ascii()),
            Resp::Null => f.write_str("null"),
            Resp::NullBulk => f.write_str("$-1"),
            Resp::NullArray => f.write_str("*-1"),
            Resp::Array(items) => write!(f, "{items:?}"),
            Resp::Set(items) => write!(f, "~{items:?}"),
            Resp::Map(items) => write!(f, "%{items:?}"),
        }
    }
}

impl StreamEntry {
    /// The names and values as text, with a space between any two.
    pub fn words(&self) -> String {
        String::from_utf8_lossy(&self.fields.join(&b' ')).into_owned()
    }
}

impl FromStr for StreamId {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let id = text.split_once('-').and_then(|(ms, sequence)| Some(Self(ms.parse().ok()?, sequence.parse().ok()?)));
        id.with_context(|| format!("{text:?} is no ID"))
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0, self.1)
    }
}

impl fmt::Debug for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Resp> {
        Resp::read(&mut text.replace(' ', "\r\n").as_bytes())
    }

    #[test]
    fn both_protocols_give_the_same_entries() {
        let entries = "$1 s *1 *2 $3 5-1 *2 $1 a $0  ";
        let expected = [StreamEntry { id: StreamId(5, 1), fields: vec![b"a".to_vec(), Vec::new()] }];
        for head in ["*1 *2 ", "%1 "] {
            assert_eq!(read(&format!("{head}{entries}")).unwrap().entries_read().unwrap(), expected);
        }
    }

    #[test]
    fn malformed_replies_are_errors() {
        for text in ["", "+OK\n", "$1 ab ", "*2 :1 ", ":x ", "?1 "] {
            assert!(read(text).is_err(), "{text:?}");
        }
    }
}
