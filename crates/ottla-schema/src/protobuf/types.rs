//! [`Types`]: the messages and enums of a schema and its imports, as plain tables.
//!
//! Records are checked on the produce path. prost-reflect's descriptors would update a shared counter for each field.

use std::collections::{BTreeMap, BTreeSet};

use prost::encoding::WireType;
use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{self, Type};
use prost_reflect::{EnumDescriptor, MessageDescriptor};

use super::encoding::{Raw, take_value};
use super::link::File;
use crate::Error;
use crate::fault::Fault;

#[derive(Debug)]
pub(super) struct Types {
    pub(super) messages: Vec<Message>,
    pub(super) enums: Vec<Enum>,
    /// The top-level messages of the schema's own file.
    roots: Vec<usize>,
    /// The indexes in `roots` of those that are no part of another message.
    unused_roots: Vec<usize>,
    /// The position of each message and enum in its table, by full name.
    positions: BTreeMap<String, usize>,
}

#[derive(Debug)]
pub(super) struct Message {
    pub(super) full_name: String,
    /// The full name without the package.
    pub(super) name: String,
    /// The fields and extensions, by number.
    pub(super) fields: Vec<Field>,
    /// The number of each field, by its name and by its JSON name.
    numbers: BTreeMap<String, u32>,
    pub(super) oneofs: Vec<String>,
    pub(super) required_count: usize,
    pub(super) is_map_entry: bool,
    pub(super) is_proto3: bool,
    nested: Vec<usize>,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) number: u32,
    /// For an extension, its full name in brackets.
    pub(super) name: String,
    pub(super) kind: Type,
    /// The position of its message, group or enum in the table.
    pub(super) target: usize,
    pub(super) label: Label,
    pub(super) is_packed: bool,
    /// The position of its oneof. The one that proto3's `optional` declares does not count.
    pub(super) oneof: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Label {
    /// A field of proto3 that does not tell its default from its absence.
    Implicit,
    Optional,
    Required,
    Repeated,
}

#[derive(Debug)]
pub(super) struct Enum {
    pub(super) full_name: String,
    /// The first name of each number.
    pub(super) names: BTreeMap<i32, String>,
    pub(super) numbers: BTreeMap<String, i32>,
}

impl Types {
    pub(super) fn of(file: &File) -> Types {
        let pool = file.descriptor.parent_pool();
        let messages = pool.all_messages().map(|message| message.full_name().to_owned()).zip(0..);
        let enums = pool.all_enums().map(|enumeration| enumeration.full_name().to_owned()).zip(0..);
        let positions: BTreeMap<String, usize> = messages.chain(enums).collect();
        let messages = Vec::from_iter(pool.all_messages().map(|message| Message::new(&message, file, &positions)));
        let enums = pool.all_enums().map(|enumeration| Enum::new(&enumeration)).collect();

        let mut used = BTreeSet::new();
        for (position, message) in messages.iter().enumerate() {
            let parts = message.fields.iter().filter(|field| field.kind == Type::Message);
            used.extend(parts.map(|field| field.target).filter(|target| *target != position));
        }
        let roots = Vec::from_iter(file.descriptor.messages().map(|message| positions[message.full_name()]));
        let unused_roots = (0..roots.len()).filter(|index| !used.contains(&roots[*index])).collect();

        Types { messages, enums, roots, unused_roots, positions }
    }

    /// The top-level messages that are no part of another, each with its index.
    pub(super) fn record_types(&self) -> impl Iterator<Item = (usize, &Message)> {
        self.unused_roots.iter().map(|index| (*index, &self.messages[self.roots[*index]]))
    }

    /// The message that a record's indexes name.
    ///
    /// Most clients count the entry types of maps among nested messages, as descriptors do. The Java client does not
    /// if the text has `map<..>`, so an index that hits an entry type is counted its way.
    pub(super) fn at(&self, indexes: &[usize]) -> Result<&Message, Error> {
        let mut found: Option<&Message> = None;
        for index in indexes {
            let siblings = found.map_or(&self.roots, |parent| &parent.nested);
            let all = siblings.iter().map(|position| &self.messages[*position]);
            let counted = siblings.get(*index).map(|position| &self.messages[*position]);
            found = counted.filter(|it| !it.is_map_entry).or_else(|| all.filter(|it| !it.is_map_entry).nth(*index));
            if found.is_none() {
                break;
            }
        }
        found.ok_or_else(|| Error(format!("the schema has no message with the indexes {indexes:?}")))
    }

