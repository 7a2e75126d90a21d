//! Converts an encoded message to proto3's JSON, with the field names of the `.proto` file, in the order of the numbers.
//!
//! The JSON is for people, so it shows what the mapping would reject: an `Any` of an unknown type, a `Value` with NaN and a
//! string that is not UTF-8 have their bytes in `@bytes`, and a time that is out of range is an object of its fields. Unknown
//! fields are in `@unknown`.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message as _;
use prost::encoding::WireType;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::{DescriptorPool, DynamicMessage};

use super::encode::{UNKNOWN_KEY, escaped_bytes};
use super::encoding::{Raw, check_depth, take_field};
use super::types::{Field, Label, Message, Types};
use super::{decimal, selection};
use crate::View;
use crate::fault::Fault;
use crate::limits::{JSON_BYTES_MAX, check_memory};

/// The memory of one occurrence of a field, of an entry of a map, and of a field of a well-known type such as `Struct`.
const FIELD_BYTES: usize = 64;
const ENTRY_BYTES: usize = 192;
const WELL_KNOWN_FIELD_BYTES: usize = 512;

pub(super) fn decode(types: &Types, message: &Message, bytes: &[u8], view: View) -> Result<String, Fault> {
    let mut decoder = Decoder { types, view, out: String::new(), memory: 0 };
    decoder.message(message, bytes, 0)?;
    decoder.check_size()?;
    Ok(decoder.out)
}

struct Decoder<'a> {
    types: &'a Types,
    view: View,
    out: String,
    /// The bytes that it has taken besides `out`. Those that are free again still count, which bounds the time too.
    memory: usize,
}

/// The fields of an encoded message.
#[derive(Default)]
struct Occurrences<'a> {
    /// The values of each field that the schema has, by number.
    known: BTreeMap<u32, (&'a Field, Vec<Raw<'a>>)>,
    /// The other fields, still encoded.
    unknown: Vec<u8>,
}

