//! Prints a linked file as `.proto` text.
//!
//! Records name their message by its position, so parsing the text must give the messages in the same order. A map or a
//! group declares a message too, at the place of its field. The messages before that one are therefore printed before
//! the field.

use std::collections::{BTreeMap, VecDeque};

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, MessageDescriptor, OneofDescriptor,
    ServiceDescriptor, Value,
};

use super::link::File;
use super::literal;
use super::names::{Names, entry_name};
use crate::Error;

const FIELD_NUMBER_MAX: i32 = (1 << 29) - 1;

/// The order of imports and of reserved numbers and names. Options are always sorted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Declared,
    Sorted,
}

pub(super) fn print(file: &File, order: Order) -> Result<String, Error> {
    let mut printer = Printer { file, order, names: Names::new(&file.descriptor), out: String::new(), depth: 0 };
    printer.file()?;
    literal::check_size(printer.out.len())?;
    Ok(printer.out)
}

struct Printer<'a> {
    file: &'a File,
    order: Order,
    names: Names<'a>,
    out: String,
    depth: usize,
}

/// A field or an extension.
struct Member {
    proto: FieldDescriptorProto,
    default: Value,
    options: DynamicMessage,
    oneof: Option<OneofDescriptor>,
    /// The group or map entry that it declares, and the position of that among the messages of the scope.
    declares: Option<(usize, MessageDescriptor)>,
}

/// The parts of a file or a message that are not printed yet.
struct Scope {
    name: String,
    fields: VecDeque<Member>,
    extensions: VecDeque<Member>,
    /// The messages that no member declares, by position.
    messages: BTreeMap<usize, MessageDescriptor>,
}

