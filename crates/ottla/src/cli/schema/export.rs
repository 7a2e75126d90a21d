//! `ottla schema export`, and the file that it writes.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use ottla_admin::schemas::Archive;
use ottla_admin::text::counted;
use serde::{Deserialize, Serialize};

use super::{file, with_registry};
use crate::cli::connect::Connect;
use crate::cli::secure::private_files::NewFiles;
use crate::cli::terminal::output::{Output, note, write_to_stdout};

/// The version of the file's format.
const FORMAT_VERSION: u32 = 1;

/// The largest file that is read, in bytes.
const FILE_BYTES_MAX: u64 = 2 << 30;

/// The arguments of `ottla schema export`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The file has all subjects that you may describe, with their settings, modes and versions, including soft-deleted ones.
`ottla schema import` reads it.

Examples:
    ottla schema export schemas.json
    ottla schema export | gzip > schemas.json.gz"
)]
pub(super) struct Export {
    /// The file to create [default: standard output]
    file: Option<PathBuf>,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The content of the file.
#[derive(Serialize, Deserialize)]
struct Content<A> {
    format_version: u32,
    registry: A,
}

pub(super) fn run(export: &Export) -> anyhow::Result<()> {
    let archive = with_registry(&export.connect, async |admin| {
        let mut archive = admin.export_schemas().await?;
        if let Err(error) = admin.export_next_schema_id(&mut archive).await {
            note(format_args!("warning: after an import, the ids of deleted schemas may be assigned again: {error}"));
        }
        Ok(archive)
    })?;
    let text = encode(&archive)?;
    let Some(path) = export.file.as_ref().filter(|path| *path != Path::new("-")) else {
        return write_to_stdout(text.as_bytes());
    };
    let mut files = NewFiles::default();
    files.add(path.clone(), &text);
    files.write()?;
    let (subjects, versions) = (archive.subjects.len(), archive.version_count());
    let counts =
        format!("{} of {}", counted(versions, "version", "versions"), counted(subjects, "subject", "subjects"));
    let summary = serde_json::json!({ "subjects": subjects, "versions": versions });
    export.output.show(&summary, &format_args!("wrote {counts} to {}\n", path.display()))
}

/// Reads the file of an export.
pub(super) fn read(path: &Path) -> anyhow::Result<Archive> {
    let text = file::read(path, FILE_BYTES_MAX)?;
    decode(&text).with_context(|| format!("{} is not a file of `ottla schema export`", path.display()))
}

fn encode(archive: &Archive) -> anyhow::Result<String> {
    let json = serde_json::to_string_pretty(&Content { format_version: FORMAT_VERSION, registry: archive })?;
    // Reading drops byte order marks, also one inside a schema.
    Ok(json.replace('\u{feff}', "\\ufeff") + "\n")
}

fn decode(text: &str) -> anyhow::Result<Archive> {
    let version = serde_json::from_str::<Content<serde::de::IgnoredAny>>(text)?.format_version;
    ensure!(version == FORMAT_VERSION, "its format_version {version} needs a newer version of Ottla");
    Ok(serde_json::from_str::<Content<Archive>>(text)?.registry)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"{"format_version": 1, "registry": {
        "config": {"level": "FULL", "normalize": null}, "mode": "READWRITE",
        "subjects": [{"subject": "s", "config": {"level": null, "normalize": true}, "mode": "READONLY", "versions": [{
            "version": 2, "id": 7, "guid": "00000000-0000-0000-0000-0000000000ff", "deleted": true, "schemaType": "JSON",
            "schema": "{\"title\":\"\ufeff\"}", "references": [{"name": "n", "subject": "t", "version": 1}],
            "metadata": {"properties": {}}, "ruleSet": {"domainRules": []}}]}]}}"#;

    #[test]
    fn a_file_of_the_first_format_is_read_and_written_unchanged() {
        let written = ottla_settings::decode_text(encode(&decode(FILE).unwrap()).unwrap().as_bytes()).unwrap();
        let json = |text| serde_json::from_str::<serde_json::Value>(text).unwrap();
        assert_eq!(json(&written), json(FILE));
    }

    #[test]
    fn a_newer_format_is_rejected_as_such() {
        let error = decode(r#"{"format_version": 2, "registry": []}"#).unwrap_err();
        assert!(error.to_string().contains("needs a newer version"), "{error}");
    }
}
