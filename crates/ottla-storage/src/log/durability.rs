//! The files that a log has written and not yet synced, and the durable offset, which follows the log end offset.
//!
//! A flush covers everything that is dirty when it begins; later writes wait for the next flush. The result of a flush only counts if the
//! log's generation is still the same; otherwise its files stay dirty.
//!
//! A flush through the journal raises the durable offset too, but the segments stay [dirty](Segment::is_dirty), so that a roll, a
//! truncation or the log's closing has them synced. It even covers a roll, because a replay creates the new segment again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_base::Offset;

use super::Log;
use crate::disk::File;
use crate::disk::file_by_name::FileByName;
use crate::error::{Error, Result};
use crate::flush::{FlushKind, FlushPlan, FlushTicket, TAIL_LEN_MAX};
use crate::formats::file_names::{OFFSET_INDEX, TIME_INDEX, TXN_INDEX};
use crate::journal::Tail;
use crate::segment::{Segment, WrittenFile};

/// The files and names of one log that are written and not known to be durable.
#[derive(Debug, Default)]
pub(crate) struct DirtyFiles {
    unflushed: Unsynced,
    /// The files of the flush under way, with its ticket.
    flushing: Option<(FlushTicket, Unsynced)>,
    /// The position in the active segment up to which the last flush has journaled it, if it did.
    journaled_len: Option<u64>,
    /// The log end offset when the first segment or fingerprint was created whose name is not durable. The records from there on need the
    /// journal or a sync of the directory.
    new_names_from: Option<Offset>,
    /// The number of such creations, ever.
    creation_count: u64,
    /// The number of plans, ever.
    plan_count: u64,
}

/// The new names that a sync of the log's directory covers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NamesSynced {
    creation_count: u64,
    log_end_offset: Offset,
}

#[derive(Debug, Default)]
struct Unsynced {
    segments: BTreeMap<Offset, DirtySegment>,
    /// Small files that are only written as a whole, such as producer snapshots.
    files: BTreeSet<PathBuf>,
    /// True if the folder has file names that are not durable.
    names: bool,
    /// The new names when the flush under way began.
    new_names: NamesSynced,
}

#[derive(Debug)]
struct DirtySegment {
    segment: Arc<Segment>,
    indexes: bool,
    /// The position of the first byte that is not durable, if the file has only been appended to.
    appended_at: Option<u64>,
    /// The segment's size when the flush under way began.
    flushed_len: u64,
}

impl DirtyFiles {
    /// Adds a segment whose `.log` file has bytes that are not synced.
    pub(crate) fn add_segment(&mut self, segment: &Arc<Segment>) {
        self.entry(segment, None).appended_at = None;
    }

    /// Adds a segment that is appended to at `position`.
    pub(crate) fn add_append(&mut self, segment: &Arc<Segment>, position: u64) {
        self.entry(segment, Some(position));
    }

    /// Adds a segment whose `.log` file and indexes have bytes that are not synced. The names of the index files may be new.
    pub(crate) fn add_indexes(&mut self, segment: &Arc<Segment>) {
        self.entry(segment, None).indexes = true;
        self.mark_folder();
    }

    /// Adds a small file that was written as a whole under a new name.
    pub(crate) fn add_file(&mut self, path: PathBuf) {
        self.unflushed.files.insert(path);
        self.mark_folder();
    }

    /// Notes that the folder has file names that are not durable.
    pub(crate) fn mark_folder(&mut self) {
        self.unflushed.names = true;
    }

    /// True if the journal is likely to get the bytes at `position` of the active segment, as it got those shortly before.
    pub(crate) fn expects_journal(&self, position: u64) -> bool {
        self.journaled_len.is_some_and(|len| position < len + TAIL_LEN_MAX)
    }

    /// True if a flush is under way for which somebody may wait.
    pub(super) fn is_flush_awaited(&self) -> bool {
        self.flushing.as_ref().is_some_and(|(ticket, _)| ticket.kind == FlushKind::Awaited)
    }

    /// The segments whose indexes are not known to be durable.
    pub(super) fn indexed_segments(&self) -> impl Iterator<Item = &Arc<Segment>> {
        let in_flight = self.flushing.iter().map(|(_, unsynced)| unsynced);
        let segments = in_flight.chain([&self.unflushed]).flat_map(|unsynced| unsynced.segments.values());
        segments.filter(|dirty| dirty.indexes).map(|dirty| &dirty.segment)
    }

    pub(super) fn on_names_synced(&mut self, synced: NamesSynced) {
        let later_from = self.new_names_from.filter(|_| self.creation_count > synced.creation_count);
        self.new_names_from = later_from.map(|from| from.max(synced.log_end_offset));
    }

