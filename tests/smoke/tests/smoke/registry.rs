//! The schema registry over REST.

use anyhow::Result;
use serde_json::{Value, json};
use testkit::{HttpClient, Launcher, Page};

const VERSIONS: &str = "/subjects/users-value/versions";

/// The body that registers a record with a name and the fields `more`.
fn user_with(more: &[Value]) -> String {
    let fields = [&[json!({"name": "name", "type": "string"})], more].concat();
    json!({"schema": json!({"type": "record", "name": "User", "fields": fields}).to_string()}).to_string()
}

/// The status and the `error_code` of a response that also has a message.
fn failure(page: Page) -> Result<(u16, Option<u64>)> {
    let error: Value = serde_json::from_str(&page.body)?;
    assert!(error["message"].is_string(), "{page:?}");
    Ok((page.status, error["error_code"].as_u64()))
}

#[test]
fn schemas_evolve_and_survive_a_restart() -> Result<()> {
    let mut broker = Launcher::default().registry()?.setting("registry.hosts", "schema-registry").start()?;
    broker.wait_for_log(&format!("serving the schema registry at http://{}", broker.registry_address()));
    let registry = HttpClient::new(broker.registry_address()).header("Host", "schema-registry:8081");
    let with_age = user_with(&[json!({"name": "age", "type": "int", "default": 0})]);

    assert_eq!(registry.call("POST", VERSIONS, user_with(&[]))?.json()?, json!({"id": 1}));
    assert_eq!(registry.call("POST", VERSIONS, &with_age)?.json()?, json!({"id": 2}));
    let rejected = registry.call("POST", VERSIONS, user_with(&[json!({"name": "email", "type": "string"})]))?;
    assert!(rejected.body.contains("email"), "{rejected:?}");
    assert_eq!(failure(rejected)?, (409, Some(409)));
    let second = registry.get("/schemas/ids/2")?.json()?;

    let proto = json!({"schemaType": "PROTOBUF", "schema": "syntax = \"proto3\"; message A { int32 a = 1; }"});
    registry.call("POST", "/subjects/a%2Fa.proto/versions", proto.to_string())?.json()?;
    let serialized = registry.get("/schemas/ids/3?format=serialized")?.json()?;
    assert_ne!(serialized, registry.get("/schemas/ids/3")?.json()?);
    assert_eq!(registry.call("POST", "/subjects/a%2Fa.proto", serialized.to_string())?.json()?["id"], 3);

    assert_eq!(failure(registry.get("/schemas/ids/4")?)?, (404, Some(40403)));
    assert_eq!(failure(registry.call("PUT", VERSIONS, "")?)?, (405, Some(405)));
    assert_eq!(failure(registry.header("Content-Length", "9999999").call("POST", VERSIONS, "")?)?, (413, Some(41301)));
    assert_eq!(failure(registry.header("Host", "other.example").get("/")?)?, (403, Some(40301)));

    let _idle = registry.connect()?;
    broker.stop()?;
    broker.start()?;
    assert_eq!(registry.get("/schemas/ids/2")?.json()?, second);
    assert_eq!(registry.call("POST", VERSIONS, &with_age)?.json()?, json!({"id": 2}));
    assert_eq!(registry.get(VERSIONS)?.json()?, json!([1, 2]));
    Ok(())
}
