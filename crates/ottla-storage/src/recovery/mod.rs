//! Opening a log and recovering it after an unclean stop.
//!
//! ```text
//!    log start          snapshot          recovery point                     end of file
//!        |                 |                    |                                 |
//!  ------|=================|====================|==========|xxxxxx|---------------|
//!        |  not read       |  headers only      |  headers and CRC       cut off  |
//! ```
//!
//! - After a clean stop all files are complete. The log's end is found from the last index entry on, and a snapshot at that offset holds
//!   the producers' state.
//! - After an unclean stop, the records below the recovery point are durable. Those above it may have reached the disk in any order, so the
//!   log ends at the first batch that is damaged, whatever follows it. The bytes behind that are cut off and saved in files. If a whole
//!   batch is among them, acknowledged records may be missing, and the report calls the replica *suspect*.
//! - Nothing below the recovery point is ever cut off. Damage there is *corruption*: the log ends before it and refuses
//!   appends.
//! - The remaining bytes above the recovery point are written again, so that the next sync covers them: pages that an earlier, failed sync
//!   dropped look clean to the kernel. The durable offset starts at the recovery point.
//! - The producers' state is replayed from the batch headers behind the newest snapshot that is not above the recovery point. Index entries
//!   are trusted only below that snapshot, because they are synced before it is written; the others are rebuilt.
//!
//! This module knows the files of a folder and the order of the steps. `indexes.rs` opens the segments and rebuilds damaged indexes,
//! `replay.rs` walks the batches, `salvage.rs` saves the bytes that are cut off, `boundaries.rs` finds gaps and overlaps.

mod boundaries;
mod folder;
mod indexes;
mod replay;
pub(crate) mod report;
mod salvage;

use std::path::Path;
use std::sync::Arc;

use ottla_base::Offset;

use crate::clean::compaction;
use crate::disk::file_copy::rewrite;
use crate::disk::{self, Disk, atomic_write, remove_if_there};
use crate::environment::LogEnvironment;
use crate::error::{Error, Result};
use crate::formats::batch_search::has_whole_batch;
use crate::formats::file_names;
use crate::formats::file_names::{CUT, EPOCHS, LOG, OFFSET_INDEX, SNAPSHOT, TIME_INDEX, TRUNCATION, TXN_INDEX};
use crate::formats::loss_marker::Loss;
use crate::formats::marker::Marker;
use crate::formats::survey::Survey;
use crate::formats::truncation_file::{read_truncation, truncation_text};
use crate::formats::{log_start_marker, partition_metadata};
use crate::log::epochs::LeaderEpochs;
use crate::log::{DirtyFiles, LogOpenOptions};
use crate::producers::{Producers, snapshot_file};
use crate::segment::{Published, Segment, segments_from};
use crate::{Condition, LogConfig, Reason};

use folder::Folder;
use replay::{Fault, Replay};
use report::{Cut, RecoveryReport};

/// The state of a log that has been opened.
pub(crate) struct Restored {
    pub(crate) segments: Vec<Arc<Segment>>,
    pub(crate) log_start_offset: Offset,
    /// Zero if the log start offset is unconfirmed, otherwise [`Offset::MAX`].
    pub(crate) confirmed_start_max: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) durable_offset: Offset,
    pub(crate) producers: Producers,
    pub(crate) snapshot_offset: Offset,
    pub(crate) bytes_since_snapshot: u64,
    pub(crate) epochs: LeaderEpochs,
    pub(crate) epochs_on_file: LeaderEpochs,
    pub(crate) dirty_files: DirtyFiles,
    pub(crate) truncated_to: Option<Offset>,
}

/// The producers' state after a replay of published segments.
pub(crate) struct Replayed {
    pub(crate) producers: Producers,
    pub(crate) snapshot_offset: Offset,
    pub(crate) bytes_since_snapshot: u64,
}

