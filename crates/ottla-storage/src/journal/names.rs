//! [`Names`]: what the journal's two files are called.
//!
//! Their usual names are also those of two partitions of a topic that is called `journal`. The files make way only for such
//! a topic, because older releases must find them when a node is rolled back after a crash.

use std::path::{Path, PathBuf};

use super::{Journal, State};
use crate::disk::{self, Disk, EntryKind};
use crate::{DirectoryFailure, LogDirectory};

/// The names of the journal's files in one log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Names {
    Usual,
    /// Names that no partition can have.
    Alternate,
}

impl Names {
    /// The names that the content of `directory` calls for.
    pub(crate) fn find(disk: &dyn Disk, directory: &Path) -> disk::Result<Names> {
        for (usual, alternate) in Names::pairs(directory) {
            let is_partition = match disk.entry(&usual)? {
                Some(kind) => kind == EntryKind::Directory,
                None => disk.is_link(&usual)?,
            };
            if is_partition || is_file(disk, &alternate)? {
                return Ok(Names::Alternate);
            }
        }
        Ok(Names::Usual)
    }

    pub(crate) fn paths(self, directory: &Path) -> [PathBuf; 2] {
        let names = match self {
            Names::Usual => ["journal-0", "journal-1"],
            Names::Alternate => ["journal_0", "journal_1"],
        };
        names.map(|name| directory.join(name))
    }

    /// The usual and the alternate path of each file.
    pub(super) fn pairs(directory: &Path) -> impl Iterator<Item = (PathBuf, PathBuf)> {
        Names::Usual.paths(directory).into_iter().zip(Names::Alternate.paths(directory))
    }
}

impl Journal {
    /// The topic whose partitions need the usual names of the journal's files.
    pub const NAMESAKE: &str = "journal";

    /// Frees the names that [`Journal::NAMESAKE`] needs in `directory`, whose journal is `running`, if it has one. Blocks.
    /// An error takes the directory offline, and the next start finishes the change.
    pub fn make_way(directory: &LogDirectory, running: Option<&Journal>) {
        if directory.journal_names() == Names::Alternate || directory.health().failure().is_some() {
            return;
        }

        // No flush may look for the files meanwhile.
        let mut state = running.map(|journal| journal.state.lock());
        directory.use_alternate_journal_names();
        if let Err(error) = rename_files(&**directory.disk(), directory.path()) {
            directory.health().mark_failed(DirectoryFailure::Disk(error));
            if let Some(state) = &mut state {
                **state = State::Closed;
            }
        }
        if let Some(State::Open(writer)) = state.as_deref_mut() {
            Names::pairs(directory.path()).for_each(|(from, to)| writer.on_renamed(&from, to));
        }

        drop(state);
        directory.health().notify_listeners();
    }
}

/// Gives the files their alternate names, durably.
pub(crate) fn rename_files(disk: &dyn Disk, directory: &Path) -> disk::Result<()> {
    for (usual, alternate) in Names::pairs(directory) {
        if is_file(disk, &usual)? {
            disk.rename(&usual, &alternate)?;
            disk.sync_dir(directory)?;
        }
    }
    Ok(())
}

pub(super) fn is_file(disk: &dyn Disk, path: &Path) -> disk::Result<bool> {
    Ok(matches!(disk.entry(path)?, Some(EntryKind::File { .. })))
}
