//! Keeps the records that a follower truncates, whatever its leader says. This is the last defence against a wrong
//! election: the follower may have the only copy. `set_aside/mod.rs` describes the files.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::{Offset, Timestamp};

use super::{Log, Preserved, TruncationReason};
use crate::directory::removal::remove_log_folder;
use crate::disk::file_copy::append_to_file;
use crate::disk::{self, Open, atomic_write, file_len};
use crate::due::DueIndex;
use crate::error::{Error, Result};
use crate::formats::batch_search::find_whole_batch;
use crate::formats::condition::Condition;
use crate::formats::file_names::{self, CUT, LOG};
use crate::formats::partition_metadata::{self, PartitionMetadata};
use crate::formats::stray_notes::{REASON, UNVERIFIED};
use crate::segment::{Segment, segments_from};
use crate::{PartitionFolder, SetAside, SetAsideReason};

/// The part of a segment's file that a truncation removes.
struct Removed {
    path: PathBuf,
    base_offset: Offset,
    bytes: Range<u64>,
}

impl Log {
    /// Saves the records from `from` on, durably, and then runs `truncate`, which removes them. Returns their directory
    /// if some are below `high_watermark` or evicted, or the log is not whole; otherwise they go to `.cut` files.
    ///
    /// Errors: those of [`Log::truncate_to`].
    pub fn preserving(
        &mut self,
        from: Offset,
        high_watermark: Offset,
        reason: SetAsideReason,
        truncate: impl FnOnce(&mut Log, TruncationReason) -> Result<()>,
    ) -> Result<Option<SetAside>> {
        if reason == SetAsideReason::Refetched {
            // The count tells the index in memory. A restart forgets it, and would load these files.
            self.refetch_count += 1;
            DueIndex::remove_files(self.disk(), &self.directory)?;
        }

        let preserved = TruncationReason::Preserved(Preserved(reason));
        let from = from.max(self.log_start_offset());
        let removed = self.files_from(from)?;
        if removed.is_empty() {
            return truncate(self, preserved).map(|()| None);
        }
        if from >= high_watermark && self.is_whole() && reason != SetAsideReason::Evicted {
            return match self.save(&removed, &self.directory, CUT) {
                Err(error) if !error.is_no_space() => Err(error.into()),
                // A follower on a full disk has to get rid of an unacknowledged end all the same.
                _ => truncate(self, preserved).map(|()| None),
            };
        }
        // The high watermark of a log that cannot be read to its end has gone back with that end.
        let high_watermark =
            self.integrity.corruption().map_or(high_watermark, |it| it.recovery_point.max(high_watermark));
        // A comparison would take another log's records for compacted or deleted ones.
        let reason = if self.has_unverified_records_from(from) { SetAsideReason::Unverified } else { reason };
        let aside = self.set_aside(&removed, high_watermark, reason)?;
        match truncate(self, preserved) {
            // The records are still in the log, and each retry would leave another directory.
            Err(error @ (Error::Disk(_) | Error::CorruptBatch { .. })) if self.has_files(&removed) => {
                aside.delete().and(Err(error))
            }
            truncated => truncated.map(|()| Some(aside)),
        }
    }

    /// Moves the `.cut` files behind the log's end to a stray directory, durably, if they have an intact batch. They are
    /// known to hold acknowledged records, and must not expire.
    pub(super) fn set_cut_end_aside(&self) -> Result<()> {
        let mut files = Vec::new();
        for entry in self.disk().list(&self.directory)? {
            let base_offset = file_names::offset_of(&entry.name, CUT).filter(|at| *at >= self.log_end_offset());
            let Some(base_offset) = base_offset else { continue };
            let path = self.directory.join(entry.name);
            let file = self.disk().open(&path, Open::Read)?;
            let bytes = 0..file.len()?;
            if find_whole_batch(&*file, bytes.clone(), base_offset)?.is_some() {
                files.push(Removed { path, base_offset, bytes });
            }
        }
        if !files.is_empty() {
            self.set_aside(&files, Offset::MAX, SetAsideReason::BehindLoss)?;
        }
        Ok(files.iter().try_for_each(|file| self.disk().remove_file(&file.path))?)
    }

    /// Moves the unreadable end of the log to a stray directory, durably. Returns false and changes nothing if it has an intact
    /// batch, which a salvage would keep in the log.
    pub(super) fn set_torn_end_aside(&mut self, now: Timestamp) -> Result<bool> {
        let end = self.log_end_offset();
        for Removed { path, base_offset, bytes } in self.files_from(end)? {
            if find_whole_batch(&*self.disk().open(&path, Open::Read)?, bytes, base_offset)?.is_some() {
                return Ok(false);
            }
        }

        let truncate = |log: &mut Log, preserved| log.truncate_to(end, preserved, now).map(drop);
        self.preserving(end, Offset::MAX, SetAsideReason::BehindLoss, truncate).map(|_| true)
    }

    /// Saves a file that somebody has put under the name of the next segment, durably, and removes it.
    pub(super) fn clear_next_segment(&self) -> Result<()> {
        let base_offset = self.log_end_offset();
        let path = file_names::path(&self.directory, base_offset, LOG);
        let bytes = 0..file_len(self.disk(), &path)?.unwrap_or(0);
        if !bytes.is_empty() {
            self.save(&[Removed { path: path.clone(), base_offset, bytes }], &self.directory, CUT)?;
            self.disk().remove_file(&path)?;
        }
        Ok(())
    }

