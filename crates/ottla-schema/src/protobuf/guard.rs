//! Checks that come before protox and prost-reflect see a file. Each prevents a panic, an unbounded recursion or a cost
//! far beyond the size of the file, or keeps a name from adding syntax to the printed text.

use std::collections::BTreeSet;

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, ServiceDescriptorProto,
    UninterpretedOption,
};

use super::encoding::{Raw, take_field};
use super::names::qualify;
use crate::Error;
use crate::json_value::string_len;
use crate::limits::{DEPTH_MAX, IMPORTS_MAX, TEXT_BYTES_MAX};

/// The deepest nesting of messages, as in protoc, and of the value of an option.
const NESTING_MAX: usize = 31;

/// The most named things, reserved names and ranges in a schema and its imports.
const DECLARATIONS_MAX: usize = 200_000;

/// The most commas and semicolons in one text. Formatted text of the largest size has fewer.
const SEPARATORS_MAX: usize = 100_000;

/// The longest full name or import, in bytes. Each declaration holds copies of the name of its scope.
const NAME_BYTES_MAX: usize = 512;

/// The most fields of a message, or values of an enum.
const MEMBERS_MAX: usize = 10_000;

/// The most ranges in a message or an enum, and the most extensions in a schema. They are searched linearly.
const LIST_MAX: usize = 1000;

/// The most tokens in the `{ … }` values of a schema's options. For each value, the linker searches its oneof or enum.
const OPTION_TOKENS_MAX: usize = 50_000;

/// The longest default, in bytes. It is copied whenever an option sets its field.
const DEFAULT_BYTES_MAX: usize = 1024;

/// The things that are limited for all files of a schema together.
#[derive(Clone, Default)]
pub(super) struct Totals {
    declarations: usize,
    option_tokens: usize,
    /// The simple name of each extended message, with the number. Names are not resolved yet.
    extensions: BTreeSet<(String, i32)>,
}

/// The findings of the check of one file.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) totals: Totals,
    /// It has `option map_entry = true`.
    pub(super) declares_entries: bool,
    /// It has an option such as `(confluent.field_meta)`.
    pub(super) uses_meta: bool,
}

/// The uninterpreted options of a declaration. The types of the options have no trait in common.
macro_rules! options {
    ($declaration:expr) => {
        $declaration.options.as_ref().map_or(&[][..], |options| &options.uninterpreted_option)
    };
}

impl Totals {
    pub(super) fn add(&mut self, other: &Totals) -> Result<(), Error> {
        self.add_declarations(other.declarations)?;
        self.add_option_tokens(other.option_tokens)?;
        other.extensions.iter().try_for_each(|(extended, number)| self.add_extension(extended, *number))
    }

    fn add_declarations(&mut self, count: usize) -> Result<(), Error> {
        self.declarations += count;
        at_most("the schema", self.declarations, DECLARATIONS_MAX, "declarations")
    }

    fn add_option_tokens(&mut self, count: usize) -> Result<(), Error> {
        self.option_tokens += count;
        at_most("the schema", self.option_tokens, OPTION_TOKENS_MAX, "tokens in its options")
    }

    fn add_extension(&mut self, extended: &str, number: i32) -> Result<(), Error> {
        let is_new = self.extensions.insert((extended.to_owned(), number));
        require(is_new, extended, &format!("two extensions have the number {number}"))?;
        at_most("the schema", self.extensions.len(), LIST_MAX, "extensions")
    }
}

impl Survey {
    pub(super) fn of(file: &FileDescriptorProto) -> Result<Survey, Error> {
        let mut survey = Survey::default();
        survey.check_file(file)?;
        Ok(survey)
    }

