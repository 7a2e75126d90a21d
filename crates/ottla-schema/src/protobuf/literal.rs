//! Options and defaults in one spelling, whichever they came in. **The identity contains it, so it never changes.**

use std::fmt::Write;

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::{DynamicMessage, Kind, MapKey, Value};

use super::guard::at_most;
use super::names::camel_case;
use crate::Error;
use crate::limits::TEXT_BYTES_MAX;

/// Each option as `name = value`: the standard ones, then the custom ones, each by number. `spell` writes the full name
/// of a custom one. An option that no imported file declares has no name, and is left out.
pub(super) fn options(options: &DynamicMessage, spell: impl Fn(&str) -> String) -> Result<Vec<String>, Error> {
    let standard = options.fields().map(|(field, value)| (field.name().to_owned(), field.kind(), value));
    let custom = options.extensions().map(|(it, value)| (format!("({})", spell(it.full_name())), it.kind(), value));
    let mut assignments = Vec::new();
    let mut bytes = 0;
    for (name, kind, value) in standard.chain(custom) {
        for value in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            let mut assignment = format!("{name} = ");
            put_value(&kind, value, &mut assignment)?;
            bytes += assignment.len();
            check_size(bytes)?;
            assignments.push(assignment);
        }
    }
    Ok(assignments)
}

/// The two settings of a field that are written as options. `default` is the parsed default.
pub(super) fn pseudo_options(field: &FieldDescriptorProto, default: &Value) -> Result<Vec<String>, Error> {
    let mut assignments = Vec::new();
    if let Some(written) = &field.default_value {
        let mut assignment = "default = ".to_owned();
        match field.r#type() {
            Type::Enum => assignment.push_str(written),
            _ => put_value(&Kind::Bytes, default, &mut assignment)?,
        }
        assignments.push(assignment);
    }
    // Descriptors may spell out the JSON name that a field has anyway.
    if field.extendee.is_none() && field.json_name() != camel_case(field.name()) {
        assignments.push(format!("json_name = {}", string(field.json_name())));
    }
    Ok(assignments)
}

/// The keyword of a scalar type.
pub(super) fn keyword(scalar: Type) -> String {
    scalar.as_str_name().trim_start_matches("TYPE_").to_ascii_lowercase()
}

pub(super) fn string(text: &str) -> String {
    let mut out = String::from('"');
    for character in text.chars() {
        match u8::try_from(character) {
            Ok(byte) if byte.is_ascii() => put_byte(byte, &mut out),
            _ => out.push(character),
        }
    }
    out + "\""
}

/// Fails if printed text has grown beyond what can be parsed again.
pub(super) fn check_size(bytes: usize) -> Result<(), Error> {
    at_most("the formatted schema", bytes, TEXT_BYTES_MAX, "bytes")
}

fn put_byte(byte: u8, out: &mut String) {
    match byte {
        b'\n' => out.push_str("\\n"),
        b'\r' => out.push_str("\\r"),
        b'\t' => out.push_str("\\t"),
        b'"' | b'\\' => out.extend(['\\', char::from(byte)]),
        b' '..=b'~' => out.push(char::from(byte)),
        _ => _ = write!(out, "\\{byte:03o}"),
    }
}

/// Appends `value` in the text format. Only enums and maps need their `kind`.
fn put_value(kind: &Kind, value: &Value, out: &mut String) -> Result<(), Error> {
    match value {
        Value::Bool(value) => out.push_str(&value.to_string()),
        Value::I32(value) => out.push_str(&value.to_string()),
        Value::I64(value) => out.push_str(&value.to_string()),
        Value::U32(value) => out.push_str(&value.to_string()),
        Value::U64(value) => out.push_str(&value.to_string()),
        Value::F32(value) => out.push_str(&format!("{value:?}").to_ascii_lowercase()),
        Value::F64(value) => out.push_str(&format!("{value:?}").to_ascii_lowercase()),
        Value::String(text) => out.push_str(&string(text)),
        Value::Bytes(bytes) => {
            out.push('"');
            bytes.iter().for_each(|byte| put_byte(*byte, out));
            out.push('"');
        }
        Value::EnumNumber(number) => {
            // Of several names for a number, the first is used; prost-reflect's look-up gives any of them.
            let values = kind.as_enum().map_or(&[][..], |enumeration| &enumeration.enum_descriptor_proto().value);
            match values.iter().find(|value| value.number() == *number) {
                Some(value) => out.push_str(value.name()),
                None => out.push_str(&number.to_string()),
            }
        }
        Value::Message(message) => put_message(message, out)?,
        Value::List(values) => put_all(["[", "]"], values, out, |value, out| put_value(kind, value, out))?,
        Value::Map(map) => {
            let mut entries: Vec<(&MapKey, &Value)> = map.iter().collect();
            entries.sort_by_key(|(key, _)| *key);
            put_all(["[", "]"], entries, out, |(key, value), out| put_entry(kind, key, value, out))?;
        }
    }
    check_size(out.len())
}

fn put_entry(entry: &Kind, key: &MapKey, value: &Value, out: &mut String) -> Result<(), Error> {
    let kind = entry.as_message().and_then(|entry| entry.get_field(2)).map_or(Kind::Bytes, |field| field.kind());
    out.push_str("{key: ");
    put_value(&kind, &key.clone().into(), out)?;
    out.push_str(", value: ");
    put_value(&kind, value, out)?;
    out.push('}');
    Ok(())
}

fn put_message(message: &DynamicMessage, out: &mut String) -> Result<(), Error> {
    let fields = message.fields().map(|(field, value)| match field.kind() {
        Kind::Message(group) if field.is_group() => (group.name().to_owned(), field.kind(), value),
        kind => (field.name().to_owned(), kind, value),
    });
    let extensions = message.extensions().map(|(it, value)| (format!("[{}]", it.full_name()), it.kind(), value));
    put_all(["{", "}"], fields.chain(extensions), out, |(name, kind, value), out| {
        out.extend([&name, ": "]);
        put_value(&kind, value, out)
    })
}

fn put_all<T>(
    [open, close]: [&str; 2],
    items: impl IntoIterator<Item = T>,
    out: &mut String,
    put: impl Fn(T, &mut String) -> Result<(), Error>,
) -> Result<(), Error> {
    out.push_str(open);
    for (index, item) in items.into_iter().enumerate() {
        out.push_str(if index == 0 { "" } else { ", " });
        put(item, out)?;
    }
    out.push_str(close);
    Ok(())
}
