//! [`ManifestStore`]: the manifest of an open log directory. Its methods block, except [`ManifestStore::current`].

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use ottla_base::{DirectoryId, Offset, TopicPartition};
use parking_lot::Mutex;

use super::checkpoints::CheckpointFiles;
use super::content::{Checkpoint, Manifest};
use super::copies::{Copies, MANIFEST_FILES, ManifestError};
use super::fence::{self, FENCE_FILE, Fence};
use crate::ballast::Ballast;
use crate::disk::{self, Disk, atomic_write, read_file};
use crate::formats::clean_shutdown::{CLEAN_SHUTDOWN_FILE, CleanShutdown};
use crate::formats::own_files::SMALL_FILE_LEN_MAX;
use crate::formats::partition_folder::PartitionFolder;

const CHECKPOINTS: [Checkpoint; 3] = [Checkpoint::RecoveryPoint, Checkpoint::LogStartOffset, Checkpoint::HighWatermark];

/// The manifest on disk, and in memory.
#[derive(Debug)]
pub(crate) struct ManifestStore {
    disk: Arc<dyn Disk>,
    ballast: Arc<Ballast>,
    directory: PathBuf,
    /// Readers never wait for a disk that hangs.
    current: ArcSwap<Manifest>,
    /// Makes the writers follow one another. Only the ballast's lock is taken under it.
    writer: Mutex<Writer>,
}

#[derive(Debug)]
struct Writer {
    copies: Copies,
    /// True if the files may differ from the manifest in memory, as after a failed write.
    is_dirty: bool,
}

/// True if Ottla has used `directory`. Kafka has none of these files.
pub(crate) fn exists(disk: &dyn Disk, directory: &Path) -> disk::Result<bool> {
    for name in MANIFEST_FILES.into_iter().chain([FENCE_FILE]) {
        if disk.entry(&directory.join(name))?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl ManifestStore {
    /// Reads the manifest, and counts a start. From then on a start finds a crash. Also returns the mark of the last shutdown, if that
    /// was clean. A directory `is_new` if it has no `meta.properties`. An invalid `fence` is an error only without a manifest.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        ballast: Arc<Ballast>,
        directory: &Path,
        directory_id: DirectoryId,
        is_new: bool,
        fence: Result<Option<Fence>, ManifestError>,
    ) -> Result<(ManifestStore, Option<CleanShutdown>), ManifestError> {
        let checkpoints = CheckpointFiles { disk: &*disk, directory };
        let last_counter = fence.as_ref().ok().and_then(|fence| Some(fence.as_ref()?.start_counter));
        let (copies, stored) = Copies::read(&*disk, directory, Some(directory_id), last_counter)?;
        let fence = match fence {
            Err(ManifestError::StartCounter { .. }) if stored.is_some() => None,
            read => read?,
        };
        let marker = read_file(&*disk, &directory.join(CLEAN_SHUTDOWN_FILE), SMALL_FILE_LEN_MAX)?;

        if is_new && fence.is_some() && copies.are_gone() {
            let directory = directory.display();
            tracing::warn!(code = "log-dirs-emptied", %directory, "log directory was emptied; using it as a new one");
        }

        let mut empty = Manifest::new(directory_id);
        empty.header.start_counter = fence.map_or(0, |fence| fence.start_counter);
        let manifest = match stored {
            Some(stored) => complete(checkpoints, stored, fence.is_some() && marker.is_none())?,
            None if is_new => empty,
            None => rebuild(checkpoints, empty, marker.as_deref().and_then(CleanShutdown::decode))?,
        };
        let clean_shutdown = manifest.header.clean_shutdown;

        let writer = Mutex::new(Writer { copies, is_dirty: false });
        let current = ArcSwap::from_pointee(manifest);
        let store = ManifestStore { disk, ballast, directory: directory.to_owned(), current, writer };
        store.update(|manifest| {
            manifest.header.start_counter += 1;
            manifest.header.clean_shutdown = None;
        })?;

        if marker.is_some() {
            store.disk.remove_file(&directory.join(CLEAN_SHUTDOWN_FILE))?;
            store.disk.sync_dir(directory)?;
        }
        Ok((store, clean_shutdown))
    }

    /// The manifest after the last change.
    pub(crate) fn current(&self) -> Arc<Manifest> {
        self.current.load_full()
    }

    /// Applies `change`, durably, with the help of the ballast. After an error a start may find the manifest with or without it.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Manifest)) -> disk::Result<()> {
        let mut writer = self.writer.lock();
        let old = self.current();
        let mut new = Manifest::clone(&old);
        change(&mut new);
        if new == *old && !writer.is_dirty {
            return Ok(());
        }

        let has_changed = |new: &Manifest, checkpoint| !new.offsets(checkpoint).eq(old.offsets(checkpoint));
        if has_changed(&new, Checkpoint::RecoveryPoint) {
            new.header.revision.iter_mut().for_each(|revision| revision.count += 1);
        }
        if old.offsets(Checkpoint::RecoveryPoint).any(|(name, _)| new.offset(Checkpoint::RecoveryPoint, name).is_none())
        {
            new.header.deleted = self.settled_deletions(&new)?;
        }
        let has_new_starts = writer.is_dirty || has_changed(&new, Checkpoint::LogStartOffset);

        writer.is_dirty = true;
        self.ballast.with_room(|| {
            // This comes first, so that no crash leaves an entry in it whose row is gone.
            if has_new_starts {
                self.checkpoints().write(&new, &[Checkpoint::LogStartOffset])?;
            }
            writer.copies.write(&*self.disk, &new)?;
            if new.header.start_counter != old.header.start_counter {
                fence::close(&*self.disk, &self.directory, new.header.start_counter)?;
            }
            Ok(())
        })?;
        writer.is_dirty = false;

        self.current.store(Arc::new(new));
        Ok(())
    }

    /// Applies `change` in memory. The next update writes it.
    pub(crate) fn amend(&self, change: impl FnOnce(&mut Manifest)) {
        let mut writer = self.writer.lock();
        let mut new = Manifest::clone(&self.current());
        change(&mut new);

        writer.is_dirty = true;
        self.current.store(Arc::new(new));
    }

    pub(crate) fn is_durable(&self) -> bool {
        !self.writer.lock().is_dirty
    }

    /// Records a clean shutdown, durably, also in the files that Kafka has for it.
    pub(crate) fn close(&self, mark: CleanShutdown) -> disk::Result<()> {
        self.ballast.with_room(|| {
            self.checkpoints().write(&self.current(), &CHECKPOINTS)?;
            atomic_write(&*self.disk, &self.directory.join(CLEAN_SHUTDOWN_FILE), &mark.encode())
        })?;
        self.update(|manifest| manifest.header.clean_shutdown = Some(mark))
    }

    /// See [`Header::deleted`](super::Header::deleted).
    fn settled_deletions(&self, manifest: &Manifest) -> disk::Result<BTreeSet<String>> {
        let has_no_row = |name: TopicPartition| manifest.offset(Checkpoint::RecoveryPoint, &name).is_none();
        let is_settled = |name: &String| {
            manifest.header.deleted.contains(name) || PartitionFolder::deleted_partition(name).is_some_and(has_no_row)
        };
        Ok(self.disk.list(&self.directory)?.into_iter().map(|entry| entry.name).filter(is_settled).collect())
    }

    fn checkpoints(&self) -> CheckpointFiles<'_> {
        CheckpointFiles { disk: &*self.disk, directory: &self.directory }
    }
}

