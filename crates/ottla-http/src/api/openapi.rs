//! The OpenAPI document, derived from the table of routes and the types of their results.

use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::routes::{Access, Content, JSON, Route, SchemaFn, routes};

pub(crate) async fn document(call: Call) -> Result<Value> {
    Ok(build(&call.console.options.path_prefix))
}

fn build(prefix: &str) -> Value {
    let settings = SchemaSettings::draft2020_12().with(|it| it.definitions_path = "/components/schemas".into());
    let (mut requests, mut responses) = (settings.clone().into_generator(), settings.for_serialize().into_generator());
    let mut paths = json!({});
    for route in routes().iter().filter(|route| !route.is_page()) {
        paths[route.path][route.method.as_str().to_lowercase()] = operation(route, &mut requests, &mut responses);
    }
    let mut schemas = requests.take_definitions(true);
    schemas.extend(responses.take_definitions(true));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Ottla",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The HTTP API of an Ottla broker. Offsets and timestamps are 64-bit integers.",
        },
        "servers": [{ "url": if prefix.is_empty() { "/" } else { prefix } }],
        "security": [{}, { "password": [] }, { "token": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {
                "password": { "type": "http", "scheme": "basic" },
                "token": { "type": "http", "scheme": "bearer", "bearerFormat": "JWT" },
            },
        },
    })
}

fn operation(route: &Route, requests: &mut SchemaGenerator, responses: &mut SchemaGenerator) -> Value {
    let failure: Content = (JSON, Some(SchemaGenerator::subschema_for::<Error>));
    let words = route
        .path
        .trim_start_matches("/api/v1")
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    let in_query = route.query.map(|query| query_parameters(query, requests)).unwrap_or_default();
    let mut operation = json!({
        "operationId": format!("{}_{}", route.method.as_str().to_lowercase(), Vec::from_iter(words).join("_")),
        "summary": route.summary,
        "parameters": Vec::from_iter(path_parameters(route.path).chain(in_query)),
        "responses": {
            "200": { "description": "Success", "content": content(&[route.response], responses) },
            "default": { "description": "Failure", "content": content(&[failure], responses) },
        },
    });
    if !route.needs.is_empty() {
        operation["description"] = format!("Needs {}.", route.needs.join(", ")).into();
    }
    if !route.request.is_empty() {
        operation["requestBody"] = json!({ "content": content(&route.request, requests) });
    }
    if route.access == Access::Public {
        operation["security"] = json!([]);
    }
    operation
}

fn path_parameters(path: &str) -> impl Iterator<Item = Value> {
    path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}')).map(|name| {
        let kind = if matches!(name, "partition" | "offset") { "integer" } else { "string" };
        json!({ "name": name, "in": "path", "required": true, "schema": { "type": kind } })
    })
}

fn query_parameters(query: SchemaFn, generator: &mut SchemaGenerator) -> Vec<Value> {
    let schema = query(generator);
    let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let parameter = |(name, schema): (&String, &Value)| json!({ "name": name, "in": "query", "description": schema["description"], "schema": without_null(schema.clone()) });
    properties.map(parameter).collect()
}

/// A parameter is absent, and never null.
fn without_null(mut schema: Value) -> Value {
    if let Some(kind) = schema["type"].get(0).cloned() {
        schema["type"] = kind;
    }
    schema["anyOf"].get(0).cloned().unwrap_or(schema)
}

fn content(bodies: &[Content], generator: &mut SchemaGenerator) -> Map<String, Value> {
    let body = |(media_type, schema): &Content| {
        ((*media_type).to_owned(), schema.map_or_else(|| json!({}), |schema| json!({ "schema": schema(generator) })))
    };
    bodies.iter().map(body).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_reference_resolves_and_every_operation_has_its_own_id() {
        let document = build("");
        let text = document.to_string();
        let references = Vec::from_iter(text.split("\"$ref\":\"#").skip(1).filter_map(|rest| rest.split('"').next()));
        assert!(references.len() > 50, "{}", references.len());
        references.iter().for_each(|reference| assert!(document.pointer(reference).is_some(), "{reference}"));
        let operations =
            document["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap().values());
        let ids = BTreeSet::from_iter(operations.map(|operation| operation["operationId"].to_string()));
        assert_eq!(ids.len(), routes().iter().filter(|route| !route.is_page()).count());
    }
}
