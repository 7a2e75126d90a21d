//! Decides whether a reader's messages can read the data of a writer's.
//!
//! Messages are paired by their name without the package, and fields by number. The messages of fields are compared
//! too, also imported ones. Enums, services and options do not count.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::literal::keyword;
use super::types::{Field, Label, Message, Types};
use crate::Incompatibility;
use crate::limits::{INCOMPATIBILITIES_MAX, STEPS_MAX};

pub(super) fn check(reader: &Types, writer: &Types) -> Vec<Incompatibility> {
    let mut check = Check { reader, writer, pending: VecDeque::new(), seen: BTreeSet::new(), found: Vec::new() };
    check.pair_declared();
    let mut steps = 0;
    while let Some((reading, written)) = check.pending.pop_front() {
        steps += 1 + reading.fields.len() + reading.oneofs.len() + written.fields.len();
        if steps > STEPS_MAX {
            let problem = format!("the check takes more than {STEPS_MAX} steps");
            check.report(written.name.clone(), "CHECK_TOO_COMPLEX", problem, "split the schema, or use the level NONE");
            break;
        }
        check.messages(reading, written);
    }
    check.found
}

struct Check<'a> {
    reader: &'a Types,
    writer: &'a Types,
    /// Pairs of a reader's and a writer's message.
    pending: VecDeque<(&'a Message, &'a Message)>,
    seen: BTreeSet<(usize, usize)>,
    found: Vec<Incompatibility>,
}

