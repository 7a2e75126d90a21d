//! Gives the log directory of a release before 0.6 its manifest, when it is opened. There is no way back.
//!
//! ```text
//! copy the small files to their visible names -> write the manifest         here
//!     -> count the start -> close the fence -> remove the obsolete files    as at any start
//! ```
//!
//! The older release's files stay as they are until the fence is closed, so after a crash the next start begins again. No partition's
//! directory is changed: a log gets its markers when it is opened, like one of Kafka. `hidden_files.rs` reads the old files.

mod hidden_files;
#[cfg(test)]
mod tests;

use std::path::Path;

use ottla_base::{DirectoryId, Uuid};

use crate::ballast::Ballast;
use crate::disk::{Disk, read_file};
use crate::formats::clean_shutdown::{CLEAN_SHUTDOWN_FILE, CleanShutdown};
use crate::formats::own_files::SMALL_FILE_LEN_MAX;
use crate::manifest::checkpoints::CheckpointFiles;
use crate::manifest::copies::Copies;
use crate::manifest::fence::Fence;
use crate::manifest::{Manifest, ManifestError};
use hidden_files::HiddenFiles;

pub(crate) use hidden_files::{HIDDEN_INODE_FILE, is_obsolete};

/// Writes the manifest, durably, if the `fence` shows that an older release was the last to run on the locked `directory`.
/// Otherwise it changes nothing. A directory `is_new` if it has no `meta.properties`.
pub(crate) fn run(
    disk: &dyn Disk,
    ballast: &Ballast,
    directory: &Path,
    directory_id: DirectoryId,
    is_new: bool,
    fence: Fence,
) -> Result<(), ManifestError> {
    if !fence.is_of_older_release {
        return Ok(());
    }

    // A node of 0.6 that went back has left an outdated manifest. In a new directory, hidden files are left from `rm -r data/*`.
    let (mut copies, stored) = Copies::read(disk, directory, Some(directory_id), Some(fence.start_counter))?;
    if stored.map_or(is_new, |stored| stored.header.start_counter > fence.start_counter) {
        return Ok(());
    }

    let mut manifest = Manifest::new(directory_id);
    let marker = read_file(disk, &directory.join(CLEAN_SHUTDOWN_FILE), SMALL_FILE_LEN_MAX)?;
    manifest.header.clean_shutdown = marker.as_deref().and_then(CleanShutdown::decode);
    manifest.header.start_counter = fence.start_counter;
    manifest.header.journal = fence.journal;
    manifest.header.is_imported = true;

    // These releases have kept the checkpoints current, so they count after a crash too.
    let (checkpoints, hidden) = (CheckpointFiles { disk, directory }, HiddenFiles { disk, directory });
    checkpoints.add_ends(&mut manifest)?;
    checkpoints.add_log_starts(&mut manifest)?;
    hidden.import(&mut manifest)?;

    ballast.with_room(|| hidden.unhide())?;
    Ok(ballast.with_room(|| copies.write(disk, &manifest))?)
}

/// The other log directories that `directory` has ever been used with. It need not be open, and so may have yet to be migrated.
pub(crate) fn read_siblings(disk: &dyn Disk, directory: &Path) -> Result<Vec<DirectoryId>, ManifestError> {
    let mut manifest = Manifest::new(DirectoryId(Uuid::default()));
    match Manifest::read(disk, directory)? {
        Some(stored) => manifest = stored,
        None => HiddenFiles { disk, directory }.import_header(&mut manifest.header)?,
    }
    Ok(manifest.header.siblings.into_keys().collect())
}