    fn check_file(&mut self, file: &FileDescriptorProto) -> Result<(), Error> {
        check_imports(&file.dependency)?;
        let package = file.package();
        if !package.is_empty() {
            package.split('.').try_fold(String::new(), |scope, part| self.declare(&scope, part, &[]))?;
        }
        // The name of each field's type is looked for in every parent of the package.
        at_most("the package", package.split('.').count(), NESTING_MAX, "levels")?;
        self.check_options("the file", options!(file))?;
        file.message_type.iter().try_for_each(|message| self.check_message(package, message, 1))?;
        file.enum_type.iter().try_for_each(|enumeration| self.check_enum(package, enumeration))?;
        file.extension.iter().try_for_each(|extension| self.check_extension(package, extension))?;
        file.service.iter().try_for_each(|service| self.check_service(package, service))
    }

    /// Checks what all declarations have, and returns the full name.
    fn declare(&mut self, scope: &str, name: &str, options: &[UninterpretedOption]) -> Result<String, Error> {
        self.totals.add_declarations(1)?;
        let full_name = qualify(scope, name);
        at_most("a full name", full_name.len(), NAME_BYTES_MAX, "bytes")?;
        let is_identifier = name.starts_with(|first: char| !first.is_ascii_digit()) && name.chars().all(is_word);
        require(is_identifier, &full_name, "the name is not an identifier")?;
        self.check_options(&full_name, options)?;
        Ok(full_name)
    }

    fn check_options(&mut self, place: &str, options: &[UninterpretedOption]) -> Result<(), Error> {
        for option in options {
            let depth = option.name.len() + nesting(option.aggregate_value());
            at_most(&format!("an option of {place}"), depth, NESTING_MAX, "levels")?;
            self.totals.add_option_tokens(tokens(option.aggregate_value()).count())?;
            let name = option.name.first().map_or("", |part| part.name_part.trim_start_matches('.'));
            self.uses_meta |= name.starts_with("confluent.") && name.ends_with("_meta");
        }
        Ok(())
    }

    fn check_message(&mut self, scope: &str, message: &DescriptorProto, depth: usize) -> Result<(), Error> {
        let name = self.declare(scope, message.name(), options!(message))?;
        at_most(&name, depth, NESTING_MAX, "levels")?;
        at_most(&name, message.field.len(), MEMBERS_MAX, "fields")?;
        let is_options = scope == "google.protobuf" && name.ends_with("Options");
        require(!is_options, &name, "only google/protobuf/descriptor.proto may declare this message")?;
        self.check_map_entry(&name, message)?;
        self.check_message_ranges(&name, message)?;
        for field in &message.field {
            require(field.extendee.is_none(), &name, "one of its fields is an extension")?;
            self.check_field(&name, field)?;
        }
        for oneof in &message.oneof_decl {
            self.declare(&name, oneof.name(), options!(oneof))?;
        }
        message.enum_type.iter().try_for_each(|enumeration| self.check_enum(&name, enumeration))?;
        message.extension.iter().try_for_each(|extension| self.check_extension(&name, extension))?;
        message.nested_type.iter().try_for_each(|nested| self.check_message(&name, nested, depth + 1))
    }

    fn check_map_entry(&mut self, name: &str, message: &DescriptorProto) -> Result<(), Error> {
        let is_declared = options!(message).iter().any(|option| {
            option.identifier_value() == "true" && option.name.iter().all(|part| part.name_part == "map_entry")
        });
        self.declares_entries |= is_declared;
        if !is_declared && !message.options.as_ref().is_some_and(|options| options.map_entry()) {
            return Ok(());
        }
        let is = |field: &FieldDescriptorProto, name, number| {
            (field.name(), field.number(), field.label()) == (name, number, Label::Optional)
                && field.r#type() != Type::Group
        };
        let is_key = |key: &FieldDescriptorProto| {
            key.type_name().is_empty() && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
        };
        let is_entry =
            matches!(&message.field[..], [key, value] if is(key, "key", 1) && is_key(key) && is(value, "value", 2));
        require(is_entry, name, "a map entry has the fields key = 1, an integer, bool or string, and value = 2")
    }