impl Printer<'_> {
    fn file(&mut self) -> Result<(), Error> {
        let file = &self.file.descriptor;
        let package = file.package_name();
        self.line(if self.file.is_proto3() { "syntax = \"proto3\";" } else { "syntax = \"proto2\";" });
        if !package.is_empty() {
            self.line(&format!("package {package};"));
        }
        self.gap();
        for import in self.ordered(self.file.imports.iter()) {
            self.line(&import.statement());
        }
        self.gap();
        self.option_statements(package, &file.options())?;
        let mut scope = Scope::new(package, Vec::new(), file.extensions(), file.messages().collect(), false);
        self.declarations_before(usize::MAX, &mut scope)?;
        file.enums().try_for_each(|enumeration| self.enumeration(&enumeration))?;
        self.extensions(scope.extensions.len(), &mut scope)?;
        file.services().try_for_each(|service| self.service(&service))?;
        self.out.truncate(self.out.trim_end().len() + 1);
        Ok(())
    }

    /// Prints `head` and the body of a message or a group.
    fn message(&mut self, head: &str, message: &MessageDescriptor) -> Result<(), Error> {
        let proto = message.descriptor_proto();
        let name = message.full_name();
        let fields = proto.field.iter().filter_map(|field| message.get_field_by_name(field.name())).collect();
        let nested = message.child_messages().collect();
        let mut scope = Scope::new(name, fields, message.child_extensions(), nested, self.file.declares_entries);
        self.open(head);
        self.option_statements(name, &message.options())?;
        let reserved = proto.reserved_range.iter().map(|range| (range.start(), range.end() - 1));
        self.ranges("reserved", reserved, FIELD_NUMBER_MAX);
        self.reserved_names(&proto.reserved_name);
        self.fields(&mut scope)?;
        let extensible = proto.extension_range.iter().map(|range| (range.start(), range.end() - 1));
        self.ranges("extensions", extensible, FIELD_NUMBER_MAX);
        self.declarations_before(usize::MAX, &mut scope)?;
        message.child_enums().try_for_each(|enumeration| self.enumeration(&enumeration))?;
        self.extensions(scope.extensions.len(), &mut scope)?;
        self.close()
    }

    fn fields(&mut self, scope: &mut Scope) -> Result<(), Error> {
        while let Some(first) = scope.fields.pop_front() {
            let oneof = first.oneof.clone();
            let mut run = vec![first];
            while oneof.is_some() && scope.fields.front().is_some_and(|next| next.oneof == oneof) {
                run.extend(scope.fields.pop_front());
            }
            if let Some((position, _)) = run.iter().find_map(|member| member.declares.as_ref()) {
                self.declarations_before(*position, scope)?;
            }
            if let Some(oneof) = &oneof {
                self.open(&format!("oneof {}", oneof.name()));
                self.option_statements(&scope.name, &oneof.options())?;
            }
            run.iter().try_for_each(|member| self.member(&scope.name, member))?;
            if oneof.is_some() {
                self.close()?;
            }
        }
        Ok(())
    }

    /// Prints the messages before the position `end`, and the extensions that declare one of those.
    fn declarations_before(&mut self, end: usize, scope: &mut Scope) -> Result<(), Error> {
        loop {
            let next = scope.messages.first_key_value().map_or(end, |(position, _)| end.min(*position));
            let is_due = |it: &Member| it.declares.as_ref().is_some_and(|(position, _)| *position < next);
            self.extensions(scope.extensions.iter().rposition(is_due).map_or(0, |last| last + 1), scope)?;
            let Some(message) = scope.messages.remove(&next) else { return Ok(()) };
            self.gap();
            self.message(&format!("message {}", message.name()), &message)?;
            self.gap();
        }
    }

    /// Prints the next `count` extensions.
    fn extensions(&mut self, count: usize, scope: &mut Scope) -> Result<(), Error> {
        let members: Vec<Member> = scope.extensions.drain(..count).collect();
        for run in members.chunk_by(|one, next| one.proto.extendee == next.proto.extendee) {
            self.gap();
            self.open(&format!("extend {}", self.names.of_type(&scope.name, run[0].proto.extendee())));
            run.iter().try_for_each(|member| self.member(&scope.name, member))?;
            self.close()?;
        }
        Ok(())
    }

    fn member(&mut self, scope: &str, member: &Member) -> Result<(), Error> {
        let proto = &member.proto;
        let mut options = literal::pseudo_options(proto, &member.default)?;
        options.extend(self.options(scope, &member.options)?);
        let tail = format!("= {}{}", proto.number(), bracketed(&options));
        let is_proto2 = !self.file.is_proto3();
        let label = match proto.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if proto.proto3_optional() || (is_proto2 && member.oneof.is_none()) => "optional ",
            Label::Optional => "",
        };
        match &member.declares {
            Some((_, group)) if proto.r#type() == Type::Group => {
                self.message(&format!("{label}group {} {tail}", group.name()), group)?;
            }
            Some((_, entry)) => {
                let types: Vec<_> = entry.descriptor_proto().field.iter().map(|it| self.type_of(scope, it)).collect();
                self.line(&format!("map<{}> {} {tail};", types.join(", "), proto.name()));
            }
            None => self.line(&format!("{label}{} {} {tail};", self.type_of(scope, proto), proto.name())),
        }
        literal::check_size(self.out.len())
    }

    fn type_of(&self, scope: &str, field: &FieldDescriptorProto) -> String {
        match field.r#type() {
            Type::Message | Type::Enum | Type::Group => self.names.of_type(scope, field.type_name()),
            scalar => literal::keyword(scalar),
        }
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptor) -> Result<(), Error> {
        let proto = enumeration.enum_descriptor_proto();
        self.gap();
        self.open(&format!("enum {}", enumeration.name()));
        self.option_statements(enumeration.full_name(), &enumeration.options())?;
        self.ranges("reserved", proto.reserved_range.iter().map(|range| (range.start(), range.end())), i32::MAX);
        self.reserved_names(&proto.reserved_name);
        for value in proto.value.iter().filter_map(|value| enumeration.get_value_by_name(value.name())) {
            let options = self.options(enumeration.full_name(), &value.options())?;
            self.line(&format!("{} = {}{};", value.name(), value.number(), bracketed(&options)));
            literal::check_size(self.out.len())?;
        }
        self.close()
    }

    fn service(&mut self, service: &ServiceDescriptor) -> Result<(), Error> {
        let scope = service.full_name();
        self.gap();
        self.open(&format!("service {}", service.name()));
        self.option_statements(scope, &service.options())?;
        for method in service.methods() {
            let proto = method.method_descriptor_proto();
            // The names keep their leading dot, or protoc would take them for methods that have the same name.
            let side = |is_stream, name| format!("({}{name})", if is_stream { "stream " } else { "" });
            let input = side(proto.client_streaming(), proto.input_type());
            let output = side(proto.server_streaming(), proto.output_type());
            self.open(&format!("rpc {}{input} returns {output}", method.name()));
            self.option_statements(scope, &method.options())?;
            self.close()?;
        }
        self.close()
    }

    /// Prints inclusive ranges.
    fn ranges(&mut self, keyword: &str, ranges: impl Iterator<Item = (i32, i32)>, max: i32) {
        let spell = |(first, last)| match last {
            _ if first == last => format!("{first}"),
            _ if last >= max => format!("{first} to max"),
            _ => format!("{first} to {last}"),
        };
        self.list(keyword, self.ordered(ranges).into_iter().map(spell).collect());
    }

    fn reserved_names(&mut self, names: &[String]) {
        self.list("reserved", self.ordered(names.iter()).into_iter().map(|name| literal::string(name)).collect());
    }

    fn list(&mut self, keyword: &str, items: Vec<String>) {
        if !items.is_empty() {
            self.line(&format!("{keyword} {};", items.join(", ")));
        }
    }

    fn ordered<T: Ord>(&self, items: impl Iterator<Item = T>) -> Vec<T> {
        let mut items: Vec<T> = items.collect();
        if self.order == Order::Sorted {
            items.sort();
        }
        items
    }

    fn options(&self, scope: &str, options: &DynamicMessage) -> Result<Vec<String>, Error> {
        literal::options(options, |name| self.names.in_full(scope, name))
    }

    fn option_statements(&mut self, scope: &str, options: &DynamicMessage) -> Result<(), Error> {
        for option in self.options(scope, options)? {
            self.line(&format!("option {option};"));
        }
        Ok(())
    }

    fn open(&mut self, head: &str) {
        self.line(&format!("{head} {{"));
        self.depth += 1;
    }

    fn close(&mut self) -> Result<(), Error> {
        self.depth -= 1;
        self.out.truncate(self.out.trim_end().len());
        if self.out.ends_with('{') {
            self.out.push_str("}\n");
        } else {
            self.out.push('\n');
            self.line("}");
        }
        literal::check_size(self.out.len())
    }

    fn line(&mut self, line: &str) {
        self.out.extend(std::iter::repeat_n("  ", self.depth).chain([line, "\n"]));
    }

    /// Prints an empty line, except after another one or at the start of a block.
    fn gap(&mut self) {
        if !self.out.ends_with("\n\n") && !self.out.ends_with("{\n") {
            self.out.push('\n');
        }
    }
}