    /// True if a segment is not known to be durable.
    pub(crate) fn has_segments(&self) -> bool {
        let in_flight = self.flushing.iter().map(|(_, unsynced)| unsynced);
        in_flight.chain([&self.unflushed]).any(|unsynced| !unsynced.segments.is_empty())
    }

    /// True if the segment at `base_offset` is not known to be durable.
    pub(crate) fn has_segment(&self, base_offset: Offset) -> bool {
        let in_flight = self.flushing.iter().map(|(_, unsynced)| unsynced);
        in_flight.chain([&self.unflushed]).any(|unsynced| unsynced.segments.contains_key(&base_offset))
    }

    /// Removes the segments that begin at `offset` or later, after their files were deleted.
    pub(crate) fn forget_from(&mut self, offset: Offset) {
        self.abandon_flush();
        self.unflushed.segments.retain(|base_offset, _| *base_offset < offset);
    }

    /// Removes the segments that end at or before `offset`, after their files were deleted.
    pub(crate) fn forget_before(&mut self, offset: Offset) {
        let in_flight = self.flushing.iter_mut().map(|(_, unsynced)| unsynced);
        for unsynced in in_flight.chain([&mut self.unflushed]) {
            unsynced.segments.retain(|_, dirty| dirty.segment.published().end_offset > offset);
        }
    }

    /// Makes the files of the flush under way dirty again.
    fn abandon_flush(&mut self) {
        let Some((_, in_flight)) = self.flushing.take() else {
            return;
        };
        for (base_offset, dirty) in in_flight.segments {
            let (indexes, appended_at) = (dirty.indexes, dirty.appended_at);
            let merged = self.unflushed.segments.entry(base_offset).or_insert(dirty);
            merged.indexes |= indexes;
            merged.appended_at = merged.appended_at.min(appended_at);
        }
        self.unflushed.files.extend(in_flight.files);
        self.unflushed.names |= in_flight.names;
    }

    fn entry(&mut self, segment: &Arc<Segment>, appended_at: Option<u64>) -> &mut DirtySegment {
        let new = || DirtySegment { segment: segment.clone(), indexes: false, appended_at, flushed_len: 0 };
        self.unflushed.segments.entry(segment.base_offset()).or_insert_with(new)
    }
}

impl Unsynced {
    fn is_empty(&self) -> bool {
        self.segments.is_empty() && self.files.is_empty() && !self.names
    }

    /// True if nothing has changed but for appends.
    fn has_only_appends(&self) -> bool {
        let is_appended = |dirty: &DirtySegment| dirty.appended_at.is_some() && !dirty.indexes;
        self.files.is_empty() && !self.names && self.segments.values().all(is_appended)
    }
}

/// A recovery point to write to the checkpoint, with the log's generation at that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecoveryPoint {
    /// All records below are durable, in their segments or in the journal, and so are the names of these segments.
    pub offset: Offset,
    generation: u64,
}

impl Log {
    /// The end of the records that survive a power cut. It is at most the log end offset, and only [`Log::on_flushed`] raises it.
    pub fn durable_offset(&self) -> Offset {
        self.shared.durable_offset.get()
    }

    /// The log's generation, a number that rises with each truncation and each [`Log::invalidate_flushes`], and whenever the log is opened
    /// again in the same [`LogEnvironment`](crate::LogEnvironment).
    pub fn generation(&self) -> u64 {
        self.shared.generation.load(Ordering::SeqCst)
    }

    /// Returns the files and folders to sync so that everything appended by now is durable, or `None` if it is durable already.
    pub fn begin_flush(&mut self) -> Option<FlushPlan> {
        self.begin_flush_of(FlushKind::Awaited)
    }

    pub(super) fn begin_flush_of(&mut self, kind: FlushKind) -> Option<FlushPlan> {
        self.dirty_files.abandon_flush();
        if self.dirty_files.unflushed.is_empty() {
            return None;
        }
        let mut unsynced = std::mem::take(&mut self.dirty_files.unflushed);
        unsynced.segments.values_mut().for_each(|dirty| dirty.flushed_len = dirty.segment.published().size);
        unsynced.new_names = self.names_to_sync();

        let has_names = unsynced.names || self.dirty_files.new_names_from.is_some();
        let mut directories = if has_names { vec![self.directory.to_path_buf()] } else { Vec::new() };
        if self.is_new {
            // The parent folder holds the name of the log's folder.
            directories.extend(self.directory.parent().map(Path::to_path_buf));
        }

        self.active.expect_file(self.topic_id());
        let ticket = self.new_ticket(kind);
        let plan = FlushPlan::new(ticket, self.files_to_sync(&unsynced), directories);
        let tails = self.tails(&unsynced);
        self.dirty_files.flushing = Some((ticket, unsynced));
        Some(FlushPlan { tails, ..plan })
    }