impl Decoder<'_> {
    fn message(&mut self, message: &Message, bytes: &[u8], depth: usize) -> Result<(), Fault> {
        check_depth(depth)?;
        if message.has_own_json() {
            let field_count = self.count_fields(message, bytes, depth);
            check_memory(field_count * WELL_KNOWN_FIELD_BYTES).map_err(|error| Fault::new(error.0))?;
        }
        if let Some(json) = well_known(message, bytes) {
            let is_number = self.view == View::Values && message.name.ends_with("Int64Value");
            self.out.push_str(if is_number { json.trim_matches('"') } else { &json });
            return Ok(());
        }

        let fields = self.occurrences(message, bytes)?;
        if let Some(number) = self.decimal(message, &fields) {
            self.out.push_str(&number);
            return Ok(());
        }

        self.out.push('{');
        if depth == 0 && self.view == View::Lossless && message.is_plain() {
            self.name_if_needed(message, &fields);
        }

        let written = match (last_bytes(&fields, 1), last_bytes(&fields, 2)) {
            // An object of its fields would be read back as a `Struct`.
            _ if message.holds_json() => {
                self.encoded(bytes);
                Ok(())
            }
            (url, value) if message.is_any() && !fields.known.is_empty() => self.any(url, value, depth),
            _ => self.fields(message, fields, depth),
        };

        self.out.push('}');
        written
    }

    fn decimal(&self, message: &Message, fields: &Occurrences<'_>) -> Option<String> {
        if self.view != View::Values || message.full_name != decimal::NAME {
            return None;
        }
        let scale = fields.known.get(&3).and_then(|(_, raws)| raws.last()).map_or(0, |raw| bits(*raw) as i32);
        decimal::show(last_bytes(fields, 1), scale)
    }

    fn name_if_needed(&mut self, message: &Message, fields: &Occurrences<'_>) {
        let keys = Vec::from_iter(fields.known.values().map(|(field, _)| field.name.as_str()));
        if selection::needs_name(self.types, message, &keys) {
            self.key(selection::TYPE_KEY);
            self.string(&message.full_name);
        }
    }

    fn any(&mut self, url: &[u8], value: &[u8], depth: usize) -> Result<(), Fault> {
        let url = String::from_utf8_lossy(url);
        self.key("@type");
        self.string(&url);
        let start = self.out.len();
        let decoded = self.types.of_url(&url).map(|message| {
            if message.is_any() || message.has_own_json() {
                self.key("value");
                return self.message(message, value, depth + 1);
            }
            let fields = self.occurrences(message, value)?;
            self.fields(message, fields, depth + 1)
        });
        if !matches!(decoded, Some(Ok(()))) {
            // Going on after the limit would let each of many values write up to it again.
            self.check_size().and_then(|()| self.reserve(0))?;
            self.out.truncate(start);
            self.encoded(value);
        }
        Ok(())
    }

    fn encoded(&mut self, message: &[u8]) {
        self.key("@bytes");
        self.string(&STANDARD.encode(message));
    }

    fn fields<'m>(&mut self, message: &'m Message, mut fields: Occurrences<'m>, depth: usize) -> Result<(), Fault> {
        if self.view == View::Values {
            for field in message.fields.iter().filter(|field| matches!(field.label, Label::Implicit | Label::Repeated))
            {
                fields.known.entry(field.number).or_insert((field, Vec::new()));
            }
        }

        for (field, raws) in fields.known.values() {
            self.key(&field.name);
            let written = match self.types.map_of(field) {
                Some((key, value)) => self.map(field, key, value, raws, depth),
                None if field.label == Label::Repeated => self.list(field, raws, depth),
                None => self.singular(field, raws, depth),
            };
            written.map_err(|fault| fault.in_field(&field.name))?;
        }

        if self.view == View::Lossless && !fields.unknown.is_empty() {
            self.key(UNKNOWN_KEY);
            self.string(&STANDARD.encode(&fields.unknown));
        }
        Ok(())
    }

    fn list(&mut self, field: &Field, raws: &[Raw<'_>], depth: usize) -> Result<(), Fault> {
        self.out.push('[');
        for raw in raws {
            field.unpack(*raw, |raw| {
                self.comma();
                self.value(field, raw, depth)
            })?;
        }
        self.out.push(']');
        Ok(())
    }

    /// Writes the entries by key. The last entry with a key counts.
    fn map(&mut self, field: &Field, key: &Field, value: &Field, raws: &[Raw<'_>], depth: usize) -> Result<(), Fault> {
        let entry_type = &self.types.messages[field.target];
        let mut entries = BTreeMap::new();
        for raw in raws {
            field.unpack(*raw, |raw| {
                self.reserve(ENTRY_BYTES)?;
                let mut parts = self.occurrences(entry_type, contents(raw))?.known;
                let mut take = |field: &Field| parts.remove(&field.number).map(|(_, raws)| raws).unwrap_or_default();
                let name = last(key, &take(key))?;
                str::from_utf8(contents(name)).map_err(|_| Fault::new("a key is not UTF-8"))?;
                entries.insert(plain(key.kind, name), take(value));
                Ok(())
            })?;
        }
        self.out.push('{');
        for (key, raws) in entries {
            self.key(&key);
            self.singular(value, &raws, depth + 1).map_err(|fault| fault.in_element(&key))?;
        }
        self.out.push('}');
        Ok(())
    }

    /// Writes a field that is not repeated. Several occurrences of a message are merged; otherwise the last counts.
    fn singular(&mut self, field: &Field, raws: &[Raw<'_>], depth: usize) -> Result<(), Fault> {
        let last = last(field, raws)?;
        if raws.len() > 1 && matches!(field.kind, Type::Message | Type::Group) {
            self.reserve(raws.iter().map(|raw| contents(*raw).len()).sum())?;
            let merged: Vec<u8> = raws.iter().flat_map(|raw| contents(*raw)).copied().collect();
            return self.value(field, Raw::Bytes(&merged), depth);
        }
        self.value(field, last, depth)
    }

    fn value(&mut self, field: &Field, raw: Raw<'_>, depth: usize) -> Result<(), Fault> {
        match field.kind {
            Type::Message | Type::Group => {
                self.message(&self.types.messages[field.target], contents(raw), depth + 1)?
            }
            Type::Enum => match (&self.types.enums[field.target], bits(raw) as i32) {
                (enumeration, 0) if enumeration.is_null() => self.out.push_str("null"),
                (enumeration, number) => match enumeration.names.get(&number) {
                    Some(name) => self.string(name),
                    None => self.out.push_str(&number.to_string()),
                },
            },
            Type::String if str::from_utf8(contents(raw)).is_err() => {
                self.out.push('{');
                self.encoded(contents(raw));
                self.out.push('}');
            }
            Type::String | Type::Bytes => self.string(&plain(field.kind, raw)),
            // JSON's numbers lose the precision of 64 bits in many parsers.
            Type::Int64 | Type::Uint64 | Type::Sint64 | Type::Fixed64 | Type::Sfixed64
                if self.view == View::Lossless =>
            {
                self.string(&plain(field.kind, raw));
            }
            _ => match plain(field.kind, raw).as_str() {
                "NaN" => self.string("NaN"),
                "inf" => self.string("Infinity"),
                "-inf" => self.string("-Infinity"),
                other => self.out.push_str(other),
            },
        }
        self.check_size()
    }

    /// Groups the fields by number. Of the fields of a oneof, the last one stays.
    fn occurrences<'a>(&mut self, message: &'a Message, mut bytes: &'a [u8]) -> Result<Occurrences<'a>, Fault> {
        let mut fields = Occurrences::default();
        let mut chosen = BTreeMap::new();
        while !bytes.is_empty() {
            let (number, raw) = take_field(&mut bytes)?;
            let Some(field) = message.field(number) else {
                raw.put_field(number, &mut fields.unknown);
                continue;
            };

            self.reserve(FIELD_BYTES)?;
            if let Some(other) = field.oneof.and_then(|oneof| chosen.insert(oneof, number)).filter(|it| *it != number) {
                fields.known.remove(&other);
            }
            fields.known.entry(number).or_insert((field, Vec::new())).1.push(raw);
        }
        Ok(fields)
    }

    /// The number of fields in `bytes`, with those of the messages in them.
    fn count_fields(&self, message: &Message, mut bytes: &[u8], depth: usize) -> usize {
        let mut count = 0;
        while let Ok((number, raw)) = take_field(&mut bytes) {
            let inner = message.field(number).filter(|field| field.kind == Type::Message && check_depth(depth).is_ok());
            count +=
                1 + inner.map_or(0, |it| self.count_fields(&self.types.messages[it.target], contents(raw), depth + 1));
        }
        count
    }

    fn reserve(&mut self, bytes: usize) -> Result<(), Fault> {
        self.memory += bytes;
        check_memory(self.memory).map_err(|error| Fault::new(error.0))
    }

    fn key(&mut self, key: &str) {
        self.comma();
        self.string(key);
        self.out.push(':');
    }

    fn comma(&mut self) {
        if !self.out.ends_with(['{', '[']) {
            self.out.push(',');
        }
    }

    fn string(&mut self, text: &str) {
        self.out.push_str(&serde_json::to_string(text).expect("every string has a JSON form"));
    }

    fn check_size(&self) -> Result<(), Fault> {
        if self.out.len() <= JSON_BYTES_MAX {
            return Ok(());
        }
        Err(Fault::new(format!("the JSON has more than {JSON_BYTES_MAX} bytes")))
    }
}

/// The JSON of a well-known type that has a form of its own, if that form can say all that it holds.
fn well_known(message: &Message, bytes: &[u8]) -> Option<String> {
    let descriptor =
        message.has_own_json().then(|| DescriptorPool::global().get_message_by_name(&message.full_name))??;
    let decoded = DynamicMessage::decode(descriptor.clone(), bytes).ok()?;
    let json = serde_json::to_string(&decoded).ok()?;

    let again = DynamicMessage::deserialize(descriptor, &mut serde_json::Deserializer::from_str(&json)).ok()?;
    // A `Struct` whose only key is this one would be read back as the bytes.
    let is_ambiguous = json.starts_with(r#"{"@bytes":"#)
        && serde_json::from_str(&json).is_ok_and(|json| escaped_bytes(&json).is_some());
    (!is_ambiguous && again.encoded_len() == decoded.encoded_len()).then_some(json)
}

/// The last of `raws`, or else the zero of the field's type.
fn last<'a>(field: &Field, raws: &[Raw<'a>]) -> Result<Raw<'a>, Fault> {
    raws.iter().try_for_each(|raw| field.unpack(*raw, |_| Ok(())))?;
    let zero = if field.wire_type() == WireType::LengthDelimited { Raw::Bytes(&[]) } else { Raw::Varint(0) };
    Ok(raws.last().copied().unwrap_or(zero))
}