impl Scope {
    /// With `keeps_entries`, an entry type that precedes another message stays a message of its own. The Java client
    /// counts only the messages that the text spells out, so `map<..>` would shift the indexes of that other message.
    fn new(
        name: &str,
        fields: Vec<FieldDescriptor>,
        extensions: impl Iterator<Item = ExtensionDescriptor>,
        messages: Vec<MessageDescriptor>,
        keeps_entries: bool,
    ) -> Scope {
        let kept = messages.iter().rposition(|it| keeps_entries && !it.is_map_entry()).unwrap_or(0);
        let positions: BTreeMap<String, usize> =
            messages.iter().enumerate().map(|(position, it)| (format!(".{}", it.full_name()), position)).collect();
        let mut messages: BTreeMap<usize, MessageDescriptor> = messages.into_iter().enumerate().collect();
        let mut member = |proto: &FieldDescriptorProto, default, options, oneof| {
            let position = positions.get(proto.type_name()).copied().filter(|position| {
                messages.get(position).is_some_and(|it| is_group(proto, it) || (*position >= kept && is_map(proto, it)))
            });
            let declares = position.and_then(|position| messages.remove_entry(&position));
            Member { proto: proto.clone(), default, options, oneof, declares }
        };
        let oneof = |field: &FieldDescriptor| field.containing_oneof().filter(|oneof| !oneof.is_synthetic());
        let fields =
            fields.iter().map(|it| member(it.field_descriptor_proto(), it.default_value(), it.options(), oneof(it)));
        let fields = fields.collect();
        let extensions =
            extensions.map(|it| member(it.field_descriptor_proto(), it.default_value(), it.options(), None));
        let extensions = extensions.collect();
        Scope { name: name.to_owned(), fields, extensions, messages }
    }
}

fn is_group(field: &FieldDescriptorProto, message: &MessageDescriptor) -> bool {
    field.r#type() == Type::Group && field.name() == message.name().to_ascii_lowercase()
}

fn is_map(field: &FieldDescriptorProto, message: &MessageDescriptor) -> bool {
    (field.r#type(), field.label()) == (Type::Message, Label::Repeated)
        && field.extendee.is_none()
        && message.is_map_entry()
        && message.name() == entry_name(field.name())
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}
