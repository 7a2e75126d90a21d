//! Encodes requests.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::BufMut as _;

use super::wire::put_unsigned_varint;
use super::{Codec, batch};
use crate::protocol::{Field, Kind};
use crate::value::{Fields, Value};

const CLIENT_ID: &str = "parity";

impl Codec<'_> {
    /// Encodes the header of a request, which names `claimed_version`.
    pub(crate) fn request_header(self, claimed_version: i16, correlation_id: i32) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_i16(self.api.key);
        out.put_i16(claimed_version);
        out.put_i32(correlation_id);
        out.put_i16(CLIENT_ID.len() as i16);
        out.put_slice(CLIENT_ID.as_bytes());
        if self.api.flexible.contains(claimed_version) {
            put_unsigned_varint(&mut out, 0);
        }
        out
    }

    /// Encodes the body of a request. Fields that the version lacks are left out. `defaults` applies at any depth.
    pub(crate) fn request(self, request: &Value, defaults: &Fields) -> Result<Vec<u8>> {
        self.encode_field(&self.api.request, Some(request), defaults)
    }

    fn encode_field(self, field: &Field, given: Option<&Value>, defaults: &Fields) -> Result<Vec<u8>> {
        let (mut out, is_nullable) = (Vec::new(), field.nullable.contains(self.version));
        let written = match given {
            Some(value) => self.put(&mut out, &field.kind, is_nullable, value, defaults),
            None => self.put(&mut out, &field.kind, is_nullable, &self.default(field), &Fields::new()),
        };
        written.with_context(|| field.name.clone())?;
        Ok(out)
    }

    fn put(self, out: &mut Vec<u8>, kind: &Kind, is_nullable: bool, value: &Value, defaults: &Fields) -> Result<()> {
        match (kind, value) {
            (_, Value::Null) if !is_nullable => bail!("must not be null"),
            (Kind::Struct(_), Value::Null) => out.put_i8(-1),
            (_, Value::Null) => self.put_length(out, kind, None)?,
            (Kind::Struct(fields), Value::Struct(given)) => {
                if is_nullable {
                    out.put_i8(1);
                }
                self.put_struct(out, fields, given, defaults)?;
            }
            (Kind::Array(element), Value::List(values)) => {
                self.put_length(out, kind, Some(values.len()))?;
                values.iter().try_for_each(|value| self.put(out, element, false, value, defaults))?;
            }
            (Kind::Records, _) => self.put_bytes(out, kind, &batch::encode(value)?)?,
            (Kind::Bytes, _) => self.put_bytes(out, kind, &bytes(value)?)?,
            (Kind::Struct(_) | Kind::Array(_), _) | (_, Value::Struct(_) | Value::List(_)) => {
                bail!("{value} has the wrong type")
            }
            (Kind::String, _) => self.put_bytes(out, kind, value.text().as_bytes())?,
            (Kind::Uuid, _) => out.put_slice(&uuid(&value.text())?),
            (Kind::Bool, _) => out.put_u8(value.to::<bool>()?.into()),
            (Kind::Int8, _) => out.put_i8(value.to()?),
            (Kind::Int16, _) => out.put_i16(value.to()?),
            (Kind::Uint16, _) => out.put_u16(value.to()?),
            (Kind::Int32, _) => out.put_i32(value.to()?),
            (Kind::Int64, _) => out.put_i64(value.to()?),
            (Kind::Float64, _) => out.put_f64(value.to()?),
        }
        Ok(())
    }

    fn put_struct(self, out: &mut Vec<u8>, fields: &[Field], given: &Fields, defaults: &Fields) -> Result<()> {
        let names: Vec<&String> = fields.iter().map(|field| &field.name).collect();
        for name in given.keys() {
            ensure!(names.contains(&name), "{name} is none of the fields {names:?}");
        }
        let mut tagged = BTreeMap::new();
        for field in self.present(fields) {
            let bytes = self.encode_field(field, given.get(&field.name).or(defaults.get(&field.name)), defaults)?;
            match field.tag {
                None => out.put_slice(&bytes),
                Some(_) if bytes == self.encode_field(field, None, defaults)? => {}
                Some(tag) => drop(tagged.insert(tag, bytes)),
            }
        }
        if self.is_flexible() {
            put_unsigned_varint(out, tagged.len() as u64);
            for (tag, bytes) in tagged {
                put_unsigned_varint(out, tag);
                put_unsigned_varint(out, bytes.len() as u64);
                out.put_slice(&bytes);
            }
        }
        Ok(())
    }

    fn put_bytes(self, out: &mut Vec<u8>, kind: &Kind, bytes: &[u8]) -> Result<()> {
        self.put_length(out, kind, Some(bytes.len()))?;
        out.put_slice(bytes);
        Ok(())
    }

    /// `None` is the length of null.
    fn put_length(self, out: &mut Vec<u8>, kind: &Kind, length: Option<usize>) -> Result<()> {
        match kind {
            _ if self.is_flexible() => put_unsigned_varint(out, length.map_or(0, |length| length as u64 + 1)),
            Kind::String => out.put_i16(length.map_or(Ok(-1), i16::try_from)?),
            _ => out.put_i32(length.map_or(Ok(-1), i32::try_from)?),
        }
        Ok(())
    }
}

fn uuid(text: &str) -> Result<[u8; 16]> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
    bytes.with_context(|| format!("{text} is no uuid"))
}

/// Bytes are given as text in Latin-1, or as a consumer's subscription to a topic, or as its assignment of partition 0.
fn bytes(value: &Value) -> Result<Vec<u8>> {
    if let Some(topic) = value.field("subscription") {
        return consumer_protocol(&topic.text(), &[]);
    }
    if let Some(topic) = value.field("assignment") {
        return consumer_protocol(&topic.text(), &[1_i32.to_be_bytes(), 0_i32.to_be_bytes()].concat());
    }
    value.text().chars().map(|c| u8::try_from(c).with_context(|| format!("{c} is no byte"))).collect()
}

/// Version 0 of a subscription or an assignment, with one topic and no user data.
fn consumer_protocol(topic: &str, partitions: &[u8]) -> Result<Vec<u8>> {
    let mut out = Vec::new();
    out.put_i16(0);
    out.put_i32(1);
    out.put_i16(topic.len().try_into()?);
    out.put_slice(topic.as_bytes());
    out.put_slice(partitions);
    out.put_i32(-1);
    Ok(out)
}
