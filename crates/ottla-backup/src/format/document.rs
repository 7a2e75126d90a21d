//! A *document*: compressed JSON with a checksum. Every object begins with one.
//!
//! Format, big endian: `OTLB`, CRC-32C of all that follows u32, version u16, length u32, and a zstd frame of that length.

use std::io::Read as _;

use bytes::{Buf as _, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::{Error, Result};

const MAGIC: &[u8; 4] = b"OTLB";
const VERSION: u16 = 1;

/// The version of contents with shared chunks. A reader of version 1 would take their blocks for those of the original topic.
pub(super) const SHARING_VERSION: u16 = 2;

/// The most bytes of JSON, which is enough for a million partitions.
const JSON_BYTES_MAX: u64 = 1 << 30;

pub(crate) fn encode(value: &impl Serialize) -> Bytes {
    encode_as(VERSION, value)
}

pub(super) fn encode_as(version: u16, value: &impl Serialize) -> Bytes {
    seal(version, &serde_json::to_vec(value).expect("all keys are strings"))
}

/// Decodes the document with which `bytes` of the object `key` begin, and advances behind it.
pub(crate) fn decode<T: DeserializeOwned>(key: &str, bytes: &mut &[u8]) -> Result<T> {
    serde_json::from_slice(&unseal(key, bytes)?).map_err(|_| Error::corrupt(key))
}

fn seal(version: u16, json: &[u8]) -> Bytes {
    let frame = zstd::bulk::compress(json, 1).expect("any bytes can be compressed");
    let covered = [&version.to_be_bytes()[..], &(frame.len() as u32).to_be_bytes(), &frame].concat();
    [MAGIC, &crc32c::crc32c(&covered).to_be_bytes(), &covered[..]].concat().into()
}

fn unseal(key: &str, bytes: &mut &[u8]) -> Result<Vec<u8>> {
    let (version, frame) = split(bytes).ok_or_else(|| Error::corrupt(key))?;
    if !(VERSION..=SHARING_VERSION).contains(&version) {
        return Err(Error::Rejected(format!(
            "object {key} has format {version}, which needs a newer version of Ottla"
        )));
    }

    let mut json = Vec::new();
    let read = zstd::Decoder::with_buffer(frame).and_then(|it| it.take(JSON_BYTES_MAX).read_to_end(&mut json));
    read.map(|_| json).map_err(|_| Error::corrupt(key))
}

fn split<'a>(bytes: &mut &'a [u8]) -> Option<(u16, &'a [u8])> {
    *bytes = bytes.strip_prefix(MAGIC)?;
    let crc = bytes.try_get_u32().ok()?;
    let covered = *bytes;
    let (version, len) = (bytes.try_get_u16().ok()?, bytes.try_get_u32().ok()?);
    let frame = bytes.split_off(..len as usize)?;
    (crc32c::crc32c(&covered[..covered.len() - bytes.len()]) == crc).then_some((version, frame))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(mut bytes: &[u8]) -> Result<Vec<u32>> {
        decode("k", &mut bytes)
    }

    #[test]
    fn every_flipped_bit_and_every_truncation_is_found() {
        let bytes = encode(&[1, 2, 3]);
        assert_eq!(read(&bytes), Ok(vec![1, 2, 3]));
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(read(&flipped), Err(Error::corrupt("k")));
            assert_eq!(read(&bytes[..bit / 8]), Err(Error::corrupt("k")));
        }
    }

    #[test]
    fn a_newer_format_does_not_pass_for_corruption() {
        assert!(matches!(read(&seal(SHARING_VERSION + 1, b"[]")), Err(Error::Rejected(_))));
    }
}
