//! [`RetiredReplica`]: a replica that a reassignment has removed. It is a stray directory until a remaining replica is
//! known to have its records intact, because the ISR says nothing about bytes that nobody has read.
//!
//! **On disk**, its file `retired` has one line with the fields of [`Retirement`], separated by spaces. Without that
//! file it is a stray like any other, which only an operator deletes.
//!
//! `inventory.rs`: what a remaining replica has. `comparison.rs`: compares that with the files.

mod comparison;
mod inventory;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};

use super::{SetAside, StrayDeletion, StrayReason, cut_files, delete_stray};
use crate::LogDirectory;
use crate::directory::removal::put_back_files;
use crate::directory::stray_listing;
use crate::disk::{self, Disk, atomic_write, read_file, remove_if_there};
use crate::error::Result;
use crate::formats::loss_marker::{Loss, LossState};
use crate::formats::own_files;
use crate::formats::stray_notes::{REASON, UNVERIFIED};
use crate::formats::survey::Survey;

pub use comparison::{Coverage, RetiredCursor};
pub use inventory::Inventory;

const RETIRED: &str = "retired";
const RETIRED_BYTES_MAX: u64 = 512;

/// The state of a replica when it was removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Retirement {
    /// The partition.
    pub name: TopicPartition,
    /// Its topic.
    pub topic_id: TopicId,
    /// From the log start to the end of the records that it knew to be acknowledged.
    pub acknowledged: Range<Offset>,
    /// The last leader epoch in which it is known to have replicated.
    pub leader_epoch: LeaderEpoch,
    /// True if it was running and in the ISR.
    pub was_in_sync: bool,
}

impl Retirement {
    fn to_line(&self) -> String {
        let Retirement { name, topic_id, acknowledged: Range { start, end }, leader_epoch, was_in_sync } = self;
        format!("{} {} {} {start} {end} {leader_epoch} {was_in_sync}\n", name.topic, name.partition, topic_id.0)
    }

    fn parse(line: &[u8]) -> Option<Retirement> {
        let fields = Vec::from_iter(str::from_utf8(line).ok()?.strip_suffix('\n')?.split(' '));
        let [topic, partition, topic_id, start, end, leader_epoch, was_in_sync] = fields[..] else { return None };
        Some(Retirement {
            name: TopicPartition::new(TopicName::new(topic).ok()?, PartitionIndex(partition.parse().ok()?)),
            topic_id: TopicId(topic_id.parse().ok()?),
            acknowledged: Offset(start.parse().ok()?)..Offset(end.parse().ok()?),
            leader_epoch: LeaderEpoch(leader_epoch.parse().ok()?),
            was_in_sync: was_in_sync.parse().ok()?,
        })
    }
}

/// The directory of a retired replica. Its methods block, and fail with the disk's errors.
#[derive(Clone, Debug)]
pub struct RetiredReplica {
    directory: Arc<LogDirectory>,
    path: PathBuf,
    retirement: Retirement,
}

impl RetiredReplica {
    /// Marks the stray directory at `path`.
    pub fn create(directory: Arc<LogDirectory>, path: PathBuf, retirement: Retirement) -> RetiredReplica {
        let retired = RetiredReplica { directory, path, retirement };
        // Only a restart needs the file, and a reassignment has to free a full disk.
        if let Err(error) = retired.write(RETIRED, &retired.retirement.to_line()) {
            tracing::debug!(%error, "failed to mark a retired replica");
        }
        retired
    }

    /// Takes the comparison of `aside` over from its replica, which has been retired.
    pub fn take_over(directory: Arc<LogDirectory>, aside: &SetAside, retirement: Retirement) -> Result<RetiredReplica> {
        let acknowledged = aside.files()?.first().copied().unwrap_or_default()..aside.high_watermark;
        let retired = RetiredReplica::create(directory, aside.path.clone(), Retirement { acknowledged, ..retirement });
        [REASON, UNVERIFIED].iter().try_for_each(|name| remove_if_there(retired.disk(), &retired.path.join(name)))?;
        Ok(retired)
    }

    /// The retired replicas in `directory`.
    pub fn list(directory: &Arc<LogDirectory>) -> Result<Vec<RetiredReplica>> {
        let paths = directory.disk().list(directory.path())?.into_iter().map(|it| directory.path().join(it.name));
        let strays = paths.filter(|path| stray_listing::is_stray_directory(path));
        Ok(strays.filter_map(|path| RetiredReplica::open(directory, path)).collect())
    }

