//! Decodes responses, and refuses all that Kafka's own classes refuse.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Buf as _;

use super::wire::{read_all, take, unsigned_varint};
use super::{Codec, batch, is_error_code, is_figure};
use crate::protocol::{Field, Kind};
use crate::value::{Fields, Value};

impl Codec<'_> {
    /// Decodes a response with its header. Fields that have their defaults are left out, and error codes have their names.
    pub(crate) fn response(self, frame: &[u8], correlation_id: i32) -> Result<Value> {
        read_all(frame, |input| {
            let answered = input.try_get_i32()?;
            ensure!(answered == correlation_id, "response {answered} to request {correlation_id}");
            // A client reads the header of ApiVersions before it knows the broker's versions (KIP-511).
            if self.is_flexible() && self.api.name != "ApiVersions" {
                ensure!(tagged_fields(input)?.is_empty(), "the header has tagged fields");
            }
            self.get_field(input, &self.api.response)
        })
    }

    fn get_field(self, input: &mut &[u8], field: &Field) -> Result<Value> {
        self.get(input, &field.kind, field.nullable.contains(self.version)).with_context(|| field.name.clone())
    }

    fn get(self, input: &mut &[u8], kind: &Kind, is_nullable: bool) -> Result<Value> {
        let value = match kind {
            Kind::Bool => Some(Value::Bool(input.try_get_u8()? != 0)),
            Kind::Int8 => Some(Value::Int(input.try_get_i8()?.into())),
            Kind::Int16 => Some(Value::Int(input.try_get_i16()?.into())),
            Kind::Uint16 => Some(Value::Int(input.try_get_u16()?.into())),
            Kind::Int32 => Some(Value::Int(input.try_get_i32()?.into())),
            Kind::Int64 => Some(Value::Int(input.try_get_i64()?)),
            Kind::Float64 => Some(Value::Float(input.try_get_f64()?)),
            Kind::Uuid => Some(Value::Text(URL_SAFE_NO_PAD.encode(take(input, 16)?))),
            Kind::String => self.get_bytes(input, kind)?.map(string).transpose()?,
            Kind::Bytes => self.get_bytes(input, kind)?.map(latin1),
            Kind::Records => self.get_bytes(input, kind)?.map(batch::decode).transpose()?,
            Kind::Array(element) => {
                let count = self.get_length(input, kind)?;
                count.map(|count| (0..count).map(|_| self.get(input, element, false)).collect()).transpose()?
            }
            Kind::Struct(_) if is_nullable && input.try_get_i8()? < 0 => None,
            Kind::Struct(fields) => Some(self.get_struct(input, fields)?),
        };
        ensure!(is_nullable || value.is_some(), "must not be null");
        Ok(value.unwrap_or(Value::Null))
    }

    fn get_struct(self, input: &mut &[u8], fields: &[Field]) -> Result<Value> {
        let mut values = Fields::new();
        for field in self.present(fields).filter(|field| field.tag.is_none()) {
            values.insert(field.name.clone(), self.get_field(input, field)?);
        }
        let mut unknown_tags = Vec::new();
        for (tag, bytes) in if self.is_flexible() { tagged_fields(input)? } else { BTreeMap::new() } {
            let Some(field) = fields.iter().find(|field| field.tag == Some(tag)) else {
                unknown_tags.push(Value::Int(tag.try_into()?));
                continue;
            };
            ensure!(field.versions.contains(self.version), "this version has no {}", field.name);
            values.insert(field.name.clone(), read_all(bytes, |input| self.get_field(input, field))?);
        }
        let shown = self.present(fields).filter_map(|field| self.show(field, values.swap_remove(&field.name)));
        let unknown = (!unknown_tags.is_empty()).then(|| ("unknownTags".to_owned(), Value::List(unknown_tags)));
        Ok(Value::Struct(shown.chain(unknown).collect()))
    }

    /// Returns the field as an answer has it, or `None` if it is left out.
    fn show(self, field: &Field, value: Option<Value>) -> Option<(String, Value)> {
        let default = self.default(field);
        let shown = match value.unwrap_or_else(|| default.clone()) {
            value if value == default && !is_figure(field) => return None,
            Value::Int(code) if is_error_code(field) => {
                self.protocol.error_name(code as i16).map_or(Value::Int(code), Value::from)
            }
            value => value,
        };
        Some((field.name.clone(), shown))
    }

    fn get_bytes<'b>(self, input: &mut &'b [u8], kind: &Kind) -> Result<Option<&'b [u8]>> {
        self.get_length(input, kind)?.map(|length| take(input, length)).transpose()
    }

    /// `None` is the length of null.
    fn get_length(self, input: &mut &[u8], kind: &Kind) -> Result<Option<usize>> {
        let length = match kind {
            _ if self.is_flexible() => i64::try_from(unsigned_varint(input)?)? - 1,
            Kind::String => input.try_get_i16()?.into(),
            _ => input.try_get_i32()?.into(),
        };
        Ok(usize::try_from(length).ok())
    }
}

fn tagged_fields<'b>(input: &mut &'b [u8]) -> Result<BTreeMap<u64, &'b [u8]>> {
    let mut tagged = BTreeMap::new();
    for _ in 0..unsigned_varint(input)? {
        let (tag, length) = (unsigned_varint(input)?, unsigned_varint(input)?);
        ensure!(tagged.keys().all(|earlier| *earlier < tag), "tag {tag} is out of order");
        tagged.insert(tag, take(input, length.try_into()?)?);
    }
    Ok(tagged)
}

fn string(bytes: &[u8]) -> Result<Value> {
    ensure!(i16::try_from(bytes.len()).is_ok(), "a string has {} bytes", bytes.len());
    Ok(str::from_utf8(bytes)?.into())
}

fn latin1(bytes: &[u8]) -> Value {
    Value::Text(bytes.iter().copied().map(char::from).collect())
}
