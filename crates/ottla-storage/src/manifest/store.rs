//! [`ManifestStore`]: the manifest of an open log directory. Its methods block, except [`ManifestStore::current`].

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use ottla_base::{DirectoryId, Offset, TopicPartition, Uuid};
use parking_lot::Mutex;

use super::content::{Checkpoint, Manifest};
use super::copies::{Copies, MANIFEST_FILES, ManifestError};
use super::fence::{self, FENCE_FILE, Fence, FenceState};
use super::legacy::LegacyFiles;
use crate::ballast::Ballast;
use crate::disk::{self, Disk, atomic_write, read_file};
use crate::formats::clean_shutdown::{CLEAN_SHUTDOWN_FILE, CleanShutdown};
use crate::formats::partition_folder::PartitionFolder;

const CHECKPOINTS: [Checkpoint; 3] = [Checkpoint::RecoveryPoint, Checkpoint::LogStartOffset, Checkpoint::HighWatermark];

const MARKER_LEN_MAX: u64 = 64 << 10;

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

/// The state in which a start has found a log directory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Found {
    /// `None` after a crash, and in a new directory.
    pub(crate) clean_shutdown: Option<CleanShutdown>,
    /// True if an older release could have started on it.
    pub(crate) admitted_older: bool,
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

/// The other log directories that `directory`, which need not be open, has ever been used with.
pub(crate) fn read_siblings(disk: &dyn Disk, directory: &Path) -> Result<Vec<DirectoryId>, ManifestError> {
    let mut manifest = Manifest::new(DirectoryId(Uuid::default()));
    match Manifest::read(disk, directory)? {
        Some(stored) => manifest = stored,
        None => LegacyFiles { disk, directory }.import_header(&mut manifest.header)?,
    }
    Ok(manifest.header.siblings.into_keys().collect())
}

impl ManifestStore {
    /// Reads or imports the manifest, and counts a start. From then on a start finds a crash, and older releases do not start.
    /// A directory `is_new` if it has no `meta.properties`.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        ballast: Arc<Ballast>,
        directory: &Path,
        directory_id: DirectoryId,
        is_new: bool,
    ) -> Result<(ManifestStore, Found), ManifestError> {
        let legacy = LegacyFiles { disk: &*disk, directory };
        let fence = fence::read(&*disk, directory);
        let last_counter = fence.as_ref().ok().and_then(|fence| Some(fence.as_ref()?.start_counter));
        let (copies, stored) = Copies::read(&*disk, directory, Some(directory_id), last_counter)?;
        let fence = match fence {
            Err(ManifestError::StartCounter { .. }) if stored.is_some() => None,
            read => read?,
        };
        let marker = read_file(&*disk, &directory.join(CLEAN_SHUTDOWN_FILE), MARKER_LEN_MAX)?;

        if is_new && fence.is_some() && copies.are_gone() {
            let directory = directory.display();
            tracing::warn!(code = "log-dirs-emptied", %directory, "log directory was emptied; using it as a new one");
        }

        let mut empty = Manifest::new(directory_id);
        empty.header.start_counter = fence.map_or(0, |fence| fence.start_counter);
        let manifest = match stored.filter(|stored| !is_outdated(stored, fence)) {
            Some(stored) => complete(legacy, stored, fence.is_some() && marker.is_none())?,
            // Any hidden files are left from `rm -r data/*`.
            None if is_new => empty,
            None => import(legacy, &ballast, empty, fence, marker.as_deref().and_then(CleanShutdown::decode))?,
        };
        let found = Found {
            clean_shutdown: manifest.header.clean_shutdown,
            admitted_older: !is_new && fence.is_some_and(|fence| fence.state != FenceState::Closed),
        };

        let writer = Mutex::new(Writer { copies, is_dirty: false });
        let current = ArcSwap::from_pointee(manifest);
        let store = ManifestStore { disk, ballast, directory: directory.to_owned(), current, writer };
        store.update(|manifest| {
            manifest.header.start_counter += 1;
            manifest.header.clean_shutdown = None;
        })?;

        store.legacy().remove_hidden()?;
        if marker.is_some() {
            store.disk.remove_file(&directory.join(CLEAN_SHUTDOWN_FILE))?;
            store.disk.sync_dir(directory)?;
        }
        Ok((store, found))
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
                self.legacy().export_checkpoints(&new, &[Checkpoint::LogStartOffset])?;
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
            self.legacy().export_checkpoints(&self.current(), &CHECKPOINTS)?;
            atomic_write(&*self.disk, &self.directory.join(CLEAN_SHUTDOWN_FILE), &mark.encode())
        })?;
        self.update(|manifest| manifest.header.clean_shutdown = Some(mark))
    }

    /// Writes the files of older releases, and lets those start. The manifest must not change afterwards.
    pub(crate) fn export(&self, has_alternate_journal_names: bool) -> disk::Result<()> {
        let _turn = self.writer.lock();
        let manifest = self.current();
        let header = &manifest.header;

        self.ballast.with_room(|| {
            if header.clean_shutdown.is_none() {
                self.legacy().export_checkpoints(&manifest, &CHECKPOINTS)?;
            }
            self.legacy().export_hidden(&manifest)?;
            fence::lift(&*self.disk, &self.directory, header.start_counter, header.journal, has_alternate_journal_names)
        })
    }

    /// See [`Header::deleted`](super::Header::deleted).
    fn settled_deletions(&self, manifest: &Manifest) -> disk::Result<BTreeSet<String>> {
        let has_no_row = |name: TopicPartition| manifest.offset(Checkpoint::RecoveryPoint, &name).is_none();
        let is_settled = |name: &String| {
            manifest.header.deleted.contains(name) || PartitionFolder::deleted_partition(name).is_some_and(has_no_row)
        };
        Ok(self.disk.list(&self.directory)?.into_iter().map(|entry| entry.name).filter(is_settled).collect())
    }

    fn legacy(&self) -> LegacyFiles<'_> {
        LegacyFiles { disk: &*self.disk, directory: &self.directory }
    }
}

