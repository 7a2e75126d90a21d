//! The codecs of a batch's records. Each is decoded as a stream with a limit on its output, so that a few bytes which would decode to
//! gigabytes take neither that memory nor that time.

mod lz4;
mod snappy;
pub(crate) mod spare;
mod zstd;

use std::io::{Read, Write};

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use thiserror::Error;

/// The codec of a batch, as its attributes name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
// Writes the codec's name in `compression.type`.
#[display(rename_all = "lowercase")]
pub enum Compression {
    /// Uncompressed.
    None,
    /// RFC 1952, one or more members.
    Gzip,
    /// A single raw block, or many in the frame of Java's snappy library.
    Snappy,
    /// An LZ4 frame of independent blocks.
    Lz4,
    /// Zstandard, allowed from Produce version 7 and Fetch version 10 on (KIP-110).
    Zstd,
}

/// The batch names a codec that the format does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("compression type {0} is not known")]
pub struct UnknownCompression(pub u8);

/// An error while decompressing records.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DecompressError {
    /// The records decode to more than the limit. The full size is unknown, as decoding stops there.
    #[error("records decompress to more than {limit} bytes")]
    TooLarge {
        /// The limit, in bytes.
        limit: usize,
    },
    /// The data is not valid for the codec.
    #[error("{compression} data is corrupt: {reason}")]
    Corrupt {
        /// The codec.
        compression: Compression,
        /// The decoder's error message.
        reason: String,
    },
}

impl Compression {
    /// Every codec, in the order of their ids.
    pub const ALL: [Compression; 5] =
        [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

    /// The codec with this id, which is the value of the attributes' lowest three bits. Errors: an undefined id.
    pub fn from_id(compression_id: u8) -> Result<Compression, UnknownCompression> {
        Compression::ALL.get(usize::from(compression_id)).copied().ok_or(UnknownCompression(compression_id))
    }

    /// The codec's id, which is the value of the attributes' lowest three bits.
    pub fn id(self) -> u8 {
        self as u8
    }
}

/// Compresses `raw` with the codec's default level and appends the result to `out`.
pub fn compress(compression: Compression, raw: &[u8], out: &mut Vec<u8>) {
    let written = match compression {
        Compression::None => out.write_all(raw),
        Compression::Gzip => {
            let mut encoder = GzEncoder::new(out, flate2::Compression::default());
            encoder.write_all(raw).and_then(|()| encoder.try_finish())
        }
        Compression::Snappy => {
            snappy::compress(raw, out);
            Ok(())
        }
        Compression::Lz4 => {
            lz4::compress(raw, out);
            Ok(())
        }
        Compression::Zstd => zstd::compress(raw, out),
    };
    written.expect("a vector takes all that is written to it");
}

/// Decompresses `compressed` to `decoded_bytes_max` bytes at the most.
///
/// Errors: the data decodes to more bytes (decoding stops there), or is corrupt.
pub fn decompress(
    compression: Compression,
    compressed: &[u8],
    decoded_bytes_max: usize,
) -> Result<Vec<u8>, DecompressError> {
    let mut decoder = Decoder::new(compression, compressed, decoded_bytes_max)?;
    let mut decoded = Vec::new();
    let mut filled = 0;
    loop {
        if filled == decoded.len() {
            let grown = filled.saturating_mul(2).max(compressed.len()).max(4096);
            decoded.resize(grown.min(decoded_bytes_max.saturating_add(1)).max(filled + 1), 0);
        }
        match decoder.read(&mut decoded[filled..])? {
            0 => break,
            read => filled += read,
        }
    }
    decoded.truncate(filled);
    Ok(decoded)
}

/// Like [`decompress`], but returns uncompressed data as it is, without copying.
pub(crate) fn decompress_bytes(
    compression: Compression,
    payload: Bytes,
    decoded_bytes_max: usize,
) -> Result<Bytes, DecompressError> {
    match compression {
        Compression::None => Ok(payload),
        _ => decompress(compression, &payload, decoded_bytes_max).map(Bytes::from),
    }
}

/// A decompressing reader, which fails once its output exceeds a limit.
pub(crate) struct Decoder<'a> {
    compression: Compression,
    stream: Box<dyn Read + 'a>,
    limit: usize,
    /// The bytes that may still be decoded.
    left: usize,
}

impl<'a> Decoder<'a> {
    pub(crate) fn new(
        compression: Compression,
        compressed: &'a [u8],
        decoded_bytes_max: usize,
    ) -> Result<Decoder<'a>, DecompressError> {
        Decoder::within(compression, compressed, decoded_bytes_max, usize::MAX)
    }

    /// Like [`Decoder::new`], but fails on data with a block or a window of more than `memory_max` bytes.
    pub(crate) fn within(
        compression: Compression,
        compressed: &'a [u8],
        decoded_bytes_max: usize,
        memory_max: usize,
    ) -> Result<Decoder<'a>, DecompressError> {
        let corrupt = |error: std::io::Error| corrupt(compression, &error);
        let stream: Box<dyn Read + 'a> = match compression {
            Compression::None => Box::new(compressed),
            Compression::Gzip => Box::new(MultiGzDecoder::new(compressed)),
            Compression::Snappy => Box::new(snappy::Decoder::new(compressed, decoded_bytes_max.min(memory_max))),
            Compression::Lz4 => Box::new(lz4::Decoder::new(compressed).map_err(corrupt)?),
            Compression::Zstd => Box::new(zstd::Decoder::new(compressed, memory_max).map_err(corrupt)?),
        };
        Ok(Decoder { compression, stream, limit: decoded_bytes_max, left: decoded_bytes_max })
    }

    /// Writes decoded bytes to the start of `out` and returns their number; 0 at the end of the stream.
    pub(crate) fn read(&mut self, out: &mut [u8]) -> Result<usize, DecompressError> {
        // Reading one byte more than allowed shows whether the stream ends at the limit or exceeds it.
        let read_max = out.len().min(self.left.saturating_add(1));
        let read = match self.stream.read(&mut out[..read_max]) {
            Ok(read) => read,
            Err(error) => return Err(self.decompress_error(&error)),
        };
        self.left = self.left.checked_sub(read).ok_or(DecompressError::TooLarge { limit: self.limit })?;
        Ok(read)
    }

    fn decompress_error(&self, error: &std::io::Error) -> DecompressError {
        match error.get_ref().and_then(|inner| inner.downcast_ref::<DecompressError>()) {
            Some(error) => error.clone(),
            None => corrupt(self.compression, error),
        }
    }
}

fn corrupt(compression: Compression, error: &std::io::Error) -> DecompressError {
    DecompressError::Corrupt { compression, reason: error.to_string() }
}

#[cfg(test)]
mod tests;
