#![no_main]

use ottla_protocol::registry::Format;

libfuzzer_sys::fuzz_target!(|data: &[u8]| ottla_fuzz::schema::check(Format::Protobuf, data));
