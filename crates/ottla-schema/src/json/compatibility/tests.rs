use proptest::prelude::*;
use serde_json::{Value, json};

use crate::json::Schema;
use crate::json::graph::Budget;
use crate::json::instance::satisfies;
use crate::json::tests::{schemas, values};
use crate::json_value::Json;
use crate::limits::INCOMPATIBILITIES_MAX;

fn parse(schema: &Value) -> Schema {
    Schema::parse(&schema.to_string(), &[]).unwrap()
}

/// The path and the rule of each incompatibility.
fn check(reader: &Value, writer: &Value) -> Vec<String> {
    let found = parse(reader).check_reads(&parse(writer));
    found.iter().map(|found| format!("{} {}", found.path, found.rule)).collect()
}

/// Checks that `loose` reads `strict`, and that the reverse is rejected for one reason.
#[track_caller]
fn loosens(strict: Value, loose: Value, reason: &str) {
    assert_eq!(check(&loose, &strict), [""; 0]);
    assert_eq!(check(&strict, &loose), [reason]);
}

#[track_caller]
fn equivalent(a: Value, b: Value) {
    assert_eq!(check(&a, &b), [""; 0]);
    assert_eq!(check(&b, &a), [""; 0]);
}

fn closed(properties: Value) -> Value {
    json!({"type": "object", "properties": properties, "additionalProperties": false})
}

#[test]
fn types_enums_and_bounds_may_widen() {
    loosens(json!({"type": "integer"}), json!({"type": "number"}), "$ TYPE_NARROWED");
    loosens(json!({"type": "string"}), json!({"type": ["string", "null"]}), "$ TYPE_NARROWED");
    loosens(json!(false), json!({"type": "null"}), "$ TYPE_CHANGED");
    loosens(json!({"const": 1.0}), json!({"enum": [1, 2]}), "$ ENUM_NARROWED");
    loosens(json!({"enum": ["ab"]}), json!({"type": "string", "maxLength": 2}), "$ ENUM_ADDED");
    loosens(json!({"maximum": i64::MAX - 1}), json!({"maximum": i64::MAX}), "$ BOUND_NARROWED");
    loosens(json!({"exclusiveMinimum": 0}), json!({"minimum": 0}), "$ BOUND_NARROWED");
    loosens(json!({"minItems": 2}), json!({"minItems": 1}), "$ BOUND_NARROWED");
    loosens(json!({"multipleOf": 0.3}), json!({"multipleOf": 0.1}), "$ MULTIPLE_OF_NARROWED");
    loosens(json!({"pattern": "a"}), json!({}), "$ PATTERN_ADDED_OR_CHANGED");
    loosens(json!({"uniqueItems": true}), json!({"uniqueItems": false}), "$ UNIQUE_ITEMS_ADDED");
    equivalent(json!({"type": "string", "minLength": 0, "minimum": 3}), json!({"type": "string", "format": "email"}));
}

#[test]
fn open_object_may_lose_a_property_and_closed_object_gain_one() {
    let zip = json!({"zip": {"type": "string"}});
    loosens(json!({"properties": zip}), json!({}), "$.zip PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL");
    loosens(closed(json!({})), closed(zip.clone()), "$.zip PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL");
    loosens(closed(json!({})), json!({"type": "object"}), "$.* ADDITIONAL_PROPERTIES_REMOVED");
    equivalent(json!({"properties": {"zip": {"title": "anything"}}}), json!({}));
    let strings = json!({"type": "string"});
    equivalent(json!({"properties": zip, "additionalProperties": strings}), json!({"additionalProperties": strings}));

    let found = parse(&json!({"properties": zip})).check_reads(&parse(&json!({})));
    assert!(found[0].problem.contains("object is open") && found[0].remedy.contains("\"additionalProperties\": false"));
}

#[test]
fn objects_may_require_less() {
    loosens(json!({"required": ["a", "b"]}), json!({"required": ["b"]}), "$.a REQUIRED_PROPERTY_ADDED");
    loosens(json!({"required": ["b"]}), json!({"dependencies": {"a": ["b"]}}), "$.b REQUIRED_PROPERTY_ADDED");
    let names = |length: u8| json!({"propertyNames": {"maxLength": length}});
    loosens(names(1), names(2), "$ (the names of its properties) BOUND_NARROWED");
}

