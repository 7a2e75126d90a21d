//! Requests as calls, and replies as JSON.

use hyper::Uri;
use ottla_protocol::registry::*;
use serde_json::{Value, json};

use super::error::Error;
use super::routes::{Operation, route};
use super::target::Target;
use super::views::{self, Dialect, View};

const GUID: &str = "07070707-0707-0707-0707-070707070707";

/// `request` is a method and a path, and perhaps a body.
fn operation(request: &str) -> Result<Operation, Error> {
    let mut parts = request.splitn(3, ' ');
    let method = parts.next().unwrap().parse().unwrap();
    let uri: Uri = parts.next().unwrap().parse().unwrap();
    route(&method, &Target::parse(&uri)?, parts.next().unwrap_or_default().as_bytes())
}

fn call_and_view(request: &str) -> (Call, View) {
    match operation(request) {
        Ok(Operation::Call(call, view)) => (*call, view),
        other => panic!("{request}: {other:?}"),
    }
}

fn call(request: &str) -> Call {
    call_and_view(request).0
}

fn response_in(dialect: Dialect, request: &str, reply: Reply) -> Value {
    let (_, view) = call_and_view(request);
    serde_json::from_slice(&view.render(view.narrow(reply).unwrap(), dialect).unwrap()).unwrap()
}

fn response(request: &str, reply: Reply) -> Value {
    response_in(Dialect::default(), request, reply)
}

fn version(subject: &str, number: i32, definition: Definition) -> Version {
    let schema = Stored { id: SchemaId(number + 10), guid: Guid([7; 16]), definition };
    Version { subject: subject.to_owned(), version: number, is_deleted: false, schema }
}