    pub(super) fn new_ticket(&mut self, kind: FlushKind) -> FlushTicket {
        self.dirty_files.plan_count += 1;
        let number = self.dirty_files.plan_count;
        FlushTicket { generation: self.generation(), up_to: self.log_end_offset(), number, kind, is_journaled: false }
    }

    /// Notes that a segment or a fingerprint was created for the records from the log end offset on.
    pub(super) fn on_names_created(&mut self) {
        let end = self.log_end_offset();
        self.dirty_files.new_names_from.get_or_insert(end);
        self.dirty_files.creation_count += 1;
        self.deferred.add_names();
    }

    /// The new names that a sync of the directory covers if it begins now.
    pub(super) fn names_to_sync(&self) -> NamesSynced {
        NamesSynced { creation_count: self.dirty_files.creation_count, log_end_offset: self.log_end_offset() }
    }

    /// The new bytes in the segments, if they are all that is `unsynced` and the log has joined the journal.
    fn tails(&self, unsynced: &Unsynced) -> Vec<Tail> {
        let Some(log_id) = self.journaling.log_id().filter(|_| unsynced.has_only_appends()) else { return Vec::new() };
        let tail = |dirty: &DirtySegment| {
            Some(Tail {
                log_id,
                folder: self.directory.clone(),
                environment: self.environment.clone(),
                segment: dirty.segment.clone(),
                file: WrittenFile::of(&self.environment, &dirty.segment),
                bytes: dirty.appended_at?..dirty.flushed_len,
                has_new_names: self.dirty_files.new_names_from.is_some(),
            })
        };
        unsynced.segments.values().filter(|dirty| dirty.segment.is_dirty()).filter_map(tail).collect()
    }

    fn files_to_sync(&self, unsynced: &Unsynced) -> Vec<Arc<dyn File>> {
        let mut files = Vec::with_capacity(1);
        for DirtySegment { segment, indexes, .. } in unsynced.segments.values() {
            if segment.is_dirty() {
                files.push(WrittenFile::of(&self.environment, segment));
            }
            if *indexes {
                files.extend(self.index_files(segment));
            }
        }
        let written_whole = |path| FileByName::written_whole(self.environment.disk.clone(), path);
        files.extend(unsynced.files.iter().cloned().map(written_whole));
        files
    }

    pub(super) fn index_files(&self, segment: &Segment) -> [Arc<dyn File>; 3] {
        let by_name = |suffix| FileByName::open_when_used(self.environment.disk.clone(), segment.path(suffix));
        [OFFSET_INDEX, TIME_INDEX, TXN_INDEX].map(by_name)
    }

    /// Has it count as a fault if the file of one of the present segments goes.
    pub(super) fn expect_files(&self) {
        self.segments().iter().for_each(|segment| segment.expect_file(self.topic_id()));
    }

    /// Announces that the log's files are about to be removed or renamed on purpose. Otherwise a sync that misses one
    /// takes the log directory offline. A later flush expects the active segment's file again.
    pub fn release_files(&self) {
        self.release_files_except(&[]);
    }

    /// Releases the files of the segments that are not among `kept`.
    pub(super) fn release_files_except(&self, kept: &[Arc<Segment>]) {
        for segment in self.segments().iter() {
            let slot = kept.binary_search_by_key(&segment.base_offset(), |it| it.base_offset());
            if !slot.is_ok_and(|slot| Arc::ptr_eq(&kept[slot], segment)) {
                segment.release_file();
            }
        }
    }

    /// Reports that the flush of `ticket` has succeeded, and raises the durable offset. Returns true if the offset changed. The flush of an
    /// older generation changes nothing.
    pub fn on_flushed(&mut self, ticket: FlushTicket) -> bool {
        if ticket.kind == FlushKind::Deferred {
            self.on_deferred_flushed(ticket);
            return false;
        }

        let is_its_flush = |(in_flight, unsynced): &(FlushTicket, Unsynced)| {
            *in_flight == FlushTicket { is_journaled: false, ..ticket }
                && (!ticket.is_journaled || unsynced.has_only_appends())
        };
        if ticket.generation != self.generation() || !self.dirty_files.flushing.as_ref().is_some_and(is_its_flush) {
            return false;
        }
        let (_, synced) = self.dirty_files.flushing.take().expect("a flush is under way, as checked above");
        self.is_new = false;
        for (base_offset, dirty) in &synced.segments {
            if !ticket.is_journaled && !self.dirty_files.unflushed.segments.contains_key(base_offset) {
                dirty.segment.set_dirty(false);
            }
        }
        if !ticket.is_journaled {
            synced.segments.values().for_each(|dirty| dirty.segment.on_synced(dirty.flushed_len));
            self.dirty_files.on_names_synced(synced.new_names);
        }
        self.dirty_files.journaled_len =
            synced.segments.values().next_back().filter(|_| ticket.is_journaled).map(|dirty| dirty.flushed_len);
        let has_moved = ticket.up_to > self.durable_offset();
        if has_moved {
            self.shared.durable_offset.set(ticket.up_to);
        }
        // A replay of the journal notices a missing segment by itself.
        if has_moved && !ticket.is_journaled {
            self.mark_first_flush_of_segment(ticket.up_to);
        }
        self.check_invariants();
        has_moved
    }