/// True if an older release has run since `stored` was written.
fn is_outdated(stored: &Manifest, fence: Option<Fence>) -> bool {
    fence.is_some_and(|fence| fence.state == FenceState::Passed && fence.start_counter >= stored.header.start_counter)
}

/// Compares `stored` with Kafka's files, which an operator may have removed or brought in.
fn complete(legacy: LegacyFiles<'_>, mut stored: Manifest, is_marker_removed: bool) -> disk::Result<Manifest> {
    if is_marker_removed {
        stored.header.clean_shutdown = None;
    }
    let Some(log_starts) = legacy.read_log_starts()? else { return Ok(stored) };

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
        if is_unknown && legacy.disk.entry(&legacy.directory.join(name.to_string()))?.is_some() {
            set_unconfirmed_start(&mut stored, name, offset);
        }
    }
    Ok(stored)
}

/// Fills the `manifest` of a directory that is of an older release, or has lost both copies.
fn import(
    legacy: LegacyFiles<'_>,
    ballast: &Ballast,
    mut manifest: Manifest,
    fence: Option<Fence>,
    clean_shutdown: Option<CleanShutdown>,
) -> disk::Result<Manifest> {
    let older = fence.filter(|fence| fence.state == FenceState::Passed);
    manifest.header.clean_shutdown = clean_shutdown;
    manifest.header.has_lost_recovery_points = true;
    // This release writes them only at a shutdown.
    if older.is_some() || clean_shutdown.is_some() {
        legacy.import_ends(&mut manifest)?;
    }
    for (name, offset) in legacy.read_log_starts()?.unwrap_or_default() {
        set_unconfirmed_start(&mut manifest, name, offset);
    }

    let Some(older) = older else {
        let directory = legacy.directory.display();
        tracing::warn!(code = "checkpoint-invalid", %directory, "the manifest is missing or corrupt; using the checkpoints");
        return Ok(manifest);
    };
    manifest.header.journal = older.journal;
    manifest.header.is_imported = true;
    legacy.import_hidden(&mut manifest)?;
    ballast.with_room(|| legacy.unhide())?;
    Ok(manifest)
}

fn set_unconfirmed_start(manifest: &mut Manifest, name: TopicPartition, offset: Offset) {
    let row = manifest.rows.entry(name).or_default();
    row.log_start = Some(offset);
    row.notes.is_start_unconfirmed = offset > Offset::ZERO;
}
