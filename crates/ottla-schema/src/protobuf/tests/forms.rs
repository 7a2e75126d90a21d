use super::*;

#[test]
fn text_and_the_descriptors_of_protoc_are_one_schema() {
    for (text, encoded) in [(ORDER, include_str!("order.base64")), (LEGACY, include_str!("legacy.base64"))] {
        for schema in [parse(text), parse(encoded)] {
            assert_eq!(schema.text(), text);
            assert_eq!(schema.identity(), parse(text).identity());
            assert_found_when_posted_back(&schema, &[]);
        }
    }
}

// The hash of the identity is stored. If this test fails, registered schemas are no longer found.
#[test]
fn identity_never_changes() {
    assert_eq!(parse(ORDER).identity(), include_str!("order.identity").trim_end());
    assert_eq!(parse(LEGACY).identity(), include_str!("legacy.identity").trim_end());
}

// schema-registry#3279, #3477 and #2956: look-ups that miss an equal schema.
#[test]
fn spelling_does_not_count() {
    let entry = "message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; }";
    let declared = format!("message M {{ repeated .M.TagsEntry tags = 1; {entry} }}");
    let pairs = [
        ("message M { map<string, int32> tags = 1; }", declared.as_str()),
        ("message M { message N {} map<bool, N> m = 1; }", "message M { map<bool, N> m = 1; message N {} }"),
        ("message M { oneof o { bool a = 1; } bool b = 2; }", "message M { bool b = 2; oneof o { bool a = 1; } }"),
        ("package p; message M { M m = 1; }", "package p;\r\n// Doc.\r\nmessage M { .p.M m = 0x1; }"),
        ("message M { bool a_b = 1; }", "message M { bool a_b = 1 [json_name = 'aB']; }"),
        ("message M { reserved 1 to 3; reserved 'a'; }", "message M { reserved 3, 1, 2; reserved 'a'; }"),
        ("option go_package = 'a'; option java_package = 'b';", "option java_package = 'b'; option go_package = 'a';"),
        (
            "import 'confluent/meta.proto'; message M { bool a = 1 [(confluent.field_meta).doc = 'x']; }",
            "message M { bool a = 1 [(confluent.field_meta) = { doc: 'x' }]; }",
        ),
    ];
    for (one, other) in pairs {
        assert_eq!(parse(&proto3(one)).identity(), parse(&proto3(other)).identity());
    }
}

#[test]
fn meaning_counts() {
    let all = [
        "message M { bool a = 1; } message N {}",
        "message N {} message M { bool a = 1; }",
        "message M { bool a = 1; message N {} }",
        "message M { optional bool a = 1; } message N {}",
        "message M { oneof _a { bool a = 1; } } message N {}",
        "message M { bool a = 1 [deprecated = true]; } message N {}",
        "message M { bool a = 1 [json_name = 'b']; } message N {}",
        "package p; message M { bool a = 1; } message N {}",
    ];
    let identities: std::collections::BTreeSet<String> = all.iter().map(|it| parse(&proto3(it)).identity()).collect();
    assert_eq!(identities.len(), all.len());
}

#[test]
fn normalizing_sorts_imports_and_no_messages() {
    let text = proto3("import 'google/type/money.proto'; import 'google/type/date.proto'; message B {} message A {}");
    let expected =
        "import \"google/type/date.proto\";\nimport \"google/type/money.proto\";\n\nmessage B {}\n\nmessage A {}\n";
    assert_eq!(parse(&text).normalized_text(), format!("syntax = \"proto3\";\n\n{expected}"));
}

// The Java client prints generated classes like this, and counts the entry types in the indexes of its records.
#[test]
fn declared_entry_stays_declared_where_it_shifts_an_index() {
    let entry = "message AEntry { option map_entry = true; bool key = 1; bool value = 2; }";
    let before = parse(&proto3(&format!("message M {{ repeated AEntry a = 1; {entry} message N {{}} }}")));
    assert!(before.text().contains("message AEntry"));
    assert_found_when_posted_back(&before, &[]);
    let after = parse(&proto3(&format!("message M {{ repeated AEntry a = 1; message N {{}} {entry} }}")));
    assert!(after.text().ends_with("  message N {}\n\n  map<bool, bool> a = 1;\n}\n"), "{}", after.text());
}

#[test]
fn references_may_have_either_form_and_the_name_of_a_built_in_file() {
    let pool = prost_reflect::DescriptorPool::global();
    let registered = |name: &str| {
        let schema = parse(&base64(pool.get_file_by_name(name).unwrap().file_descriptor_proto()));
        (name.to_owned(), schema.text())
    };
    let meta = parse(&crate::protobuf::builtin::text("confluent/meta.proto").unwrap()).serialized();
    let imports = [
        registered("google/protobuf/descriptor.proto"),
        registered("google/protobuf/timestamp.proto"),
        ("confluent/meta.proto".to_owned(), meta),
    ];
    assert_eq!(Schema::parse(ORDER, &imports).unwrap().identity(), parse(ORDER).identity());
}

#[test]
fn long_chains_and_lattices_of_public_imports_resolve() {
    for (files, width) in [(300, 1), (40, 40)] {
        let file = |index: usize| {
            let imports: String =
                (index.saturating_sub(width)..index).map(|it| format!("import public '{it}';")).collect();
            (index.to_string(), proto3(&format!("{imports} message M{index} {{}}")))
        };
        let imports: Vec<_> = (0..files).map(file).collect();
        let schema = Schema::parse(&proto3(&format!("import '{}'; message M {{ M0 m = 1; }}", files - 1)), &imports);
        assert_eq!(descriptor(&schema.unwrap()).dependency, [(files - 1).to_string()]);
    }
}