/// Opens the log in `directory`, or creates it there. Also returns its losses.
pub(crate) fn restore(
    environment: &Arc<LogEnvironment>,
    directory: &Arc<Path>,
    survey: &mut Survey,
    options: &LogOpenOptions,
) -> Result<(Restored, RecoveryReport, Vec<Loss>)> {
    let disk = &*environment.disk;
    compaction::recover(disk, survey)?;
    let mut folder = Folder::tidy(disk, survey)?;
    folder.remove_stand_ins(disk, directory)?;

    // A log start offset beyond the log's end was lowered to that end. A higher one than the marker's is confirmed.
    let is_start_unconfirmed = survey.unconfirmed_start >= Some(options.log_start_offset)
        && folder.segments.first().is_some_and(|first| *first < options.log_start_offset);
    if !is_start_unconfirmed && survey.unconfirmed_start.is_some() {
        Marker::remove_all(disk, directory, |marker| matches!(marker, Marker::UnconfirmedStart(_)))?;
    }

    let deleted_end = survey.deleted_end(options.was_clean).unwrap_or_default();
    let recovery = Recovery { environment, directory, config: &options.config, is_start_unconfirmed, deleted_end };
    let truncated_to = read_truncation(disk, survey)?;
    let recovery_point = truncated_to.map_or(options.recovery_point, |offset| offset.min(options.recovery_point));
    if folder.segments.is_empty() {
        partition_metadata::mark(disk, directory, Condition::Lacking)?;
        let start = match survey.log_start() {
            Some(offset) if truncated_to.is_none() => offset.max(options.log_start_offset),
            _ => options.log_start_offset,
        };
        let known_end =
            folder.snapshots.last().filter(|_| options.was_clean).map_or(recovery_point, |it| recovery_point.max(*it));
        // If the truncation file exists, a crash has interrupted a truncation that removed the segments on purpose.
        let missing = Vec::from_iter((truncated_to.is_none() && start < known_end).then_some(start..known_end));
        missing.iter().try_for_each(|offsets| folder.record_loss(disk, directory, offsets.clone()))?;
        let (restored, recovered) = recovery.create(start, options)?;
        return Ok((restored, RecoveryReport { missing, marked: Condition::Lacking, ..recovered }, folder.losses));
    }
    if options.was_clean
        && let Some(mut restored) = recovery.after_clean_stop(&folder, options, recovery_point)?
    {
        restored.truncated_to = truncated_to;
        let mut recovered = RecoveryReport::default();
        recovery.check_boundaries(&restored.segments, recovery_point, &mut recovered);
        return Ok((restored, recovered, folder.losses));
    }
    // No crash explains files that differ from those of a clean shutdown, and the recovery point may be lost too.
    let marked = if options.was_clean { Condition::Lacking } else { Condition::Sound };
    if options.was_clean {
        partition_metadata::mark(disk, directory, marked)?;
    }
    let (mut restored, mut recovered) = recovery.after_unclean_stop(&mut folder, options, recovery_point)?;
    let is_suspect = recovered.cut.as_ref().is_some_and(|cut| cut.suspect);
    recovered.marked = marked.max(if is_suspect { Condition::Suspect } else { Condition::Sound });
    restored.truncated_to = truncated_to;
    recovery.check_boundaries(&restored.segments, recovery_point, &mut recovered);
    Ok((restored, recovered, folder.losses))
}

/// Rebuilds the producers' state at the end of `segments`, which are published and undamaged, and the missing last entries of the last
/// segment's indexes.
pub(crate) fn replay_published(
    environment: &Arc<LogEnvironment>,
    directory: &Arc<Path>,
    config: &LogConfig,
    segments: &[Arc<Segment>],
) -> Result<Replayed> {
    let recovery = Recovery { environment, directory, config, is_start_unconfirmed: false, deleted_end: Offset::ZERO };
    let folder = Folder::tidy(recovery.disk(), &Survey::read(recovery.disk(), directory)?)?;
    let end_offset = segments.last().expect("a log has a segment").published().end_offset;
    let mut replay =
        recovery.start_replay(&folder, end_offset, segments[0].base_offset(), Some(LeaderEpochs::default()))?;
    for segment in segments_from(segments, replay.snapshot_offset()) {
        let is_last = segment.published().end_offset == end_offset;
        if let Some(fault) = replay.replay_segment(segment, is_last, Offset::MAX)? {
            return Err(Error::CorruptBatch { offset: fault.offset });
        }
    }
    Ok(replay.into_replayed())
}

struct Recovery<'a> {
    environment: &'a Arc<LogEnvironment>,
    directory: &'a Arc<Path>,
    config: &'a LogConfig,
    /// True if the checkpointed log start offset may be another log's.
    is_start_unconfirmed: bool,
    /// The last run has removed all segments below this offset, so an operator has put back any that are there.
    deleted_end: Offset,
}

