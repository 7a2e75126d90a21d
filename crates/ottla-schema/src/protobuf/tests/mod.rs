//! Tests of the whole format.
//!
//! Each `.proto` file here is in the form that the printer gives. Its `.base64` is what confluent-kafka-python registers
//! for it: the descriptor in the module that protoc generates. That of `legacy` is from `--descriptor_set_out` with
//! `--include_source_info`, and so has JSON names and locations.

mod compatibility;
mod forms;
mod generated;
mod records;
mod rejected;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;

use super::Schema;

const ORDER: &str = include_str!("order.proto");
const LEGACY: &str = include_str!("legacy.proto");

#[track_caller]
fn parse(text: &str) -> Schema {
    Schema::parse(text, &[]).unwrap_or_else(|error| panic!("{error} in\n{text}"))
}

fn proto3(declarations: &str) -> String {
    format!("syntax = 'proto3'; {declarations}")
}

fn descriptor(schema: &Schema) -> FileDescriptorProto {
    FileDescriptorProto::decode(STANDARD.decode(schema.serialized()).unwrap().as_slice()).unwrap()
}

fn base64(file: &FileDescriptorProto) -> String {
    STANDARD.encode(file.encode_to_vec())
}

#[track_caller]
fn assert_found_when_posted_back(schema: &Schema, imports: &[(String, String)]) {
    for form in [schema.text(), schema.normalized_text(), schema.serialized()] {
        assert_eq!(Schema::parse(&form, imports).unwrap().identity(), schema.identity(), "{form}");
    }
    assert_eq!(Schema::parse(&schema.text(), imports).unwrap().text(), schema.text());
}
