//! `ottla schema get`.

use ottla_protocol::registry::{Definition, Deleted, Format, Reference, SchemaId, SchemaKey, Stored, VersionSelector};
use serde::Serialize;
use serde_json::Value;

use super::{version, with_registry};
use crate::cli::connect::Connect;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla schema get`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Prints the schema's text. --json adds its id, version and references.

Examples:
    ottla schema get users-value > user.avsc
    ottla schema get users-value --version 1 --json
    ottla schema get --id 7")]
pub(super) struct Get {
    /// The subject
    #[arg(required_unless_present = "id")]
    subject: Option<String>,

    /// The version
    #[arg(long, default_value = "latest", allow_negative_numbers = true, value_parser = version::parse)]
    version: VersionSelector,

    /// Find a soft-deleted version too
    #[arg(long)]
    deleted: bool,

    /// The schema's id or GUID, instead of a subject
    #[arg(long, allow_negative_numbers = true, value_parser = parse_key)]
    #[arg(conflicts_with_all = ["subject", "version", "deleted"])]
    id: Option<SchemaKey>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The output of `ottla schema get`. Subject and version are absent with `--id`.
#[derive(Debug, Serialize)]
struct Shown<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    subject: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
    id: SchemaId,
    guid: String,
    format: Format,
    schema: &'a str,
    references: &'a [Reference],
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: &'a Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: &'a Option<Value>,
}

pub(super) fn run(get: &Get) -> anyhow::Result<()> {
    let subject = get.subject.as_deref();
    let deleted = if get.deleted { Deleted::Include } else { Deleted::Exclude };
    let (version, Stored { id, guid, definition }) = with_registry(&get.connect, async |admin| {
        if let Some(key) = get.id {
            return Ok((None, admin.schema(key).await?.schema));
        }
        let found = admin.schema_version(subject.unwrap_or_default(), get.version, deleted).await?;
        Ok((Some(found.version), found.schema))
    })?;
    let Definition { format, text: schema, references, metadata, rule_set } = &definition;
    let guid = guid.to_string();
    let shown = Shown { subject, version, id, guid, format: *format, schema, references, metadata, rule_set };
    get.output.show(&shown, &format_args!("{}\n", schema.trim_end()))
}

fn parse_key(text: &str) -> Result<SchemaKey, &'static str> {
    let id = text.parse().ok().filter(|id| *id > 0).map(|id| SchemaKey::Id(SchemaId(id)));
    id.or_else(|| text.parse().ok().map(SchemaKey::Guid)).ok_or("expected a number from 1, or a GUID")
}
