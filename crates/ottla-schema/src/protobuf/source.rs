//! [`Source`]: one file of either form, parsed but not linked to its imports.

use std::borrow::Cow;
use std::collections::BTreeSet;

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use prost::Message;
use prost_reflect::DescriptorError;
use prost_reflect::prost_types::source_code_info::Location;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto, SourceCodeInfo};

use super::guard::{self, Survey, Totals};
use super::{builtin, encoding};
use crate::Error;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The fields of a FileDescriptorProto that are not in its body: name, source info and the three lists of imports.
const HEADER_FIELDS: [u32; 5] = [1, 9, 3, 10, 11];

/// The number of the field `dependency`.
const IMPORTS_FIELD: i32 = 3;

const EDITIONS: &str = "editions are not supported; use syntax = \"proto3\" or \"proto2\"";

pub(super) struct Source {
    pub(super) imports: Vec<Import>,
    /// The encoded declarations. They stay encoded because prost's types drop custom options.
    pub(super) body: Vec<u8>,
    /// The text declares the entry types of its maps, as the Java client prints them.
    pub(super) declares_entries: bool,
    pub(super) totals: Totals,
    pub(super) is_proto3: bool,
    /// Kept from prost-reflect, which would search all of them for each option and each error.
    locations: Vec<Location>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Import {
    pub(super) name: String,
    pub(super) kind: ImportKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ImportKind {
    Plain,
    Public,
    Weak,
}

impl Source {
    pub(super) fn parse(text: &str) -> Result<Source, Error> {
        let text = &*with_line_feeds(text.trim_start_matches('\u{feff}'));
        let (mut file, encoded) = match text.trim() {
            "" => return Err(Error("the schema is empty".to_owned())),
            trimmed if is_base64(trimmed) => parse_descriptor(trimmed).map(|(file, bytes)| (file, Some(bytes)))?,
            _ => (parse_text(text)?, None),
        };
        // Some clients register descriptor.proto as a reference. The options of all files are read by its
        // declarations, and prost-reflect panics if they differ from those that it knows.
        if is_descriptor_proto(&file) {
            return Source::built_in(builtin::DESCRIPTOR);
        }
        let locations = file.source_code_info.take().filter(|_| encoded.is_none());
        let survey = Survey::of(&file)?;
        let mut source = Source::new(&file, encoded, locations)?;
        source.declares_entries = survey.declares_entries;
        source.totals = survey.totals;
        // Kafka Connect's converter uses these options without importing them.
        if survey.uses_meta && !source.imports.iter().any(|import| import.name.ends_with("meta.proto")) {
            source.imports.push(Import { name: builtin::META.to_owned(), kind: ImportKind::Plain });
        }
        Ok(source)
    }

    pub(super) fn built_in(name: &str) -> Result<Source, Error> {
        match (builtin::descriptor(name), builtin::text(name)) {
            (Some(file), _) => Source::new(&file, None, None),
            (None, Some(text)) => Source::parse(&text),
            (None, None) => Err(Error(format!("the import '{name}' is not among the references, and not built in"))),
        }
    }

    fn new(
        file: &FileDescriptorProto,
        encoded: Option<Vec<u8>>,
        info: Option<SourceCodeInfo>,
    ) -> Result<Source, Error> {
        let mut imports: Vec<Import> =
            file.dependency.iter().map(|name| Import { name: name.clone(), kind: ImportKind::Plain }).collect();
        for (indexes, kind) in
            [(&file.public_dependency, ImportKind::Public), (&file.weak_dependency, ImportKind::Weak)]
        {
            for index in indexes {
                let import = usize::try_from(*index).ok().and_then(|index| imports.get_mut(index));
                import.ok_or_else(|| Error(format!("the descriptor has no import {index}")))?.kind = kind;
            }
        }

        let is_proto3 = file.syntax() == "proto3";
        let mut body = body_of(&encoded.unwrap_or_else(|| file.encode_to_vec()))?;
        // In proto3, prost-reflect rejects such names, which protoc accepts. So the pool does not know a file's syntax.
        if is_proto3 && file.message_type.iter().any(has_similar_field_names) {
            body.extend(syntax_field("proto2"));
        }

        let locations = info.unwrap_or_default().location;
        Ok(Source { imports, body, declares_entries: false, totals: Totals::default(), is_proto3, locations })
    }

    /// An error of the linker, with its line and column.
    pub(super) fn explain(&self, error: &DescriptorError) -> Error {
        self.locate(error.path().unwrap_or_default(), &error.to_string())
    }

    /// An error in the import at `index`, with its line and column.
    pub(super) fn explain_import(&self, index: usize, problem: &str) -> Error {
        self.locate(&[IMPORTS_FIELD, i32::try_from(index).unwrap_or(i32::MAX)], problem)
    }

    /// Places `problem` at the innermost known part of `path`.
    fn locate(&self, path: &[i32], problem: &str) -> Error {
        let around = self.locations.iter().filter(|at| !at.path.is_empty() && path.starts_with(&at.path));
        match around.max_by_key(|at| at.path.len()).map(|at| at.span.as_slice()) {
            Some([line, column, ..]) => Error(format!("line {}, column {}: {problem}", line + 1, column + 1)),
            _ => Error(problem.to_owned()),
        }
    }
}

impl Import {
    /// The statement, with its semicolon.
    pub(super) fn statement(&self) -> String {
        let kind = match self.kind {
            ImportKind::Plain => "",
            ImportKind::Public => "public ",
            ImportKind::Weak => "weak ",
        };
        format!("import {kind}{};", super::literal::string(&self.name))
    }
}

/// An estimate of the memory that parsing and linking `text` takes. Comments take none.
pub(crate) fn bytes_to_parse(text: &str) -> usize {
    const BYTES_PER_TOKEN: usize = 512;
    const BYTES_PER_BASE64_BYTE: usize = 128;

    if is_base64(text.trim()) {
        text.len() * BYTES_PER_BASE64_BYTE
    } else {
        guard::tokens(text).count() * BYTES_PER_TOKEN
    }
}

/// An encoded FileDescriptorProto without its name, its imports and its source info.
pub(super) fn body_of(mut encoded: &[u8]) -> Result<Vec<u8>, Error> {
    let mut body = Vec::new();
    while !encoded.is_empty() {
        let start = encoded;
        let (number, _) = encoding::take_field(&mut encoded).map_err(|fault| fault.into_error("the descriptor"))?;
        if !HEADER_FIELDS.contains(&number) {
            body.extend(&start[..start.len() - encoded.len()]);
        }
    }
    Ok(body)
}

/// The reverse of [`body_of`].
pub(super) fn join(name: &str, imports: &[Import], body: &[u8]) -> Vec<u8> {
    let indexes_of = |kind| (0..).zip(imports).filter(|(_, it)| it.kind == kind).map(|(index, _)| index).collect();
    let header = FileDescriptorProto {
        name: Some(name.to_owned()),
        dependency: imports.iter().map(|import| import.name.clone()).collect(),
        public_dependency: indexes_of(ImportKind::Public),
        weak_dependency: indexes_of(ImportKind::Weak),
        ..FileDescriptorProto::default()
    };
    [&header.encode_to_vec(), body].concat()
}

/// The field that sets a descriptor's syntax. The last value of a field counts.
pub(super) fn syntax_field(syntax: &str) -> Vec<u8> {
    FileDescriptorProto { syntax: Some(syntax.to_owned()), ..FileDescriptorProto::default() }.encode_to_vec()
}

/// True if two fields differ only in case and underscores.
fn has_similar_field_names(message: &DescriptorProto) -> bool {
    let mut seen = BTreeSet::new();
    message.field.iter().any(|field| !seen.insert(field.name().replace('_', "").to_ascii_lowercase()))
        || message.nested_type.iter().any(has_similar_field_names)
}

/// A comment ends only at a line feed, so the first one would swallow a file whose lines end in a carriage return.
fn with_line_feeds(text: &str) -> Cow<'_, str> {
    if text.trim_end().contains('\n') { text.into() } else { text.replace('\r', "\n").into() }
}

/// Every declaration in a text has a brace or a semicolon, so the two forms cannot be confused.
fn is_base64(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}

fn is_descriptor_proto(file: &FileDescriptorProto) -> bool {
    let declares = |name| file.message_type.iter().any(|message| message.name() == name);
    file.package() == "google.protobuf" && declares("FileDescriptorProto") && declares("FileOptions")
}

fn parse_descriptor(base64: &str) -> Result<(FileDescriptorProto, Vec<u8>), Error> {
    let neither = || Error("the schema is neither .proto text nor the base64 of a FileDescriptorProto".to_owned());
    let bytes = BASE64.decode(base64).map_err(|_| neither())?;
    let file = FileDescriptorProto::decode(bytes.as_slice()).map_err(|_| neither())?;
    guard::check_encoded(&bytes, 0)?;
    match file.syntax.as_deref() {
        None | Some("proto2" | "proto3") => Ok((file, bytes)),
        Some("editions") => Err(Error(EDITIONS.to_owned())),
        // An encoder may write the default, which prost-reflect does not expect.
        Some("") => Ok((file, [bytes, syntax_field("proto2")].concat())),
        Some(other) => Err(Error(format!("the syntax '{other}' is unknown"))),
    }
}

fn parse_text(text: &str) -> Result<FileDescriptorProto, Error> {
    if guard::tokens(text).next() == Some("edition") {
        return Err(Error(EDITIONS.to_owned()));
    }
    guard::check_text(text)?;
    protox::file::File::from_source("", text).map(FileDescriptorProto::from).map_err(|error| {
        // Only the debug format has the place, as `file:line:column: problem`.
        let debug = format!("{error:?}");
        match debug.splitn(4, ':').collect::<Vec<_>>()[..] {
            ["", line, column, _] => Error(format!("line {line}, column {column}: {error}")),
            _ => Error(format!("line {}: {error}", text.lines().count())),
        }
    })
}
