//! The identity of a file: one line for each declaration. **Its hash is stored, so it never changes.**
//!
//! Clients print the same descriptor in different ways, so these do not count: the file name, comments, the spelling of
//! names and values, the order of imports, options, fields, oneofs, enums, extensions and reserved ranges, and the place
//! of a map's entry type among the nested messages. The order of messages counts, since records name them by position,
//! and so does the order of an enum's values, since the first is the default.

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{DynamicMessage, EnumDescriptor, ExtensionDescriptor, MessageDescriptor, ServiceDescriptor, Value};

use super::link::File;
use super::literal;
use crate::Error;

pub(super) fn identity(file: &File) -> Result<String, Error> {
    let descriptor = &file.descriptor;
    let mut lines = Lines::default();
    let syntax = if file.is_proto3() { "proto3" } else { "proto2" };
    lines.push(format!("{syntax} package {}", descriptor.package_name()), &descriptor.options())?;
    lines.all.extend(sorted(file.imports.iter(), |import| import.name.clone()).iter().map(|import| import.statement()));
    lines.scope(descriptor.messages(), descriptor.enums(), descriptor.extensions())?;
    descriptor.services().try_for_each(|service| lines.service(&service))?;
    Ok(lines.all.join("\n"))
}

#[derive(Default)]
struct Lines {
    all: Vec<String>,
    /// The size of their options. The printer has not seen those of map entries.
    option_bytes: usize,
}

impl Lines {
    fn push(&mut self, declaration: String, options: &DynamicMessage) -> Result<(), Error> {
        let options = literal::options(options, str::to_owned)?;
        self.option_bytes += options.iter().map(String::len).sum::<usize>();
        literal::check_size(self.option_bytes)?;
        self.all.push(options.iter().fold(declaration, |line, option| line + " [" + option + "]"));
        Ok(())
    }

    fn scope(
        &mut self,
        messages: impl Iterator<Item = MessageDescriptor>,
        enums: impl Iterator<Item = EnumDescriptor>,
        extensions: impl Iterator<Item = ExtensionDescriptor>,
    ) -> Result<(), Error> {
        for message in sorted(messages, |message| message.is_map_entry().then(|| message.name().to_owned())) {
            self.message(&message)?;
        }
        for enumeration in sorted(enums, |enumeration| enumeration.name().to_owned()) {
            self.enumeration(&enumeration)?;
        }
        for extension in sorted(extensions, |extension| extension.name().to_owned()) {
            let proto = extension.field_descriptor_proto();
            let field = field(proto, &extension.default_value())?;
            self.push(format!("extend {} {field}", proto.extendee()), &extension.options())?;
        }
        Ok(())
    }

    fn message(&mut self, message: &MessageDescriptor) -> Result<(), Error> {
        let proto = message.descriptor_proto();
        self.push(format!("message {}", message.name()), &message.options())?;
        for member in sorted(message.fields(), |member| member.number()) {
            let oneof = member.containing_oneof().filter(|oneof| !oneof.is_synthetic());
            let oneof = oneof.map(|oneof| format!(" in {}", oneof.name())).unwrap_or_default();
            self.push(field(member.field_descriptor_proto(), &member.default_value())? + &oneof, &member.options())?;
        }
        for oneof in sorted(message.oneofs().filter(|oneof| !oneof.is_synthetic()), |oneof| oneof.name().to_owned()) {
            self.push(format!("oneof {}", oneof.name()), &oneof.options())?;
        }
        self.ranges("extensions", proto.extension_range.iter().map(|range| (range.start(), range.end() - 1)));
        self.ranges("reserved", proto.reserved_range.iter().map(|range| (range.start(), range.end() - 1)));
        self.reserved_names(&proto.reserved_name);
        self.scope(message.child_messages(), message.child_enums(), message.child_extensions())?;
        self.all.push("end".to_owned());
        Ok(())
    }

    fn enumeration(&mut self, enumeration: &EnumDescriptor) -> Result<(), Error> {
        let proto = enumeration.enum_descriptor_proto();
        self.push(format!("enum {}", enumeration.name()), &enumeration.options())?;
        for value in proto.value.iter().filter_map(|value| enumeration.get_value_by_name(value.name())) {
            self.push(format!("value {} = {}", value.name(), value.number()), &value.options())?;
        }
        self.ranges("reserved", proto.reserved_range.iter().map(|range| (range.start(), range.end())));
        self.reserved_names(&proto.reserved_name);
        Ok(())
    }

    fn service(&mut self, service: &ServiceDescriptor) -> Result<(), Error> {
        self.push(format!("service {}", service.name()), &service.options())?;
        for method in service.methods() {
            let proto = method.method_descriptor_proto();
            let stream = |is_stream| if is_stream { "stream " } else { "" };
            let input = format!("{}{}", stream(proto.client_streaming()), proto.input_type());
            let output = format!("{}{}", stream(proto.server_streaming()), proto.output_type());
            self.push(format!("rpc {} ({input}) ({output})", method.name()), &method.options())?;
        }
        Ok(())
    }

    /// Adds inclusive ranges, with adjacent ones joined.
    fn ranges(&mut self, keyword: &str, ranges: impl Iterator<Item = (i32, i32)>) {
        let ranges = sorted(ranges, |range| *range);
        for run in ranges.chunk_by(|(_, last), (first, _)| last.checked_add(1) == Some(*first)) {
            self.all.push(format!("{keyword} {} to {}", run[0].0, run[run.len() - 1].1));
        }
    }

    fn reserved_names(&mut self, names: &[String]) {
        let names = sorted(names.iter(), |name| *name);
        self.all.extend(names.into_iter().map(|name| format!("reserved {}", literal::string(name))));
    }
}

fn field(field: &FieldDescriptorProto, default: &Value) -> Result<String, Error> {
    let label = match field.label() {
        Label::Optional if field.proto3_optional() => "optional",
        Label::Optional => "singular",
        Label::Required => "required",
        Label::Repeated => "repeated",
    };
    let type_name = match field.r#type() {
        Type::Message | Type::Enum => field.type_name().to_owned(),
        Type::Group => format!("group {}", field.type_name()),
        scalar => literal::keyword(scalar),
    };
    let line = format!("{label} {type_name} {} = {}", field.name(), field.number());
    Ok(literal::pseudo_options(field, default)?.iter().fold(line, |line, option| line + " [" + option + "]"))
}

/// Sorts stably.
fn sorted<T, K: Ord>(items: impl Iterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort_by_cached_key(key);
    items
}