#[test]
fn property_that_a_pattern_may_match_is_not_new() {
    let with = |properties: Value| json!({"properties": properties, "patternProperties": {"^x-": {"type": "null"}}, "additionalProperties": false});
    assert_eq!(check(&with(json!({"a": {"type": "string"}})), &with(json!({}))), [""; 0]);
    let added = check(&with(json!({"x-a": {"type": "string"}})), &with(json!({})));
    assert_eq!(added, ["$.x-a PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"]);
}

#[test]
fn patterns_are_matched_against_names_and_listed_values() {
    let with = |properties: Value| json!({"properties": properties, "patternProperties": {"^\\$|_at$": {"type": "string"}}, "additionalProperties": false});
    let (none, stamp) = (with(json!({})), with(json!({"sent_at": {"type": "string"}})));
    for (reader, writer) in [
        (&with(json!({"note": {"type": "integer"}})), &none),
        (&stamp, &none),
        (&none, &stamp),
        (&json!({"pattern": "^[A-Z]{3}$"}), &json!({"enum": ["EUR", "USD"]})),
    ] {
        assert_eq!(check(reader, writer), [""; 0], "{reader}");
    }
}

#[test]
fn items_are_compared_by_position() {
    let of = |name: &str| json!({"type": name});
    loosens(json!({"items": of("integer")}), json!({"items": of("number")}), "$[*] TYPE_NARROWED");
    let pair = json!({"items": [of("null"), of("string")], "additionalItems": false});
    loosens(json!({"prefixItems": [of("null")], "items": false}), pair, "$[1] TYPE_CHANGED");
}

#[test]
fn drafts_spell_the_same_rules() {
    equivalent(json!({"minimum": 1, "exclusiveMinimum": true}), json!({"exclusiveMinimum": 1}));
    equivalent(json!({"unevaluatedProperties": false}), json!({"additionalProperties": false}));
    let beside_ref = |draft: &str| json!({"$schema": draft, "$ref": "#/$defs/a", "type": "null", "$defs": {"a": {}}});
    equivalent(beside_ref("http://json-schema.org/draft-07/schema#"), json!(true));
    equivalent(beside_ref("https://json-schema.org/draft/2020-12/schema"), json!({"type": "null"}));
}

#[test]
fn unions_may_gain_branches() {
    let event = |name: &str| closed(json!({"kind": {"const": name}}));
    let events = |names: &[&str]| json!({"oneOf": names.iter().map(|name| event(name)).collect::<Vec<_>>()});
    loosens(events(&["a", "b"]), events(&["c", "b", "a"]), "$ UNION_NARROWED");
    loosens(event("a"), events(&["a", "b"]), "$.kind ENUM_NARROWED");
    loosens(events(&["a", "b"]), json!({"anyOf": [event("a"), event("b")]}), "$ ANY_OF_CHANGED_TO_ONE_OF");
    equivalent(json!({"type": ["null", "number"]}), json!({"oneOf": [{"type": "number"}, {"type": "null"}]}));
    equivalent(json!({"allOf": [{"required": ["a"]}, {"required": ["b"]}]}), json!({"required": ["a", "b"]}));
}

#[test]
fn undecidable_keywords_may_stay_or_go() {
    let with = |name: &str| json!({"if": {"required": ["a"]}, "then": {"required": [name]}});
    loosens(with("b"), json!({}), "$ UNDECIDABLE_CHANGE");
    assert_eq!(check(&with("b"), &with("c")), ["$ UNDECIDABLE_CHANGE"]);
    loosens(json!({"not": {"const": 1}, "maximum": 5}), json!({"not": {"const": 1}}), "$ BOUND_NARROWED");
    assert_eq!(check(&json!({"contains": {}, "minContains": 2}), &json!({"contains": {}})), ["$ UNDECIDABLE_CHANGE"]);
    let sealed = |properties: Value| json!({"allOf": [{"properties": properties}], "unevaluatedProperties": false});
    assert_eq!(check(&sealed(json!({})), &sealed(json!({"a": true}))), ["$ UNDECIDABLE_CHANGE"]);
    let not = |name: &str| json!({"not": {"$ref": "#/$defs/a"}, "$defs": {"a": {"type": name}}});
    assert_eq!(check(&not("number"), &not("integer")), ["$ UNDECIDABLE_CHANGE"]);
}

