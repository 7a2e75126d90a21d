use super::*;
use crate::View;
use crate::protobuf::encoding::Raw;

fn field(number: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    Raw::Bytes(bytes).put_field(number, &mut out);
    out
}

#[test]
fn records_match_those_of_python() {
    // `order.records` has lines of JSON, each followed by the base64 of what Python's protobuf encodes for it.
    let schema = parse(ORDER);
    let lines: Vec<&str> = include_str!("order.records").lines().collect();
    for pair in lines.chunks(2) {
        let payload = STANDARD.decode(pair[1]).unwrap();
        assert_eq!(schema.encode(pair[0], None).unwrap(), [&[0], &payload[..]].concat());
        assert_eq!(schema.decode(&[0], &payload).unwrap(), pair[0]);
    }
}

#[test]
fn every_kind_of_value_survives_a_round_trip() {
    let cases = [
        ("int32", "-2147483648"),
        ("uint32", "4294967295"),
        ("sint32", "-2147483648"),
        ("fixed32", "4294967295"),
        ("sfixed32", "-1"),
        ("int64", r#""-9223372036854775808""#),
        ("uint64", r#""18446744073709551615""#),
        ("sint64", r#""-9223372036854775808""#),
        ("fixed64", r#""18446744073709551615""#),
        ("sfixed64", r#""-1""#),
        ("repeated float", r#"[0.1,"NaN","-Infinity",3.4028235e38]"#),
        ("optional bool", "false"),
        ("map<bool, string>", r#"{"false":"","true":"{"}"#),
        ("google.protobuf.Value", "null"),
        ("google.protobuf.Struct", r#"{"a":[true,null]}"#),
        ("google.protobuf.Int32Value", "0"),
    ];
    let fields: String = (10..).zip(cases).map(|(number, (kind, _))| format!("{kind} f{number} = {number};")).collect();
    let imports = "import 'google/protobuf/struct.proto'; import 'google/protobuf/wrappers.proto';";
    let schema = parse(&proto3(&format!("{imports} message M {{ {fields} }}")));
    let members: Vec<String> = (10..).zip(cases).map(|(number, (_, json))| format!(r#""f{number}":{json}"#)).collect();
    let json = format!("{{{}}}", members.join(","));
    assert_eq!(schema.decode(&[0], &schema.encode(&json, None).unwrap()[1..]).unwrap(), json);

    let schema = parse(LEGACY);
    let json = r#"{"id":0,"packed":[1,2],"item":[{"count":"1"},{}],"[extra]":{"flag":true}}"#;
    assert_eq!(schema.decode(&[0], &schema.encode(json, None).unwrap()[1..]).unwrap(), json);
}

#[test]
fn message_is_chosen_by_name_and_by_either_way_of_counting() {
    let schema = parse(ORDER);
    for name in ["Note", "Order.Note", "shop.v1.Order.Note", ".shop.v1.Order.Note"] {
        assert_eq!(schema.encode("{}", Some(name)).unwrap(), [4, 0, 4]);
    }
    // Line, the entry of a map, Note.
    assert_eq!(schema.types.at(&[0, 2]).unwrap().name, "Order.Note");
    assert_eq!(schema.types.at(&[0, 1]).unwrap().name, "Order.Note");
    assert_eq!(schema.validate(&[1, 0], b"").unwrap_err().0, "the schema has no message with the indexes [1, 0]");
    assert_eq!(schema.encode("{}", Some("Nope")).unwrap_err().0, "the schema has no message 'Nope'");
    let twice = parse("message A { message N {} } message B { message N {} }");
    assert_eq!(twice.encode("{}", Some("N")).unwrap_err().0, "the message 'N' can be A.N or B.N");
}

#[test]
fn encoding_errors_name_the_field() {
    let schema = parse(ORDER);
    for (json, expected) in [
        (r#"{"linesBySku":{"a":{"sizes":[1,1.5]}}}"#, "Order.lines_by_sku[a].sizes[1]: expected sint32, found 1.5"),
        (r#"{"order_id":1e19}"#, "Order.order_id: expected int64"),
        (r#"{"nope":1}"#, "Order.nope: Order has no such field"),
        (r#"{"card":"","token":""}"#, "Order.token: 'card' of the same oneof is given too"),
        (r#"{"state":"LOST"}"#, "Order.state: expected a value of shop.v1.Order.State"),
        (r#"{"placed_at":"today"}"#, "Order.placed_at: not a Timestamp"),
        (r#"{"detail":{"@type":"a/b"}}"#, "Order.detail: the schema and its imports have no message for 'a/b'"),
        ("[]", "Order: expected an object, found an array"),
        ("{", "invalid JSON"),
        (r#"{"$serde_json::private::RawValue":"{}"}"#, "Order.$serde_json::private::RawValue: Order has no such"),
    ] {
        let error = schema.encode(json, None).unwrap_err().0;
        assert!(error.starts_with(expected), "{error}");
    }
    assert_eq!(parse(LEGACY).encode("{}", None).unwrap_err().0, "Legacy.id: the required field is missing");
}

#[test]
fn decoding_shows_what_the_mapping_would_reject() {
    let schema = parse(ORDER);
    for (payload, expected) in [
        (b"\x40\x09\xf8\x07\x01".to_vec(), r#"{"state":9,"@unknown":"+AcB"}"#),
        (field(7, &[field(1, b"a/b"), field(2, b"hi")].concat()), r#"{"detail":{"@type":"a/b","@bytes":"aGk="}}"#),
        (field(6, b"\x10\xff\xff\xff\xff\x07\x08\xff\xff\xff\xff\xff\x7f"), r#"{"placed_at":{"seconds":"#),
        ([field(4, b"a"), field(5, b"b")].concat(), r#"{"token":"Yg=="}"#),
        ([field(6, b"\x08\x01"), field(6, b"")].concat(), r#"{"placed_at":"1970-01-01T00:00:01Z"}"#),
    ] {
        schema.validate(&[0], &payload).unwrap();
        let json = schema.decode(&[0], &payload).unwrap();
        assert!(json.starts_with(expected), "{json}");
    }
}

#[test]
fn malformed_records_are_rejected() {
    let schema = parse(ORDER);
    for (payload, expected) in [
        (&b"\x22\x05a"[..], "Order: a value is truncated or malformed"),
        (b"\x00", "Order: the key of a field is truncated or malformed"),
        (b"\x0c", "Order: a group ends that did not start"),
        (b"\x0a\x00", "Order.order_id: the value is not encoded as int64"),
        (&[0x4b; 1000], "Order: the record has more than 100 levels"),
    ] {
        assert_eq!(schema.validate(&[0], payload).unwrap_err().0, expected);
        assert_eq!(schema.decode(&[0], payload).unwrap_err().0, expected);
    }
    assert_eq!(schema.validate(&[0], b"\x22\x01\xff").unwrap_err().0, "Order.card: the string is not UTF-8");
}

#[test]
fn depth_and_size_are_bounded() {
    let name = "n".repeat(400);
    let schema = parse(&proto3(&format!("message M {{ M m = 1; repeated E e = 2; }} enum E {{ {name} = 0; }}")));
    let deep = (0..1000).fold(Vec::new(), |inner, _| field(1, &inner));
    assert!(schema.validate(&[0], &deep).unwrap_err().0.ends_with("more than 100 levels"));
    assert!(schema.decode(&[0], &deep).unwrap_err().0.ends_with("more than 100 levels"));
    let json = format!("{}{{}}{}", r#"{"m":"#.repeat(120), "}".repeat(120));
    assert!(schema.encode(&json, None).unwrap_err().0.contains("deeper than 100 levels"));
    assert!(schema.decode(&[0], &field(2, &[0; 50_000])).unwrap_err().0.contains("the JSON has more than"));

    let any = (0..1000).fold(Vec::new(), |inner, _| [field(1, b"/google.protobuf.Any"), field(2, &inner)].concat());
    assert!(parse(ORDER).decode(&[0], &field(7, &any)).unwrap().contains("@bytes"));
}

#[test]
fn packed_option_decides_the_encoding() {
    let packed = parse("message M { repeated int32 a = 1 [packed = true]; }");
    assert_eq!(packed.encode(r#"{"a":[1,2]}"#, None).unwrap(), [0, 0x0a, 2, 1, 2]);
    let unpacked = parse(&proto3("message M { repeated int32 a = 1 [packed = false]; }"));
    assert_eq!(unpacked.encode(r#"{"a":[1,2]}"#, None).unwrap(), [0, 8, 1, 8, 2]);
}

#[test]
fn fields_with_similar_names_stay_apart_and_keep_the_rules_of_proto3() {
    let schema = parse(&proto3(
        "message M { string _id = 1; string id = 2; repeated int32 n = 3; optional int32 o = 4; int32 z = 5; }",
    ));
    assert_found_when_posted_back(&schema, &[]);
    assert_eq!(descriptor(&schema).syntax(), "proto3");

    let bytes = schema.encode(r#"{"_id":"a","id":"b","n":[1,2],"o":0,"z":0}"#, None).unwrap();
    assert_eq!(bytes, b"\0\x0a\x01a\x12\x01b\x1a\x02\x01\x02\x20\0");
    assert!(Schema::parse(&proto3("message M { string a_b = 1; string aB = 2; }"), &[]).is_err());
}

#[test]
fn values_at_the_edge_of_their_type_round_trip() {
    let schema = parse(&proto3(
        "import 'google/protobuf/timestamp.proto'; message M { float f = 1; google.protobuf.Timestamp t = 2; }",
    ));
    for json in [r#"{"f":7.038531e-26}"#, r#"{"f":-0.0}"#, r#"{"f":"NaN"}"#, r#"{"t":{"seconds":"1700000000000"}}"#] {
        assert_eq!(schema.decode(&[0], &schema.encode(json, None).unwrap()[1..]).unwrap(), json);
    }
    assert!(schema.encode(r#"{"f":"1e999"}"#, None).is_err());
}

#[test]
fn a_value_without_its_own_json_round_trips() {
    let schema = parse(&proto3(
        "import 'google/protobuf/struct.proto'; import 'google/protobuf/timestamp.proto';
         message M { google.protobuf.Value v = 1; google.protobuf.Timestamp t = 2; }",
    ));
    let nan = [&b"\x0a\x09\x11"[..], &f64::NAN.to_le_bytes()].concat();
    let struct_with_the_key = b"\x0a\x14\x2a\x12\x0a\x10\x0a\x06@bytes\x12\x06\x1a\x04AAAA".to_vec();
    let (without_a_kind, with_unknown_field) = (field(1, b""), field(2, b"\x08\x01\xf8\x07\x05"));
    for payload in [nan, struct_with_the_key, without_a_kind, with_unknown_field] {
        let json = schema.decode(&[0], &payload).unwrap();
        assert_eq!(schema.encode(&json, None).unwrap()[1..], payload, "{json}");
    }
}

#[test]
fn each_message_at_the_top_keeps_its_type() {
    let schema = parse(&proto3(
        "message Debit { int32 cents = 1; Place at = 2; } message Credit { int32 cents = 1; string why = 2; }
         message Place { string city = 1; }",
    ));
    for (index, json) in [
        (0, r#"{"cents":1}"#),
        (1, r#"{"@type":"Credit","cents":1}"#),
        (1, r#"{"cents":1,"why":"refund"}"#),
        (2, r#"{"@type":"Place","city":"Bern"}"#),
    ] {
        let encoded = schema.encode(json, None).unwrap();
        let (indexes, payload) = encoded.split_at(if index == 0 { 1 } else { 2 });
        assert_eq!(usize::from(indexes[indexes.len() - 1]), 2 * index, "{json}");
        assert_eq!(schema.decode(&[index], payload).unwrap(), json);
    }

    assert!(schema.encode(r#"{"city":"Bern"}"#, None).unwrap_err().0.contains("Debit has no such field"));
    assert!(schema.encode(r#"{"@type":"Credit"}"#, Some("Debit")).is_err());
}

#[test]
fn unknown_fields_and_strings_that_are_not_utf8_round_trip() {
    let schema = parse("message M { optional string s = 1; optional M m = 2; }");
    let payload = [field(1, b"\xff"), field(2, &field(9, b"a")), field(8, b"b")].concat();
    let json = schema.decode(&[0], &payload).unwrap();

    assert_eq!(json, r#"{"s":{"@bytes":"/w=="},"m":{"@unknown":"SgFh"},"@unknown":"QgFi"}"#);
    assert_eq!(schema.encode(&json, None).unwrap()[1..], payload);
    assert!(schema.encode(r#"{"@unknown":"CgFh"}"#, None).unwrap_err().0.contains("number of the field s"));
}

#[test]
fn values_for_a_comparison_have_numbers_and_defaults() {
    let schema = parse(&proto3(
        "import 'confluent/type/decimal.proto'; import 'google/protobuf/wrappers.proto'; enum E { NONE = 0; }
         message M { int64 n = 1; bool b = 2; E e = 3; repeated int32 r = 4; optional int32 o = 5;
           confluent.type.Decimal d = 6; google.protobuf.UInt64Value w = 7; }",
    ));
    let payload = &schema.encode(r#"{"n":"7","d":"-12.30","w":"8"}"#, None).unwrap()[1..];

    assert_eq!(
        schema.decode(&[0], payload).unwrap(),
        r#"{"n":"7","d":{"value":"+zI=","precision":4,"scale":2},"w":"8"}"#
    );
    let values = schema.decode_as(&[0], payload, View::Values).unwrap();
    assert_eq!(values, r#"{"n":7,"b":false,"e":"NONE","r":[],"d":-12.30,"w":8}"#);
    assert!(schema.encode(r#"{"d":12.30}"#, None).unwrap_err().0.contains("in quotes"));
}

#[test]
fn lines_may_end_in_a_carriage_return() {
    let lines = ["// A comment.", "message M { optional int32 a = 1; }", ""];
    assert_eq!(parse(&lines.join("\r")).identity(), parse(&lines.join("\n")).identity());
}

#[test]
fn a_record_that_would_take_too_much_memory_is_not_converted() {
    let schema = parse(&proto3(
        "import 'google/protobuf/struct.proto'; message M { repeated M all = 1; google.protobuf.ListValue list = 2; }",
    ));
    let json = format!(r#"{{"all": [{}{{}}]}}"#, "{},".repeat(300_000));
    assert!(schema.encode(&json, None).unwrap_err().0.contains("MiB of memory"));

    let list = field(2, &field(1, &[0x20, 1]).repeat(200_000));
    assert!(schema.decode(&[0], &list).unwrap_err().0.contains("MiB of memory"));
}
