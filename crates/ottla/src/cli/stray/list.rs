//! `ottla log stray list`.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use ottla_admin::text::size;
use ottla_storage::directory::stray_listing::{self, Stray};
use ottla_storage::disk::{self, OsDisk};
use serde::Serialize;

use crate::cli::config::sources::Sources;
use crate::cli::terminal::output::{Output, note};
use crate::cli::terminal::table::Table;

/// The arguments of `ottla log stray list`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Run it on the node's machine, with the node's configuration or with --log-dir.

Examples:
    ottla log stray list server.properties
    ottla log stray list --log-dir /var/lib/ottla --json")]
pub(super) struct List {
    #[command(flatten)]
    sources: Sources,

    /// A log directory; may be repeated [default: those of log.dirs]
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "Sources")]
    log_dir: Vec<PathBuf>,

    #[command(flatten)]
    output: Output,
}

/// The output for one directory or file.
#[derive(Debug, Serialize)]
struct Row {
    path: PathBuf,
    bytes: u64,
    reason: String,
}

pub(super) fn run(list: &List) -> anyhow::Result<()> {
    let log_dirs = match list.log_dir.is_empty() {
        true => list.sources.examine()?.into_configuration()?.broker.storage.log_dirs.clone(),
        false => list.log_dir.clone(),
    };
    let mut rows = Vec::new();
    let errors = Vec::from_iter(log_dirs.iter().filter_map(|log_dir| add_rows(log_dir, &mut rows).err()));
    let mut table = Table::new(["path", "size", "reason"]);
    for Row { path, bytes, reason } in &rows {
        table.row([path.display().to_string(), size(*bytes), reason.clone()]);
    }
    if !rows.is_empty() {
        list.output.show(&rows, &table)?;
    } else if errors.is_empty() {
        list.output.show(&rows, &"nothing is set aside\n")?;
    }
    errors.iter().for_each(note);
    ensure!(errors.is_empty(), "not every log directory could be read: check the configuration, or pass --log-dir");
    Ok(())
}

const AWAITS_BUCKET: &str = "evicted records, which the node deletes once it has found them in the bucket";

fn add_rows(log_dir: &Path, rows: &mut Vec<Row>) -> disk::Result<()> {
    let mut add = |strays: Vec<Stray>, default_reason: &str| {
        for Stray { path, bytes, reason, awaits_bucket } in strays {
            let default_reason = if awaits_bucket { AWAITS_BUCKET } else { default_reason };
            rows.push(Row { path, bytes, reason: reason.unwrap_or_else(|| default_reason.to_owned()) });
        }
    };
    add(stray_listing::directories(&OsDisk, log_dir)?, "the metadata has no such replica in this log directory");
    add(stray_listing::cut_files(&OsDisk, log_dir)?, "truncated after a crash or a leader change");
    Ok(())
}
