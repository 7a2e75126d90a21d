//! Checks an encoded message in one pass, which allocates only for `required` fields. Unknown fields and enum values
//! pass, as in every Protobuf parser.

use std::collections::BTreeSet;

use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::encoding::{Raw, check_depth, take_field};
use super::types::{Label, Message, Types};
use crate::fault::Fault;

pub(super) fn validate(types: &Types, message: &Message, mut bytes: &[u8], depth: usize) -> Result<(), Fault> {
    check_depth(depth)?;
    let mut required = BTreeSet::new();
    while !bytes.is_empty() {
        let (number, raw) = take_field(&mut bytes)?;
        let Some(field) = message.field(number) else { continue };
        if field.label == Label::Required {
            required.insert(number);
        }
        let checked = field.unpack(raw, |raw| match (field.kind, raw) {
            (Type::Message, Raw::Bytes(bytes)) | (Type::Group, Raw::Group(bytes)) => {
                validate(types, &types.messages[field.target], bytes, depth + 1)
            }
            (Type::String, Raw::Bytes(bytes)) if message.is_proto3 && str::from_utf8(bytes).is_err() => {
                Err(Fault::new("the string is not UTF-8"))
            }
            _ => Ok(()),
        });
        checked.map_err(|fault| fault.in_field(&field.name))?;
    }
    if required.len() == message.required_count {
        return Ok(());
    }
    let missing = message.fields.iter().find(|it| it.label == Label::Required && !required.contains(&it.number));
    missing.map_or(Ok(()), |field| Err(Fault::new("the required field is missing").in_field(&field.name)))
}
