//! The steps on disk by which a copy in another log directory takes the place of a partition's folder, and their outcome after a crash.
//!
//! No rename spans two disks, so for a moment both directories have the partition. The copy has the file `copy-of`, and does not count
//! while the original exists. Each step is durable before the next, and nothing is appended from the first to the last.
//!
//! | step | old directory | new directory | the next start |
//! |---|---|---|---|
//! | the copy is complete | `t-0` | `t-0.….-future`, marked | copies anew |
//! | it gets the name | `t-0` | `t-0`, marked | moves the copy aside |
//! | the original is deleted | `t-0.….-delete` | `t-0`, marked | confirms the copy |
//! | the copy is confirmed | `t-0.….-delete` | `t-0` | |
//!
//! Format of `copy-of`, text: the id of the old directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::{DirectoryId, Entropy, Offset, TopicPartition};

use crate::disk::{self, Disk, atomic_write, read_file};
use crate::error::Result;
use crate::formats::own_files::SMALL_FILE_LEN_MAX;
use crate::formats::partition_metadata;
use crate::formats::stray_notes::{COPY_REASON, REASON, UNVERIFIED};
use crate::set_aside::SetAside;
use crate::{LogDirectory, PartitionFolder, StrayReason, read_topic_id};

const MARK: &str = "copy-of";

/// Marks `folder` as the copy of a partition in the directory `source`, durably.
pub(crate) fn mark(disk: &dyn Disk, folder: &Path, source: DirectoryId) -> disk::Result<()> {
    atomic_write(disk, &folder.join(MARK), source.to_string().as_bytes())
}

/// True if the partition's `folder` is a copy that has not taken the place of its original for good.
fn is_unconfirmed_copy(disk: &dyn Disk, folder: &Path) -> disk::Result<bool> {
    match disk::retry_read(|| disk.entry(&folder.join(MARK))) {
        Err(error) if error.is_io() => Err(error),
        // Other errors, such as a missing permission, keep this one log from being opened.
        entry => Ok(entry.is_ok_and(|entry| entry.is_some())),
    }
}

impl LogDirectory {
    /// Turns the unfinished copy in `folder` into a stray directory, durably, and returns its new path. One
    /// without an original gets no reason, because its replica was probably deleted while the node was down.
    pub fn set_copy_aside(&self, folder: &Path, has_original: bool, entropy: &dyn Entropy) -> disk::Result<PathBuf> {
        self.set_folder_aside(folder, has_original.then_some(COPY_REASON), entropy)
    }

    /// Turns the deleted original of a move into a stray directory, durably, and returns its new path. A later start deletes it
    /// if the replica has all its records after all.
    pub fn set_original_aside(&self, folder: &Path, entropy: &dyn Entropy) -> disk::Result<PathBuf> {
        self.mark_unverified(folder, Offset::MAX)?;
        let reason = format!("{}\n", StrayReason::Duplicate.text());
        self.set_folder_aside(folder, Some(reason.as_bytes()), entropy)
    }

    fn set_folder_aside(&self, folder: &Path, reason: Option<&[u8]>, entropy: &dyn Entropy) -> disk::Result<PathBuf> {
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        let aside = self.path().join(PartitionFolder::stray_name_of_copy(&name, entropy));

        if let Some(reason) = reason {
            self.ballast().with_room(|| atomic_write(&**self.disk(), &folder.join(REASON), reason))?;
        }
        self.disk().rename(folder, &aside)?;
        self.sync_names().map(|()| aside)
    }

    /// Turns the unfinished copy in `folder` into a stray directory that is deleted once its original, which ends at `end`,
    /// has been read and has the same records.
    pub fn hold_copy(&self, folder: &Path, end: Offset, entropy: &dyn Entropy) -> disk::Result<SetAside> {
        self.mark_unverified(folder, end)?;
        Ok(SetAside::new(self.disk().clone(), self.set_copy_aside(folder, false, entropy)?, end))
    }

    fn mark_unverified(&self, folder: &Path, acknowledged_end: Offset) -> disk::Result<()> {
        let line = format!("{acknowledged_end}\n");
        self.ballast().with_room(|| atomic_write(&**self.disk(), &folder.join(UNVERIFIED), line.as_bytes()))
    }

    /// Makes the copy of `partition` an ordinary folder, durably. The original's deletion must be durable.
    pub fn confirm_copy(&self, partition: &TopicPartition) -> disk::Result<()> {
        let folder = self.partition_path(partition);
        self.disk().remove_file(&folder.join(MARK))?;
        self.disk().sync_dir(&folder)
    }
}

/// Decides on the copies that a crash has left unconfirmed. A start calls this with all directories, before it opens any log.
pub fn settle_moves(directories: &[Arc<LogDirectory>], entropy: &dyn Entropy) -> Result<()> {
    for directory in directories {
        for partition in directory.folders()?.live {
            if is_unconfirmed_copy(&**directory.disk(), &directory.partition_path(&partition))? {
                settle(directories, directory, &partition, entropy)?;
            }
        }
    }
    Ok(())
}

fn settle(
    directories: &[Arc<LogDirectory>],
    directory: &LogDirectory,
    partition: &TopicPartition,
    entropy: &dyn Entropy,
) -> Result<()> {
    let (disk, folder) = (&**directory.disk(), directory.partition_path(partition));
    let topic_id = read_topic_id(disk, &folder)?;
    for other in directories.iter().filter(|other| other.id() != directory.id()) {
        let original = other.partition_path(partition);
        if disk.entry(&original)?.is_some() && read_topic_id(disk, &original)?.is_none_or(|id| Some(id) == topic_id) {
            // It is kept, because the other folder may have been created anew, empty, in a run without this directory.
            let aside = directory.move_to_stray(partition, entropy)?;
            tracing::warn!(
                code = "replica-move-failed",
                %partition,
                copy = %aside.display(),
                "found an interrupted move between log directories; the replica stays in its original directory"
            );
            return Ok(());
        }
    }
    let source = read_file(disk, &folder.join(MARK), SMALL_FILE_LEN_MAX)?.unwrap_or_default();
    let is_source_gone = !directories.iter().any(|other| other.id().to_string().as_bytes() == source);
    if is_source_gone {
        // The original may have taken more records.
        partition_metadata::mark_lacking(disk, &folder)?;
    }
    Ok(directory.confirm_copy(partition)?)
}
