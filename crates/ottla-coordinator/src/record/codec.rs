//! The parts that the coordinators' records have in common, beyond the single fields of [`ottla_protocol::fields`].

use std::sync::Arc;

use bytes::BufMut;
use ottla_base::InvalidTopicName;
use ottla_protocol::fields::{FieldError, Reader, put_string};

/// The cause for which a record cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// A record without a key.
    #[error("it has no key")]
    NoKey,
    /// A kind of record that this broker does not know.
    #[error("its key has unknown version {version}")]
    UnknownKeyVersion {
        /// The number of the key's schema.
        version: i16,
    },
    /// A value of a version that this broker does not know.
    #[error("its value has unknown version {version}")]
    UnknownValueVersion {
        /// The version.
        version: i16,
    },
    /// A field that cannot be read.
    #[error(transparent)]
    Field(#[from] FieldError),
    /// An invalid topic name.
    #[error(transparent)]
    InvalidTopicName(#[from] InvalidTopicName),
    /// A group whose members have no common protocol, or two of whose members share a member id or a group instance id.
    #[error("its group has members that contradict each other")]
    InconsistentMembers,
    /// A transaction in a state that no coordinator records.
    #[error("its transaction is in the unknown state {state}")]
    UnknownState {
        /// The number of the state.
        state: u8,
    },
    /// A field with a value that this broker does not know.
    #[error("a field has an unknown value")]
    UnknownValue,
    /// Part of a transaction, and of a kind that no transaction writes.
    #[error("it is part of a transaction")]
    Transactional,
}

/// Returns the version of a value and a reader of its fields. Errors: `UnknownValueVersion` for one that is negative or above `newest`.
pub(super) fn open_value(value: &[u8], newest: i16, first_flexible: i16) -> Result<(i16, Reader<'_>), DecodeError> {
    let mut reader = Reader::new(value);
    let version = reader.i16()?;
    if !(0..=newest).contains(&version) {
        return Err(DecodeError::UnknownValueVersion { version });
    }
    Ok((version, if version >= first_flexible { Reader::flexible(reader.rest()) } else { reader }))
}

/// Decodes a value whose only version is 0, which is flexible. `None` is a tombstone.
pub(crate) fn decode_value<'a, T, E: Into<DecodeError>>(
    value: Option<&'a [u8]>,
    read: impl FnOnce(&mut Reader<'a>) -> Result<T, E>,
) -> Result<Option<T>, DecodeError> {
    let Some(value) = value else { return Ok(None) };
    let (_, mut reader) = open_value(value, 0, 0)?;
    read(&mut reader).map(Some).map_err(Into::into)
}

/// Encodes a value of version 0.
pub(crate) fn encode_value<T>(value: &Option<T>, put: impl FnOnce(&mut Vec<u8>, &T)) -> Option<Vec<u8>> {
    let (value, mut out) = (value.as_ref()?, 0_i16.to_be_bytes().to_vec());
    put(&mut out, value);
    Some(out)
}

/// Encodes a key that consists of an id, and perhaps a name within that.
pub(super) fn encode_key(schema: i16, id: &str, name: Option<&Arc<str>>) -> Vec<u8> {
    let mut key = schema.to_be_bytes().to_vec();
    put_string(&mut key, id);
    name.inspect(|name| put_string(&mut key, name));
    key
}

// The functions below are for flexible versions.

fn put_unsigned_varint(out: &mut Vec<u8>, value: usize) {
    let mut rest = value;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

pub(super) fn put_compact_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_unsigned_varint(out, bytes.len() + 1);
    out.put_slice(bytes);
}

pub(super) fn put_compact_string(out: &mut Vec<u8>, text: &str) {
    put_compact_bytes(out, text.as_bytes());
}

pub(super) fn put_nullable(out: &mut Vec<u8>, text: Option<&str>) {
    match text {
        Some(text) => put_compact_string(out, text),
        None => out.push(0),
    }
}

pub(super) fn put_array<T>(out: &mut Vec<u8>, items: &[T], put: impl Fn(&mut Vec<u8>, &T)) {
    put_unsigned_varint(out, items.len() + 1);
    items.iter().for_each(|item| put(out, item));
}

pub(super) fn put_names(out: &mut Vec<u8>, names: &[Arc<str>]) {
    put_array(out, names, |out, name| put_compact_string(out, name));
}

pub(super) fn put_i32s(out: &mut Vec<u8>, numbers: &[i32]) {
    put_array(out, numbers, |out, number| out.put_i32(*number));
}

/// Ends a struct with those of its tagged fields that it has.
pub(super) fn put_tagged_fields(out: &mut Vec<u8>, fields: &[(u32, Option<Vec<u8>>)]) {
    let present = fields.iter().filter_map(|(tag, field)| Some((*tag, field.as_ref()?)));
    put_unsigned_varint(out, present.clone().count());
    for (tag, field) in present {
        put_unsigned_varint(out, tag as usize);
        put_unsigned_varint(out, field.len());
        out.put_slice(field);
    }
}

/// Ends a struct that has no other tag than 0.
pub(super) fn put_end(out: &mut Vec<u8>, field: Option<Vec<u8>>) {
    put_tagged_fields(out, &[(0, field)]);
}

/// Reads the end of a struct, and returns its field with tag 0.
pub(super) fn end<'a>(reader: &mut Reader<'a>) -> Result<Option<Reader<'a>>, FieldError> {
    let mut first = None;
    reader.tagged_fields(|tag, field| {
        if tag == 0 {
            first = Some(field);
        }
        Ok(())
    })?;
    Ok(first)
}
