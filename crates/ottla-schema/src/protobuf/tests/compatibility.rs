use super::*;
use crate::limits::INCOMPATIBILITIES_MAX;

#[track_caller]
fn check(writer: &str, reader: &str, expected: &[&str]) {
    let found = parse(reader).check_reads(&parse(writer));
    assert_eq!(found.iter().map(|it| it.rule).collect::<Vec<_>>(), expected, "{writer}\n{reader}");
}

fn message(fields: &str) -> String {
    proto3(&format!("message M {{ {fields} }} message A {{}} message B {{}} enum E {{ X = 0; }}"))
}

#[test]
fn changes_that_keep_the_encoding_are_accepted() {
    for (writer, reader) in [
        ("bool a = 1;", "string b = 2;"),
        ("int32 a = 1;", "int64 renamed = 1;"),
        ("int32 a = 1;", "E a = 1;"),
        ("int32 a = 1;", "optional int32 a = 1;"),
        ("sint32 a = 1;", "sint64 a = 1;"),
        ("fixed32 a = 1;", "sfixed32 a = 1;"),
        ("string a = 1;", "bytes a = 1;"),
        ("optional string a = 1;", "repeated string a = 1;"),
        ("optional bool a = 1;", ""),
        ("bool a = 1;", "oneof o { bool a = 1; bool b = 2; }"),
        ("oneof o { bool a = 1; bool b = 2; }", "bool a = 1; bool b = 2;"),
        ("oneof o { bool a = 1; bool b = 2; }", "oneof renamed { bool a = 1; bool b = 2; }"),
        ("map<string, int32> a = 1;", "map<string, int64> renamed = 1;"),
        ("map<string, int32> a = 1;", ""),
        ("enum F { Y = 0; Z = 1; } M m = 1;", "message Added {} M m = 1;"),
    ] {
        check(&message(writer), &message(reader), &[]);
    }
    check("package a; message M { optional M m = 1; }", "package b; message M { optional M m = 1; }", &[]);
}

#[test]
fn changes_that_lose_data_are_rejected() {
    for (writer, reader, rule) in [
        ("message N {}", "", "MESSAGE_REMOVED"),
        ("int32 a = 1;", "sint32 a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("int32 a = 1;", "string a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("float a = 1;", "double a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("map<bool, bool> a = 1;", "map<bool, string> a = 1;", "FIELD_SCALAR_KIND_CHANGED"),
        ("int32 a = 1;", "A a = 1;", "FIELD_KIND_CHANGED"),
        ("A a = 1;", "B a = 1;", "FIELD_NAMED_TYPE_CHANGED"),
        ("optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("repeated int32 a = 1;", "int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED"),
        ("oneof o { bool a = 1; bool b = 2; }", "oneof o { bool a = 1; }", "ONEOF_FIELD_REMOVED"),
        ("bool a = 1; bool b = 2;", "oneof o { bool a = 1; bool b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
        ("oneof o { A a = 1; } B b = 2;", "oneof o { A a = 1; B b = 2; }", "MULTIPLE_FIELDS_MOVED_TO_ONEOF"),
    ] {
        check(&message(writer), &message(reader), &[rule]);
    }
    check("message M {}", "message M { required bool a = 1; }", &["REQUIRED_FIELD_ADDED"]);
    check("message M { required bool a = 1; }", "message M { optional bool a = 1; }", &["REQUIRED_FIELD_REMOVED"]);
}

#[test]
fn changes_in_imported_messages_count() {
    let with = |zip: &str| {
        let imports = [("a.proto".to_owned(), proto3(&format!("message Address {{ {zip} zip = 1; }}")))];
        Schema::parse(&proto3("import 'a.proto'; message User { Address address = 1; }"), &imports).unwrap()
    };
    assert_eq!(
        with("string").check_reads(&with("int32"))[0].to_string(),
        "Address.zip: field 1 is string for the reader, and int32 for the writer (FIELD_SCALAR_KIND_CHANGED); \
         keep the type, or give the new field another number"
    );
}

#[test]
fn report_is_bounded() {
    let many: String = (0..50).map(|index| format!("message M{index} {{}}")).collect();
    assert_eq!(parse("message M {}").check_reads(&parse(&many)).len(), INCOMPATIBILITIES_MAX);
}