fn string() -> Definition {
    Definition { text: r#""string""#.to_owned(), ..Definition::default() }
}

#[test]
fn each_path_has_its_call() {
    let subject = || "a/b c+".to_owned();
    let id = SchemaId(7);
    let latest = VersionSelector::Latest;
    let second = VersionSelector::Number(2);
    let page = Page { offset: 2, limit: None };
    for (request, expected) in [
        ("GET /schemas/ids/7?subject=a&format=", Call::GetSchema(SchemaKey::Id(id))),
        ("HEAD //schemas/ids/7/schema/", Call::GetSchema(SchemaKey::Id(id))),
        ("GET /contexts/./schemas/ids/7", Call::GetSchema(SchemaKey::Id(id))),
        (&format!("GET /schemas/guids/{GUID}"), Call::GetSchema(SchemaKey::Guid(Guid([7; 16])))),
        ("GET /schemas/ids/7/versions?deleted=True", Call::Uses { id, deleted: Deleted::Include }),
        (
            "GET /schemas?latestOnly=true&offset=2&limit=-1&subjectPrefix=:*:",
            Call::ListSchemas { prefix: String::new(), deleted: Deleted::Exclude, latest_only: true, page },
        ),
        (
            "GET /subjects/?subjectPrefix=a%2F&deletedOnly=true&offset=2",
            Call::ListSubjects { prefix: "a/".to_owned(), deleted: Deleted::Only, page },
        ),
        (
            "GET /subjects/NAME/versions?deleted=False",
            Call::ListVersions { subject: subject(), deleted: Deleted::Exclude },
        ),
        (
            "GET /subjects/:.:NAME/versions/-1",
            Call::GetVersion { subject: subject(), version: latest, deleted: Deleted::Exclude },
        ),
        (
            "GET /subjects/NAME/versions?deleted=false&deleted_only=true",
            Call::ListVersions { subject: subject(), deleted: Deleted::Only },
        ),
        ("GET /subjects/NAME/versions/2/referencedby", Call::ReferencedBy { subject: subject(), version: second }),
        ("DELETE /subjects/NAME?permanent=True", Call::DeleteSubject { subject: subject(), permanent: true }),
        (
            "DELETE /subjects/NAME/versions/latest",
            Call::DeleteVersion { subject: subject(), version: latest, permanent: false },
        ),
        ("GET /config/", Call::GetConfig { subject: None, inherit: false }),
        ("GET /config/NAME?defaultToGlobal=true", Call::GetConfig { subject: Some(subject()), inherit: true }),
        ("DELETE /config/NAME", Call::DeleteConfig { subject: Some(subject()) }),
        ("GET /mode/:.:", Call::GetMode { subject: None, inherit: false }),
        (r#"PUT /mode?force=true {"mode":"IMPORT"}"#, Call::SetMode { subject: None, mode: Mode::Import, force: true }),
        ("DELETE /mode/NAME", Call::DeleteMode { subject: Some(subject()) }),
    ] {
        assert_eq!(call(&request.replace("NAME", "a%2Fb%20c+")), expected, "{request}");
    }
}

#[test]
fn a_schema_may_come_with_null_and_unknown_fields() {
    let body = json!({"schema": r#""string""#, "schemaType": null, "references": null, "id": -1, "version": 0, "x": 1});
    let candidate = Candidate { subject: "s".to_owned(), definition: string(), normalize: None };
    assert_eq!(
        call(&format!("POST /subjects/s/versions?normalize=False {body}")),
        Call::Register { candidate: candidate.clone(), imported: Imported::default() }
    );
    assert_eq!(
        call(&format!("POST /compatibility/subjects/s/versions/latest {body}")),
        Call::Check { candidate: candidate.clone(), against: Some(VersionSelector::Latest) }
    );
    assert_eq!(
        call(&format!("POST /subjects/s?normalize=True {body}")),
        Call::LookUp { candidate: Candidate { normalize: Some(true), ..candidate }, deleted: Deleted::Exclude }
    );
}

#[test]
fn an_extended_version_can_be_posted_back_as_an_import() {
    let definition = Definition {
        format: Format::Protobuf,
        text: "message A {}".to_owned(),
        references: vec![Reference { name: "b.proto".to_owned(), subject: "b".to_owned(), version: 1 }],
        metadata: Some(json!({"properties": {"a": "b"}})),
        rule_set: Some(json!({"domainRules": []})),
    };
    let extended = Dialect { is_extended: true, max_id: None };
    let body = response_in(extended, "GET /subjects/s/versions/3", Reply::Version(version("s", 3, definition.clone())));
    let candidate = Candidate { subject: "s".to_owned(), definition, normalize: None };
    let imported = Imported { id: Some(SchemaId(13)), version: Some(3), guid: Some(Guid([7; 16])) };
    assert_eq!(call(&format!("POST /subjects/s/versions {body}")), Call::Register { candidate, imported });
}

#[test]
fn a_config_ignores_unused_fields() {
    let expected = Call::SetConfig { subject: None, config: Config { level: Some(Level::Full), normalize: None } };
    for body in [
        r#"{"compatibility": "full", "alias": "", "validateFields": false, "defaultRuleSet": { }, "normalize": null}"#,
        r#"{"compatibilityLevel": "FULL"}"#,
    ] {
        assert_eq!(call(&format!("PUT /config {body}")), expected);
    }
}

#[test]
fn each_mistake_has_its_code() {
    let deep = format!(r#"POST /subjects/s {{"schema": "", "metadata": {}{}}}"#, "[".repeat(40), "]".repeat(40));
    let long = format!(r#"POST /subjects/s {{"schema": "{}"}}"#, "a".repeat((1 << 20) + 1));
    for (request, status, code) in [
        ("GET /associations/resources/-/orders?resourceType=topic", 404, 404),
        ("GET /config/a/b", 404, 404),
        ("DELETE /subjects//versions", 405, 405),
        ("PUT /subjects/s/versions", 405, 405),
        ("POST /schemas/types", 405, 405),
        ("GET /schemas/ids/x", 404, 40403),
        ("GET /schemas/guids/x", 404, 40403),
        ("GET /subjects/s/versions/0", 422, 42202),
        ("GET /subjects/s/versions/2147483648", 422, 42202),
        ("GET /subjects/%FF/versions", 400, 40001),
        ("GET /subjects?limit=x", 400, 40001),
        ("GET /subjects/:.other:s/versions", 422, 42208),
        ("GET /schemas/ids/1?subject=:.other:", 422, 42208),
        ("GET /contexts/.other/subjects", 422, 42208),
        ("POST /subjects/s/versions", 422, 42201),
        ("POST /subjects/s/versions {", 400, 40001),
        ("POST /subjects/s/versions []", 400, 40001),
        (r#"POST /subjects/s/versions {"schema": {}}"#, 400, 40001),
        (r#"POST /subjects/s/versions {"schema": "", "schemaType": "XML"}"#, 422, 42201),
        (r#"POST /subjects/s/versions {"schema": "", "schemaTagsToAdd": [{}]}"#, 422, 42205),
        (&deep, 400, 40001),
        (&long, 422, 42209),
        ("PUT /config {}", 422, 42203),
        (r#"PUT /config {"compatibility": "SOME"}"#, 422, 42203),
        (r#"PUT /config {"compatibility": "FULL", "compatibilityGroup": "major"}"#, 422, 42205),
        ("PUT /mode {}", 422, 42204),
    ] {
        let Error(error) = operation(request).unwrap_err();
        assert_eq!((error.status.as_u16(), error.error_code), (status, code), "{request:.80}: {}", error.message);
    }
}

#[test]
fn an_error_of_a_broker_keeps_its_code_and_its_whole_message() {
    for (kind, status) in [(ErrorKind::Incompatible, 409), (ErrorKind::Forbidden, 403), (ErrorKind::Unavailable, 503)] {
        let Error(error) = Error::from(ottla_protocol::registry::Error::new(kind, "a".repeat(5000)));
        assert_eq!((error.status.as_u16(), error.error_code, error.message.len()), (status, kind as u32, 5000));
    }
}

#[test]
fn old_clients_get_only_the_fields_that_they_know() {
    let first = || Reply::Version(version("s", 1, string()));
    let by_id = || Reply::Schema(Resolved { schema: version("s", 1, string()).schema, imports: Vec::new() });
    let register = r#"POST /subjects/s/versions {"schema": ""}"#;
    let text = r#""string""#;
    let defaults = Reply::Config(Config { level: Some(Level::Backward), normalize: Some(false) });
    assert_eq!(response("GET /config", defaults), json!({"compatibilityLevel": "BACKWARD"}));
    assert_eq!(response(register, first()), json!({"id": 11}));
    assert_eq!(response("GET /schemas/ids/11", by_id()), json!({"schema": text}));
    assert_eq!(response("GET /schemas/ids/11/schema", by_id()), json!("string"));
    assert_eq!(
        response("GET /subjects/s/versions/1", first()),
        json!({"subject": "s", "version": 1, "id": 11, "schema": text})
    );

    let extended = Dialect { is_extended: true, max_id: Some(12) };
    assert_eq!(response_in(extended, register, first()), json!({"id": 11, "version": 1, "guid": GUID}));
    assert_eq!(
        response_in(extended, "GET /schemas/ids/11", by_id()),
        json!({"schema": text, "guid": GUID, "maxId": 12})
    );
}

#[test]
fn pythons_client_gets_guids_without_asking() {
    let accepts = |agent: &'static str| {
        let mut headers = hyper::HeaderMap::new();
        headers.insert(hyper::header::USER_AGENT, hyper::header::HeaderValue::from_static(agent));
        super::accepts_unknown(&headers)
    };
    assert_eq!(["python-httpx/0.28.1", "Java/1.8.0"].map(accepts), [true, false]);
}

#[test]
fn lists_have_each_item_once_and_are_paged() {
    let summary = |(subject, version): (&str, i32)| Summary {
        subject: subject.to_owned(),
        version,
        is_deleted: false,
        id: SchemaId(5),
        format: Format::Avro,
        is_local: false,
    };
    for (request, expected) in [
        ("GET /schemas/ids/5/subjects", json!(["a", "b"])),
        ("GET /schemas/ids/5/versions?offset=2", json!([{"subject": "b", "version": 3}])),
        ("GET /subjects/a/versions?offset=1&limit=1", json!([2])),
        ("GET /subjects/c/versions/1/referencedby", json!([5])),
    ] {
        let all = Reply::Summaries([("a", 1), ("a", 2), ("b", 3)].map(summary).into());
        assert_eq!(response(request, all), expected, "{request}");
    }
}

#[test]
fn settings_verdicts_and_deletions_have_their_forms() {
    let full = || Reply::Config(Config { level: Some(Level::FullTransitive), normalize: None });
    let conflicts = || Reply::Conflicts(vec!["why".to_owned()]);
    for (request, reply, expected) in [
        ("GET /config", full(), json!({"compatibilityLevel": "FULL_TRANSITIVE"})),
        (r#"PUT /config {"compatibility": "FULL_TRANSITIVE"}"#, full(), json!({"compatibility": "FULL_TRANSITIVE"})),
        ("GET /mode", Reply::Mode(Mode::ReadWrite), json!({"mode": "READWRITE"})),
        ("DELETE /subjects/s", Reply::Deleted(vec![1, 2]), json!([1, 2])),
        ("DELETE /subjects/s/versions/2", Reply::Deleted(vec![2]), json!(2)),
        (r#"POST /compatibility/subjects/s/versions {"schema": ""}"#, conflicts(), json!({"is_compatible": false})),
        (
            r#"POST /compatibility/subjects/s/versions?verbose=true {"schema": ""}"#,
            conflicts(),
            json!({"is_compatible": false, "messages": ["why"]}),
        ),
    ] {
        assert_eq!(response(request, reply), expected, "{request}");
    }
}

#[test]
fn metadata_selects_the_latest_version_of_the_subject_that_has_it() {
    let with = |major: &str| Definition { metadata: Some(json!({"properties": {"major": major}})), ..string() };
    let versions = || {
        let of_subject = [version("s", 1, with("1")), version("s", 2, with("1")), version("s", 3, with("2"))];
        Reply::Versions([&of_subject[..], &[version("s", 4, string()), version("s2", 5, with("1"))]].concat())
    };
    assert_eq!(response("GET /subjects/s/metadata?key=major&value=1", versions())["version"], 2);
    let (_, view) = call_and_view("GET /subjects/s/metadata?key=major&value=3");
    assert_eq!(view.narrow(versions()).unwrap_err().0.error_code, 40403);
}

#[test]
fn probes_need_no_broker() {
    let probe = |path: &str| match operation(&format!("GET {path}")) {
        Ok(Operation::Fixed(fixed)) => serde_json::from_slice::<Value>(&views::fixed(fixed, "abc")).unwrap(),
        other => panic!("{path}: {other:?}"),
    };
    assert_eq!(probe("/"), json!({}));
    assert_eq!(probe("/schemas/types"), json!(["AVRO", "PROTOBUF", "JSON"]));
    assert_eq!(probe("/contexts"), json!(["."]));
    assert_eq!(probe("/v1/metadata/id")["scope"]["clusters"]["kafka-cluster"], "abc");
    assert!(probe("/v1/metadata/version")["version"].is_string());
}
