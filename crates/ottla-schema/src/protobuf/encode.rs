//! Converts proto3's JSON to an encoded message. A field may have its own name or its JSON name.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use prost::Message as _;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::{DescriptorPool, DynamicMessage};
use serde_json::{Map, Value};

use super::decimal;
use super::encoding::{Raw, take_field};
use super::literal::keyword;
use super::types::{Field, Label, Message, Types};
use crate::fault::Fault;

/// The key for the encoded fields that the schema lacks.
pub(super) const UNKNOWN_KEY: &str = "@unknown";

/// Encodes `json`, whose parser has bounded its depth.
pub(super) fn encode(types: &Types, message: &Message, json: &Value) -> Result<Vec<u8>, Fault> {
    if message.holds_json()
        && let Some(encoded) = escaped_bytes(json)
    {
        return Ok(encoded);
    }

    if message.full_name == decimal::NAME && !json.is_object() {
        return decimal::encode(json);
    }

    // One that is out of range is decoded as an object of its fields.
    let has_fields = json.is_object() && matches!(message.name.as_str(), "Timestamp" | "Duration" | "FieldMask");
    if message.has_own_json() && !has_fields {
        return well_known(message, json);
    }
    let object = json.as_object().ok_or_else(|| expected("an object", json))?;
    if message.is_any() { any(types, object) } else { fields(types, message, object.iter()) }
}

/// The bytes of an object whose only key is `@bytes`.
pub(super) fn escaped_bytes(json: &Value) -> Option<Vec<u8>> {
    bytes(json.as_object().filter(|object| object.len() == 1)?.get("@bytes")?)
}

fn well_known(message: &Message, json: &Value) -> Result<Vec<u8>, Fault> {
    let descriptor = DescriptorPool::global().get_message_by_name(&message.full_name);
    let parsed = DynamicMessage::deserialize(descriptor.expect("the well-known types are built in"), json);
    Ok(parsed.map_err(|error| Fault::new(format!("not a {}: {error}", message.name)))?.encode_to_vec())
}

fn any(types: &Types, object: &Map<String, Value>) -> Result<Vec<u8>, Fault> {
    let mut out = Vec::new();
    if object.is_empty() {
        return Ok(out);
    }
    let url = object.get("@type").and_then(Value::as_str).ok_or_else(|| Fault::new("an Any needs a string @type"))?;
    let value = match (object.get("@bytes"), types.of_url(url)) {
        (Some(json), _) => bytes(json).ok_or_else(|| expected("base64", json).in_field("@bytes"))?,
        (None, Some(message)) if message.is_any() || message.has_own_json() => {
            let json = object.get("value").ok_or_else(|| Fault::new("an Any of this type needs a value"))?;
            encode(types, message, json).map_err(|fault| fault.in_field("value"))?
        }
        (None, Some(message)) => fields(types, message, object.iter().filter(|(name, _)| *name != "@type"))?,
        (None, None) => return Err(Fault::new(format!("the schema and its imports have no message for '{url}'"))),
    };
    Raw::Bytes(url.as_bytes()).put_field(1, &mut out);
    if !value.is_empty() {
        Raw::Bytes(&value).put_field(2, &mut out);
    }
    Ok(out)
}

fn fields<'a>(
    types: &Types,
    message: &Message,
    members: impl Iterator<Item = (&'a String, &'a Value)>,
) -> Result<Vec<u8>, Fault> {
    let mut present = BTreeMap::new();
    let mut chosen = BTreeMap::new();
    let mut unknown = Vec::new();
    for (name, json) in members {
        let fault = |problem: String| Fault::new(problem).in_field(name);
        if name == UNKNOWN_KEY {
            unknown = unknown_fields(message, json).map_err(|fault| fault.in_field(name))?;
            continue;
        }

        let field = message.field_named(name).ok_or_else(|| fault(format!("{} has no such field", message.name)))?;
        if json.is_null() && !takes_null(types, field) {
            continue;
        }
        if present.insert(field.number, (field, json)).is_some() {
            return Err(fault("the field is given under both of its names".to_owned()));
        }
        if let Some(other) = field.oneof.and_then(|oneof| chosen.insert(oneof, name)) {
            return Err(fault(format!("'{other}' of the same oneof is given too")));
        }
    }
    let mut out = Vec::new();
    for (field, json) in present.into_values() {
        put_field(types, field, json, &mut out).map_err(|fault| fault.in_field(&field.name))?;
    }
    out.extend(unknown);
    Ok(out)
}

