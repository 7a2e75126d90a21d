//! The fields of an encoded message, without a schema.

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

use crate::fault::Fault;
use crate::limits::DEPTH_MAX;

/// The value of a field.
#[derive(Clone, Copy, Debug)]
pub(super) enum Raw<'a> {
    Varint(u64),
    Fixed64(u64),
    Fixed32(u32),
    Bytes(&'a [u8]),
    /// The fields between the start and the end of a group.
    Group(&'a [u8]),
}

impl Raw<'_> {
    pub(super) fn wire_type(self) -> WireType {
        match self {
            Raw::Varint(_) => WireType::Varint,
            Raw::Fixed64(_) => WireType::SixtyFourBit,
            Raw::Fixed32(_) => WireType::ThirtyTwoBit,
            Raw::Bytes(_) => WireType::LengthDelimited,
            Raw::Group(_) => WireType::StartGroup,
        }
    }

    /// Appends the value with its key.
    pub(super) fn put_field(self, number: u32, out: &mut Vec<u8>) {
        encode_key(number, self.wire_type(), out);
        self.put(out);
        if let Raw::Group(_) = self {
            encode_key(number, WireType::EndGroup, out);
        }
    }

    pub(super) fn put(self, out: &mut Vec<u8>) {
        match self {
            Raw::Varint(value) => encode_varint(value, out),
            Raw::Fixed64(value) => out.extend(value.to_le_bytes()),
            Raw::Fixed32(value) => out.extend(value.to_le_bytes()),
            Raw::Bytes(bytes) => {
                encode_varint(bytes.len() as u64, out);
                out.extend(bytes);
            }
            Raw::Group(bytes) => out.extend(bytes),
        }
    }
}

pub(super) fn check_depth(depth: usize) -> Result<(), Fault> {
    if depth < DEPTH_MAX { Ok(()) } else { Err(Fault::new(format!("the record has more than {DEPTH_MAX} levels"))) }
}

/// Takes the number and the value of the next field.
pub(super) fn take_field<'a>(bytes: &mut &'a [u8]) -> Result<(u32, Raw<'a>), Fault> {
    match take_key(bytes)? {
        (number, WireType::StartGroup) => Ok((number, take_group(number, bytes)?)),
        (number, wire_type) => Ok((number, take_value(wire_type, bytes)?)),
    }
}

/// Takes a value that is not a group.
pub(super) fn take_value<'a>(wire_type: WireType, bytes: &mut &'a [u8]) -> Result<Raw<'a>, Fault> {
    let value = match wire_type {
        WireType::Varint => decode_varint(bytes).ok().map(Raw::Varint),
        WireType::SixtyFourBit => take_array(bytes).map(|array| Raw::Fixed64(u64::from_le_bytes(array))),
        WireType::ThirtyTwoBit => take_array(bytes).map(|array| Raw::Fixed32(u32::from_le_bytes(array))),
        WireType::LengthDelimited => {
            let length = decode_varint(bytes).ok().and_then(|length| usize::try_from(length).ok());
            length.and_then(|length| bytes.split_off(..length)).map(Raw::Bytes)
        }
        WireType::StartGroup | WireType::EndGroup => return Err(Fault::new("a group ends that did not start")),
    };
    value.ok_or_else(|| Fault::new("a value is truncated or malformed"))
}

fn take_key(bytes: &mut &[u8]) -> Result<(u32, WireType), Fault> {
    decode_key(bytes).map_err(|_| Fault::new("the key of a field is truncated or malformed"))
}

fn take_array<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

fn take_group<'a>(number: u32, bytes: &mut &'a [u8]) -> Result<Raw<'a>, Fault> {
    let start = *bytes;
    let mut depth = 0;
    loop {
        let length = start.len() - bytes.len();
        match take_key(bytes)? {
            (_, WireType::StartGroup) => depth += 1,
            (_, WireType::EndGroup) if depth > 0 => depth -= 1,
            (end, WireType::EndGroup) if end == number => return Ok(Raw::Group(&start[..length])),
            (_, wire_type) => _ = take_value(wire_type, bytes)?,
        }
        check_depth(depth)?;
    }
}
