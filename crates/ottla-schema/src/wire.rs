//! The two ways in which a record names its schema.
//!
//! ```text
//!   prefix:  the key or value is    0 | id (4 bytes)    | message indexes | payload
//!   header:  __value_schema_id is   1 | GUID (16 bytes) | message indexes, and the value is the payload
//! ```
//!
//! Either place may have either kind of name. Only Protobuf has message indexes: the path to the message within its
//! file, as a count and so many zigzag varints. A lone 0 is the first message.

use ottla_protocol::registry::{Guid, SchemaId, SchemaKey};

use crate::Error;
use crate::limits::DEPTH_MAX;

const ID_MAGIC: u8 = 0;
const GUID_MAGIC: u8 = 1;

/// The part of a record that has a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Its key.
    Key,
    /// Its value.
    Value,
}

/// A key or value with the name of its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    /// The schema.
    pub key: SchemaKey,
    /// The rest of the header, if the name is in one.
    header_indexes: Option<&'a [u8]>,
    pub(crate) payload: &'a [u8],
}

impl Part {
    /// The header that may name the part's schema.
    pub fn header(self) -> &'static str {
        match self {
            Part::Key => "__key_schema_id",
            Part::Value => "__value_schema_id",
        }
    }

    /// The subject of this part of the records in `topic`.
    pub fn subject(self, topic: &str) -> String {
        match self {
            Part::Key => [topic, "-key"].concat(),
            Part::Value => [topic, "-value"].concat(),
        }
    }
}

impl<'a> Framed<'a> {
    /// Reads the name from `header`, the value of the last [`Part::header`], or else from the start of `bytes`. `None`
    /// if there is no name.
    pub fn parse(bytes: &'a [u8], header: Option<&'a [u8]>) -> Option<Framed<'a>> {
        let (key, rest) = split_key(header.unwrap_or(bytes))?;
        Some(match header {
            Some(_) => Framed { key, header_indexes: Some(rest), payload: bytes },
            None => Framed { key, header_indexes: None, payload: rest },
        })
    }

    /// The message indexes of a Protobuf record, and the encoded message.
    pub(crate) fn message(&self) -> Result<(Vec<usize>, &'a [u8]), Error> {
        let mut rest = self.header_indexes.unwrap_or(self.payload);
        let indexes = take_indexes(&mut rest).ok_or_else(|| Error("the message indexes are malformed".to_owned()))?;
        Ok((indexes, if self.header_indexes.is_some() { self.payload } else { rest }))
    }
}

/// The first bytes of a key or value that has the schema `id`.
pub fn prefix(id: SchemaId) -> [u8; 5] {
    let [a, b, c, d] = id.0.to_be_bytes();
    [ID_MAGIC, a, b, c, d]
}

/// Appends the message indexes of a Protobuf record.
pub(crate) fn put_indexes(indexes: &[usize], out: &mut Vec<u8>) {
    let indexes = if indexes == [0] { &[] } else { indexes };
    for number in [indexes.len()].iter().chain(indexes) {
        prost::encoding::encode_varint((*number as u64) << 1, out);
    }
}

fn split_key(bytes: &[u8]) -> Option<(SchemaKey, &[u8])> {
    match bytes.split_first()? {
        (&ID_MAGIC, rest) => {
            rest.split_first_chunk().map(|(id, rest)| (SchemaKey::Id(SchemaId(i32::from_be_bytes(*id))), rest))
        }
        (&GUID_MAGIC, rest) => rest.split_first_chunk().map(|(guid, rest)| (SchemaKey::Guid(Guid(*guid)), rest)),
        _ => None,
    }
}

fn take_indexes(bytes: &mut &[u8]) -> Option<Vec<usize>> {
    let mut take = || {
        let zigzag = prost::encoding::decode_varint(bytes).ok().filter(|zigzag| zigzag % 2 == 0)?;
        usize::try_from(zigzag >> 1).ok()
    };
    match take()? {
        0 => Some(vec![0]),
        count @ ..=DEPTH_MAX => (0..count).map(|_| take()).collect(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_has_the_id_and_the_indexes() {
        for indexes in [vec![0], vec![1], vec![0, 70]] {
            let mut bytes = prefix(SchemaId(258)).to_vec();
            put_indexes(&indexes, &mut bytes);
            bytes.extend(b"rest");
            let framed = Framed::parse(&bytes, None).unwrap();
            assert_eq!(framed.key, SchemaKey::Id(SchemaId(258)));
            assert_eq!(framed.message().unwrap(), (indexes, &b"rest"[..]));
        }
    }

    #[test]
    fn header_wins_over_what_looks_like_a_prefix() {
        let header = [&[GUID_MAGIC][..], &[7; 16], &[2, 4]].concat();
        let framed = Framed::parse(b"\0\0\0\0\x01", Some(&header)).unwrap();
        assert_eq!(framed.key, SchemaKey::Guid(Guid([7; 16])));
        assert_eq!(framed.message().unwrap(), (vec![2], &b"\0\0\0\0\x01"[..]));
    }

    #[test]
    fn malformed_names_and_indexes_are_rejected() {
        for bytes in [&b""[..], b"\0\0\0\0", b"\x01short", b"{\"a\":1}"] {
            assert_eq!(Framed::parse(bytes, None), None);
        }
        for indexes in [&b""[..], b"\x01", b"\x04\x02", b"\xfe\xff\xff\xff\x0f"] {
            let bytes = [&prefix(SchemaId(1))[..], indexes].concat();
            assert!(Framed::parse(&bytes, None).unwrap().message().is_err());
        }
    }
}
