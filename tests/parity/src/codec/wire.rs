//! The primitives of the protocol that `bytes` lacks: numbers of variable length, and runs of bytes.

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Buf as _;

pub(super) fn put_unsigned_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Writes a number in the zigzag encoding of records.
pub(super) fn put_varint(out: &mut Vec<u8>, number: i64) {
    put_unsigned_varint(out, ((number << 1) ^ (number >> 63)) as u64);
}

/// Reads a length, a count or a tag, which has at most five bytes.
pub(super) fn unsigned_varint(input: &mut &[u8]) -> Result<u64> {
    groups_of_seven_bits(input, 5)
}

pub(super) fn varint(input: &mut &[u8]) -> Result<i64> {
    groups_of_seven_bits(input, 5).map(zigzag)
}

pub(super) fn varlong(input: &mut &[u8]) -> Result<i64> {
    groups_of_seven_bits(input, 10).map(zigzag)
}

pub(super) fn take<'b>(input: &mut &'b [u8], length: usize) -> Result<&'b [u8]> {
    let left = input.len();
    input.split_off(..length).with_context(|| format!("{length} bytes are announced, and {left} are left"))
}

/// Returns what `read` makes of `input`, of which it must leave nothing.
pub(super) fn read_all<T>(mut input: &[u8], read: impl FnOnce(&mut &[u8]) -> Result<T>) -> Result<T> {
    let value = read(&mut input)?;
    ensure!(input.is_empty(), "{} bytes are left over", input.len());
    Ok(value)
}

fn groups_of_seven_bits(input: &mut &[u8], bytes_max: u32) -> Result<u64> {
    let mut number = 0;
    for i in 0..bytes_max {
        let byte = input.try_get_u8()?;
        number |= u64::from(byte & 0x7f) << (7 * i);
        if byte < 0x80 {
            return Ok(number);
        }
    }
    bail!("a varint has more than {bytes_max} bytes")
}

fn zigzag(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}
