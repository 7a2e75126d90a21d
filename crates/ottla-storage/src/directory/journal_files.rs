//! What a log directory knows of the journal's two files: their [`Names`], and their [`JournalId`].
//!
//! Their usual names are also those of two partitions of a topic that is called `journal`. The files make way only for such
//! a topic.

use std::path::{Path, PathBuf};

use ottla_base::Entropy;

use crate::disk::{self, Disk, EntryKind, Open, retry_read};

/// Identifies the journal of one run. It is random, so that no record can pass for a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JournalId(pub(crate) u64);

impl JournalId {
    /// The upper bits of the ids whose files have labels. In those without labels they are random too.
    const LABELLED: u64 = 0x4a4c << 48;
    const RANDOM_BITS: u64 = (1 << 44) - 1;

    pub(crate) fn random(entropy: &dyn Entropy) -> JournalId {
        JournalId(JournalId::LABELLED | (entropy.next_u64() & JournalId::RANDOM_BITS))
    }

    pub(crate) fn has_labels(self) -> bool {
        self.0 & !JournalId::RANDOM_BITS == JournalId::LABELLED
    }
}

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
    pub(crate) fn pairs(directory: &Path) -> impl Iterator<Item = (PathBuf, PathBuf)> {
        Names::Usual.paths(directory).into_iter().zip(Names::Alternate.paths(directory))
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

/// The id of the journal whose files are in `directory`, whether it counts or not; `None` if there is none.
pub(crate) fn id_in_files(disk: &dyn Disk, directory: &Path) -> disk::Result<Option<JournalId>> {
    for path in [Names::Usual, Names::Alternate].into_iter().flat_map(|names| names.paths(directory)) {
        if !is_file(disk, &path)? {
            continue;
        }
        let mut id = [0; 8];
        match retry_read(|| disk.open(&path, Open::Read)?.read_at(&mut id, 0)) {
            Ok(8) => return Ok(Some(JournalId(u64::from_be_bytes(id)))),
            Err(error) if !error.is_not_found() => return Err(error),
            _ => {}
        }
    }
    Ok(None)
}

fn is_file(disk: &dyn Disk, path: &Path) -> disk::Result<bool> {
    Ok(matches!(disk.entry(path)?, Some(EntryKind::File { .. })))
}
