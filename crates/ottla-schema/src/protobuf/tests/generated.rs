//! Properties of generated `.proto` files.

use proptest::collection::vec;
use proptest::prelude::*;
use prost_reflect::prost_types::DescriptorProto;

use super::*;

/// Writes a file from a list of choices.
struct Generator {
    choices: std::vec::IntoIter<u8>,
    is_proto3: bool,
    /// The last number that was used for a field or in a name.
    counter: usize,
}

impl Generator {
    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::from(self.choices.next().unwrap_or(0)) % all.len()]
    }

    fn file(&mut self) -> String {
        let syntax = if self.is_proto3 { "proto3" } else { "proto2" };
        let extensions = if self.is_proto3 { "" } else { "extensions 1 to max;" };
        let (first, second) = (self.body(0), self.body(0));
        format!(
            "syntax = '{syntax}'; package p.q; import 'confluent/meta.proto';
            message T {{ {extensions} }} enum E {{ Z = 0; }} message A {{ {first} }} message B {{ {second} }}"
        )
    }

    fn body(&mut self, depth: usize) -> String {
        // These hide the outer names, which the printer then has to qualify.
        let hiding = self.pick(&["", "", "message T {}", "message p { message T {} }", "enum confluent { Y = 0; }"]);
        let count = if depth < 2 { self.pick(&[0, 2, 4, 6]) } else { 0 };
        (0..count).fold(hiding.to_owned(), |body, _| body + &self.member(depth))
    }

    fn member(&mut self, depth: usize) -> String {
        self.counter += 2;
        let n = self.counter;
        let kind = self.pick(&["sint64", "bytes", "T", ".p.q.T", "E", ".confluent.Meta"]);
        let label = self.pick(&["optional", "repeated", if self.is_proto3 { "" } else { "required" }]);
        let option = self.pick(&[
            "",
            "[deprecated = false]",
            r#"[(.confluent.field_meta) = { doc: "\1é'\\" tags: ['a', ''] }]"#,
        ]);
        match self.pick(&[0, 1, 2, 3, 4, 5, 6, 7, 8]) {
            0 => format!("map<string, {kind}> a_{n}_b = {n} {option};"),
            1 => format!("message N{n} {{ {} }}", self.body(depth + 1)),
            2 => format!("oneof o{n} {{ {kind} f{n} = {n} {option}; bool g{n} = {}; }}", n - 1),
            3 => format!("reserved {}; reserved 'r{n}';", 5000 - n),
            4 if !self.is_proto3 => format!("{label} group G{n} = {n} {option} {{ {} }}", self.body(depth + 1)),
            5 if !self.is_proto3 => format!("extend .p.q.T {{ optional group X{n} = {n} {{}} }}"),
            6 if !self.is_proto3 => format!("oneof o{n} {{ group G{n} = {n} {{}} }}"),
            7 if !self.is_proto3 => {
                format!("optional float f{n} = {n} [default = {}];", self.pick(&["nan", "-0.0", "1e-40", "16777217"]))
            }
            _ => format!("{label} {kind} f{n} = {n} {option};"),
        }
    }
}

fn outline(messages: &[DescriptorProto]) -> String {
    messages.iter().map(|message| format!("{}({})", message.name(), outline(&message.nested_type))).collect()
}

fn mutate(mut bytes: Vec<u8>, edits: &[(prop::sample::Index, u8)]) -> Vec<u8> {
    for (index, byte) in edits {
        *index.get_mut(&mut bytes) = *byte;
    }
    bytes
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn returned_forms_keep_the_identity_and_the_indexes(is_proto3: bool, choices in vec(any::<u8>(), 200)) {
        let text = Generator { choices: choices.into_iter(), is_proto3, counter: 0 }.file();
        let schema = parse(&text);
        assert_found_when_posted_back(&schema, &[]);
        let written = protox::file::File::from_source("", &text).unwrap();
        assert_eq!(outline(&descriptor(&schema).message_type), outline(&written.file_descriptor_proto().message_type));
    }

    #[test]
    fn damaged_descriptors_are_rejected_or_usable(is_order: bool, edits in vec((any::<prop::sample::Index>(), 0..20_u8), 1..3)) {
        let bytes = mutate(parse(if is_order { ORDER } else { LEGACY }).descriptor, &edits);
        if let Ok(schema) = Schema::parse(&STANDARD.encode(bytes), &[]) {
            assert_found_when_posted_back(&schema, &[]);
            assert_eq!(schema.check_reads(&schema), []);
        }
    }

    #[test]
    fn damaged_records_that_validate_decode_to_json(edits in vec(any::<(prop::sample::Index, u8)>(), 40)) {
        let schema = parse(ORDER);
        let payload = STANDARD.decode(include_str!("order.records").lines().nth(1).unwrap()).unwrap();
        for edits in edits.chunks(2) {
            let payload = mutate(payload.clone(), edits);
            match schema.decode(&[0], &payload) {
                Ok(json) => {
                    assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok(), "{json}");
                    match schema.encode(&json, None) {
                        // Encoding leaves out zeros that the damage has made.
                        Ok(again) => assert_eq!(schema.encode(&schema.decode(&[0], &again[1..]).unwrap(), None), Ok(again)),
                        Err(error) => assert!(schema.validate(&[0], &payload).is_err(), "{error}: {json}"),
                    }
                }
                Err(_) => assert!(schema.validate(&[0], &payload).is_err()),
            }
        }
    }
}
