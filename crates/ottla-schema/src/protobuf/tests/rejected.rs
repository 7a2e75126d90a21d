use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::*;
use crate::protobuf::encoding::Raw;

#[track_caller]
fn check(text: &str, imports: &[(&str, &str)], expected: &str) {
    let imports: Vec<_> = imports.iter().map(|(name, text)| (name.to_string(), text.to_string())).collect();
    let error = Schema::parse(text, &imports).map(|schema| schema.text()).unwrap_err().to_string();
    assert!(error.contains(expected), "{error}");
}

#[test]
fn errors_name_the_place() {
    check("syntax = 'proto3';\nmessage M {\n  bool a = ;\n}", &[], "line 3, column 12: expected an integer");
    check("syntax = 'proto3';\nmessage M {\n  Nope a = 1;\n}", &[], "line 3, column 3: name 'Nope' is not defined");
    check("message M {\n", &[], "line 1: expected");
    check("\nimport 'a.proto';", &[], "line 2, column 1: the import 'a.proto' is not among the references");
    check("import 'a.proto';", &[("a.proto", "\nmessage {}")], "in 'a.proto': line 2, column 9");
    check("import 'Cargo.toml';", &[], "not among the references");
    check("import 'a';", &[("a", "import 'b';"), ("b", "import 'a';")], "circular");
    check("// New.\nedition = \"2023\";", &[], "editions are not supported");
    check(" ", &[], "empty");
    check("message", &[], "neither .proto text nor");
}

#[test]
fn text_that_would_exhaust_the_libraries_is_rejected() {
    let option = "import 'google/protobuf/descriptor.proto'; message R { optional R r = 1; }
        extend google.protobuf.FileOptions { optional R r = 5000; }";
    let many = 5000;
    check(&"message M {".repeat(many), &[], "nest");
    check(&format!("{option} option (r) = {{ {} {} }};", "r <".repeat(many), ">".repeat(many)), &[], "31 levels");
    check(&format!("{option} option (r){} = {{}};", ".r".repeat(many)), &[], "31 levels");
    check(&format!("package {}a;", "a.".repeat(many)), &[], "512 bytes");
    let ranges = format!("message M {{ extensions {} 9 to 9 [a = '{}']; }}", "1,".repeat(many), "x".repeat(many));
    check(&ranges, &[], "options on its extension ranges");
    check(&format!("option a = {{ extensions [ }}; {ranges}"), &[], "options on its extension ranges");
    check(&ranges.replace("'x", "{ ] 'x").replace("x'", "x' }"), &[], "options on its extension ranges");
    check(&format!("extend {} {{}}", "M".repeat(many)), &[], "513 bytes");
    check(&format!("package {}a;", "a.".repeat(40)), &[], "31 levels");
    check("message M { reserved 1 to 5, 2 to 6; }", &[], "overlap");
    check("message M { option map_entry = true; }", &[], "a map entry has");
    check("package google.protobuf; message FileOptions { optional bool java_package = 1; }", &[], "only google/");
    check(&format!("{option} extend google.protobuf.FileOptions {{ optional bool b = 5000; }}"), &[], "two extensions");
}

#[test]
fn long_lists_are_rejected_before_they_are_parsed() {
    // The text is cut off, so the parser would report another error.
    for (start, entry) in [("message M { reserved ", "1,"), ("enum E { ", "A=1;")] {
        check(&format!("{start}{}", entry.repeat(100_001)), &[], "100000 statements and list entries");
    }
}

#[test]
fn reserved_names_count_as_declarations() {
    let mut file = descriptor(&parse("message M {}"));
    file.message_type[0].reserved_name = vec![String::new(); 200_000];
    check(&base64(&file), &[], "200000 declarations");
}

#[test]
fn the_tokens_of_all_options_are_limited_together() {
    let value = "a: 1 ".repeat(50_000 / 6 + 1);
    check(&format!("option (a) = {{ {value} }}; option (b) = {{ {value} }};"), &[], "50000 tokens in its options");
}

#[test]
fn descriptors_that_protoc_would_not_produce_are_rejected() {
    let sound = descriptor(&parse("message M { map<bool, bool> m = 1; optional bytes b = 2; optional M g = 3; }"));
    let check_edit = |edit: fn(&mut FileDescriptorProto), expected| {
        let mut file = sound.clone();
        edit(&mut file);
        check(&base64(&file), &[], expected);
    };
    check_edit(|file| file.syntax = Some("editions".to_owned()), "editions are not supported");
    check_edit(|file| file.message_type[0].name = Some("M {} message N".to_owned()), "not an identifier");
    check_edit(|file| file.public_dependency.push(3), "no import 3");
    check_edit(|file| file.message_type[0].nested_type[0].field.clear(), "a map entry has");
    check_edit(|file| file.message_type[0].field[1].default_value = Some("\\777".to_owned()), "escape");
    check_edit(|file| file.message_type[0].field[1].default_value = Some("\\xaé".to_owned()), "escape");
    check_edit(|file| file.message_type[0].field[1].oneof_index = Some(0), "oneof");
    check_edit(|file| file.message_type[0].field[2].set_type(Type::Group), "cannot be written");
    check_edit(|file| file.message_type[0].field[2].type_name = None, "missing");
    check_edit(|file| (0..40).for_each(|_| file.message_type[0].nested_type = file.message_type.clone()), "31 levels");
}

#[test]
fn encoded_options_at_the_depth_limit_of_prost_are_rejected() {
    let wrap = |number: u32, inner: &[u8]| {
        let mut outer = Vec::new();
        Raw::Bytes(inner).put_field(number, &mut outer);
        outer
    };
    let options = (0..100).fold(Vec::new(), |inner: Vec<u8>, _| wrap(5000, &inner));
    check(&STANDARD.encode(wrap(8, &options)), &[], "100 levels");
}