    /// The message of the schema's own file with a full or simple `name`, or else the first, and its indexes.
    pub(super) fn find(&self, name: Option<&str>) -> Result<(Vec<usize>, &Message), Error> {
        let Some(name) = name.map(|name| name.trim_start_matches('.')) else {
            return Ok((vec![0], self.at(&[0]).map_err(|_| Error("the schema has no message".to_owned()))?));
        };
        let all = self.declared().into_iter().map(|(indexes, position)| (indexes, &self.messages[position]));
        let suffix = format!(".{name}");
        let (exact, others): (Vec<_>, Vec<_>) = all.partition(|(_, it)| it.full_name == name || it.name == name);
        let mut nested = others.into_iter().filter(|(_, message)| message.name.ends_with(&suffix));
        match (exact.into_iter().next(), nested.next(), nested.next()) {
            (Some(found), ..) | (None, Some(found), None) => Ok(found),
            (None, Some((_, one)), Some((_, other))) => {
                Err(Error(format!("the message '{name}' can be {} or {}", one.full_name, other.full_name)))
            }
            (None, None, _) => Err(Error(format!("the schema has no message '{name}'"))),
        }
    }

    /// The indexes and the position of each message of the schema's own file, except for map entries.
    pub(super) fn declared(&self) -> Vec<(Vec<usize>, usize)> {
        let mut all: Vec<_> = self.roots.iter().enumerate().map(|(index, root)| (vec![index], *root)).collect();
        let mut next = 0;
        while let Some((indexes, position)) = all.get(next).cloned() {
            let nested = self.messages[position].nested.iter().enumerate();
            all.extend(nested.map(|(index, child)| ([&indexes[..], &[index]].concat(), *child)));
            next += 1;
        }
        all.retain(|(_, position)| !self.messages[*position].is_map_entry);
        all
    }

    /// The message that the type URL of an `Any` names, if the schema or an import declares it.
    pub(super) fn of_url(&self, url: &str) -> Option<&Message> {
        let name = url.rsplit('/').next()?;
        self.messages.get(*self.positions.get(name)?).filter(|message| message.full_name == name)
    }

    /// The key and the value of `field`, if it is a map.
    pub(super) fn map_of(&self, field: &Field) -> Option<(&Field, &Field)> {
        let entry =
            ((field.kind, field.label) == (Type::Message, Label::Repeated)).then(|| &self.messages[field.target]);
        entry.filter(|entry| entry.is_map_entry).and_then(|entry| entry.field(1).zip(entry.field(2)))
    }
}

impl Message {
    /// True for the well-known types that stand for any JSON.
    pub(super) fn holds_json(&self) -> bool {
        matches!(
            self.full_name.as_str(),
            "google.protobuf.Value" | "google.protobuf.Struct" | "google.protobuf.ListValue"
        )
    }

    fn new(message: &MessageDescriptor, file: &File, positions: &BTreeMap<String, usize>) -> Message {
        let is_proto3 = file.proto3_files.contains(message.parent_file().name());

        let mut fields = Vec::new();
        let mut numbers = BTreeMap::new();
        for it in message.fields() {
            let has_presence = !is_proto3 || it.containing_oneof().is_some() || it.kind().as_message().is_some();
            let field = Field::new(it.field_descriptor_proto(), has_presence, is_proto3, positions);
            numbers.insert(it.json_name().to_owned(), it.number());
            fields.push(field);
        }
        for it in message.extensions() {
            let field = Field::new(it.field_descriptor_proto(), true, it.is_packed(), positions);
            fields.push(Field { name: it.json_name().to_owned(), oneof: None, ..field });
        }
        fields.sort_by_key(|field| field.number);
        numbers.extend(fields.iter().map(|field| (field.name.clone(), field.number)));
        Message {
            full_name: message.full_name().to_owned(),
            name: message.full_name()[message.package_name().len()..].trim_start_matches('.').to_owned(),
            required_count: fields.iter().filter(|field| field.label == Label::Required).count(),
            fields,
            numbers,
            oneofs: message.oneofs().map(|oneof| oneof.name().to_owned()).collect(),
            is_map_entry: message.is_map_entry(),
            is_proto3,
            nested: message.child_messages().map(|child| positions[child.full_name()]).collect(),
        }
    }

