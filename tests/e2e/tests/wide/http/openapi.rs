//! Checks responses against the OpenAPI document: their media type, and the names and types of their fields.

use anyhow::{Context as _, Result, ensure};
use ottla_http::Route;
use serde_json::Value;
use testkit::Page;

use super::support::{elements, text};

/// Errors: `document` does not describe `page` as a response of `route`.
pub(super) fn check(document: &Value, route: &Route, page: &Page) -> Result<()> {
    let responses = &document["paths"][route.path][route.method.as_str().to_lowercase()]["responses"];
    let content = &responses[if page.status == 200 { "200" } else { "default" }]["content"];
    let media_type = page.header("content-type").context("the response has no media type")?;
    let body =
        content.get(media_type).or(content.get("*/*")).with_context(|| format!("{media_type} is not in {content}"))?;
    body.get("schema").map_or(Ok(()), |schema| conform(document, schema, &serde_json::from_str(&page.body)?))
}

fn conform(document: &Value, schema: &Value, value: &Value) -> Result<()> {
    if let Some(reference) = schema["$ref"].as_str() {
        return conform(document, document.pointer(&reference[1..]).context("the reference leads nowhere")?, value);
    }
    if let Some(choices) = schema.get("anyOf").or(schema.get("oneOf")) {
        let fits = |choice| conform(document, choice, value).is_ok();
        ensure!(elements(choices).iter().any(fits), "{value} is none of {choices}");
    }
    if let Some(kinds) = schema.get("type") {
        let kinds = kinds.as_array().map_or(std::slice::from_ref(kinds), Vec::as_slice);
        ensure!(kinds.iter().any(|kind| has_type(value, text(kind))), "{value} is not {kinds:?}");
    }
    for name in schema["required"].as_array().into_iter().flatten().filter(|_| value.is_object()) {
        ensure!(value.get(text(name)).is_some(), "{value} lacks {name}");
    }
    for (name, field) in value.as_object().into_iter().flatten().filter(|_| schema.get("properties").is_some()) {
        let property = schema["properties"].get(name).with_context(|| format!("{name} is not documented"))?;
        conform(document, property, field).with_context(|| name.clone())?;
    }
    value.as_array().into_iter().flatten().try_for_each(|item| conform(document, &schema["items"], item))
}

fn has_type(value: &Value, kind: &str) -> bool {
    match value {
        Value::Null => kind == "null",
        Value::Bool(_) => kind == "boolean",
        Value::Number(number) => kind == "number" || (kind == "integer" && !number.is_f64()),
        Value::String(_) => kind == "string",
        Value::Array(_) => kind == "array",
        Value::Object(_) => kind == "object",
    }
}
