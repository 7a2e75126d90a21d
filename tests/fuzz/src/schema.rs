//! Arbitrary bytes as a schema and a record: they are accepted or rejected, and a text that the registry returns is the same
//! schema again. The targets `avro`, `protobuf` and `json_schema` share this check.

use ottla_protocol::registry::{Format, SchemaId};
use ottla_schema::wire::{self, Framed};
use ottla_schema::{Allowance, Schema};

/// Checks schemas, which form feeds separate, and after the first zero byte a record. The last schema imports the others as
/// `import0`, `import1` and so on. The record is tried as a payload and as JSON.
pub fn check(format: Format, data: &[u8]) {
    let mut parts = data.splitn(2, |byte| *byte == 0);
    let texts = String::from_utf8_lossy(parts.next().unwrap_or_default());
    let record = parts.next().unwrap_or_default();
    let mut imports = Vec::new();
    let mut previous: Option<Schema> = None;
    for text in texts.split('\x0c') {
        if let Ok(schema) = Schema::parse(format, text, &imports) {
            check_texts(&schema, &imports);
            check_record(&schema, record);
            let other = previous.as_ref().unwrap_or(&schema);
            for found in [schema.check_reads(other), other.check_reads(&schema)].concat() {
                assert!(!found.problem.is_empty() && !found.remedy.is_empty(), "{found:?}");
            }
            previous = Some(schema);
        }
        imports.push((format!("import{}", imports.len()), text.to_owned()));
    }
}

fn check_texts(schema: &Schema, imports: &[(String, String)]) {
    let parse = |text: &str| {
        Schema::parse(schema.format(), text, imports).unwrap_or_else(|error| panic!("{error}, in our own text {text}"))
    };
    let again = parse(&schema.text());
    assert_eq!((again.text(), again.identity()), (schema.text(), schema.identity()));
    assert_eq!(parse(&schema.normalized_text()).normalized_text(), schema.normalized_text());
    if let Some(serialized) = schema.serialized() {
        assert_eq!(parse(&serialized).identity(), schema.identity());
    }
}

fn check_record(schema: &Schema, record: &[u8]) {
    let decode = |payload: &[u8]| {
        let bytes = [&wire::prefix(SchemaId(1)), payload].concat();
        let framed = Framed::parse(&bytes, None).expect("it has a prefix");
        let validated = schema.validate(&framed, &Allowance::default());
        let json = schema.decode(&framed).ok()?;
        assert_eq!(validated, Ok(()), "it is decoded as {json}");
        serde_json::from_str::<Box<serde_json::value::RawValue>>(&json).expect("decoding gives JSON");
        Some(json)
    };
    let json = decode(record).unwrap_or_else(|| String::from_utf8_lossy(record).into_owned());
    if let Ok(payload) = schema.encode(&json, None) {
        decode(&payload);
    }
}