    fn check_message_ranges(&mut self, name: &str, message: &DescriptorProto) -> Result<(), Error> {
        message.extension_range.iter().try_for_each(|range| self.check_options(name, options!(range)))?;
        let range_count = message.reserved_range.len() + message.extension_range.len();
        self.totals.add_declarations(range_count + message.reserved_name.len())?;
        let reserved = message.reserved_range.iter().map(|range| (range.start(), range.end()));
        let all = reserved.chain(message.extension_range.iter().map(|range| (range.start(), range.end())));
        check_ranges(name, all.map(|(start, end)| (start.into(), end.into())).collect())
    }

    fn check_field(&mut self, scope: &str, field: &FieldDescriptorProto) -> Result<(), Error> {
        let name = self.declare(scope, field.name(), options!(field))?;
        at_most("a full name", field.type_name().len().max(field.extendee().len()), NAME_BYTES_MAX + 1, "bytes")?;
        let Some(default) = &field.default_value else { return Ok(()) };
        at_most(&name, default.len(), DEFAULT_BYTES_MAX, "bytes in its default")?;
        require(field.label() != Label::Repeated, &name, "a repeated field has no default")?;
        require(field.r#type() != Type::Bytes || is_escaped(default), &name, "the default has a malformed escape")
    }

    fn check_extension(&mut self, scope: &str, extension: &FieldDescriptorProto) -> Result<(), Error> {
        self.check_field(scope, extension)?;
        let extended = extension.extendee().rsplit('.').next().unwrap_or_default();
        self.totals.add_extension(extended, extension.number())
    }

    fn check_enum(&mut self, scope: &str, enumeration: &EnumDescriptorProto) -> Result<(), Error> {
        let name = self.declare(scope, enumeration.name(), options!(enumeration))?;
        at_most(&name, enumeration.value.len(), MEMBERS_MAX, "values")?;
        for value in &enumeration.value {
            self.declare(scope, value.name(), options!(value))?;
        }
        self.totals.add_declarations(enumeration.reserved_range.len() + enumeration.reserved_name.len())?;
        let reserved = enumeration.reserved_range.iter();
        check_ranges(&name, reserved.map(|range| (range.start().into(), i64::from(range.end()) + 1)).collect())
    }

    fn check_service(&mut self, scope: &str, service: &ServiceDescriptorProto) -> Result<(), Error> {
        let name = self.declare(scope, service.name(), options!(service))?;
        service.method.iter().try_for_each(|method| self.declare(&name, method.name(), options!(method)).map(drop))
    }
}

/// Bounds the nesting in a descriptor, whose custom options prost's types do not show. prost-reflect gives a map entry
/// its missing value, which adds a level, and panics if it then cannot decode the options.
pub(super) fn check_encoded(mut bytes: &[u8], depth: usize) -> Result<(), Error> {
    at_most("the descriptor", depth + 1, DEPTH_MAX, "levels")?;
    while let Ok((_, raw)) = take_field(&mut bytes) {
        if let Raw::Bytes(inner) | Raw::Group(inner) = raw {
            check_encoded(inner, depth + 1)?;
        }
    }
    Ok(())
}

/// Bounds the things that protox's parser multiplies.
pub(super) fn check_text(text: &str) -> Result<(), Error> {
    check_separators(text)?;
    check_extended_names(text)?;
    check_range_options(text)
}

/// protox keeps several locations for each statement and each entry of a list: up to a kilobyte for two bytes of text.
fn check_separators(text: &str) -> Result<(), Error> {
    let count = tokens(text).filter(|token| matches!(*token, "," | ";")).count();
    at_most("a file", count, SEPARATORS_MAX, "statements and list entries")
}

/// protox copies the name after `extend` to each field of the block.
fn check_extended_names(text: &str) -> Result<(), Error> {
    let mut tokens = tokens(text);
    while tokens.any(|token| token == "extend") {
        let name = tokens.by_ref().take_while(|token| *token == "." || token.starts_with(is_word));
        at_most("a full name", name.map(str::len).sum(), NAME_BYTES_MAX + 1, "bytes")?;
    }
    Ok(())
}

/// protox copies the options of `extensions` to each of its ranges.
fn check_range_options(text: &str) -> Result<(), Error> {
    let mut tokens = tokens(text);
    let mut copied: usize = 0;
    while tokens.any(|token| token == "extensions") {
        let mut commas: usize = 0;
        let end = tokens.find(|token| {
            commas += usize::from(*token == ",");
            matches!(*token, ";" | "[" | "=" | "{" | "}")
        });
        if end == Some("[") {
            // Within the value of an option, protox balances only the braces.
            let mut depth = 0;
            let options = tokens.by_ref().take_while(|token| {
                depth += i32::from(*token == "{") - i32::from(*token == "}");
                depth > 0 || (depth == 0 && *token != "]")
            });
            copied = copied.saturating_add(commas.saturating_mul(options.map(str::len).sum()));
        }
    }
    at_most("the schema", copied, TEXT_BYTES_MAX / 16, "bytes of options on its extension ranges")
}

/// The words, strings and signs of `text`, without its comments. It agrees with protox on every text that protox accepts.
pub(super) fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    let all = std::iter::from_fn(move || {
        text = text.trim_start();
        let after = |end: &str, from: usize| text[from..].find(end).map_or(text.len(), |at| from + at + end.len());
        let length = match text.chars().next()? {
            '/' if text.starts_with("/*") => after("*/", 2),
            _ if is_comment(text) => after("\n", 1),
            '"' | '\'' => string_len(text.as_bytes()),
            first if is_word(first) => text.find(|next| !is_word(next)).unwrap_or(text.len()),
            first => first.len_utf8(),
        };
        let (token, rest) = text.split_at_checked(length)?;
        text = rest;
        Some(token)
    });
    all.filter(|token| !is_comment(token))
}

