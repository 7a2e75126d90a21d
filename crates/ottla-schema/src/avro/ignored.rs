//! Finds the logical types that have no effect. Avro ignores one that is misplaced, unknown or invalid, without a word.

use super::excerpt;
use super::logical::Logical;
use crate::json_value::Json;
use crate::limits::INCOMPATIBILITIES_MAX;

const KEY: &str = "logicalType";

/// Each logical type of the specification, with the types that can have it.
const KNOWN: [(&str, &str); 13] = [
    ("big-decimal", "bytes"),
    ("date", "an int"),
    ("decimal", "bytes or a fixed"),
    ("duration", "a fixed of size 12"),
    ("local-timestamp-micros", "a long"),
    ("local-timestamp-millis", "a long"),
    ("local-timestamp-nanos", "a long"),
    ("time-micros", "a long"),
    ("time-millis", "an int"),
    ("timestamp-micros", "a long"),
    ("timestamp-millis", "a long"),
    ("timestamp-nanos", "a long"),
    ("uuid", "a string, or a fixed of size 16"),
];

/// A sentence for each of the first few in `schema`, whose parser has bounded its depth.
pub(super) fn find(schema: &Json, root_name: &str) -> Vec<String> {
    let mut found = Vec::new();
    visit(schema, &mut vec![excerpt(root_name)], &mut found);
    found
}

fn visit(json: &Json, path: &mut Vec<String>, found: &mut Vec<String>) {
    for branch in json.as_array().unwrap_or_default() {
        visit(branch, path, found);
    }
    report(of_type(json), path, found);

    match json.get("type").and_then(Json::as_str) {
        Some("array") => json.get("items").into_iter().for_each(|items| visit(items, path, found)),
        Some("map") => json.get("values").into_iter().for_each(|values| visit(values, path, found)),
        Some("record" | "error") => {
            for field in json.get("fields").and_then(Json::as_array).unwrap_or_default() {
                path.push(excerpt(field.get("name").and_then(Json::as_str).unwrap_or_default()));
                report(of_field(field), path, found);
                field.get("type").into_iter().for_each(|inner| visit(inner, path, found));
                path.pop();
            }
        }
        _ => {}
    }
}

fn report(reason: Option<String>, path: &[String], found: &mut Vec<String>) {
    let Some(reason) = reason.filter(|_| found.len() < INCOMPATIBILITIES_MAX) else { return };
    let place = match path.join(".").trim_start_matches('.') {
        "" => "the schema".to_owned(),
        place => place.to_owned(),
    };
    found.push(format!("{place}: the logical type has no effect, because {reason}"));
}

/// Some generators repeat a type's logical type beside the field's name, which does no harm.
fn of_field(field: &Json) -> Option<String> {
    let (_, name) = logical_member(field)?;
    let inner = field.get("type")?;
    let is_repeated =
        inner.as_array().unwrap_or(std::slice::from_ref(inner)).iter().any(|it| it.get(KEY) == Some(name));
    (!is_repeated)
        .then(|| format!("it stands beside the field's name: write \"type\": {{\"type\": ..., \"{KEY}\": ...}}"))
}

fn of_type(json: &Json) -> Option<String> {
    let (key, name) = logical_member(json)?;
    if key != KEY {
        return Some(format!("\"{key}\" is not \"{KEY}\""));
    }
    let Some(name) = name.as_str() else { return Some(format!("\"{KEY}\" is not a string")) };
    let Some((_, bases)) = KNOWN.iter().find(|(known, _)| *known == name) else { return of_unknown(name) };

    let size = json.get("size").and_then(whole_number).map(|size| size as usize);
    let has_bytes = matches!(json.get("type")?.as_str()?, "bytes" | "fixed");
    match Logical::of(json, size) {
        Some(Logical::Decimal { precision, .. }) => of_precision(json, precision, size).or_else(|| of_scale(json)),
        Some(_) => None,
        None if name == "decimal" && has_bytes => Some(of_decimal(json)),
        None => Some(format!("{name} needs {bases}")),
    }
}

/// A name that resembles none of Avro's may be one that the application defines.
fn of_unknown(name: &str) -> Option<String> {
    let folded = name.trim().to_lowercase().replace('_', "-");
    let folded = match folded.rsplit_once('-').unwrap_or((&folded, "")) {
        (kind @ ("time" | "timestamp"), "") | (kind, "ms") => format!("{kind}-millis"),
        (kind, "us") | (kind @ "time", "ns" | "nanos") => format!("{kind}-micros"),
        (kind, "ns") => format!("{kind}-nanos"),
        _ => folded.clone(),
    };

    let is_near = |known: &str| {
        let edits_max = if known.len() < 8 { 1 } else { 2 };
        let is_typo =
            folded.len().abs_diff(known.len()) <= edits_max && strsim::osa_distance(&folded, known) <= edits_max;
        is_typo || (folded.len() >= 4 && known.starts_with(&folded)) || (known.len() >= 7 && folded.starts_with(known))
    };
    let near = KNOWN.iter().map(|(known, _)| *known).filter(|known| is_near(known));
    let meant = near.min_by_key(|known| strsim::osa_distance(&excerpt(&folded), known))?;
    Some(format!("\"{}\" is unknown (did you mean \"{meant}\"?)", excerpt(name)))
}

