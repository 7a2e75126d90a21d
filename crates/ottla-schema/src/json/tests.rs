use proptest::prelude::*;
use serde_json::{Value, json};

use super::Schema;
use crate::limits::DEPTH_MAX;

fn parse(schema: &Value, imports: &[(&str, Value)]) -> Result<Schema, String> {
    let imports: Vec<_> = imports.iter().map(|(name, import)| ((*name).to_owned(), import.to_string())).collect();
    Schema::parse(&schema.to_string(), &imports).map_err(|error| error.0)
}

/// Checks that the references in `schema` lead to a subschema that accepts only null.
#[track_caller]
fn resolves(schema: Value, imports: &[(&str, Value)]) {
    let schema = parse(&schema, imports).unwrap();
    assert!(schema.encode("null").is_ok());
    assert!(schema.encode("1").is_err());
}

#[test]
fn texts_and_identity_are_pinned() {
    let text = "{ \"type\": \"object\",\r\n \"title\": \"\\u00e9\", \"required\": [\"b\", \"a\"], \"maximum\": 1.50 }";
    let schema = Schema::parse(text, &[]).unwrap();
    assert_eq!(schema.text(), r#"{"type":"object","title":"é","required":["b","a"],"maximum":1.50}"#);
    assert_eq!(schema.normalized_text(), r#"{"maximum":1.50,"required":["b","a"],"title":"é","type":"object"}"#);
    // The hash of this text is stored.
    assert_eq!(schema.identity(), r#"{"maximum":15e-1,"required":["b","a"],"title":"é","type":"object"}"#);
}

#[test]
fn keywords_of_the_wrong_type_are_rejected() {
    let draft = |name: &str| format!("http://json-schema.org/{name}/schema#");
    for (schema, expected) in [
        (json!("string"), "# must be a schema"),
        (json!({"type": "record"}), "#/type must be null, boolean"),
        (json!({"properties": {"a": {"required": true}}}), "#/properties/a/required must be an array of"),
        (json!({"properties": []}), "#/properties must be an object"),
        (json!({"anyOf": [{}, 1]}), "#/anyOf/1 must be a schema"),
        (json!({"oneOf": []}), "#/oneOf must be an array of at least one"),
        (json!({"if": {}, "then": 1}), "#/then must be a schema"),
        (json!({"$defs": {"a": {"minLength": -1}}}), "#/$defs/a/minLength must be an integer"),
        (json!({"minimum": "1"}), "#/minimum must be a number"),
        (json!({"multipleOf": 0}), "#/multipleOf must be a number above 0"),
        (json!({"$ref": 1}), "#/$ref must be a string"),
        (json!({"$schema": draft("draft-04"), "exclusiveMinimum": 1}), "#/exclusiveMinimum must be true or false"),
        (json!({"$schema": draft("draft-07"), "exclusiveMinimum": true}), "#/exclusiveMinimum must be a number"),
    ] {
        let error = parse(&schema, &[]).unwrap_err();
        assert!(error.starts_with(expected), "{error}");
    }
    assert!(parse(&json!({}), &[("a.json", json!({"enum": 1}))]).unwrap_err().starts_with("a.json#/enum must be"));
}

#[test]
fn data_and_unknown_keywords_are_no_schemas() {
    let data = json!({"$ref": "nowhere", "type": 1});
    assert!(parse(&json!({"default": data, "const": data, "x-own": data, "properties": {"$ref": {}}}), &[]).is_ok());
}

#[test]
fn references_resolve_within_the_document() {
    let only_null = json!({"type": "null"});
    resolves(json!({"$ref": "#/definitions/a~1b%20c", "definitions": {"a/b c": only_null}}), &[]);
    resolves(json!({"$ref": "#/components/0", "components": [{"$ref": "#/components/1"}, only_null]}), &[]);
    resolves(json!({"$ref": "#a", "$defs": {"x": {"$anchor": "a", "type": "null"}}}), &[]);
    resolves(json!({"$ref": "#a", "definitions": {"x": {"$id": "#a", "type": "null"}}}), &[]);
    let four = "http://json-schema.org/draft-04/schema#";
    resolves(json!({"$schema": four, "$ref": "#a", "definitions": {"x": {"id": "#a", "type": "null"}}}), &[]);
    let inner = json!({"$id": "b/inner", "$ref": "#/$defs/x", "$defs": {"x": only_null}});
    resolves(json!({"$id": "https://example.com/a/outer", "$ref": "/a/b/inner", "$defs": {"x": inner}}), &[]);
}

#[test]
fn references_resolve_to_imports() {
    let only_null = json!({"type": "null"});
    let base = "https://example.com/order.json";
    resolves(json!({"$id": base, "$ref": "a.json"}), &[("a.json", only_null.clone())]);
    resolves(json!({"$id": base, "$ref": "a.json"}), &[("https://example.com/a.json", only_null.clone())]);
    let named = json!({"$id": "urn:a", "$defs": {"x": {"$anchor": "x", "type": "null"}}});
    resolves(json!({"$ref": "urn:a#/$defs/x"}), &[("a.json", named.clone())]);
    resolves(json!({"$ref": "a.json#x"}), &[("a.json", named)]);
    let two_versions = [("a", only_null), ("b", json!({"$ref": "a"})), ("a", json!(true))];
    resolves(json!({"allOf": [{"$ref": "a"}, {"$ref": "b"}]}), &two_versions);
}

#[test]
fn dangling_and_circular_references_are_rejected() {
    for (schema, expected) in [
        (json!({"$ref": "https://example.invalid/a.json"}), "nor the name of a reference"),
        (json!({"$ref": "Cargo.toml"}), "nor the name of a reference"),
        (json!({"$ref": "#/$defs/a"}), "points to nothing"),
        (json!({"$ref": "#a"}), "names no anchor"),
        (json!({"$ref": "#"}), "leads back to itself"),
        (json!({"$defs": {"a": {"$ref": "#/$defs/b"}, "b": {"anyOf": [{"$ref": "#/$defs/a"}]}}}), "leads back"),
    ] {
        let error = parse(&schema, &[]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn size_and_depth_are_bounded() {
    let nested = |depth| r#"{"not":"#.repeat(depth) + "true" + &"}".repeat(depth);
    assert!(Schema::parse(&nested(DEPTH_MAX), &[]).is_ok());
    assert!(Schema::parse(&nested(DEPTH_MAX + 1), &[]).is_err());
    assert!(parse(&json!({"allOf": vec![true; 100_000]}), &[]).unwrap_err().contains("subschemas"));
    assert!(parse(&json!({"$id": "a".repeat(2000)}), &[]).unwrap_err().contains("is longer than"));
}

#[test]
fn records_keep_their_numbers_and_order() {
    let schema = parse(&json!({}), &[]).unwrap();
    let spaced = "{\"z\": [1.50, 12345678901234567890123],\r\n \"a \\\" b\\\\\": \" \"}\n";
    let compact = r#"{"z":[1.50,12345678901234567890123],"a \" b\\":" "}"#;
    assert_eq!(schema.decode(spaced.as_bytes()).unwrap(), compact);
    assert_eq!(schema.encode(spaced).unwrap(), compact.as_bytes());
    for payload in [&b""[..], b"{} {}", b"\"\xff\"", &[b'['; 100_000]] {
        assert!(schema.validate(payload).is_err() && schema.decode(payload).is_err());
    }
}

#[test]
fn encode_names_the_place_of_a_violation() {
    let tags = json!({"items": {"anyOf": [{"enum": [1]}, {"type": "string", "maxLength": 1, "pattern": "x"}]}});
    let schema = json!({
        "properties": {"id": {"type": "integer", "minimum": 1}, "tags": tags},
        "patternProperties": {"^x-": {}},
        "required": ["id"],
        "additionalProperties": false,
    });
    let schema = parse(&schema, &[]).unwrap();
    assert!(schema.encode(r#"{"id": 1.0, "tags": [1e0, "x"], "x-a": 1}"#).is_ok());
    for (json, expected) in [
        (r#"{}"#, "$: \"id\" is a required property"),
        (r#"{"id": 1.5}"#, "$.id: the value is not of type"),
        (r#"{"id": 0}"#, "$.id: the value is less than the minimum"),
        (r#"{"id": 1, "other": 1}"#, "'other' was unexpected"),
        (r#"{"id": 1, "tags": [1, "a"]}"#, "$.tags[1]: the value is not valid under any"),
    ] {
        let error = schema.encode(json).unwrap_err().0;
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn every_keyword_counts_in_the_spelling_of_its_draft() {
    let four = "http://json-schema.org/draft-04/schema#";
    for (schema, valid, invalid) in [
        (json!({"pattern": "^(?!x)\\d+$", "format": "email"}), json!("1"), json!("a")),
        (json!({"multipleOf": 0.01}), json!(19.99), json!(0.001)),
        (json!({"oneOf": [{"minimum": 1}, {"maximum": 2}]}), json!(0), json!(1)),
        (json!({"items": [{"not": {"const": 1}}]}), json!([2, 1]), json!([1])),
        (json!({"minimum": 1, "exclusiveMinimum": true}), json!(2), json!(1)),
        (json!({"dependencies": {"a": ["b"]}}), json!({}), json!({"a": 1})),
        (json!({"$schema": four, "required": [], "uniqueItems": true}), json!([1]), json!([1, 1])),
        (json!({"$schema": "urn:own", "examples": 1, "const": 1}), json!(1), json!(2)),
        (json!({"$id": "My Order", "const": 1}), json!(1), json!(2)),
        (json!({"$ref": "#/$defs/Map<a, b>", "$defs": {"Map<a, b>": {"const": 1}}}), json!(1), json!(2)),
    ] {
        let parsed = parse(&schema, &[]).unwrap();
        assert_eq!(parsed.encode(&valid.to_string()).map(drop), Ok(()), "{schema}");
        assert!(parsed.encode(&invalid.to_string()).is_err(), "{schema}");
        assert_eq!(parsed.validate(invalid.to_string().as_bytes()), Ok(()));
    }
}

#[test]
fn the_check_of_a_record_is_bounded() {
    let chain = |length: usize, copies: usize| {
        let link = |n: usize| json!({"anyOf": vec![json!({"$ref": format!("#/links/{}", n + 1)}); copies]});
        let links: Vec<Value> = (0..length).map(link).chain([json!({"type": "null"})]).collect();
        parse(&json!({"$ref": "#/links/0", "links": links}), &[]).unwrap()
    };
    assert!(chain(20_000, 1).encode("null").unwrap_err().0.contains("nested subschemas"));
    for schema in [chain(490, 1), chain(60, 2)] {
        assert!(schema.encode("null").is_ok() && schema.encode("1").is_err());
    }

    let link = |n: usize| json!({"items": {"$ref": format!("#/links/{}", n + 1)}});
    let links: Vec<Value> = (0..5000).map(link).chain([json!(true)]).collect();
    let through_items = parse(&json!({"$ref": "#/links/0", "links": links}), &[]).unwrap();
    assert!(through_items.encode("null").unwrap_err().0.contains("different subschemas"));

    for pattern in ["^(a+)+$", "^(a+)+\\1$"] {
        let schema = parse(&json!({"pattern": pattern}), &[]).unwrap();
        assert!(schema.encode(&format!("\"{}!\"", "a".repeat(100))).is_err());
    }
}

#[test]
fn a_check_that_is_cut_short_accepts_nothing() {
    let slow = r"(?=.*\d).{8,}";
    let letters = "a".repeat(10_000);
    for (schema, value) in [
        (json!({"not": {"pattern": slow}}), json!(letters)),
        (json!({"patternProperties": {slow: false}}), json!({&letters: 1})),
        (json!({"propertyNames": {"not": {"pattern": slow}}}), json!({&letters: 1})),
    ] {
        let error = parse(&schema, &[]).unwrap().encode(&value.to_string()).unwrap_err().0;
        assert!(error.contains("too many steps"), "{schema}: {error}");
    }
}

#[test]
fn values_are_compared_by_meaning_and_the_last_of_repeated_keys_counts() {
    let unique = json!({"uniqueItems": true});
    for (schema, valid, invalid) in [
        (&unique, "[9007199254740992, 9007199254740993, 0, false, [], {}]", "[1, 1.0]"),
        (&unique, r#"[{"a": [1]}, {"a": [2]}]"#, r#"[{"a": 1, "b": "é"}, {"b": "\u00e9", "a": 1e0}]"#),
        (&json!({"const": {"a": [1, "x"]}}), r#"{"a": 0, "\u0061": [1.0, "x"]}"#, r#"{"a": [1, "x"], "a": 0}"#),
        (&json!({"maxProperties": 1}), r#"{"a": {"b": 1, "c": 2}, "a": 2}"#, r#"{"a": 1, "b": 2}"#),
        (&json!({}), r#"["\ud83d\ude00", 1e308]"#, r#"["\ud83d"]"#),
        (&json!({}), "-0", "1e309"),
    ] {
        let parsed = parse(schema, &[]).unwrap();
        assert_eq!([valid, invalid].map(|json| parsed.encode(json).is_ok()), [true, false], "{valid} {invalid}");
    }
}

/// Small values, so that schemas often accept them.
pub(super) fn values() -> impl Strategy<Value = Value> {
    let leaves = prop::sample::select(vec![json!(null), json!(0), json!(2), json!(1.5), json!(""), json!("é\"\n")]);
    leaves.prop_recursive(2, 6, 2, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from),
            prop::collection::btree_map(names(), inner, 0..3).prop_map(|members| json!(members)),
        ]
    })
}

pub(super) fn schemas() -> impl Strategy<Value = Value> {
    let types = prop::sample::subsequence(vec!["null", "integer", "number", "string", "array", "object"], 1..4);
    let bounds = prop::sample::select(vec!["minimum", "exclusiveMaximum", "maxLength", "minItems", "maxProperties"]);
    let leaves = prop_oneof![
        types.prop_map(|types| json!({"type": types})),
        prop::collection::vec(values(), 1..3).prop_map(|values| json!({"enum": values})),
        (bounds, 0..3).prop_map(|(bound, limit)| json!({bound: limit})),
        names().prop_map(|name| json!({"required": [name]})),
        Just(json!({"additionalProperties": false})),
    ];
    leaves.prop_recursive(3, 12, 3, |inner| {
        let one = prop::sample::select(vec!["items", "additionalProperties", "not"]);
        let many = prop::sample::select(vec!["allOf", "anyOf", "prefixItems"]);
        let keyed = prop::sample::select(vec!["properties", "properties", "patternProperties"]);
        let keywords = prop_oneof![
            (one, inner.clone()),
            (many, prop::collection::vec(inner.clone(), 1..3).prop_map(Value::from)),
            (keyed, prop::collection::btree_map(names(), inner.clone(), 1..3).prop_map(|members| json!(members))),
        ];
        (inner, keywords).prop_map(|(mut schema, (keyword, value))| {
            schema[keyword] = value;
            schema
        })
    })
}

fn names() -> impl Strategy<Value = &'static str> {
    prop::sample::select(vec!["a", "b", "^a"])
}

proptest! {
    #[test]
    fn a_record_that_is_read_in_place_gets_the_verdict_of_its_tree(schema in schemas(), all in prop::collection::vec(values(), 8)) {
        let (parsed, expected) = (parse(&schema, &[]).unwrap(), jsonschema::draft202012::new(&schema).unwrap());
        for value in all {
            prop_assert_eq!(parsed.encode(&format!("{value:#}")).is_ok(), expected.is_valid(&value), "{} {}", schema, value);
        }
    }

    #[test]
    fn returned_texts_keep_the_identity(schema in schemas(), number in "-?[1-9][0-9]{0,24}(\\.[0-9]{1,3})?(e-?[0-9])?", title: String) {
        let text = format!("{{\"title\": {}, \"default\": {number}, \"allOf\": [{schema:#}]}}", json!(title));
        let schema = Schema::parse(&text, &[]).unwrap();
        for text in [schema.text(), schema.normalized_text()] {
            let again = Schema::parse(&text, &[]).unwrap();
            prop_assert_eq!(again.identity(), schema.identity());
            prop_assert_eq!(again.text(), text);
        }
    }
}
