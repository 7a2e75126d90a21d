//! [`FromUtf16`]: reads the UTF-16 that PowerShell's `>` writes as UTF-8, and any other input unchanged.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read};

/// The most bytes that are examined to tell UTF-16 from binary data.
const EXAMINED_BYTES_MAX: usize = 64 << 10;

type ByteOrder = fn([u8; 2]) -> u16;

/// A reader that converts its source if that is UTF-16 with a byte order mark. The mark is converted too.
pub(in crate::cli) struct FromUtf16<R> {
    source: BufReader<R>,
    /// `None` until enough has been read.
    encoding: Option<Encoding>,
    unconverted: Vec<u8>,
    converted: VecDeque<u8>,
}

#[derive(Clone, Copy)]
enum Encoding {
    Utf16(ByteOrder),
    Other,
}

impl<R: Read> FromUtf16<R> {
    pub(in crate::cli) fn new(source: R) -> Self {
        let source = BufReader::with_capacity(EXAMINED_BYTES_MAX, source);
        FromUtf16 { source, encoding: None, unconverted: Vec::new(), converted: VecDeque::new() }
    }

    /// Converts up to the first character that is incomplete or invalid.
    fn convert(&mut self, order: ByteOrder) {
        let text = String::from_iter(char::decode_utf16(units(&self.unconverted, order)).map_while(Result::ok));
        self.unconverted.drain(..2 * text.encode_utf16().count());
        self.converted = text.into_bytes().into();
    }
}

impl<R: Read> Read for FromUtf16<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.converted.is_empty() {
            match self.encoding {
                Some(Encoding::Other) => return self.source.read(buffer),
                // No character is longer, so this one is not merely incomplete.
                Some(Encoding::Utf16(_)) if self.unconverted.len() >= 4 => return Err(invalid()),
                _ => {}
            }
            let chunk = self.source.fill_buf()?;
            let len = chunk.len();
            self.unconverted.extend_from_slice(chunk);
            self.source.consume(len);
            if self.unconverted.is_empty() {
                break;
            }
            let must_decide = len == 0 || self.unconverted.len() >= EXAMINED_BYTES_MAX;
            self.encoding =
                self.encoding.or_else(|| detect(&self.unconverted)).or(must_decide.then_some(Encoding::Other));
            match self.encoding {
                Some(Encoding::Utf16(_)) if len == 0 => return Err(invalid()),
                Some(Encoding::Utf16(order)) => self.convert(order),
                Some(Encoding::Other) => self.converted = std::mem::take(&mut self.unconverted).into(),
                None => {}
            }
        }
        self.converted.read(buffer)
    }
}

/// Binary data may begin like a byte order mark, so the first ASCII character decides: at the latest, a line's end.
fn detect(start: &[u8]) -> Option<Encoding> {
    let order: ByteOrder = match start {
        [0xff | 0xfe] => return None,
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        _ => return Some(Encoding::Other),
    };
    let first = units(start, order).find_map(|unit| u8::try_from(unit).ok().filter(u8::is_ascii))?;
    Some(if first.is_ascii_graphic() || first.is_ascii_whitespace() { Encoding::Utf16(order) } else { Encoding::Other })
}

fn units(bytes: &[u8], order: ByteOrder) -> impl Iterator<Item = u16> {
    bytes.as_chunks().0.iter().copied().map(order)
}

fn invalid() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "it begins as UTF-16, but has an invalid character")
}
