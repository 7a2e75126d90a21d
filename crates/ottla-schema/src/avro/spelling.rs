//! The spellings of a schema that mean the same.
//!
//! Java's clients send a schema as their library prints it, and must find the one that was registered from its file. So
//! what that library changes in printing does not count. **Identities depend on this file, and their hashes are stored.**

use super::types::{Name, Named};
use crate::Error;
use crate::json_value::Json;

/// Parses the JSON of a schema, and replaces each `{"type":"int"}` by `"int"`.
pub(super) fn read(text: &str) -> Result<Json, Error> {
    let mut json = Json::parse(&without_comments(text.trim_start_matches('\u{feff}')))?;
    unwrap_names(&mut json);
    Ok(json)
}

/// Gives the definition of a named type its simple name, a namespace only if it is not `enclosing`, and sorted aliases.
pub(super) fn normalize_named(json: &mut Json, named: &Named, enclosing: &str) {
    let Name { simple, namespace } = &named.name;
    set(json, "name", Some(Json::String(simple.clone())));
    set(json, "namespace", (**namespace != *enclosing).then(|| Json::String(namespace.to_string())));
    set_aliases(json, named.aliases.iter().map(|alias| alias.within(namespace)).collect());
    remove_if(json, "doc", &Json::Null);
}

/// Sorts the aliases of a field, and removes the attributes that say nothing.
pub(super) fn normalize_field(json: &mut Json, aliases: &[String]) {
    set_aliases(json, aliases.to_vec());
    remove_if(json, "doc", &Json::Null);
    remove_if(json, "order", &Json::String("ascending".to_owned()));
}

/// The value of `key`, if `json` is an object.
pub(super) fn member<'a>(json: &'a mut Json, key: &str) -> Option<&'a mut Json> {
    let Json::Object(members) = json else { return None };
    members.iter_mut().find(|(name, _)| name == key).map(|(_, value)| value)
}

fn set(json: &mut Json, key: &str, value: Option<Json>) {
    if let Json::Object(members) = json {
        members.retain(|(name, _)| name != key);
        members.extend(value.map(|value| (key.to_owned(), value)));
    }
}

fn remove_if(json: &mut Json, key: &str, value: &Json) {
    if json.get(key) == Some(value) {
        set(json, key, None);
    }
}

fn set_aliases(json: &mut Json, mut aliases: Vec<String>) {
    aliases.sort();
    aliases.dedup();
    set(json, "aliases", (!aliases.is_empty()).then(|| Json::Array(aliases.into_iter().map(Json::String).collect())));
}

fn unwrap_names(json: &mut Json) {
    if let Json::Array(branches) = json {
        return branches.iter_mut().for_each(unwrap_names);
    }
    match json.get("type").and_then(Json::as_str) {
        Some("array") => member(json, "items").into_iter().for_each(unwrap_names),
        Some("map") => member(json, "values").into_iter().for_each(unwrap_names),
        Some("record" | "error") => {
            if let Some(Json::Array(fields)) = member(json, "fields") {
                fields.iter_mut().filter_map(|field| member(field, "type")).for_each(unwrap_names);
            }
        }
        Some("enum" | "fixed") | None => {}
        Some(name) => {
            if json.as_object().is_some_and(|members| members.len() == 1) {
                *json = Json::String(name.to_owned());
            }
        }
    }
}

/// Replaces `/* */` and `//` comments, which Java allows, by spaces. Errors keep their line and column.
fn without_comments(mut text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut is_quoted = false;
    let mut is_escaped = false;
    while let Some(character) = text.chars().next() {
        let comment_bytes = match text.as_bytes() {
            [b'/', b'/', ..] if !is_quoted => text.find('\n').unwrap_or(text.len()),
            [b'/', b'*', ..] if !is_quoted => match text[2..].find("*/") {
                Some(length) => length + 4,
                None => return plain + text,
            },
            _ => {
                is_quoted ^= character == '"' && !is_escaped;
                is_escaped = character == '\\' && !is_escaped;
                plain.push(character);
                text = &text[character.len_utf8()..];
                continue;
            }
        };
        plain.extend(text.bytes().take(comment_bytes).map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
        text = &text[comment_bytes..];
    }
    plain
}
