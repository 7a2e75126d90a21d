//! [`CandidateArgs`]: the arguments that name a schema file and its subject.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use clap::ValueEnum;
use ottla_admin::Admin;
use ottla_protocol::registry::{Candidate, Definition, Format, Reference, VersionSelector};

use super::imports::Imports;
use super::{file, version};
use crate::cli::terminal::output::note;

/// The largest file that is read, in bytes. The registry's limit is lower, and applies after the conversion to UTF-8.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// A schema for a subject.
#[derive(Debug, clap::Args)]
pub(super) struct CandidateArgs {
    /// The subject: TOPIC-value or TOPIC-key for the records of a topic
    pub(super) subject: String,

    /// The schema's file, or - for standard input
    pub(super) file: PathBuf,

    /// The schema's language [default: by the extension .avsc, .proto or .json]
    #[arg(long, value_enum, ignore_case = true)]
    format: Option<Language>,

    /// A registered schema that this one uses, by its Avro name, import path or $ref; can be repeated
    #[arg(short, long, value_name = "NAME=SUBJECT[:VERSION]", value_parser = parse_reference)]
    reference: Vec<Reference>,

    /// A directory with the files that a .proto imports, whose paths are their subjects; can be repeated
    #[arg(short = 'I', long, visible_alias = "proto_path", value_name = "FOLDER")]
    proto_path: Vec<PathBuf>,

    /// Normalize the schema, whatever the subject's settings
    #[arg(long)]
    normalize: bool,
}

/// `schemaType`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Language {
    Avro,
    Protobuf,
    Json,
}

impl CandidateArgs {
    /// Reads the file and its imports.
    pub(super) fn read(&self) -> anyhow::Result<(Candidate, Imports)> {
        let text = read_schema(&self.file)?;
        let format = self.format(&text)?;
        let definition = Definition { format, text, references: self.reference.clone(), ..Definition::default() };
        let candidate =
            Candidate { subject: self.subject.clone(), definition, normalize: self.normalize.then_some(true) };

        let imports = Imports::read(&candidate, &self.proto_path)?;
        Ok((candidate, imports))
    }

    pub(super) fn has_proto_path(&self) -> bool {
        !self.proto_path.is_empty()
    }

    fn format(&self, text: &str) -> anyhow::Result<Format> {
        let name = self.file.display();
        let extension = self.file.extension().map(|extension| extension.to_string_lossy().to_lowercase());
        Ok(match (self.format, extension.as_deref()) {
            (Some(Language::Avro), _) | (None, Some("avsc" | "avro")) => Format::Avro,
            (Some(Language::Protobuf), _) | (None, Some("proto")) => Format::Protobuf,
            (None, Some("json")) if is_avro_record(text) => {
                bail!("{name} looks like Avro, but .json stands for JSON Schema: add --format avro")
            }
            (Some(Language::Json), _) | (None, Some("json")) => Format::Json,
            (None, _) => bail!("{name} does not end in .avsc, .proto or .json: add --format avro, protobuf or json"),
        })
    }
}

/// Reads a schema's file. A checkout with CRLF has the same schema.
pub(super) fn read_schema(path: &Path) -> anyhow::Result<String> {
    Ok(file::read(path, FILE_BYTES_MAX)?.replace("\r\n", "\n"))
}

/// Prints and returns the warnings about `candidate`. A failure to find them is one, so that it changes no verdict.
pub(super) async fn warn(admin: &Admin, candidate: &Candidate, against: Option<VersionSelector>) -> Vec<String> {
    let warnings = admin.schema_warnings(candidate, against).await;
    let warnings =
        warnings.unwrap_or_else(|error| vec![format!("defaults and logical types were not checked: {error}")]);
    warnings.iter().for_each(|warning| note(format_args!("warning: {warning}")));
    warnings
}

fn is_avro_record(text: &str) -> bool {
    serde_json::from_str::<serde_json::Value>(text).is_ok_and(|schema| schema["type"] == "record")
}

/// Splits at the last `=`, because a `$ref` may have a query.
fn parse_reference(text: &str) -> anyhow::Result<Reference> {
    let split = text.rsplit_once('=').filter(|(name, _)| !name.is_empty());
    let (name, target) = split.context("expected NAME=SUBJECT or NAME=SUBJECT:VERSION")?;
    let target = version::parse_with_subject(target)?;
    let version = match target.version {
        VersionSelector::Latest => -1,
        VersionSelector::Number(number) => number,
    };
    Ok(Reference { name: name.to_owned(), subject: target.subject, version })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(file: impl Into<PathBuf>, format: Option<Language>) -> CandidateArgs {
        CandidateArgs {
            proto_path: Default::default(),
            subject: "s".to_owned(),
            file: file.into(),
            format,
            reference: Vec::new(),
            normalize: false,
        }
    }

    #[test]
    fn the_format_is_that_of_the_flag_or_else_of_the_extension() {
        let record = r#"{"type":"record"}"#;
        assert_eq!(arguments("A.AVSC", None).format(record).unwrap(), Format::Avro);
        assert_eq!(arguments("a.schema.json", None).format("{}").unwrap(), Format::Json);
        assert_eq!(arguments("a.json", Some(Language::Avro)).format(record).unwrap(), Format::Avro);
        for file in ["a.json", "-"] {
            assert!(arguments(file, None).format(record).unwrap_err().to_string().contains("add --format avro"));
        }
    }

    #[test]
    fn a_file_from_windows_has_the_same_text() {
        let mut file = tempfile::NamedTempFile::with_suffix(".proto").unwrap();
        let utf16 = Vec::from_iter("\u{feff}// größe\r\n".encode_utf16().flat_map(u16::to_le_bytes));
        std::io::Write::write_all(&mut file, &utf16).unwrap();
        let Definition { format, text, .. } = arguments(file.path(), None).read().unwrap().0.definition;
        assert_eq!((format, text.as_str()), (Format::Protobuf, "// größe\n"));
    }

    #[test]
    fn a_reference_without_a_version_is_to_the_latest() {
        let reference = parse_reference("https://a/b?c=d=address").unwrap();
        assert_eq!((&*reference.name, &*reference.subject, reference.version), ("https://a/b?c=d", "address", -1));
        assert!(parse_reference("address").is_err());
    }
}
