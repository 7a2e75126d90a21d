//! Whole replicas that are set aside, and the deletion of stray directories.

use std::fmt;
use std::path::{Path, PathBuf};

use ottla_base::{Entropy, Offset, TopicId, TopicPartition};

use crate::disk::{self, Disk, atomic_write, read_file};
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::partition_metadata::{self, PartitionMetadata};
use crate::formats::stray_notes::{REASON, read_reason};
use crate::formats::survey::Survey;
use crate::{Condition, KeptFiles, LogDirectory, PartitionFolder, remove_log_folder};

/// The file with the log start offset of a set-aside replica, as text. The checkpoint only has live partitions.
const LOG_START: &str = "stray-log-start";

/// The reason for which a whole replica may hold the only copy of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StrayReason {
    /// The metadata may have gone back to a time before the replica existed.
    Forgotten,
    /// An operator has put it here, so it may be of any age.
    BroughtIn,
    /// It was reassigned while the ISR could not be trusted.
    Reassigned,
    /// An adoption has replaced it, and it may have taken records until then.
    Replaced,
    /// It was reassigned, and no remaining replica has its records intact.
    LastIntact,
    /// Files of another log were copied over it, and some of its own may be left.
    Overwritten,
    /// It is gone, and the metadata has forgotten it. The directory only reports that.
    Vanished,
    /// The replica has continued in another log directory, without some of these records.
    Duplicate,
}

impl StrayReason {
    /// The line in the file `reason`. **It is on disk**, where it also identifies the reason.
    pub fn text(self) -> &'static str {
        match self {
            StrayReason::Forgotten => "a replica that the recovered or restored metadata does not have",
            StrayReason::BroughtIn => "a replica that was put here by hand, and that the metadata does not have",
            StrayReason::Reassigned => "a replica that was reassigned after a recovery, a restore or an adoption",
            StrayReason::Replaced => "a replica that an adoption has replaced",
            StrayReason::Duplicate => "a replica with records that its successor in another log directory lacks",
            StrayReason::Overwritten => {
                "a replica that files of another partition or of a deleted topic have overwritten"
            }
            StrayReason::Vanished => {
                "an empty stand-in for a replica that is lost both from the disk and from the metadata"
            }
            StrayReason::LastIntact => {
                "a reassigned replica whose records no remaining one has intact; to repair corruption, add \
                 this broker again with `ottla partition reassign`, and if files are missing or empty, run \
                 `ottla log stray adopt TOPIC`"
            }
        }
    }
}

/// The reason that permits the deletion of a stray directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StrayDeletion {
    /// The log has its records.
    VerifiedCopy,
    /// It was staged for an adoption, and its source has been staged again.
    Restaged,
    /// It is a retired replica or has evicted segments, and a client has deleted its topic.
    TopicDeleted,
    /// An operator has asked for it.
    Operator,
}

impl fmt::Display for StrayDeletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StrayDeletion::VerifiedCopy => "the log has its records",
            StrayDeletion::Restaged => "an adoption has staged its source again",
            StrayDeletion::TopicDeleted => "the topic is deleted",
            StrayDeletion::Operator => "an operator has asked for it",
        })
    }
}

/// Deletes the stray directory at `path`. If a crash interrupts that, the next start completes it.
pub fn delete_stray(disk: &dyn Disk, path: &Path, reason: StrayDeletion) -> disk::Result<KeptFiles> {
    tracing::info!(path = %path.display(), reason = reason.to_string(), "deleting stray directory");
    if reason == StrayDeletion::Operator {
        // A rename can fail on the full disk that is to be freed.
        return remove_log_folder(disk, path);
    }
    let renamed = PartitionFolder::deleted_stray(path);
    disk.rename(path, &renamed)?;
    disk.sync_dir(renamed.parent().expect("it is in a log directory"))?;
    remove_log_folder(disk, &renamed)
}

impl LogDirectory {
    /// Turns a replica into a stray directory, durably, and returns its path. With a `reason` it is a health problem.
    pub fn set_replica_aside(
        &self,
        partition: &TopicPartition,
        log_start_offset: Offset,
        reason: Option<StrayReason>,
        entropy: &dyn Entropy,
    ) -> disk::Result<PathBuf> {
        let folder = self.partition_path(partition);
        let write = |name: &str, line: &str| {
            let text = format!("{line}\n");
            self.ballast().with_room(|| atomic_write(&**self.disk(), &folder.join(name), text.as_bytes()))
        };
        if log_start_offset > Offset::ZERO {
            // Without it, an adoption only serves some deleted records again.
            let _ = write(LOG_START, &log_start_offset.to_string());
        }
        if let Some(reason) = reason {
            write(REASON, reason.text())?;
        }
        self.move_to_stray(partition, entropy)
    }

    /// Creates an empty stray for a replica that has vanished after it had reached `end`, durably. It is a health problem until
    /// it is deleted. Returns its name.
    pub fn create_empty_stray(
        &self,
        partition: &TopicPartition,
        end: Offset,
        entropy: &dyn Entropy,
    ) -> disk::Result<String> {
        let name = PartitionFolder::stray_name(partition, entropy);
        let (disk, stray) = (&**self.disk(), self.path().join(&name));
        self.ballast().with_room(|| {
            disk::ensure_dir(disk, &stray)?;
            if end > Offset::ZERO {
                Loss { offsets: Offset::ZERO..end, state: LossState::Gap }.create(disk, &stray)?;
            }
            atomic_write(disk, &stray.join(REASON), format!("{}\n", StrayReason::Vanished.text()).as_bytes())
        })?;
        Ok(name)
    }

    /// The `end` of the stray at `path`, if [`LogDirectory::create_empty_stray`] has made it; otherwise zero.
    pub fn vanished_end(&self, path: &Path) -> disk::Result<Offset> {
        if !has_reason(&**self.disk(), path, &[StrayReason::Vanished]) {
            return Ok(Offset::ZERO);
        }
        Ok(Survey::read(&**self.disk(), path)?.losses.iter().map(|loss| loss.offsets.end).max().unwrap_or_default())
    }

    /// Creates an empty stray that can be adopted in place of a vanished replica of the topic with `topic_id`. Returns its name.
    pub fn create_stand_in(
        &self,
        partition: &TopicPartition,
        topic_id: TopicId,
        entropy: &dyn Entropy,
    ) -> crate::error::Result<String> {
        let name = self.create_empty_stray(partition, Offset::ZERO, entropy)?;
        let metadata = PartitionMetadata { topic_id, condition: Condition::Lacking };
        partition_metadata::write(&**self.disk(), &self.path().join(&name), metadata)?;
        Ok(name)
    }
}

/// True if the stray at `path` was a live replica until the metadata went back, and so is newer than that.
pub(super) fn is_forgotten(disk: &dyn Disk, path: &Path) -> bool {
    has_reason(disk, path, &[StrayReason::Forgotten, StrayReason::Reassigned])
}

pub(super) fn has_reason(disk: &dyn Disk, path: &Path, reasons: &[StrayReason]) -> bool {
    let reason = read_reason(disk, path);
    reasons.iter().any(|it| reason == it.text())
}

/// The log start offset of the set-aside replica at `path`; zero if it is not known.
pub(super) fn log_start_offset(disk: &dyn Disk, path: &Path) -> disk::Result<Offset> {
    let bytes = read_file(disk, &path.join(LOG_START), 32)?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&bytes).trim().parse().map_or(Offset::ZERO, Offset))
}