    pub(super) fn field(&self, number: u32) -> Option<&Field> {
        self.fields.binary_search_by_key(&number, |field| field.number).ok().map(|position| &self.fields[position])
    }

    pub(super) fn field_named(&self, name: &str) -> Option<&Field> {
        self.field(*self.numbers.get(name)?)
    }

    /// Returns true if its JSON is an object of its fields.
    pub(super) fn is_plain(&self) -> bool {
        !self.is_any() && !self.has_own_json()
    }

    pub(super) fn is_any(&self) -> bool {
        self.full_name == "google.protobuf.Any"
    }

    /// Returns true for the well-known types whose JSON is not an object of their fields, other than `Any`.
    pub(super) fn has_own_json(&self) -> bool {
        let Some(name) = self.full_name.strip_prefix("google.protobuf.") else { return false };
        let wrapped = ["Double", "Float", "Int64", "UInt64", "Int32", "UInt32", "Bool", "String", "Bytes"];
        ["Timestamp", "Duration", "FieldMask", "Struct", "Value", "ListValue"].contains(&name)
            || name.strip_suffix("Value").is_some_and(|scalar| wrapped.contains(&scalar))
    }
}

impl Field {
    fn new(
        proto: &FieldDescriptorProto,
        has_presence: bool,
        is_packed_by_default: bool,
        positions: &BTreeMap<String, usize>,
    ) -> Field {
        let label = match proto.label() {
            field_descriptor_proto::Label::Optional if has_presence => Label::Optional,
            field_descriptor_proto::Label::Optional => Label::Implicit,
            field_descriptor_proto::Label::Required => Label::Required,
            field_descriptor_proto::Label::Repeated => Label::Repeated,
        };
        let mut field = Field {
            number: proto.number().cast_unsigned(),
            name: proto.name().to_owned(),
            kind: proto.r#type(),
            target: positions.get(proto.type_name().trim_start_matches('.')).copied().unwrap_or_default(),
            label,
            is_packed: false,
            oneof: proto.oneof_index.filter(|_| !proto.proto3_optional()).and_then(|index| index.try_into().ok()),
        };

        let packed = proto.options.as_ref().and_then(|options| options.packed).unwrap_or(is_packed_by_default);
        field.is_packed = packed && label == Label::Repeated && field.is_numeric();
        field
    }

    pub(super) fn wire_type(&self) -> WireType {
        match self.kind {
            Type::Double | Type::Fixed64 | Type::Sfixed64 => WireType::SixtyFourBit,
            Type::Float | Type::Fixed32 | Type::Sfixed32 => WireType::ThirtyTwoBit,
            Type::Int32 | Type::Int64 | Type::Uint32 | Type::Uint64 => WireType::Varint,
            Type::Sint32 | Type::Sint64 | Type::Bool | Type::Enum => WireType::Varint,
            Type::String | Type::Bytes | Type::Message => WireType::LengthDelimited,
            Type::Group => WireType::StartGroup,
        }
    }

    /// Returns true for the types that can be packed.
    pub(super) fn is_numeric(&self) -> bool {
        !matches!(self.kind, Type::String | Type::Bytes | Type::Message | Type::Group)
    }

    /// Calls `visit` with the value, or with each value if `raw` is a packed list. They have the field's wire type.
    pub(super) fn unpack<'a>(
        &self,
        raw: Raw<'a>,
        mut visit: impl FnMut(Raw<'a>) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        match raw {
            _ if raw.wire_type() == self.wire_type() => visit(raw),
            Raw::Bytes(mut packed) if self.label == Label::Repeated && self.is_numeric() => {
                while !packed.is_empty() {
                    visit(take_value(self.wire_type(), &mut packed)?)?;
                }
                Ok(())
            }
            _ => Err(Fault::new(format!("the value is not encoded as {}", super::literal::keyword(self.kind)))),
        }
    }
}

impl Enum {
    fn new(enumeration: &EnumDescriptor) -> Enum {
        let values = &enumeration.enum_descriptor_proto().value;
        Enum {
            full_name: enumeration.full_name().to_owned(),
            names: values.iter().rev().map(|value| (value.number(), value.name().to_owned())).collect(),
            numbers: values.iter().map(|value| (value.name().to_owned(), value.number())).collect(),
        }
    }

    /// Returns true for the enum whose JSON is `null`.
    pub(super) fn is_null(&self) -> bool {
        self.full_name == "google.protobuf.NullValue"
    }
}
