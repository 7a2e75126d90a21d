//! Finds the message of a record in a schema that has several.
//!
//! The key [`TYPE_KEY`] names it. Without that key, it is the first message if that has all the fields, and otherwise the only
//! other [record type](Types::record_types) that has them. Decoded JSON gets the key only if it needs it.

use serde_json::Value;

use super::encode::UNKNOWN_KEY;
use super::types::{Message, Types};
use crate::Error;

pub(super) const TYPE_KEY: &str = "@type";

/// The message for `json` with its indexes. Removes the key that names it. `chosen` is a message that the caller demands.
pub(super) fn select<'a>(
    types: &'a Types,
    json: &mut Value,
    chosen: Option<&str>,
) -> Result<(Vec<usize>, &'a Message), Error> {
    let default = types.find(chosen)?;
    let Some(object) = json.as_object_mut().filter(|_| default.1.is_plain()) else { return Ok(default) };

    let Some(named) = object.remove(TYPE_KEY) else {
        let keys = Vec::from_iter(object.keys().map(String::as_str).filter(|key| *key != UNKNOWN_KEY));
        return if chosen.is_some() { Ok(default) } else { by_fields(types, &keys) };
    };

    let name = named.as_str().ok_or_else(|| Error(format!("{TYPE_KEY} is not the name of a message")))?;
    let named = types.find(name.rsplit('/').next())?;
    if chosen.is_some() && named.0 != default.0 {
        return Err(Error(format!("{TYPE_KEY} is {}, and not {}", named.1.full_name, default.1.full_name)));
    }
    Ok(named)
}

/// True if JSON with these `keys` has to name `message`.
pub(super) fn needs_name(types: &Types, message: &Message, keys: &[&str]) -> bool {
    !by_fields(types, keys).is_ok_and(|(_, selected)| selected.full_name == message.full_name)
}

/// If no message has all `keys`, the first one gets to name the unknown field.
fn by_fields<'a>(types: &'a Types, keys: &[&str]) -> Result<(Vec<usize>, &'a Message), Error> {
    let has_keys = |message: &Message| keys.iter().all(|key| message.field_named(key).is_some());
    let first = types.find(None)?;
    if has_keys(first.1) {
        return Ok(first);
    }

    let mut fitting = types.record_types().filter(|(_, message)| has_keys(message));
    match (fitting.next(), fitting.next()) {
        (None, _) => Ok(first),
        (Some((index, only)), None) => Ok((vec![index], only)),
        (Some((_, one)), Some((_, other))) => Err(Error(format!(
            "the message can be {} or {}: name it with \"{TYPE_KEY}\"",
            one.full_name, other.full_name
        ))),
    }
}