    /// One unreadable directory must not hide the others. It stays as it is.
    fn open(directory: &Arc<LogDirectory>, path: PathBuf) -> Option<RetiredReplica> {
        let line = read_file(&**directory.disk(), &path.join(RETIRED), RETIRED_BYTES_MAX).ok()??;
        Some(RetiredReplica { directory: directory.clone(), path, retirement: Retirement::parse(&line)? })
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The state of the replica when it was removed.
    pub fn retirement(&self) -> &Retirement {
        &self.retirement
    }

    /// A reader of its batches.
    pub fn records(&self) -> SetAside {
        SetAside::new(self.directory.disk().clone(), self.path.clone(), self.retirement.acknowledged.end)
    }

    /// False once an operator has deleted or adopted it.
    pub fn exists(&self) -> Result<bool> {
        Ok(self.disk().entry(&self.path)?.is_some())
    }

    /// Makes it a health problem, durably.
    pub fn report(&self) -> Result<()> {
        Ok(self.write(REASON, &format!("{}\n", StrayReason::LastIntact.text()))?)
    }

    /// True after [`RetiredReplica::report`].
    pub fn is_reported(&self) -> Result<bool> {
        Ok(self.disk().entry(&self.path.join(REASON))?.is_some())
    }

    /// The losses of the replica that no operator has acknowledged.
    pub fn losses(&self) -> Result<Vec<Range<Offset>>> {
        Ok(self.loss_markers()?.into_iter().map(|loss| loss.offsets).collect())
    }

    /// Reports the losses that the replica expected to replicate again, durably.
    pub fn report_pending_losses(&self) -> Result<()> {
        for loss in Survey::read(self.disk(), &self.path)?.losses {
            if loss.state == LossState::Pending && !loss.offsets.is_empty() {
                loss.replace(self.disk(), &self.path, Some(&Loss { state: LossState::Truncated, ..loss.clone() }))?;
                self.disk().sync_dir(&self.path)?;
            }
        }
        Ok(())
    }

    /// Acknowledges [`RetiredReplica::losses`] durably, and returns them.
    pub fn acknowledge_losses(&self) -> Result<Vec<Range<Offset>>> {
        let losses = self.loss_markers()?;
        for loss in &losses {
            loss.replace(self.disk(), &self.path, None)?;
        }
        match self.disk().sync_dir(&self.path) {
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(losses.into_iter().map(|loss| loss.offsets).collect()),
        }
    }

    /// Deletes the log, because another replica has its records. That one has neither the `.cut` files nor the reports
    /// of losses, so they stay. Returns false while a loss is unacknowledged.
    pub fn release(&self) -> Result<bool> {
        if self.losses()?.is_empty() && !cut_files::have_intact_batch(self.disk(), &self.path)? {
            self.delete(StrayDeletion::VerifiedCopy)?;
            return Ok(true);
        }
        let put_back = put_back_files(self.disk(), &self.path)?;
        for entry in self.disk().list(&self.path)? {
            let path = self.path.join(&entry.name);
            let stays = entry.name == RETIRED
                || put_back.contains(&entry.name)
                || Loss::parse(&entry.name).is_some()
                || stray_listing::is_cut_file(&path);
            if !stays && !entry.is_dir && own_files::is_of_partition(&entry.name) {
                if stray_listing::base_offset(&path).is_some() {
                    tracing::info!(path = %path.display(), "deleting segment that another replica has intact");
                }
                remove_if_there(self.disk(), &path)?;
            }
        }
        self.leave_to_operator()
    }

    /// Turns it into an ordinary stray directory. Returns false instead while a loss is unacknowledged.
    pub fn leave_to_operator(&self) -> Result<bool> {
        if !self.losses()?.is_empty() {
            return Ok(false);
        }
        self.unmark()?;
        Ok(true)
    }

    /// Turns it into an ordinary stray directory, which reports no losses.
    pub fn unmark(&self) -> Result<()> {
        Ok(remove_if_there(self.disk(), &self.path.join(RETIRED))?)
    }

    /// Deletes the directory.
    pub fn delete(&self, reason: StrayDeletion) -> Result<()> {
        self.directory.ballast().with_room(|| delete_stray(self.disk(), &self.path, reason))?;
        Ok(())
    }

    fn loss_markers(&self) -> disk::Result<Vec<Loss>> {
        let mut losses = Survey::read(self.disk(), &self.path)?.losses;
        losses.retain(|loss| matches!(loss.state, LossState::Gap | LossState::Truncated));
        Ok(losses)
    }

    fn write(&self, name: &str, text: &str) -> disk::Result<()> {
        self.directory.ballast().with_room(|| atomic_write(self.disk(), &self.path.join(name), text.as_bytes()))
    }

    fn disk(&self) -> &dyn Disk {
        &**self.directory.disk()
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::Uuid;

    use super::*;

    #[test]
    fn only_a_whole_line_is_a_retirement() {
        let retirement = Retirement {
            name: TopicPartition::new(TopicName::new("a-1.b").unwrap(), PartitionIndex(2)),
            topic_id: TopicId(Uuid([7; 16])),
            acknowledged: Offset(10)..Offset(20),
            leader_epoch: LeaderEpoch::NONE,
            was_in_sync: true,
        };
        let line = retirement.to_line().into_bytes();
        assert_eq!(Retirement::parse(&line), Some(retirement));
        assert!((0..line.len()).all(|len| Retirement::parse(&line[..len]).is_none()));
    }
}
