//! [`UniversalNewlines`]: ends lines where Java's `BufferedReader` ends them, for Kafka's console producer.

use std::io::{self, Read};

/// Reads `\r\n`, and `\r` alone, as `\n`.
#[derive(Debug)]
pub(super) struct UniversalNewlines<R> {
    source: R,
    is_after_return: bool,
}

impl<R> UniversalNewlines<R> {
    pub(super) fn new(source: R) -> Self {
        UniversalNewlines { source, is_after_return: false }
    }
}

impl<R: Read> Read for UniversalNewlines<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let (read, mut kept) = (self.source.read(buffer)?, 0);
            for at in 0..read {
                let byte = buffer[at];
                if !(self.is_after_return && byte == b'\n') {
                    buffer[kept] = if byte == b'\r' { b'\n' } else { byte };
                    kept += 1;
                }
                self.is_after_return = byte == b'\r';
            }
            // Nothing but the second half of `\r\n` must not look like the end of the input.
            if kept > 0 || read == 0 {
                return Ok(kept);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_carriage_return_ends_a_line_wherever_the_input_is_cut() {
        let input = b"a\r\n\r\nb\rc\n\r\rd\r\n";
        for size in 1..=input.len() {
            let (mut reader, mut buffer, mut all) = (UniversalNewlines::new(&input[..]), vec![0; size], Vec::new());
            while let read @ 1.. = reader.read(&mut buffer).unwrap() {
                all.extend_from_slice(&buffer[..read]);
            }
            assert_eq!(all, b"a\n\nb\nc\n\n\nd\n", "{size} bytes at a time");
        }
    }
}
