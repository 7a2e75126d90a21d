//! The schemas of a user in each format. Each refers to the schema of an address.

use serde_json::{Value, json};

pub(super) const FORMATS: [&str; 3] = ["AVRO", "PROTOBUF", "JSON"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    First,
    /// It adds the optional field `plan`.
    Compatible,
    /// It turns `plan` into a number.
    Incompatible,
}

/// The fields `format`, `schema`, `reference` and `record` of a request. Schemas with another `name` get other ids.
pub(super) fn user(format: &str, name: &str, version: Version) -> Value {
    let (schema, reference, address) = match format {
        "AVRO" => (avro(name, version), "shop.Address", AVRO_ADDRESS),
        "PROTOBUF" => (protobuf(name, version), "shop/address.proto", PROTOBUF_ADDRESS),
        _ => (json_schema(name, version), "address.json", JSON_ADDRESS),
    };
    let mut record = json!({"id": 42, "address": {"city": "Zürich"}, "labels": {"source": "web"}});
    if version == Version::Compatible {
        record["plan"] = "pro".into();
    }
    json!({"format": format, "schema": schema, "reference": {"name": reference, "schema": address}, "record": record})
}

const AVRO_ADDRESS: &str =
    r#"{"type": "record", "name": "Address", "namespace": "shop", "fields": [{"name": "city", "type": "string"}]}"#;

fn avro(name: &str, version: Version) -> String {
    let mut fields = vec![
        json!({"name": "id", "type": "int", "doc": "It is never reused."}),
        json!({"name": "address", "type": "shop.Address"}),
        json!({"name": "labels", "type": {"type": "map", "values": "string"}}),
    ];
    fields.extend(match version {
        Version::First => None,
        Version::Compatible => Some(json!({"name": "plan", "type": "string", "default": "free"})),
        Version::Incompatible => Some(json!({"name": "plan", "type": "int", "default": 0})),
    });
    format!("{:#}", json!({"type": "record", "name": name, "namespace": "shop", "fields": fields}))
}

const PROTOBUF_ADDRESS: &str = r#"syntax = "proto3"; package shop; message Address { string city = 1; }"#;

/// The user is not the first message, and has what the two forms of a schema spell differently: a map, a proto3
/// `optional`, an option and a built-in import.
fn protobuf(name: &str, version: Version) -> String {
    let plan = match version {
        Version::First => "",
        Version::Compatible => "optional string plan = 5;",
        Version::Incompatible => "optional int32 plan = 5;",
    };
    format!(
        r#"syntax = "proto3";
        package shop;
        import "shop/address.proto";
        import "google/protobuf/timestamp.proto";
        option java_multiple_files = true;
        message Unused {{}}
        message {name} {{
          int32 id = 1; // It is never reused.
          Address address = 2;
          map<string, string> labels = 3;
          google.protobuf.Timestamp deleted_at = 4;
          {plan}
        }}"#
    )
}

const JSON_ADDRESS: &str = r#"{"type": "object", "properties": {"city": {"type": "string"}}, "required": ["city"]}"#;

fn json_schema(name: &str, version: Version) -> String {
    let mut schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": name,
        "type": "object",
        "properties": {
            "id": {"type": "integer"},
            "address": {"$ref": "address.json"},
            "labels": {"type": "object", "additionalProperties": {"type": "string"}},
        },
        "additionalProperties": false,
    });
    match version {
        Version::First => {}
        Version::Compatible => schema["properties"]["plan"] = json!({"type": "string"}),
        Version::Incompatible => schema["properties"]["plan"] = json!({"type": "integer"}),
    }
    format!("{schema:#}")
}
