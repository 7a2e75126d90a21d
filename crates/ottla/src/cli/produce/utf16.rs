//! [`from_utf16`]: reads the UTF-16 that PowerShell's `>` writes as UTF-8, and any other input unchanged.

use std::io::{self, BufRead as _, BufReader, ErrorKind, Read};

use encoding_rs_io::DecodeReaderBytes;

/// The capacity of a pipe, so that the first read is as large as the others.
const BUFFER_BYTES: usize = 64 << 10;

/// Converts `source` if it begins with a byte order mark of UTF-16. Waits for its first bytes.
pub(in crate::cli) fn from_utf16(source: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    let mut source = BufReader::with_capacity(BUFFER_BYTES, source);
    // The decoder waits for three bytes, which a typed line may not have.
    Ok(match source.fill_buf()? {
        [] => Box::new(io::empty()),
        [0xff | 0xfe] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Box::new(Lossless(DecodeReaderBytes::new(source))),
        _ => Box::new(source),
    })
}

/// Fails where the decoder has replaced a character, or has taken binary data for text.
struct Lossless<R>(R);

impl<R: Read> Read for Lossless<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let len = self.0.read(buffer)?;
        if str::from_utf8(&buffer[..len]).is_ok_and(|text| text.contains(['\0', char::REPLACEMENT_CHARACTER])) {
            return Err(io::Error::new(ErrorKind::InvalidData, "it begins as UTF-16, but has an invalid character"));
        }
        Ok(len)
    }
}