#[test]
fn recursive_schemas_are_compared() {
    let list =
        |name: &str| closed(json!({"value": {"type": name}, "next": {"anyOf": [{"type": "null"}, {"$ref": "#"}]}}));
    assert_eq!(check(&list("number"), &list("integer")), [""; 0]);
    assert_eq!(check(&list("integer"), &list("number"))[0], "$.value TYPE_NARROWED");
}

#[test]
fn failed_trial_leaves_no_assumption_behind() {
    let schema = |name: &str| {
        let shared = json!({"$ref": "#/$defs/shared"});
        json!({
            "properties": {"a": {"anyOf": [shared, {"type": "array"}]}, "b": {"items": {"items": shared}}},
            "$defs": {"shared": {"type": "array", "items": {"type": name}}},
        })
    };
    assert_eq!(check(&schema("integer"), &schema("number")), ["$.b[*][*][*] TYPE_NARROWED"]);
}

#[test]
fn change_within_an_import_counts() {
    let with = |import: &str| Schema::parse(r#"{"items":{"$ref":"a"}}"#, &[("a".into(), import.into())]).unwrap();
    assert_eq!(with(r#"{"type":"null"}"#).check_reads(&with("{}"))[0].path, "$[*]");
}

#[test]
fn long_chains_and_large_unions_stay_within_the_limits() {
    let chain = |last: &str| {
        let link = |n: usize| json!({"items": {"$ref": format!("#/links/{}", n + 1)}});
        let links: Vec<Value> = (0..2000).map(link).chain([json!({"type": last})]).collect();
        json!({"$ref": "#/links/0", "links": links})
    };
    assert_eq!(check(&chain("number"), &chain("integer")), [""; 0]);
    let events =
        |count| json!({"oneOf": (0..count).map(|n| closed(json!({"kind": {"const": n}}))).collect::<Vec<_>>()});
    assert_eq!(check(&events(501), &events(500)), [""; 0]);
}

#[test]
fn work_and_reports_are_bounded() {
    let choice = |n: usize| json!({"anyOf": [{"required": [format!("a{n}")]}, {"required": [format!("b{n}")]}]});
    let choices = |count| json!({"allOf": (0..count).map(choice).collect::<Vec<_>>()});
    assert_eq!(check(&choices(39), &choices(40)), ["$ TOO_COMPLEX"]);
    assert_eq!(check(&choices(40), &choices(40)), [""; 0]);
    let names: Vec<String> = (0..100).map(|n| n.to_string()).collect();
    assert_eq!(check(&json!({"required": names}), &json!({})).len(), INCOMPATIBILITIES_MAX);
}

#[test]
fn nested_trials_are_bounded() {
    let nested = |last: &str| {
        let link = |n: usize| json!({"anyOf": [{"items": {"$ref": format!("#/links/{}", n + 1)}}, {"maxItems": 0}]});
        let links: Vec<Value> = (0..500).map(link).chain([json!({"type": last})]).collect();
        json!({"$ref": "#/links/0", "links": links})
    };
    assert_eq!(check(&nested("number"), &nested("integer")), ["$ TOO_COMPLEX"]);
}

proptest! {
    // The unused definition makes the graphs differ, so the rules decide.
    #[test]
    fn schema_reads_itself(schema in schemas()) {
        prop_assert_eq!(check(&json!({"allOf": [schema], "$defs": {"unused": {}}}), &schema), [""; 0]);
    }

    #[test]
    fn compatible_reader_accepts_the_writers_values(
        schemas in prop::collection::vec(schemas(), 6),
        values in prop::collection::vec(values(), 12),
    ) {
        let schemas: Vec<Schema> = schemas.iter().map(parse).collect();
        let values: Vec<_> = values.iter().map(|value| Json::parse(&value.to_string()).unwrap()).collect();
        for writer in &schemas {
            let mut budget = Budget::new();
            let is_written = |value: &&_| satisfies(&writer.graph, writer.graph.root, value, &mut budget);
            let written: Vec<_> = values.iter().filter(is_written).collect();
            for reader in schemas.iter().filter(|reader| reader.check_reads(writer).is_empty()) {
                for value in &written {
                    prop_assert!(reader.encode(&value.to_string()).is_ok(), "{} {} {value}", reader.text(), writer.text());
                }
            }
        }
    }
}
