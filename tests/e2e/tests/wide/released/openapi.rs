//! The facts of the OpenAPI document. The wide tests check that each route responds as the document says.

use serde_json::Value;

use super::facts::{Facts, fields, items};

/// Adds each route, with its parameters and the fields of its request and response.
pub(super) fn add_routes(facts: &mut Facts, document: &Value) {
    for (path, operations) in fields(&document["paths"]) {
        for (method, operation) in fields(operations) {
            let route = format!("route {} {path}", method.to_uppercase());
            for parameter in items(&operation["parameters"]).filter(|parameter| parameter["in"] == "query") {
                let name = parameter["name"].as_str().unwrap_or_default();
                add_schema(facts, document, &format!("{route}: ?{name}"), &parameter["schema"]);
            }
            for (side, body) in [("request", &operation["requestBody"]), ("response", &operation["responses"]["200"])] {
                for (media_type, content) in fields(&body["content"]) {
                    facts.add(format!("{route}: {side} in {media_type}"));
                    add_schema(facts, document, &format!("{route}: {side}"), &content["schema"]);
                }
            }
        }
    }
}

/// Adds the fields of a JSON Schema. Follows references, because the names of schemas may change.
pub(super) fn add_schema(facts: &mut Facts, document: &Value, path: &str, schema: &Value) {
    let referenced = schema["$ref"].as_str().and_then(|reference| document.pointer(&reference[1..]));
    for part in ["allOf", "anyOf", "oneOf"].iter().flat_map(|key| items(&schema[key])).chain(referenced) {
        add_schema(facts, document, path, part);
    }
    let kinds = items(&schema["type"]).chain(schema.get("type")).filter_map(Value::as_str);
    for kind in kinds.filter(|kind| *kind != "null") {
        facts.add(format!("{path} is {kind}"));
    }
    for value in items(&schema["enum"]).chain(schema.get("const")) {
        facts.add(format!("{path} = {value}"));
    }
    for (name, property) in fields(&schema["properties"]) {
        add_schema(facts, document, &format!("{path}.{name}"), property);
    }
    if let Some(item) = schema.get("items").or(schema.get("additionalProperties")) {
        add_schema(facts, document, &format!("{path}[]"), item);
    }
}
