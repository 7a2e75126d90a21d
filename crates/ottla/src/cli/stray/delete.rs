//! `ottla log stray delete`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use ottla_admin::text::first_few;
use ottla_storage::directory::stray_listing::{is_cut_file, is_stray_directory};
use ottla_storage::disk::{Disk as _, EntryKind, OsDisk};
use ottla_storage::{KeptFiles, META_PROPERTIES_FILE, StrayDeletion, delete_stray};

use crate::cli::terminal::confirm::confirm;
use crate::cli::terminal::output::write_to_stdout;

/// The arguments of `ottla log stray delete`.
#[derive(Debug, clap::Args)]
#[command(after_help = "If any path is not set-aside data, nothing is deleted. The node may be running.

Example:
    ottla log stray delete data/orders-0.*-stray")]
pub(super) struct Delete {
    /// Stray directories and .cut files, as `ottla log stray list` shows them
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,

    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

enum Kind {
    Directory,
    CutFile,
    /// Only the link goes, because a live partition may have a link to the same directory.
    Link,
}

pub(super) fn run(delete: &Delete) -> anyhow::Result<()> {
    // With a trailing slash, a link would pass for its target.
    let paths = BTreeSet::from_iter(delete.paths.iter().map(|path| path.components().as_path()));
    let kinds = paths.iter().map(|path| identify(path)).collect::<anyhow::Result<Vec<_>>>()?;
    if !delete.yes {
        let names = first_few(&Vec::from_iter(paths.iter().map(|path| path.display())));
        confirm(&format!("This permanently deletes {names}, which may have the only copy of some records"))?;
    }
    for (path, kind) in paths.into_iter().zip(kinds) {
        let remark = remove(path, kind)?;
        // A closed output must not end the command as a success with paths left.
        let _ = write_to_stdout(format!("deleted {}{remark}\n", path.display()).as_bytes());
    }
    Ok(())
}

/// Returns a remark on the files that stay, if any.
fn remove(path: &Path, kind: Kind) -> anyhow::Result<String> {
    let kept = match kind {
        Kind::Directory => delete_stray(&OsDisk, path, StrayDeletion::Operator)?,
        Kind::CutFile => OsDisk.remove_file(path).map(|()| KeptFiles::None)?,
        Kind::Link => OsDisk.remove_file(path).map(|()| KeptFiles::InLinkTarget)?,
    };

    Ok(match kept {
        KeptFiles::None => String::new(),
        KeptFiles::In(folder) => format!("; its files that are not a log's stay in {}", folder.display()),
        KeptFiles::InLinkTarget => ", a symbolic link; the files of its target stay".to_owned(),
    })
}

fn identify(path: &Path) -> anyhow::Result<Kind> {
    let is_stray = is_stray_directory(path) && OsDisk.entry(&path.with_file_name(META_PROPERTIES_FILE))?.is_some();
    if is_stray && OsDisk.is_link(path)? {
        return Ok(Kind::Link);
    }
    match OsDisk.entry(path)?.with_context(|| format!("{} does not exist: nothing was deleted", path.display()))? {
        EntryKind::Directory if is_stray => Ok(Kind::Directory),
        EntryKind::File { .. } if is_cut_file(path) => Ok(Kind::CutFile),
        _ => bail!("{} is neither a node's stray directory nor a .cut file: nothing was deleted", path.display()),
    }
}
