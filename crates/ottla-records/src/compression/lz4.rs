//! LZ4 frames as Kafka's clients read them: version 1, independent blocks, an end mark. The frame format allows more, but Java
//! consumers cannot read it. Such frames are refused, so that none is appended to a log.
//!
//! The library decodes only the blocks, because its reader of frames fills a new buffer with zeros for each batch.

use std::hash::Hasher as _;
use std::io::{self, ErrorKind, Read, Write};
use std::ops::Range;

use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
use twox_hash::XxHash32;

use super::spare::Buffer;

const MAGIC: [u8; 4] = 0x184d_2204_u32.to_le_bytes();

const FLAG_VERSION_MASK: u8 = 0b1100_0000;
const FLAG_VERSION_1: u8 = 0b0100_0000;
const FLAG_BLOCKS_INDEPENDENT: u8 = 0b0010_0000;
const FLAG_BLOCK_CHECKSUM: u8 = 0b0001_0000;
const FLAG_CONTENT_SIZE: u8 = 0b0000_1000;
const FLAG_CONTENT_CHECKSUM: u8 = 0b0000_0100;
const FLAG_RESERVED: u8 = 0b0000_0011;

const BLOCK_IS_RAW: u32 = 1 << 31;

/// Compresses `raw` into one frame with blocks of 64 KiB, as Kafka's own clients do, and appends it to `out`.
pub(super) fn compress(raw: &[u8], out: &mut Vec<u8>) {
    let frame = FrameInfo::new().block_size(BlockSize::Max64KB).block_mode(BlockMode::Independent);
    let mut encoder = FrameEncoder::with_frame_info(frame, out);
    encoder.write_all(raw).expect("a vector takes all that is written to it");
    encoder.finish().expect("a vector takes all that is written to it");
}

/// A reader of one frame. Bytes after it are ignored, as in Kafka.
pub(super) struct Decoder<'a> {
    /// The bytes from the next block on; `None` after the end mark.
    rest: Option<&'a [u8]>,
    has_block_checksums: bool,
    content_size: Option<u64>,
    content_checksum: Option<XxHash32>,
    decoded_len: u64,
    block: Buffer,
    unread: Range<usize>,
}

impl<'a> Decoder<'a> {
    /// Errors: a header that Kafka's reader refuses (`Lz4BlockInputStream`).
    pub(super) fn new(compressed: &'a [u8]) -> io::Result<Decoder<'a>> {
        let mut rest = compressed;
        require(take(&mut rest)? == MAGIC, "not an LZ4 frame")?;
        let [flags, block_size] = take(&mut rest)?;
        require(flags & (FLAG_VERSION_MASK | FLAG_RESERVED) == FLAG_VERSION_1, "unsupported frame version")?;
        require(flags & FLAG_BLOCKS_INDEPENDENT != 0, "blocks depend on one another")?;
        require(matches!(block_size, 0x40 | 0x50 | 0x60 | 0x70), "unsupported block size")?;
        let content_size =
            (flags & FLAG_CONTENT_SIZE != 0).then(|| take(&mut rest)).transpose()?.map(u64::from_le_bytes);

        let descriptor = &compressed[MAGIC.len()..compressed.len() - rest.len()];
        require(take(&mut rest)? == [(XxHash32::oneshot(0, descriptor) >> 8) as u8], "wrong header checksum")?;

        Ok(Decoder {
            rest: Some(rest),
            has_block_checksums: flags & FLAG_BLOCK_CHECKSUM != 0,
            content_size,
            content_checksum: (flags & FLAG_CONTENT_CHECKSUM != 0).then(|| XxHash32::with_seed(0)),
            decoded_len: 0,
            block: Buffer::new(1 << (8 + 2 * (block_size >> 4))),
            unread: 0..0,
        })
    }

    /// Decodes the block with which `rest` begins, and returns the bytes after it; `None` if it is the end mark.
    fn decode_block(&mut self, mut rest: &'a [u8]) -> io::Result<Option<&'a [u8]>> {
        let head = u32::from_le_bytes(take(&mut rest)?);
        let stored = rest.split_off(..(head & !BLOCK_IS_RAW) as usize).ok_or(ErrorKind::UnexpectedEof)?;
        if stored.is_empty() {
            return self.check_content(rest).map(|()| None);
        }
        require(stored.len() <= self.block.len(), "a block is larger than the header allows")?;
        if self.has_block_checksums {
            require(take(&mut rest)? == XxHash32::oneshot(0, stored).to_le_bytes(), "wrong block checksum")?;
        }

        let len = if head & BLOCK_IS_RAW == 0 {
            lz4_flex::block::decompress_into(stored, &mut self.block).map_err(io::Error::other)?
        } else {
            self.block[..stored.len()].copy_from_slice(stored);
            stored.len()
        };
        self.content_checksum.iter_mut().for_each(|checksum| checksum.write(&self.block[..len]));
        self.decoded_len += len as u64;
        self.unread = 0..len;
        Ok(Some(rest))
    }

    fn check_content(&self, mut rest: &[u8]) -> io::Result<()> {
        require(self.content_size.is_none_or(|size| size == self.decoded_len), "wrong content size")?;
        let Some(checksum) = &self.content_checksum else { return Ok(()) };
        require(take(&mut rest)? == checksum.finish_32().to_le_bytes(), "wrong content checksum")
    }
}

impl Read for Decoder<'_> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let mut follows_empty_block = false;
        while let Some(rest) = self.rest.filter(|_| self.unread.is_empty()) {
            self.rest = self.decode_block(rest)?;
            // Some consumers take an empty block for the end.
            require(!follows_empty_block || self.unread.is_empty(), "data follows an empty block")?;
            follows_empty_block = true;
        }

        let read = (&self.block[self.unread.clone()]).read(out)?;
        self.unread.start += read;
        Ok(read)
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> io::Result<[u8; N]> {
    let mut taken = [0; N];
    bytes.read_exact(&mut taken).map_err(|_| ErrorKind::UnexpectedEof)?;
    Ok(taken)
}

fn require(condition: bool, reason: &'static str) -> io::Result<()> {
    if condition { Ok(()) } else { Err(io::Error::new(ErrorKind::InvalidData, reason)) }
}
