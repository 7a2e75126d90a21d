//! Changes that Avro's rules call compatible, although readers then fail or see other values.

use super::decimal;
use super::encode::{is_not_finite, plain_bytes};
use super::logical::Logical;
use super::types::{Field, Type, TypeId, Types};
use crate::json_value::Json;

/// An [`Incompatibility`](crate::Incompatibility) without its place.
pub(super) struct Warning {
    pub(super) rule: &'static str,
    pub(super) problem: String,
    pub(super) remedy: &'static str,
}

/// Readers apply their own logical type to the writer's number or bytes.
pub(super) fn of_types(reader: &Type, writer: &Type) -> Option<Warning> {
    let keeps_meaning = match (reader.logical(), writer.logical()) {
        (
            Some(Logical::Decimal { precision, scale }),
            Some(Logical::Decimal { precision: written, scale: written_scale }),
        ) => scale == written_scale && precision >= written,
        (read, written) => read == written,
    };

    let name = |it: &Type| it.logical().map_or_else(|| it.to_string(), |logical| logical.to_string());
    (!keeps_meaning).then(|| Warning {
        rule: "LOGICAL_TYPE_CHANGED",
        problem: format!("the reader takes the writer's {} for {}, without converting it", name(writer), name(reader)),
        remedy: "keep the type, and add a field for the new one",
    })
}

/// Checks the default of a reader's field that the writer lacks.
pub(super) fn of_default(types: &Types, field: &Field) -> Option<Warning> {
    let default = field.default.as_ref()?;
    (!fits(types, field.type_id, default)).then(|| Warning {
        rule: "INVALID_DEFAULT",
        problem: "the default does not fit the field's type, so readers fail or get another value".to_owned(),
        remedy: "write it as a value of the underlying type, and in a union of the first branch",
    })
}

fn fits(types: &Types, id: TypeId, default: &Json) -> bool {
    // "0" is the byte 48.
    if matches!(types[id].logical(), Some(Logical::Decimal { .. })) && decimal::digits_of(default).is_some() {
        return false;
    }

    match (&types[id], default) {
        (Type::Null, Json::Null)
        | (Type::Boolean, Json::Bool(_))
        | (Type::Float | Type::Double, Json::Number(_))
        | (Type::String(_), Json::String(_)) => true,
        (Type::Float | Type::Double, Json::String(text)) => is_not_finite(text),
        (Type::Int(_), Json::Number(number)) => number.parse::<i32>().is_ok(),
        (Type::Long(_), Json::Number(number)) => number.parse::<i64>().is_ok(),
        (Type::Bytes(_), _) => plain_bytes(default, None).is_some(),
        (Type::Fixed(fixed), _) => plain_bytes(default, Some(fixed.size)).is_some(),
        (Type::Enum(enumeration), Json::String(symbol)) => enumeration.positions.contains_key(symbol),
        (Type::Array(item), Json::Array(items)) => items.iter().all(|it| fits(types, *item, it)),
        (Type::Map(value), Json::Object(members)) => members.iter().all(|(_, it)| fits(types, *value, it)),
        (Type::Record(record), Json::Object(_)) => record.fields.iter().all(|field| {
            default.get(&field.name).map_or(field.default.is_some(), |value| fits(types, field.type_id, value))
        }),
        (Type::Union(union), _) => union.branches.first().is_some_and(|first| fits(types, *first, default)),
        _ => false,
    }
}
