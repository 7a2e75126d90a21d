//! The proxy's formats that have a schema, and records that the API decodes.

use anyhow::Result;
use rdkafka::Offset;
use serde_json::{Value, json};
use testkit::{HttpClient, Page, ProcessUsage};

use super::support::{assert_fails, client_of, elements, number, open_node};

const AVRO: &str = r#"{"type": "record", "name": "User", "fields": [{"name": "name", "type": "string"}]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; message User { string name = 1; }"#;
const JSON_SCHEMA: &str = r#"{"type": "object", "properties": {"name": {"type": "string"}}}"#;

/// Each format, which is also the name of its topic, with its schema and the payload of a user named Ada.
const FORMATS: [(&str, &str, &[u8]); 3] = [
    ("avro", AVRO, b"\x06Ada"),
    ("protobuf", PROTOBUF, b"\0\x0a\x03Ada"),
    ("jsonschema", JSON_SCHEMA, br#"{"name":"Ada"}"#),
];

#[test]
fn the_proxy_encodes_with_schemas_and_the_api_decodes_on_demand() -> Result<()> {
    let node = open_node()?.start()?;
    let client = client_of(&node);
    let ada = json!({ "name": "Ada" });
    for (format, schema, payload) in FORMATS {
        let by_text =
            json!({ "key_schema": schema, "value_schema": schema, "records": [{ "key": ada, "value": ada }] });
        let written = post(&client, format, &by_text)?.json()?;
        let id = number(&written["value_schema_id"]);
        assert_eq!((&written["key_schema_id"], &written["offsets"][0]["offset"]), (&json!(id), &json!(0)), "{format}");
        let by_id = json!({ "value_schema_id": id, "records": [{ "value": { "name": "Bob" } }, { "value": null }] });
        let written = post(&client, format, &by_id)?.json()?;
        assert_eq!((&written["key_schema_id"], &written["value_schema_id"]), (&Value::Null, &json!(id)), "{format}");

        let stored = e2e::read(&node.bootstrap(), format, 0, Offset::Beginning, 3);
        let expected = Some([&[0][..], &i32::try_from(id)?.to_be_bytes(), payload].concat());
        assert_eq!([&stored[0].key, &stored[0].value, &stored[2].value], [&expected, &expected, &None], "{format}");
        only_a_request_with_decode_sees_json(&client, format, id)?;
    }
    mistakes_have_the_proxys_codes_and_write_nothing(&client)
}

#[test]
fn a_check_takes_little_memory_holds_up_no_reader_and_ends_with_its_client() -> Result<()> {
    let node = open_node()?.start()?;
    let client = client_of(&node);
    let schema = json!({ "properties": { "password": { "pattern": r"(?=.*\d)(?=.*[a-z]).{8,}" } } }).to_string();
    let body = |value: Value| json!({ "value_schema": schema, "records": [{ "value": value }] });
    let password = |text: &str| body(json!({ "password": text }));
    post(&client, "jsonschema", &password("abcdefg1"))?.json()?;
    assert_fails(&post(&client, "jsonschema", &password("abcdefgh"))?, 422, "$.password: the value does not match");

    let points = body(json!({ "points": vec![json!({ "t": 1 }); 100_000] }));
    let growth = ProcessUsage::growth_during(node.pid(), || {
        assert_eq!(post(&client, "jsonschema", &points).expect("the node responds").status, 200);
    })?;
    assert!(growth < 32 << 20, "800 KB of JSON have taken {} MiB", growth >> 20);

    // Together these would take minutes.
    let (slow, mut connections) = (password(&"a".repeat(4 << 20)).to_string(), Vec::new());
    for _ in 0..6 {
        let mut connection = client.header("Content-Type", "application/vnd.kafka.jsonschema.v2+json").connect()?;
        connection.send("POST", "/topics/jsonschema", &slow)?;
        connections.push(connection);
    }
    client.get("/api/v1/topics/jsonschema/partitions/0/records/0?decode=true")?.json()?;
    drop(connections);
    post(&client, "jsonschema", &password("abcdefg2"))?.json().map(drop)
}

fn post(client: &HttpClient, format: &str, body: &Value) -> Result<Page> {
    let client = client.header("Content-Type", &format!("application/vnd.kafka.{format}.v2+json"));
    client.call("POST", &format!("/topics/{format}"), body.to_string())
}

fn only_a_request_with_decode_sees_json(client: &HttpClient, topic: &str, id: i64) -> Result<()> {
    let get = |rest: &str| client.get(&format!("/api/v1/topics/{topic}/{rest}"))?.json();
    let search = "search?match=json_path&q=$.name%3D%3D%22Bob%22";
    assert_eq!(get(search)?["records"], json!([]), "{topic}");
    let plain = get("partitions/0/records/1")?;
    assert_eq!(plain.get("decoded_value"), None, "{topic}");

    let mut decoded = plain;
    decoded["decoded_value"] = json!({ "schema_id": id, "json": { "name": "Bob" } });
    assert_eq!(get("partitions/0/records/1?decode=true")?, decoded);
    assert_eq!(get(&format!("{search}&decode=true"))?["records"], json!([decoded]));
    assert_eq!(get("records?decode=true")?["records"][1], decoded);
    Ok(())
}

fn mistakes_have_the_proxys_codes_and_write_nothing(client: &HttpClient) -> Result<()> {
    let records = json!([{ "value": { "name": "Eve" } }]);
    for (body, status, words) in [
        (json!({ "value_schema": AVRO, "records": [{ "key": 1 }] }), 422, "42201"),
        (json!({ "records": records }), 422, "42202"),
        (
            json!({ "value_schema": AVRO, "records": [records[0], { "value": 1 }] }),
            422,
            r#"42203,"message":"records[1].value"#,
        ),
        (json!({ "value_schema": "{", "records": records }), 422, "42205"),
        (json!({ "value_schema_id": 2, "records": records }), 422, "is PROTOBUF"),
        (json!({ "value_schema_id": 99, "records": records }), 408, "40801"),
        (json!({ "value_schema": r#""int""#, "records": [{ "value": 1 }] }), 408, "40801"),
    ] {
        assert_fails(&post(client, "avro", &body)?, status, words);
    }
    assert_eq!(elements(&client.get("/api/v1/topics/avro/records")?.json()?["records"]).len(), 3);
    Ok(())
}