impl Recovery<'_> {
    fn disk(&self) -> &dyn Disk {
        &*self.environment.disk
    }

    fn create(&self, start: Offset, options: &LogOpenOptions) -> Result<(Restored, RecoveryReport)> {
        let truncation = self.directory.join(TRUNCATION);
        // The checkpointed recovery point belongs to an older log whose files are missing. It says nothing about records that are appended
        // to this one.
        let truncated_to = (options.recovery_point > start).then_some(start);
        match truncated_to {
            Some(start) => atomic_write(self.disk(), &truncation, truncation_text(start).as_bytes())?,
            None => remove_if_there(self.disk(), &truncation)?,
        }
        let segment = Segment::create(self.disk(), self.directory.clone(), start)?;
        let restored = Restored {
            segments: vec![Arc::new(segment)],
            log_start_offset: start,
            confirmed_start_max: Offset::MAX,
            end_offset: start,
            durable_offset: start,
            producers: Producers::default(),
            snapshot_offset: start,
            bytes_since_snapshot: 0,
            epochs: LeaderEpochs::default(),
            epochs_on_file: self.read_epochs()?.unwrap_or_default(),
            dirty_files: DirtyFiles::default(),
            truncated_to,
        };
        Ok((restored, RecoveryReport { created: true, ..RecoveryReport::default() }))
    }

    /// Opens the log after a clean stop. Returns `None` if the files are not as a clean stop leaves them, in spite of the marker.
    fn after_clean_stop(
        &self,
        folder: &Folder,
        options: &LogOpenOptions,
        recovery_point: Offset,
    ) -> Result<Option<Restored>> {
        let mut segments = self.open_all(folder, true)?;
        let Some(end_offset) = self.find_end(segments.last().expect("a directory with segments"))? else {
            return Ok(None);
        };
        let is_shorter = folder.snapshots.last().is_some_and(|snapshot| *snapshot > end_offset);
        if is_shorter || (recovery_point > Offset::ZERO && end_offset != recovery_point) {
            // Files are missing or were shortened, or the last header is damaged.
            return Ok(None);
        }
        if segments.last().is_some_and(|last| last.lists_foreign_marker()) {
            return Ok(None);
        }
        let epochs = self.read_epochs()?;
        let log_start_offset =
            self.drop_below_log_start(folder, &mut segments, options.log_start_offset, end_offset)?;
        let from = segments[0].base_offset();
        let mut replay = self.start_replay(folder, end_offset, from, epochs)?;
        for segment in segments_from(&segments, replay.snapshot_offset()) {
            let is_last = segment.published().end_offset == end_offset && segment.base_offset() < end_offset;
            let is_replayed = replay.snapshot_offset() < segment.published().end_offset;
            if is_replayed && replay.replay_segment(segment, is_last, Offset::MAX)?.is_some() {
                return Ok(None);
            }
        }
        Ok(Some(self.finish(segments, replay, log_start_offset, end_offset, end_offset, DirtyFiles::default())))
    }

    fn after_unclean_stop(
        &self,
        folder: &mut Folder,
        options: &LogOpenOptions,
        recovery_point: Offset,
    ) -> Result<(Restored, RecoveryReport)> {
        // File names must not change again in another crash: a removed snapshot that came back would vouch for index entries that are
        // rebuilt here from an older snapshot and are not synced yet.
        self.disk().sync_dir(self.directory)?;
        let mut segments = self.open_all(folder, false)?;
        let epochs = self.read_epochs()?;
        let (first, has_epochs_file) = (segments[0].base_offset(), epochs.is_some());
        let mut replay = self.start_replay(folder, recovery_point, first, epochs)?;
        let mut dirty_files = DirtyFiles::default();
        dirty_files.mark_folder();
        let mut fault = None;
        let mut replayed = segments.len() - segments_from(&segments, replay.snapshot_offset()).len();
        while fault.is_none() && replayed < segments.len() {
            let segment = &segments[replayed];
            let next = segments.get(replayed + 1).map(|next| next.base_offset());
            let is_durable = next.is_some_and(|next| next <= recovery_point);
            let is_indexed = is_durable && folder.snapshots.last().copied() >= next;
            if !is_indexed {
                segment.truncate_indexes(self.disk(), replay.snapshot_offset())?;
                dirty_files.add_indexes(segment);
            }
            fault = replay.replay_segment(segment, !is_indexed, recovery_point)?;
            if next.is_some_and(|next| !folder.may_follow(replay.end_offset(), next, options.log_start_offset)) {
                fault.get_or_insert(replay.fault_at_end());
            }
            if fault.is_none() && next.is_some() {
                segment.write_indexes(self.disk(), true)?;
                if is_durable && !is_indexed {
                    // The next recovery may trust them as soon as the snapshot exists.
                    segment.sync_indexes(self.disk())?;
                    self.disk().sync_dir(self.directory)?;
                }
                // Without a file, the next recovery rebuilds all epochs again. It would trust one that has only the first.
                if has_epochs_file {
                    self.save_epochs(&mut replay)?;
                }
                self.save_snapshot(&replay, &mut dirty_files);
            }
            replayed += 1;
        }
        let end_offset = replay.end_offset();
        let mut recovered = RecoveryReport::default();
        let cut_segments = segments.split_off(replayed);
        let last = segments.last().expect("at least one segment is replayed");
        recovered.ends_early = fault.is_none() && end_offset < recovery_point;
        // A clean shutdown leaves a snapshot at the log end offset, which tells it even without a checkpoint.
        let closed_at = folder.snapshots.last().copied().unwrap_or_default();
        if options.was_clean && end_offset >= recovery_point && closed_at > end_offset {
            folder.record_loss(self.disk(), self.directory, end_offset..closed_at)?;
        } else if recovered.ends_early {
            folder.record_loss(self.disk(), self.directory, end_offset..recovery_point)?;
        }
        match fault {
            _ if end_offset < recovery_point => recovered.corrupt_at = Some(end_offset),
            Some(fault) => recovered.cut = self.cut_off(last, &cut_segments, &fault)?,
            None => {}
        }
        let size = replay.end_position();
        last.publish(Published { end_offset, size });
        if recovered.corrupt_at.is_none() {
            self.remove_snapshots_above(folder, end_offset)?;
            self.rewrite_past_recovery_point(&segments, recovery_point, &mut dirty_files)?;
        }
        let log_start_offset =
            self.drop_below_log_start(folder, &mut segments, options.log_start_offset, end_offset)?;
        dirty_files.forget_before(segments[0].base_offset());
        let durable_offset = recovery_point.min(end_offset).max(segments[0].base_offset());
        let is_snapshot_ahead = fault.is_some() && replay.snapshot_offset() > end_offset;
        let mut restored = self.finish(segments, replay, log_start_offset, end_offset, durable_offset, dirty_files);
        if is_snapshot_ahead {
            restored.producers = replay::producers_at(self.environment, &restored.segments, end_offset)?;
        }
        Ok((restored, recovered))
    }

    /// Finds and publishes the end offset of the last segment after a clean stop; `None` if its file is damaged.
    fn find_end(&self, last: &Arc<Segment>) -> Result<Option<Offset>> {
        let file = last.file(self.disk(), &self.environment.segment_cache)?;
        let mut walk = last.walk_before(self.disk(), &file, Offset::MAX, crate::formats::batch_walk::LOOKUP_CHUNK)?;
        let mut end_offset = last.base_offset();
        while let Some(found) = walk.next()? {
            match found {
                Ok(found) if found.header.base_offset >= end_offset && found.header.last_offset_delta >= 0 => {
                    end_offset = found.header.next_offset();
                }
                _ => return Ok(None),
            }
        }
        if last.relative(end_offset).is_none() {
            return Ok(None);
        }
        last.publish(Published { end_offset, ..last.published() });
        Ok(Some(end_offset))
    }

    /// Reads the leader epochs from their file; `None` if the file is missing or damaged and they must be rebuilt from the batches.
    fn read_epochs(&self) -> Result<Option<LeaderEpochs>> {
        let path = self.directory.join(EPOCHS);
        let Some(bytes) = disk::read_file(self.disk(), &path, u64::from(u32::MAX))? else {
            return Ok(None);
        };
        match LeaderEpochs::decode(&bytes) {
            Ok(epochs) => Ok(Some(epochs)),
            Err(problem) => {
                tracing::warn!(
                    code = "leader-epochs-corrupt",
                    file = %path.display(),
                    %problem,
                    "leader epoch checkpoint is corrupt; rebuilding it"
                );
                // The log takes the file for empty, so one without records would never replace it.
                remove_if_there(self.disk(), &path)?;
                Ok(None)
            }
        }
    }

    /// Returns a replay that starts at the newest readable snapshot in `from..=offset`, or without a snapshot at `from`, the base offset of
    /// the first segment. Without `epochs` it always starts at `from`, to rebuild them; a snapshot at that offset is still used, because it
    /// is the only source for the batches before it.
    fn start_replay(
        &self,
        folder: &Folder,
        offset: Offset,
        from: Offset,
        epochs: Option<LeaderEpochs>,
    ) -> Result<Replay<'_>> {
        let up_to = if epochs.is_some() { offset.max(from) } else { from };
        let epochs = epochs.unwrap_or_default();
        for snapshot in folder.snapshots.iter().rev().filter(|snapshot| (from..=up_to).contains(snapshot)) {
            if let Some(producers) = snapshot_file::read(self.disk(), self.directory, *snapshot)? {
                return Ok(Replay::new(self.environment, self.config, producers, *snapshot).with_epochs(epochs));
            }
        }
        Ok(Replay::new(self.environment, self.config, Producers::default(), from).with_epochs(epochs))
    }

    /// Removes the segments that lie completely below the log start offset, and returns that offset, limited to the offsets that the log
    /// has: the checkpoint may be older than the last deletion, or above the last record that survived.
    fn drop_below_log_start(
        &self,
        folder: &Folder,
        segments: &mut Vec<Arc<Segment>>,
        log_start_offset: Offset,
        end_offset: Offset,
    ) -> Result<Offset> {
        if self.is_start_unconfirmed || log_start_offset > end_offset {
            // The checkpoint may be another log's. The owner decides about the files.
            return Ok(log_start_offset.min(end_offset));
        }
        let dropped = segments.partition_point(|segment| segment.published().end_offset <= log_start_offset);
        // The active segment is never removed, nor one that was put back, or whose end a foreign segment hides.
        let stays = |segment: &Arc<Segment>| {
            segment.base_offset() < self.deleted_end
                || folder.losses.iter().any(|loss| loss.is_reported_gap_at(segment.base_offset()))
                || self.find_end_offset(segment).is_ok_and(|end| end > log_start_offset)
        };
        let dropped = segments[..dropped].iter().position(stays).unwrap_or(dropped).min(segments.len() - 1);
        if dropped > 0 {
            let (directory, reason) = (self.directory.display(), Reason::BelowLogStart);
            tracing::info!(%directory, segments = dropped, log_start_offset = log_start_offset.0, %reason, "deleted log segments");
            log_start_marker::begin_deletion(self.disk(), self.directory, segments[dropped].base_offset())?;
            snapshot_file::sync(self.disk(), self.directory, segments[dropped].base_offset())?;
            self.disk().sync_dir(self.directory)?;
        }
        for segment in segments.drain(..dropped) {
            remove_if_there(self.disk(), &segment.path(LOG))?;
            // The removals are synced one by one, so that a crash leaves no gap. Each `.log` file goes before its indexes, as in a
            // deletion.
            self.disk().sync_dir(self.directory)?;
            for suffix in [TXN_INDEX, TIME_INDEX, OFFSET_INDEX] {
                remove_if_there(self.disk(), &segment.path(suffix))?;
            }
        }
        if dropped > 0 || folder.is_deleting {
            log_start_marker::finish_deletion(self.disk(), self.directory)?;
        }
        Ok(log_start_offset.max(segments[0].base_offset()))
    }

    /// Saves and cuts off the bytes behind the log's end; `None` if there are none.
    fn cut_off(&self, last: &Arc<Segment>, cut_segments: &[Arc<Segment>], fault: &Fault) -> Result<Option<Cut>> {
        let file = last.file(self.disk(), &self.environment.segment_cache)?;
        let tail = fault.position..file.len()?;
        let later: u64 = cut_segments.iter().map(|segment| segment.published().size).sum();
        let bytes = tail.end - tail.start + later;
        if bytes == 0 && cut_segments.is_empty() {
            return Ok(None);
        }
        let mut suspect = has_whole_batch(&*file, tail.clone(), fault.offset)?;
        for segment in cut_segments {
            let file = segment.file(self.disk(), &self.environment.segment_cache)?;
            suspect |= has_whole_batch(&*file, 0..segment.published().size, fault.offset)?;
            segment.close_handles();
        }
        if suspect {
            partition_metadata::mark(self.disk(), self.directory, Condition::Suspect)?;
        }
        // The metadata log has no topic. It must open on a full disk, so that topics can be deleted.
        let may_drop = !suspect || self.disk().entry(&self.directory.join(partition_metadata::FILE_NAME))?.is_none();
        let kept_in = salvage::put_aside(
            self.disk(),
            self.directory,
            &*file,
            tail.clone(),
            fault.offset,
            cut_segments,
            may_drop,
        )?;
        // The cut must be durable before the next append, so that the old bytes cannot come back behind new ones.
        file.set_len(tail.start)?;
        file.sync_data()?;
        self.disk().sync_dir(self.directory)?;
        Ok(Some(Cut { at: fault.offset, bytes, suspect, kept_in }))
    }

    /// Writes the leader epochs ahead of a snapshot, because recovery rebuilds them only from the batches behind one.
    fn save_epochs(&self, replay: &mut Replay<'_>) -> Result<()> {
        if let Some(epochs) = replay.take_changed_epochs() {
            atomic_write(self.disk(), &self.directory.join(EPOCHS), &epochs.encode())?;
        }
        Ok(())
    }

    /// Writes a producer snapshot between two segments, as a roll does. Once the older segment is deleted, the snapshot is the only source
    /// for its producers.
    fn save_snapshot(&self, replay: &Replay<'_>, dirty_files: &mut DirtyFiles) {
        match snapshot_file::write(self.disk(), self.directory, replay.end_offset(), replay.producers()) {
            Ok(path) => dirty_files.add_file(path),
            Err(error) => tracing::warn!(
                code = "producer-snapshot-failed",
                directory = %self.directory.display(),
                %error,
                "failed to write producer snapshot"
            ),
        }
    }

    fn remove_snapshots_above(&self, folder: &Folder, end_offset: Offset) -> Result<()> {
        for snapshot in folder.snapshots.iter().filter(|snapshot| **snapshot > end_offset) {
            remove_if_there(self.disk(), &file_names::path(self.directory, *snapshot, SNAPSHOT))?;
        }
        Ok(())
    }

    /// Writes the records above the recovery point again, so that the next flush syncs them.
    fn rewrite_past_recovery_point(
        &self,
        segments: &[Arc<Segment>],
        recovery_point: Offset,
        dirty_files: &mut DirtyFiles,
    ) -> Result<()> {
        for segment in segments_from(segments, recovery_point) {
            let file = segment.file(self.disk(), &self.environment.segment_cache)?;
            let from = segment.find(self.disk(), &file, recovery_point)?;
            let Published { size, .. } = segment.published();
            let position = from.map_or(size, |found| found.position);
            segment.before_rewrite(position);
            rewrite(&*file, position..size)?;
            dirty_files.add_segment(segment);
        }
        Ok(())
    }

    fn finish(
        &self,
        segments: Vec<Arc<Segment>>,
        replay: Replay<'_>,
        log_start_offset: Offset,
        end_offset: Offset,
        durable_offset: Offset,
        dirty_files: DirtyFiles,
    ) -> Restored {
        let (replayed, mut epochs, epochs_on_file) = replay.into_parts();
        epochs.truncate_from_end(end_offset);
        epochs.truncate_from_start(log_start_offset);
        segments.last().expect("a log has a segment").trust_aborted_from(end_offset);
        Restored {
            segments,
            log_start_offset,
            confirmed_start_max: if self.is_start_unconfirmed { Offset::ZERO } else { Offset::MAX },
            end_offset,
            durable_offset,
            producers: replayed.producers,
            snapshot_offset: replayed.snapshot_offset.min(end_offset),
            bytes_since_snapshot: replayed.bytes_since_snapshot,
            epochs,
            epochs_on_file,
            dirty_files,
            truncated_to: None,
        }
    }
}