    fn mark_first_flush_of_segment(&mut self, up_to: Offset) {
        let known_end = self.checkpoints.recovery_point_min().max(self.flush_markers.highest());
        if (known_end..up_to).contains(&self.active.base_offset()) && !self.reader().is_checked() {
            self.flush_markers.add(&*self.environment.disk, &self.directory, up_to);
        }
    }

    /// Makes flushes that are under way count for nothing, because the replica's role has changed or the log directory has failed.
    pub fn invalidate_flushes(&mut self) {
        self.dirty_files.abandon_flush();
        self.shared.generation.fetch_add(1, Ordering::SeqCst);
    }

    /// The recovery point to write to the checkpoint now. Pass it to [`Log::on_checkpointed`] once the checkpoint is durable.
    pub fn recovery_point(&self) -> RecoveryPoint {
        // A replay of the journal takes a missing segment below the recovery point for a removed one.
        let named = self.durable_offset().min(self.dirty_files.new_names_from.unwrap_or(Offset::MAX));
        let offset = self.integrity.corruption().map_or(named, |it| it.recovery_point);
        RecoveryPoint { offset, generation: self.generation() }
    }

    /// Reports that the checkpoint durably holds `recovery_point`. A truncation then no longer needs its file
    /// `truncation-checkpoint`, because the older recovery point, which may be above the truncation, is overwritten.
    pub fn on_checkpointed(&mut self, recovery_point: RecoveryPoint) -> Result<()> {
        if recovery_point.generation != self.generation() {
            return Ok(());
        }
        self.flush_markers.remove_up_to(&*self.environment.disk, &self.directory, recovery_point.offset)?;
        Ok(self.checkpoints.on_recovery_point_written(
            &*self.environment.disk,
            &self.directory,
            recovery_point.offset,
        )?)
    }

    /// The highest log start that the next start may find in the checkpoint.
    pub fn checkpointed_log_start_max(&self) -> Offset {
        self.checkpoints.log_start_max()
    }

    /// True if the checkpoint may have a higher log start than the log.
    pub fn has_stale_log_start(&self) -> bool {
        self.checkpoints.log_start_max() > self.log_start_offset()
    }

    /// Notes that `offset` is about to be written to the checkpoint.
    pub fn begin_log_start_checkpoint(&mut self, offset: Offset) {
        self.checkpoints.set_log_start_max(self.checkpoints.log_start_max().max(offset));
    }

    /// Notes that the checkpoint durably has `offset`.
    pub fn on_log_start_checkpointed(&mut self, offset: Offset) {
        self.checkpoints.set_log_start_max(offset);
    }

    /// Lets a flusher with a journal use it for this log, after the next flush. Does nothing if that is so already. If
    /// the marker cannot be created, flushes sync the segments.
    pub fn join_journal(&mut self) {
        self.journaling.join(&self.environment, &self.directory, self.active.base_offset(), &mut self.dirty_files);
    }

    /// True if `segment` has bytes that may be durable only in the journal, or not at all.
    pub(super) fn is_unsynced(&self, segment: &Arc<Segment>) -> bool {
        let base_offset = segment.base_offset();
        let awaits_flush = self.dirty_files.has_segment(base_offset) || self.deferred.has_segment(base_offset);
        segment.is_dirty() && (Arc::ptr_eq(segment, &self.active) || awaits_flush)
    }

    /// Syncs the segments and voids the log's entries in the journal, durably. It releases the files, so that a
    /// truncation can change them. Errors: `Sync`, `Disk`.
    pub(super) fn leave_journal(&mut self) -> Result<()> {
        self.settle()?;
        let has_marker = self.journaling.has_marker();
        let segments = self.segments();
        for segment in segments.iter().filter(|it| self.is_unsynced(it) && (has_marker || it.needs_read_back())) {
            segment.sync(&self.environment).map_err(Error::Sync)?;
        }
        self.journaling.void_all(&self.environment, &self.directory, &mut self.dirty_files)?;
        self.release_files();
        Ok(())
    }
}