    /// Saves the segments with records below the leader's log start offset `end`, durably. They also stay in the log.
    /// Errors: `Disk`, `Sync`.
    pub fn set_head_aside(&mut self, end: Offset, now: Timestamp) -> Result<Option<SetAside>> {
        if end.min(self.log_end_offset()) <= self.log_start_offset() {
            return Ok(None);
        }
        // The files are linked, so none may be appended to.
        if self.active.base_offset() < end && self.corrupt_at().is_none() {
            self.roll(now)?;
        }
        let segments = self.segments();
        let head = &segments[..segments.partition_point(|segment| segment.base_offset() < end)];
        self.set_segments_aside(segments_from(head, self.log_start_offset()), SetAsideReason::DeletedByLeader)
    }

    /// Saves whole `segments` in a stray directory, durably, unless all are empty.
    pub(super) fn set_segments_aside(
        &self,
        segments: &[Arc<Segment>],
        reason: SetAsideReason,
    ) -> Result<Option<SetAside>> {
        self.drain_write_buffer()?;
        let whole = |it: &Arc<Segment>| Removed {
            path: it.path(LOG),
            base_offset: it.base_offset(),
            bytes: 0..it.published().size,
        };
        let files: Vec<_> = segments.iter().map(whole).filter(|file| !file.bytes.is_empty()).collect();
        if files.is_empty() {
            return Ok(None);
        }
        self.set_aside(&files, Offset::MAX, reason).map(Some)
    }

    /// The bytes from the batch with `from` on. They include those behind corruption, which are no part of the log.
    fn files_from(&self, from: Offset) -> Result<Vec<Removed>> {
        let mut removed = Vec::new();
        if from >= self.log_end_offset() && self.corrupt_at().is_none() {
            return Ok(removed);
        }
        self.drain_write_buffer()?;
        let segments = self.segments();
        let first = &segments_from(&segments, from)[0];
        // If the batch cannot be found, the whole segment is saved.
        let cut = self.find_cut_point(first, from).ok();
        for entry in self.disk().list(&self.directory)? {
            let (base_offset, start) = match (file_names::offset_of(&entry.name, LOG), &cut) {
                (Some(offset), Some(cut)) if offset == first.base_offset() => (cut.end_offset, cut.position),
                (Some(offset), _) if offset >= first.base_offset() => (offset, 0),
                _ => continue,
            };
            let path = self.directory.join(entry.name);
            let bytes = start..file_len(self.disk(), &path)?.unwrap_or(0);
            removed.extend((!bytes.is_empty()).then_some(Removed { path, base_offset, bytes }));
        }
        Ok(removed)
    }

    fn has_files(&self, removed: &[Removed]) -> bool {
        removed.iter().all(|part| file_len(self.disk(), &part.path) == Ok(Some(part.bytes.end)))
    }

    fn set_aside(&self, removed: &[Removed], high_watermark: Offset, reason: SetAsideReason) -> Result<SetAside> {
        let name = self.directory.file_name().and_then(|name| PartitionFolder::parse(name.to_str()?));
        let (Some(parent), Some(PartitionFolder::Live(partition))) = (self.directory.parent(), name) else {
            return Err(Error::invalid_file(&self.directory, "it is not the directory of a partition"));
        };
        let disk = self.disk();
        let path = parent.join(PartitionFolder::stray_name(&partition, &*self.environment.entropy));
        let unfinished = PartitionFolder::deleted_stray(&path);
        let write = || {
            disk.create_dir(&unfinished)?;
            if let Some(topic_id) = self.topic_id() {
                let condition = Condition::Lacking;
                partition_metadata::write(disk, &unfinished, PartitionMetadata { topic_id, condition })?;
            }
            atomic_write(disk, &unfinished.join(REASON), format!("{reason}\n").as_bytes())?;
            let may_come_back = match reason {
                // In a compacted log, a record that the leader never had looks like one that it has removed.
                SetAsideReason::Diverged => self.config.compaction.is_none(),
                SetAsideReason::Refetched | SetAsideReason::Evicted => true,
                SetAsideReason::BehindLoss
                | SetAsideReason::Overlapping
                | SetAsideReason::Outdated
                | SetAsideReason::ReturnedLate
                | SetAsideReason::DeletedByLeader
                | SetAsideReason::BelowLogStart
                | SetAsideReason::Unverified => false,
            };
            if may_come_back {
                atomic_write(disk, &unfinished.join(UNVERIFIED), format!("{high_watermark}\n").as_bytes())?;
            }
            self.save(removed, &unfinished, LOG)?;
            disk.rename(&unfinished, &path)?;
            disk.sync_dir(parent).map_err(Error::Sync)
        };
        write().inspect_err(|_| _ = remove_log_folder(disk, &unfinished))?;
        Ok(SetAside::new(self.environment.disk.clone(), path, high_watermark))
    }

    /// Saves `removed` in `directory`, durably. Whole segments of a stray directory are linked, which takes neither
    /// time nor disk space. A `.cut` file is not, because it may be appended to.
    fn save(&self, removed: &[Removed], directory: &Path, suffix: &str) -> disk::Result<()> {
        let disk = self.disk();
        for (index, Removed { path, base_offset, bytes }) in removed.iter().enumerate() {
            let file = disk.open(path, Open::Write)?;
            let saved = file_names::path(directory, *base_offset, suffix);
            if bytes.start > 0 || suffix == CUT || !disk.hard_link(path, &saved) {
                append_to_file(disk, &*file, bytes.clone(), &saved)?;
                continue;
            }
            file.sync_data()?;
            if index == 0 {
                // As for a reader's map, the truncation must replace the file instead of shortening it.
                self.shared.mapped_end.set(Offset::MAX);
            }
        }
        disk.sync_dir(directory)
    }
}