/// Compares `stored` with Kafka's files, which an operator may have removed or brought in.
fn complete(checkpoints: CheckpointFiles<'_>, mut stored: Manifest, is_marker_removed: bool) -> disk::Result<Manifest> {
    if is_marker_removed {
        stored.header.clean_shutdown = None;
    }
    let Some(log_starts) = checkpoints.read(Checkpoint::LogStartOffset.file_name())? else { return Ok(stored) };

    // A log start deletes records, so it needs both witnesses. Either may be from a copy of the directory that has run elsewhere.
    for (name, row) in &mut stored.rows {
        let witnessed = log_starts.get(name).copied().unwrap_or_default();
        if row.log_start <= Some(witnessed) {
            continue;
        }

        row.log_start = Some(witnessed);
        // A crash may come between the two writes.
        if stored.header.clean_shutdown.is_some() {
            tracing::warn!(code = "checkpoint-invalid", partition = %name, "the manifest and the checkpoint have different log start offsets; using the lower one");
        }
    }

    for (name, offset) in log_starts {
        let is_unknown = offset > Offset::ZERO && !stored.rows.contains_key(&name);
        if is_unknown && checkpoints.disk.entry(&checkpoints.directory.join(name.to_string()))?.is_some() {
            stored.set_unconfirmed_start(name, offset);
        }
    }
    Ok(stored)
}

/// Fills the `manifest` of a directory that has lost both copies.
fn rebuild(
    checkpoints: CheckpointFiles<'_>,
    mut manifest: Manifest,
    clean_shutdown: Option<CleanShutdown>,
) -> disk::Result<Manifest> {
    manifest.header.clean_shutdown = clean_shutdown;
    manifest.header.has_lost_recovery_points = true;
    // They are written only at a shutdown.
    if clean_shutdown.is_some() {
        checkpoints.add_ends(&mut manifest)?;
    }
    checkpoints.add_log_starts(&mut manifest)?;

    let directory = checkpoints.directory.display();
    tracing::warn!(code = "checkpoint-invalid", %directory, "the manifest is missing or corrupt; using the checkpoints");
    Ok(manifest)
}