fn of_decimal(json: &Json) -> String {
    match (json.get("precision").map(whole_number), json.get("scale").map(whole_number)) {
        (None, _) => "a decimal needs a \"precision\"",
        (Some(None | Some(0)), _) => "its \"precision\" is not a whole number above 0, without quotes",
        (_, Some(None)) => "its \"scale\" is not a whole number, without quotes",
        _ => "its \"scale\" is above its \"precision\"",
    }
    .to_owned()
}

/// Without its scale, a decimal is a whole number.
fn of_scale(json: &Json) -> Option<String> {
    let is_meant = |key: &str| key.len() <= 6 && strsim::osa_distance(&key.to_lowercase(), "scale") <= 1;
    let (key, _) = json.as_object()?.iter().find(|(key, _)| is_meant(key)).filter(|_| json.get("scale").is_none())?;
    Some(format!("\"{key}\" is not \"scale\""))
}

/// Ottla applies such a decimal, but Java's library does not.
fn of_precision(json: &Json, precision: u32, size: Option<usize>) -> Option<String> {
    let size = size.filter(|_| json.get("type").and_then(Json::as_str) == Some("fixed"))?;
    let digits_max = ((size * 8).saturating_sub(1) as f64 * std::f64::consts::LOG10_2) as u32;
    (precision > digits_max).then(|| format!("a fixed of size {size} holds only {digits_max} digits"))
}

/// The member that is meant to be the logical type, in any spelling.
fn logical_member(json: &Json) -> Option<(&str, &Json)> {
    let is_meant =
        |key: &str| key.len().abs_diff(KEY.len()) <= 2 && strsim::osa_distance(&key.to_lowercase(), "logicaltype") <= 2;
    let misspelt = || json.as_object()?.iter().find(|(key, _)| is_meant(key)).map(|(key, value)| (key.as_str(), value));
    json.get(KEY).map(|value| (KEY, value)).or_else(misspelt)
}

fn whole_number(json: &Json) -> Option<u32> {
    if let Json::Number(number) = json { number.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reasons(field: &str) -> Vec<String> {
        let schema = format!(r#"{{"type":"record","name":"Item","fields":[{{"name":"price",{field}}}]}}"#);
        find(&Json::parse(&schema).unwrap(), "Item")
    }

    #[test]
    fn each_mistake_is_named_with_its_place() {
        for (field, expected) in [
            (r#""type":"bytes","logicalType":"decimal","precision":4"#, "beside the field's name"),
            (r#""type":{"type":"bytes","logicalType":"decimal","scale":2}"#, "needs a \"precision\""),
            (r#""type":{"type":"bytes","logicalType":"decimal","precision":"4"}"#, "without quotes"),
            (r#""type":{"type":"bytes","logicalType":"decimal","precision":1,"scale":2}"#, "above its"),
            (r#""type":{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":5}"#, "only 4 digits"),
            (r#""type":["null",{"type":"int","logicalType":"timestamp-millis"}]"#, "needs a long"),
            (r#""type":{"type":"array","items":{"type":"int","logical_type":"date"}}"#, "is not \"logicalType\""),
            (r#""type":{"type":"long","logicalType":"timestamp_milis"}"#, "\"timestamp-millis\"?"),
            (r#""type":{"type":"long","logicalType":"timestamp"}"#, "\"timestamp-millis\"?"),
            (r#""type":{"type":"long","logicalType":"timestamp_us"}"#, "\"timestamp-micros\"?"),
            (r#""type":{"type":"bytes","logicalType":"decimal","precision":4,"scal":2}"#, "is not \"scale\""),
            (r#""type":{"type":"int","logicalType":"Date"}"#, "\"date\"?"),
        ] {
            let found = reasons(field);
            assert!(matches!(&found[..], [it] if it.starts_with("Item.price: ") && it.contains(expected)), "{found:?}");
        }
    }

    #[test]
    fn valid_and_custom_logical_types_pass() {
        for field in [
            r#""type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}"#,
            r#""type":["null",{"type":"int","logicalType":"date"}],"logicalType":"date""#,
            r#""type":{"type":"string","logicalType":"varchar"},"default":{"logicalType":1}"#,
        ] {
            assert_eq!(reasons(field), [""; 0], "{field}");
        }
    }
}
