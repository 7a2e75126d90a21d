//! The file `cluster_position.OFFSET`: a spare of the newest checkpoint (`checkpoint.rs`). **This shapes bytes on disk.**
//!
//! A backup that is unpacked over a log directory replaces every file that it has, the checkpoint too. The spare has a name
//! that the backup lacks, and so stays as a witness of the newer metadata. It is not synced.

use std::io::IoSlice;
use std::path::PathBuf;

use ottla_base::Offset;
use ottla_metadata::HistoryPosition;
use ottla_storage::LogDirectory;
use ottla_storage::disk::{self, Open};

use super::checkpoint;

const PREFIX: &str = "cluster_position.";

/// The spares of one directory.
#[derive(Default)]
pub(super) struct Witness {
    /// `None` until the directory is listed.
    paths: Option<Vec<PathBuf>>,
}

impl Witness {
    /// Replaces the spares with the `text` of the checkpoint at `offset`, which is durable. Blocks.
    pub(super) fn replace(&mut self, directory: &LogDirectory, offset: Offset, text: &str) -> disk::Result<()> {
        let older = self.paths.take().map_or_else(|| list(directory), Ok)?;
        for path in older {
            disk::remove_if_there(&**directory.disk(), &path)?;
        }

        let path = directory.path().join(format!("{PREFIX}{}", offset.0));
        directory.disk().open(&path, Open::CreateIfMissing)?.write_all_at(&[IoSlice::new(text.as_bytes())], 0)?;
        self.paths = Some(vec![path]);
        Ok(())
    }
}

/// The position that the node had reached before an older checkpoint replaced its own, if that has happened. Blocks.
pub(super) fn overwritten_position(directory: &LogDirectory) -> disk::Result<Option<HistoryPosition>> {
    let Some(present) = checkpoint::read_in(directory) else { return Ok(None) };
    let spares = list(directory)?.into_iter().filter_map(|path| checkpoint::read_at(directory, &path));
    Ok(spares
        .max_by_key(checkpoint::progress)
        .filter(|spare| checkpoint::progress(spare) > checkpoint::progress(&present)))
}

fn list(directory: &LogDirectory) -> disk::Result<Vec<PathBuf>> {
    let entries = directory.disk().list(directory.path())?.into_iter();
    let spares =
        entries.filter(|entry| entry.name.strip_prefix(PREFIX).is_some_and(|offset| offset.parse::<i64>().is_ok()));
    Ok(spares.map(|entry| directory.path().join(entry.name)).collect())
}