impl Check<'_> {
    /// A record can be any message of the writer's own file.
    fn pair_declared(&mut self) {
        let named = |(_, position): (_, usize)| (self.reader.messages[position].name.as_str(), position);
        let readable: BTreeMap<&str, usize> = self.reader.declared().into_iter().map(named).collect();
        for (_, written) in self.writer.declared() {
            let name = &self.writer.messages[written].name;
            match readable.get(name.as_str()) {
                Some(reading) => self.pair(*reading, written),
                None => {
                    let problem = "the writer has this message, and the reader does not".to_owned();
                    self.report(name.clone(), "MESSAGE_REMOVED", problem, "declare the message in both schemas");
                }
            }
        }
    }

    fn pair(&mut self, reading: usize, written: usize) {
        if self.seen.insert((reading, written)) {
            self.pending.push_back((&self.reader.messages[reading], &self.writer.messages[written]));
        }
    }

    fn messages(&mut self, reader: &Message, writer: &Message) {
        let oneofs: BTreeSet<&String> = reader.oneofs.iter().collect();
        for written in &writer.fields {
            match (reader.field(written.number), written.oneof.map(|oneof| &writer.oneofs[oneof])) {
                (Some(reading), _) => {
                    self.types(reader, reading, written);
                    self.labels(reader, reading, written);
                }
                (None, Some(oneof)) if oneofs.contains(oneof) => {
                    let problem = format!("the reader's oneof {oneof} lacks this field, and would seem to be unset");
                    self.report(path(writer, written), "ONEOF_FIELD_REMOVED", problem, "keep the field in the oneof");
                }
                (None, _) => {}
            }
        }
        self.required(reader, writer, "REQUIRED_FIELD_ADDED", "reader");
        self.required(writer, reader, "REQUIRED_FIELD_REMOVED", "writer");
        self.oneofs(reader, writer);
    }

    fn types(&mut self, message: &Message, reading: &Field, written: &Field) {
        let is_message = |field: &Field| matches!(field.kind, Type::Message | Type::Group);
        let rule = if family(reading.kind) != family(written.kind) {
            if is_message(reading) || is_message(written) { "FIELD_KIND_CHANGED" } else { "FIELD_SCALAR_KIND_CHANGED" }
        } else if is_message(reading) {
            let reader = &self.reader.messages[reading.target];
            let writer = &self.writer.messages[written.target];
            // An entry type is named after its field, which may be renamed.
            if reader.name == writer.name || (reader.is_map_entry && writer.is_map_entry) {
                return self.pair(reading.target, written.target);
            }
            "FIELD_NAMED_TYPE_CHANGED"
        } else {
            return;
        };
        let problem = format!(
            "field {} is {} for the reader, and {} for the writer",
            reading.number,
            type_name(self.reader, reading),
            type_name(self.writer, written)
        );
        self.report(path(message, reading), rule, problem, "keep the type, or give the new field another number");
    }

    /// Lists of numbers may be packed, which the reader of a single number cannot parse.
    fn labels(&mut self, message: &Message, reading: &Field, written: &Field) {
        let (repeats, single) = match (reading.label, written.label) {
            _ if !reading.is_numeric() || !written.is_numeric() => return,
            (Label::Repeated, Label::Optional) => ("reader", "writer"),
            (Label::Optional | Label::Implicit, Label::Repeated) => ("writer", "reader"),
            _ => return,
        };
        let problem = format!("field {} is repeated for the {repeats}, and not for the {single}", reading.number);
        let remedy = "keep the label, or give the new field another number";
        self.report(path(message, reading), "FIELD_NUMERIC_LABEL_CHANGED", problem, remedy);
    }

    /// Reports the fields that `one` requires and `other` does not.
    fn required(&mut self, one: &Message, other: &Message, rule: &'static str, side: &str) {
        let is_required = |field: &&Field| field.label == Label::Required;
        for field in one.fields.iter().filter(is_required) {
            if other.field(field.number).filter(is_required).is_none() {
                let problem = format!("only the {side} requires field {}", field.number);
                self.report(path(one, field), rule, problem, "keep required fields, and make new ones optional");
            }
        }
    }

    /// Reports each oneof of the reader with two fields that the writer can set together.
    fn oneofs(&mut self, reader: &Message, writer: &Message) {
        let mut firsts: BTreeMap<usize, &Field> = BTreeMap::new();
        for reading in &reader.fields {
            let Some((oneof, written)) = reading.oneof.zip(writer.field(reading.number)) else { continue };
            let first = *firsts.entry(oneof).or_insert(written);
            if first.number != written.number && (first.oneof.is_none() || first.oneof != written.oneof) {
                let problem = format!(
                    "the writer can set both {} and {}, and the reader's oneof {} keeps only one",
                    first.name, written.name, reader.oneofs[oneof]
                );
                let remedy = "move at most one existing field into a oneof, and only into a new one";
                self.report(path(reader, reading), "MULTIPLE_FIELDS_MOVED_TO_ONEOF", problem, remedy);
            }
        }
    }

    fn report(&mut self, path: String, rule: &'static str, problem: String, remedy: &str) {
        if self.found.len() < INCOMPATIBILITIES_MAX {
            self.found.push(Incompatibility { path, rule, problem, remedy: remedy.to_owned() });
        }
    }
}

/// One type for all that share an encoding.
fn family(kind: Type) -> Type {
    match kind {
        Type::Int32 | Type::Int64 | Type::Uint32 | Type::Uint64 | Type::Bool | Type::Enum => Type::Int64,
        Type::Sint32 | Type::Sint64 => Type::Sint64,
        Type::Fixed32 | Type::Sfixed32 => Type::Fixed32,
        Type::Fixed64 | Type::Sfixed64 => Type::Fixed64,
        Type::String | Type::Bytes => Type::Bytes,
        Type::Double | Type::Float | Type::Message | Type::Group => kind,
    }
}

fn type_name(types: &Types, field: &Field) -> String {
    match field.kind {
        Type::Message if types.map_of(field).is_some() => "a map".to_owned(),
        Type::Message => types.messages[field.target].full_name.clone(),
        Type::Group => format!("the group {}", types.messages[field.target].full_name),
        Type::Enum => types.enums[field.target].full_name.clone(),
        scalar => keyword(scalar),
    }
}

fn path(message: &Message, field: &Field) -> String {
    format!("{}.{}", message.name, field.name)
}