fn last_bytes<'a>(fields: &Occurrences<'a>, number: u32) -> &'a [u8] {
    fields.known.get(&number).and_then(|(_, raws)| raws.last()).map_or(&[], |raw| contents(*raw))
}

fn contents(raw: Raw<'_>) -> &[u8] {
    match raw {
        Raw::Bytes(bytes) | Raw::Group(bytes) => bytes,
        Raw::Varint(_) | Raw::Fixed64(_) | Raw::Fixed32(_) => &[],
    }
}

fn bits(raw: Raw<'_>) -> u64 {
    match raw {
        Raw::Varint(bits) | Raw::Fixed64(bits) => bits,
        Raw::Fixed32(bits) => bits.into(),
        Raw::Bytes(_) | Raw::Group(_) => 0,
    }
}

/// A scalar as text, without quotes.
fn plain(kind: Type, raw: Raw<'_>) -> String {
    let bits = bits(raw);
    let unzigzag = |bits: u64| (bits >> 1).cast_signed() ^ -(bits & 1).cast_signed();
    match kind {
        Type::Double => format!("{:?}", f64::from_bits(bits)),
        Type::Float => format!("{:?}", f32::from_bits(bits as u32)),
        Type::Int32 | Type::Sfixed32 | Type::Enum => (bits as i32).to_string(),
        Type::Int64 | Type::Sfixed64 => bits.cast_signed().to_string(),
        Type::Uint32 | Type::Fixed32 => (bits as u32).to_string(),
        Type::Uint64 | Type::Fixed64 => bits.to_string(),
        Type::Sint32 => unzigzag((bits as u32).into()).to_string(),
        Type::Sint64 => unzigzag(bits).to_string(),
        Type::Bool => (bits != 0).to_string(),
        Type::String => String::from_utf8_lossy(contents(raw)).into_owned(),
        Type::Bytes | Type::Message | Type::Group => STANDARD.encode(contents(raw)),
    }
}