fn is_comment(text: &str) -> bool {
    ["//", "/*", "#"].iter().any(|start| text.starts_with(start))
}

fn is_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// The deepest nesting in the value of an option.
fn nesting(value: &str) -> usize {
    let depths = tokens(value).scan(0_usize, |depth, token| {
        match token {
            "{" | "<" => *depth += 1,
            "}" | ">" => *depth = depth.saturating_sub(1),
            _ => {}
        }
        Some(*depth)
    });
    depths.max().unwrap_or(0)
}

/// Returns false unless `default` is ASCII whose octal escapes fit into a byte.
fn is_escaped(default: &str) -> bool {
    let is_overflow = |bytes: &[u8]| matches!(bytes, [b'\\', b'4'..=b'7', b'0'..=b'7', b'0'..=b'7']);
    default.is_ascii() && !default.replace("\\\\", "_").as_bytes().windows(4).any(is_overflow)
}

fn check_imports(imports: &[String]) -> Result<(), Error> {
    at_most("a file", imports.len(), IMPORTS_MAX, "imports")?;
    let mut seen = BTreeSet::new();
    for import in imports {
        at_most("an import", import.len(), NAME_BYTES_MAX, "bytes")?;
        require(!import.is_empty() && !import.starts_with('/'), import, "an import is a relative path")?;
        require(seen.insert(import), import, "it is imported twice")?;
    }
    Ok(())
}

/// Checks half-open ranges. If they could overlap, the linker would report each field once for each range.
fn check_ranges(name: &str, mut ranges: Vec<(i64, i64)>) -> Result<(), Error> {
    at_most(name, ranges.len(), LIST_MAX, "ranges")?;
    ranges.sort_unstable();
    require(ranges.iter().all(|(start, end)| start < end), name, "a range ends before its start")?;
    require(ranges.windows(2).all(|pair| pair[0].1 <= pair[1].0), name, "two of its ranges overlap")
}

fn require(holds: bool, place: &str, problem: &str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error(format!("{place}: {problem}"))) }
}

pub(super) fn at_most(subject: &str, count: usize, limit: usize, unit: &str) -> Result<(), Error> {
    if count <= limit { Ok(()) } else { Err(Error(format!("{subject} has more than {limit} {unit}"))) }
}
