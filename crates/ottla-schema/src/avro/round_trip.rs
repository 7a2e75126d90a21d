//! Decoding and encoding again gives the same bytes. The payloads are written without the encoder.

use serde_json::{Value, json};

use super::generator::{self, hash};
use super::logical::Logical;
use super::types::{Type, TypeId, Types};
use super::{Schema, put_bytes, put_long};

const UUID: &str = "61616161-6161-6161-6161-616161616161";

/// Texts that are also the JSON of other types, or name a branch.
const TEXTS: [&str; 12] =
    ["", "X", "1", "12.30", "NaN", "1970-01-02", UUID, "null", "int", "map", "@bytes", "é\"\u{1}"];

/// Writes a random value. `None` if it gets too deep.
fn sample(types: &Types, id: TypeId, seed: u64, depth: usize, out: &mut Vec<u8>) -> Option<()> {
    let inner =
        |id, position: usize, out: &mut _| sample(types, id, hash((seed, position)), depth.checked_sub(1)?, out);
    let pick = |count: usize| hash((seed, count)) as usize % count;
    let text = TEXTS[pick(TEXTS.len())].as_bytes();
    let float = [1.0, -0.0, 0.1, 0.49, f64::NAN, f64::INFINITY, f64::from(seed as i32) / 7.0][pick(7)];

    match &types[id] {
        Type::Null => {}
        Type::Boolean => out.push(pick(2) as u8),
        Type::Int(_) => put_long((seed as i32 >> pick(32)).into(), out),
        Type::Long(_) => put_long(seed as i64 >> pick(64), out),
        Type::Float => out.extend((float as f32).to_le_bytes()),
        Type::Double => out.extend(float.to_le_bytes()),
        Type::String(Some(Logical::Uuid)) => put_bytes(UUID.as_bytes(), out),
        Type::String(_) | Type::Bytes(_) => put_bytes(text, out),
        Type::Fixed(fixed) => out.extend(vec![b"Xa1\0\xff"[pick(5)]; fixed.size]),
        Type::Enum(enumeration) => put_long(pick(enumeration.symbols.len()) as i64, out),
        Type::Array(item) | Type::Map(item) => {
            if pick(3) > 0 {
                put_long(1, out);
                if matches!(types[id], Type::Map(_)) {
                    put_bytes(text, out);
                }
                inner(*item, 0, out)?;
            }
            put_long(0, out);
        }
        Type::Record(record) => {
            record.fields.iter().enumerate().try_for_each(|(position, field)| inner(field.type_id, position, out))?;
        }
        Type::Union(union) => {
            let position = pick(union.branches.len());
            put_long(position as i64, out);
            inner(union.branches[position], 0, out)?;
        }
    }
    Some(())
}

/// Returns the number of values that were checked.
fn check(schema: &Schema, seeds: std::ops::Range<u64>) -> usize {
    let payloads = seeds.filter_map(|seed| {
        let mut payload = Vec::new();
        sample(&schema.types, schema.root, hash(seed), 8, &mut payload).map(|()| payload)
    });

    let check = |payload: &Vec<u8>| {
        let json = schema.decode(payload).unwrap();
        assert_eq!(schema.encode(&json).as_ref(), Ok(payload), "{json} in {}", schema.text());
        assert!((0..payload.len()).all(|end| schema.validate(&payload[..end]).is_err()));
    };
    payloads.inspect(check).count()
}

#[test]
fn values_of_random_schemas_keep_their_bytes() {
    let check_seed = |seed| check(&Schema::parse(&generator::schema(seed, 0), &[]).unwrap(), seed..seed + 5);
    assert!((0..300).map(check_seed).sum::<usize>() > 750);
}

#[test]
fn values_of_types_that_look_alike_keep_their_branch() {
    let logical = |of: &str, name: &str| json!({"type": of, "logicalType": name, "precision": 4, "scale": 2});
    let fixed = |name: &str, size: u8| json!({"type": "fixed", "name": name, "size": size, "logicalType": name, "precision": 76});
    let record = |name: &str, field: &str| json!({"type": "record", "name": name, "fields": [{"name": field, "type": "int", "default": 0}]});

    let mut types = Vec::from(["null", "int", "long", "float", "double", "string", "bytes"].map(Value::from));
    types.extend([logical("int", "date"), logical("int", "time-millis"), logical("long", "time-micros")]);
    types.extend([logical("bytes", "decimal"), logical("bytes", "big-decimal"), logical("string", "uuid")]);
    types.extend([fixed("plain", 1), fixed("uuid", 16), fixed("duration", 12), fixed("decimal", 30)]);
    types.extend([record("Debit", "X"), record("Credit", "X"), record("Box", "int")]);
    types.extend(["E", "F"].map(|name| json!({"type": "enum", "name": name, "symbols": ["X", "NaN"]})));
    types.push(json!({"type": "map", "values": ["null", "int", "string", {"type": "map", "values": "int"}]}));

    let unions = types.iter().flat_map(|one| types.iter().map(move |other| json!([one, other]).to_string()));
    let valid = unions.filter_map(|union| Schema::parse(&union, &[]).ok());
    assert!(valid.map(|schema| check(&schema, 0..60)).sum::<usize>() > 25_000);
}
