//! Kafka's encoding of single fields, for the structures that are no messages: the consumer protocol, and the records of coordinators.
//!
//! Integers are big endian, and strings, bytes and arrays have their length in front. In *flexible* versions the length is a varint of the
//! length plus one, and each struct ends with tagged fields.

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use ottla_base::Uuid;

/// The longest string: before flexible versions the length is a signed 16-bit number.
pub const STRING_LEN_MAX: usize = i16::MAX as usize;

/// The cause for which a field cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    /// The bytes end within a field.
    #[error("it ends within a field")]
    Truncated,
    /// A length that is negative where the field may not be null, or that exceeds its bound.
    #[error("a field has an impossible length")]
    InvalidLength,
    /// A string that is not UTF-8.
    #[error("a string is not UTF-8")]
    InvalidUtf8,
}

/// Reads fields from the front of a slice. It reserves no memory by a length alone, because that may be forged.
#[derive(Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    is_flexible: bool,
}

impl<'a> Reader<'a> {
    /// A reader of the encoding before flexible versions.
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { bytes, is_flexible: false }
    }

    /// A reader of the encoding of flexible versions.
    pub fn flexible(bytes: &'a [u8]) -> Reader<'a> {
        Reader { bytes, is_flexible: true }
    }

    /// The bytes that have not been read.
    pub fn rest(&self) -> &'a [u8] {
        self.bytes
    }

    /// Reads `len` bytes.
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], FieldError> {
        self.bytes.split_off(..len).ok_or(FieldError::Truncated)
    }

    /// Reads `len` bytes of UTF-8.
    pub fn text(&mut self, len: usize) -> Result<&'a str, FieldError> {
        str::from_utf8(self.take(len)?).map_err(|_| FieldError::InvalidUtf8)
    }

    /// Reads `N` bytes.
    pub fn fixed<const N: usize>(&mut self) -> Result<[u8; N], FieldError> {
        Ok(self.take(N)?.try_into().expect("N bytes were taken"))
    }

    /// Reads an INT16.
    pub fn i16(&mut self) -> Result<i16, FieldError> {
        self.fixed().map(i16::from_be_bytes)
    }

    /// Reads an INT32.
    pub fn i32(&mut self) -> Result<i32, FieldError> {
        self.fixed().map(i32::from_be_bytes)
    }

    /// Reads an INT64.
    pub fn i64(&mut self) -> Result<i64, FieldError> {
        self.fixed().map(i64::from_be_bytes)
    }

    /// Reads a UUID.
    pub fn uuid(&mut self) -> Result<Uuid, FieldError> {
        self.fixed().map(Uuid)
    }

    /// Reads a varint of at most 32 bits: seven bits in each byte, the lowest first.
    pub fn unsigned_varint(&mut self) -> Result<u32, FieldError> {
        let mut value = 0_u32;
        for shift in (0..32).step_by(7) {
            let [byte] = self.fixed()?;
            let bits = u32::from(byte & 0x7f);
            if bits << shift >> shift != bits {
                break;
            }
            value |= bits << shift;
            if byte < 0x80 {
                return Ok(value);
            }
        }
        Err(FieldError::InvalidLength)
    }

    /// Reads a string that may be null.
    pub fn nullable_string(&mut self) -> Result<Option<Arc<str>>, FieldError> {
        let len = if self.is_flexible { self.nullable_len()? } else { len_or_null(self.i16()?.into())? };
        match len {
            None => Ok(None),
            Some(len) if len > STRING_LEN_MAX => Err(FieldError::InvalidLength),
            Some(len) => Ok(Some(self.text(len)?.into())),
        }
    }

    /// Reads a string.
    pub fn string(&mut self) -> Result<Arc<str>, FieldError> {
        self.nullable_string()?.ok_or(FieldError::InvalidLength)
    }

    /// Reads the length of an array or of bytes that may be null.
    pub fn nullable_len(&mut self) -> Result<Option<usize>, FieldError> {
        if self.is_flexible { Ok((self.unsigned_varint()? as usize).checked_sub(1)) } else { len_or_null(self.i32()?) }
    }

    /// Reads the length of an array or of bytes.
    pub fn length(&mut self) -> Result<usize, FieldError> {
        self.nullable_len()?.ok_or(FieldError::InvalidLength)
    }

    /// Reads bytes with their length in front, and copies them.
    pub fn bytes(&mut self) -> Result<Bytes, FieldError> {
        let len = self.length()?;
        self.take(len).map(Bytes::copy_from_slice)
    }

    /// Reads an array.
    pub fn array<T>(&mut self, element: impl Fn(&mut Self) -> Result<T, FieldError>) -> Result<Vec<T>, FieldError> {
        (0..self.length()?).map(|_| element(self)).collect()
    }

    /// Reads the tagged fields at a struct's end, if the version has them, and calls `on_field` with the tag and a reader of each.
    pub fn tagged_fields(
        &mut self,
        mut on_field: impl FnMut(u32, Reader<'a>) -> Result<(), FieldError>,
    ) -> Result<(), FieldError> {
        let count = if self.is_flexible { self.unsigned_varint()? } else { 0 };
        for _ in 0..count {
            let (tag, len) = (self.unsigned_varint()?, self.unsigned_varint()?);
            on_field(tag, Reader::flexible(self.take(len as usize)?))?;
        }
        Ok(())
    }
}

fn len_or_null(len: i32) -> Result<Option<usize>, FieldError> {
    match len {
        -1 => Ok(None),
        len => usize::try_from(len).map(Some).map_err(|_| FieldError::InvalidLength),
    }
}

/// Writes a string of at most [`STRING_LEN_MAX`] bytes, in the encoding before flexible versions.
pub fn put_string(out: &mut Vec<u8>, text: &str) {
    out.put_i16(i16::try_from(text.len()).expect("strings were checked when they came in"));
    out.put_slice(text.as_bytes());
}

/// Writes the length of an array or of bytes, in the encoding before flexible versions.
pub fn put_len(out: &mut Vec<u8>, len: usize) {
    out.put_i32(i32::try_from(len).expect("a field is below 2 GiB"));
}