/// Another version of the schema may have these fields, and they would then override those in the JSON.
fn unknown_fields(message: &Message, json: &Value) -> Result<Vec<u8>, Fault> {
    let encoded = bytes(json).ok_or_else(|| expected("base64", json))?;
    let mut rest = encoded.as_slice();
    while !rest.is_empty() {
        if let Some(field) = message.field(take_field(&mut rest)?.0) {
            return Err(Fault::new(format!("it has the number of the field {}", field.name)));
        }
    }
    Ok(encoded)
}

/// Returns true if `null` is a value of the field, and not its absence.
fn takes_null(types: &Types, field: &Field) -> bool {
    match field.kind {
        _ if field.label == Label::Repeated => false,
        Type::Message => types.messages[field.target].full_name == "google.protobuf.Value",
        Type::Enum => types.enums[field.target].is_null(),
        _ => false,
    }
}

fn put_field(types: &Types, field: &Field, json: &Value, out: &mut Vec<u8>) -> Result<(), Fault> {
    if let Some((key_field, value_field)) = types.map_of(field) {
        for (key, value) in json.as_object().ok_or_else(|| expected("an object", json))? {
            let mut entry = Vec::new();
            with_raw(types, key_field, &Value::from(key.as_str()), |raw| raw.put_field(1, &mut entry))
                .and_then(|()| with_raw(types, value_field, value, |raw| raw.put_field(2, &mut entry)))
                .map_err(|fault| fault.in_element(key))?;
            Raw::Bytes(&entry).put_field(field.number, out);
        }
        return Ok(());
    }
    if field.label == Label::Repeated {
        return put_list(types, field, json.as_array().ok_or_else(|| expected("an array", json))?, out);
    }
    with_raw(types, field, json, |raw| {
        // Equal keys must have equal bytes, whichever client wrote them, and clients leave these out.
        let is_zero = matches!(raw, Raw::Varint(0) | Raw::Fixed64(0) | Raw::Fixed32(0) | Raw::Bytes([]));
        if !(is_zero && field.label == Label::Implicit) {
            raw.put_field(field.number, out);
        }
    })
}

fn put_list(types: &Types, field: &Field, elements: &[Value], out: &mut Vec<u8>) -> Result<(), Fault> {
    let mut packed = Vec::new();
    for (index, json) in elements.iter().enumerate() {
        let put = |raw: Raw<'_>| if field.is_packed { raw.put(&mut packed) } else { raw.put_field(field.number, out) };
        with_raw(types, field, json, put).map_err(|fault| fault.in_element(index))?;
    }
    if !packed.is_empty() {
        Raw::Bytes(&packed).put_field(field.number, out);
    }
    Ok(())
}

/// Calls `put` with one value of the field.
fn with_raw(types: &Types, field: &Field, json: &Value, put: impl FnOnce(Raw<'_>)) -> Result<(), Fault> {
    match field.kind {
        Type::Message => put(Raw::Bytes(&encode(types, &types.messages[field.target], json)?)),
        Type::Group => put(Raw::Group(&encode(types, &types.messages[field.target], json)?)),
        Type::Bytes => put(Raw::Bytes(&bytes(json).ok_or_else(|| expected("base64", json))?)),
        Type::String if json.is_object() => {
            put(Raw::Bytes(&escaped_bytes(json).ok_or_else(|| expected("string", json))?));
        }
        Type::Enum => {
            let enumeration = &types.enums[field.target];
            let named = json.as_str().and_then(|name| enumeration.numbers.get(name)).copied();
            let number = named.or_else(|| integer(json)).or((json.is_null() && enumeration.is_null()).then_some(0));
            let number = number.ok_or_else(|| expected(&format!("a value of {}", enumeration.full_name), json))?;
            put(Raw::Varint(i64::from(number).cast_unsigned()));
        }
        kind => put(scalar(kind, json).ok_or_else(|| expected(&keyword(kind), json))?),
    }
    Ok(())
}

fn scalar(kind: Type, json: &Value) -> Option<Raw<'_>> {
    let zigzag = |number: i64| ((number << 1) ^ (number >> 63)).cast_unsigned();
    Some(match kind {
        Type::Double => Raw::Fixed64(float(json)?.to_bits()),
        Type::Float => {
            // By way of its digits, because a cast would round a second time.
            let wide = float(json)?;
            let narrow: f32 = format!("{wide:e}").parse().ok()?;
            (narrow.is_finite() == wide.is_finite()).then(|| Raw::Fixed32(narrow.to_bits()))?
        }
        Type::Int32 => Raw::Varint(i64::from(integer::<i32>(json)?).cast_unsigned()),
        Type::Int64 => Raw::Varint(integer::<i64>(json)?.cast_unsigned()),
        Type::Uint32 => Raw::Varint(integer::<u32>(json)?.into()),
        Type::Uint64 => Raw::Varint(integer(json)?),
        Type::Sint32 => Raw::Varint(zigzag(integer::<i32>(json)?.into())),
        Type::Sint64 => Raw::Varint(zigzag(integer(json)?)),
        Type::Fixed32 => Raw::Fixed32(integer(json)?),
        Type::Fixed64 => Raw::Fixed64(integer(json)?),
        Type::Sfixed32 => Raw::Fixed32(integer::<i32>(json)?.cast_unsigned()),
        Type::Sfixed64 => Raw::Fixed64(integer::<i64>(json)?.cast_unsigned()),
        // The key of a map is a string.
        Type::Bool => Raw::Varint(json.as_bool().or_else(|| json.as_str()?.parse().ok())?.into()),
        Type::String => Raw::Bytes(json.as_str()?.as_bytes()),
        Type::Bytes | Type::Enum | Type::Message | Type::Group => return None,
    })
}

/// An integer, also in a string or as `1e3`, unless the parser may have rounded it.
fn integer<T: TryFrom<i128>>(json: &Value) -> Option<T> {
    let exact = match json {
        Value::String(text) => text.parse().ok(),
        _ => json.as_number()?.as_i128(),
    };
    let whole = || float(json).filter(|it| it.fract() == 0.0 && it.abs() < 2_f64.powi(53)).map(|it| it as i128);
    exact.or_else(whole)?.try_into().ok()
}

fn float(json: &Value) -> Option<f64> {
    let Some(text) = json.as_str() else { return json.as_f64() };
    text.parse().ok().filter(|value: &f64| value.is_finite() || !text.contains(|it: char| it.is_ascii_digit()))
}

/// Base64 in either alphabet, with or without padding.
fn bytes(json: &Value) -> Option<Vec<u8>> {
    STANDARD_NO_PAD.decode(json.as_str()?.trim_end_matches('=').replace('-', "+").replace('_', "/")).ok()
}

fn expected(what: &str, json: &Value) -> Fault {
    let found = match json {
        Value::Array(_) => "an array".to_owned(),
        Value::Object(_) => "an object".to_owned(),
        Value::String(text) if text.len() > 64 => "a string".to_owned(),
        _ => json.to_string(),
    };
    Fault::new(format!("expected {what}, found {found}"))
}
