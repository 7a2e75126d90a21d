//! [`Compaction`]: removes the records of a log whose key has a newer record. Offsets and the order of records never change.
//!
//! ```text
//!    log start             first dirty               end of the key map        active segment
//!        |                      |                            |                       |
//!  ------|======compacted=======|===========dirty============|=======left alone======|=======
//!                               |-- 1. keys into the map --->|
//!        |-- 2. kept records into new segments, each swapped in by itself -->|
//! ```
//!
//! The work comes in short steps that need no lock, so that the owner sets the pace and can stop at any time. Segments are swapped oldest
//! first: wherever a crash interrupts, no value has outlived its tombstone, and no transaction its marker.
//!
//! `log/compact.rs` plans a compaction. `scan.rs` reads, `key_map.rs` has the newest offset of each key, `filter.rs` decides what stays,
//! `staged.rs` writes a new segment, `swap.rs` moves its files into place, and `progress.rs` remembers how far the log is compacted.
//! Source: Kafka `Cleaner`.

mod filter;
mod key_map;
mod progress;
mod scan;
mod staged;
mod swap;

use std::collections::VecDeque;
use std::ops::DerefMut;
use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Offset, Timestamp};

pub(crate) use self::filter::Filter;
use self::key_map::KeyMap;
pub(crate) use self::progress::CleanerCheckpoint;
use self::scan::{Chunk, decode, has_restored_marker, unreadable};
use self::staged::StagedSegment;
pub use self::swap::SwapError;
pub(crate) use self::swap::recover;
use crate::disk::{self, Cause};
use crate::error::{Error, Result};
use crate::formats::file_names::LOG;
use crate::formats::marker::{CompactionMarker, Marker};
use crate::formats::survey::Survey;
use crate::segment::Segment;
use crate::{CompactionReason, FileToken, Log, LogConfig, LogEnvironment, LogReader};

/// The terms of a compaction that are no settings of the log.
#[derive(Clone, Copy, Debug)]
pub struct CompactionOptions {
    /// The reason that permits it.
    pub reason: CompactionReason,
    /// The most memory for keys. A log with more dirty keys takes several compactions.
    pub key_map_bytes: usize,
    /// The bytes that one step reads, but for a batch that is larger.
    pub step_bytes: usize,
    /// False if tombstones and markers have to stay, because a replica may not have copied them yet.
    pub removes_tombstones: bool,
    /// The wall-clock time that has certainly been reached.
    pub now: Timestamp,
    /// The time by which it may be later than `now`. New delete horizons allow for it.
    pub clock_lead: Duration,
}

/// The next thing that the owner of a compaction has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionStep {
    /// Call [`Compaction::work`].
    Work,
    /// Call [`Compaction::swap`].
    Swap,
    /// Nothing: the compaction has ended.
    Done,
}

/// The counts of a compaction so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CompactionReport {
    /// The bytes that were read and written.
    pub io_bytes: u64,
    /// The size of the segments that were replaced.
    pub bytes_before: u64,
    /// The size of the segments that have replaced them.
    pub bytes_after: u64,
    /// True if the key map was full before the last dirty record.
    pub is_partial: bool,
}

/// One compaction of a log, under way.
#[derive(Debug)]
pub struct Compaction {
    environment: Arc<LogEnvironment>,
    /// Any truncation revokes it: that may remove a marker, and with it the knowledge that older records are aborted.
    token: FileToken,
    reason: CompactionReason,
    config: LogConfig,
    reader: LogReader,
    step_bytes: usize,
    /// The segments that are still to be copied.
    sources: VecDeque<Arc<Segment>>,
    /// The last segment with records in the key map. If it is truncated, the map may name records that are gone.
    newest: Arc<Segment>,
    keys: KeyMap,
    /// Without one, all batches from the log start offset on are kept as they are.
    filter: Option<Filter>,
    phase: Phase,
    /// The offset of the next record to copy.
    copy_from: Offset,
    staged: Option<StagedSegment>,
    report: CompactionReport,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Map,
    Copy,
    Swap,
    Done,
}

impl Compaction {
    pub(crate) fn new(
        log: &Log,
        token: FileToken,
        segments: Vec<Arc<Segment>>,
        first_dirty: Offset,
        filter: Option<Filter>,
        options: &CompactionOptions,
    ) -> Compaction {
        let reader = log.reader().strict();
        let environment = reader.environment().clone();
        let newest = segments.last().expect("a compaction has a segment").clone();
        Compaction {
            keys: KeyMap::new(first_dirty..newest.published().end_offset, options.key_map_bytes, &*environment.entropy),
            environment,
            token,
            reason: options.reason,
            config: log.config().clone(),
            reader,
            step_bytes: options.step_bytes,
            sources: segments.into(),
            newest,
            phase: if filter.is_some() { Phase::Map } else { Phase::Copy },
            filter,
            copy_from: log.log_start_offset(),
            staged: None,
            report: CompactionReport::default(),
        }
    }

    /// The next thing to do.
    pub fn next_step(&self) -> CompactionStep {
        match self.phase {
            Phase::Map | Phase::Copy => CompactionStep::Work,
            Phase::Swap => CompactionStep::Swap,
            Phase::Done => CompactionStep::Done,
        }
    }

    /// The reason that permits it.
    pub fn reason(&self) -> CompactionReason {
        self.reason
    }

    /// The counts so far.
    pub fn report(&self) -> CompactionReport {
        self.report
    }

    /// True if `error`, of [`Compaction::work`], only says that records were deleted from `log` or truncated meanwhile.
    pub fn was_overtaken(&self, log: &Log, error: &Error) -> bool {
        matches!(error, Error::OffsetOutOfRange { .. }) || self.is_outdated(log)
    }

    fn is_outdated(&self, log: &Log) -> bool {
        let is_switched_off = self.filter.is_some() && log.config().compaction.is_none();
        is_switched_off || self.token.is_revoked() || !log.may_compact(&self.newest)
    }

    /// Works through [`CompactionOptions::step_bytes`] of the log. Blocks; needs no lock.
    ///
    /// Errors, which end the compaction and leave the log as it is: `OffsetOutOfRange` if records were deleted or truncated meanwhile,
    /// `CorruptBatch`, `Disk`.
    pub fn work(&mut self) -> Result<()> {
        if self.token.is_revoked() {
            self.abandon();
        }
        match self.phase {
            Phase::Map => self.map_keys(),
            Phase::Copy => self.copy(),
            Phase::Swap | Phase::Done => Ok(()),
        }
        .inspect_err(|_| self.abandon())
    }

    /// Puts the new segment in the place of the old ones, durably, or ends the compaction if the log has changed too much. Blocks, but not
    /// while it holds the result of `lock`. The caller sees to it that the log is neither truncated nor deleted from during the call.
    pub fn swap<L: DerefMut<Target = Log>>(&mut self, lock: impl Fn() -> L) -> Result<(), SwapError> {
        assert_eq!(self.phase, Phase::Swap, "the new segment is complete");
        let staged = self.staged.as_ref().expect("a segment waits for its swap");
        let is_possible = |log: &Log| !self.is_outdated(log) && log.may_compact(&staged.replaced()[0]);
        if !is_possible(&lock()) {
            self.abandon();
            return Ok(());
        }

        let (directory, from) = (self.token.directory().display(), staged.segment().base_offset().0);
        tracing::debug!(%directory, from, reason = ?self.reason, "replacing segments with a compacted one");
        let disk = &*self.environment.disk;
        let loaded = lock().check_all_loaded();
        let prepared = loaded.and_then(|()| self.void_fingerprints(staged)).and_then(|()| self.prepare_markers(staged));
        if let Err(error) = prepared {
            self.abandon();
            return Err(SwapError::Harmless(error));
        }
        let swapped = swap::swap(&self.environment, &self.token, staged, || lock().swap_in(staged.segment().clone()));
        if let Err(error) = swapped {
            self.phase = Phase::Done;
            return Err(error);
        }
        if let Err(error) = self.mark(staged) {
            tracing::debug!(%directory, %error, "failed to mark a compacted segment");
        }
        self.report.bytes_before += staged.replaced().iter().map(|segment| segment.published().size).sum::<u64>();
        self.report.bytes_after += staged.size();
        self.phase = if self.sources.is_empty() { Phase::Done } else { Phase::Copy };
        if let (Phase::Done, Some(filter)) = (self.phase, &self.filter) {
            let progress =
                CleanerCheckpoint { first_dirty: self.keys.end_offset(), delete_horizon: filter.next_horizon() };
            lock().on_compacted(progress);
            progress.write(disk, self.token.directory()).map_err(SwapError::Harmless)?;
        }
        Ok(())
    }

    /// Removes the fingerprints of the segments that `staged` replaces. The swap makes that durable before it decides.
    /// Errors: `Replaced` if the file of a segment has been overwritten, so that the keys may be another log's.
    fn void_fingerprints(&self, staged: &StagedSegment) -> disk::Result<()> {
        let (disk, directory) = (&*self.environment.disk, self.token.directory());
        let known = Survey::read(disk, directory)?.fingerprints;
        // All keys are read before the first swap.
        let later = self.sources.iter().filter(|_| self.report.bytes_before == 0);
        if let Some(foreign) = staged.replaced().iter().chain(later).find(|it| it.contradicts(disk, &known)) {
            return Err(disk::Error::new("compact", &foreign.path(LOG), Cause::Replaced));
        }

        let mut void = staged.replaced().iter().flat_map(|segment| known.of(segment.base_offset()));
        void.try_for_each(|it| Marker::Fingerprint(*it).remove(disk, directory))
    }

    /// Leaves the files that tell the new segment from an older copy, and from another log's.
    fn mark(&self, staged: &StagedSegment) -> disk::Result<()> {
        let disk = &*self.environment.disk;
        if self.filter.is_some() {
            Marker::Compacted(staged.marker()).create(disk, self.token.directory())?;
        }
        staged.segment().take_fingerprint(disk).map(drop)
    }

    /// Removes the markers of the segments that `staged` replaces and of deleted ones, and notes an expiry.
    fn prepare_markers(&self, staged: &StagedSegment) -> disk::Result<()> {
        let (disk, directory) = (&*self.environment.disk, self.token.directory());
        if self.filter.as_ref().is_some_and(Filter::has_passed_horizon) {
            Marker::TombstonesExpired.create(disk, directory)?;
        }
        let (replaced, log_start) = (staged.marker().offsets, self.reader.log_start_offset());
        Marker::void(disk, directory, |marker| {
            let Marker::Compacted(CompactionMarker { offsets, .. }) = marker else { return false };
            offsets.end <= log_start || (offsets.start < replaced.end && replaced.start < offsets.end)
        })
    }

    /// Ends the compaction, and removes the files of a segment that was not swapped in. Blocks.
    pub fn abandon(&mut self) {
        self.phase = Phase::Done;
        self.staged.take().inspect(StagedSegment::discard);
    }

    fn map_keys(&mut self) -> Result<()> {
        let (from, end) =
            (self.keys.end_offset().max(self.reader.log_start_offset()), self.newest.published().end_offset);
        let chunk = Chunk::read(&self.reader, from..end, self.step_bytes)?;
        self.report.io_bytes += chunk.bytes;
        let first_left_out = self.add_keys(&chunk)?;
        self.keys.extend_to(first_left_out.unwrap_or(chunk.end_offset));
        self.report.is_partial = first_left_out.is_some();
        if self.report.is_partial || chunk.end_offset == end {
            self.sources.retain(|segment| segment.base_offset() < self.keys.end_offset());
            self.phase = Phase::Copy;
        }
        Ok(())
    }

    /// Adds the keys of `chunk` to the map. Returns the offset of the first record for which it has no room.
    fn add_keys(&mut self, chunk: &Chunk) -> Result<Option<Offset>> {
        for batch in &chunk.batches {
            if batch.header().attributes.is_control() || chunk.aborted_transaction(batch.header()).is_some() {
                continue;
            }
            for record in decode(batch)?.records() {
                let record = record.map_err(|_| unreadable(batch))?;
                if let Some(key) = record.key.filter(|_| record.offset >= self.keys.end_offset())
                    && !self.keys.put(key, record.offset)
                {
                    return Ok(Some(record.offset));
                }
            }
        }
        Ok(None)
    }

    /// Goes on at the log start if that has passed the records to copy. A log that loses records all the time would otherwise never be
    /// compacted.
    fn pass_over_deleted(&mut self) {
        let start = self.reader.log_start_offset();
        if start > self.copy_from {
            self.copy_from = start;
            self.sources.retain(|segment| segment.published().end_offset > start);
            self.staged.take().inspect(StagedSegment::discard);
        }
    }

    fn copy(&mut self) -> Result<()> {
        self.pass_over_deleted();
        let Some(source) = self.sources.front().cloned() else {
            self.abandon();
            return Ok(());
        };
        let end = source.published().end_offset;
        // The files of replaced segments are closed here and not in the swap, because freeing their space takes time.
        let unfinished = self.staged.take().filter(|staged| !staged.is_sealed());
        let create = || StagedSegment::create(&self.environment, &self.token, &self.config, source.base_offset());
        let staged = self.staged.insert(unfinished.map_or_else(create, Ok)?);

        let chunk = Chunk::read(&self.reader, self.copy_from..end, self.step_bytes)?;
        let ends_source = chunk.end_offset == end;
        let mut ends_segment = ends_source;
        // The batch before missing segments stays, or the next start would find a wider gap.
        let ends_at_gap = !ends_source && self.reader.skip_gap(chunk.end_offset) >= end;
        for batch in &chunk.batches {
            let is_last = batch.header().next_offset() == end;
            if let Some(next) = self.sources.get(1).filter(|_| is_last) {
                ends_segment = !staged.has_room_for(batch, next)?;
            }
            let aborted = chunk.aborted_transaction(batch.header());
            let is_surely_aborted = match &aborted {
                Some(aborted) if !batch.header().attributes.is_control() => {
                    !has_restored_marker(&self.reader, aborted)?
                }
                _ => false,
            };
            let must_stay =
                (is_last && ends_segment) || (ends_at_gap && batch.header().next_offset() == chunk.end_offset);
            let kept = match &mut self.filter {
                Some(filter) => filter.apply(batch, &self.keys, is_surely_aborted, must_stay)?,
                None => Some(batch.clone()),
            };
            if let Some(kept) = kept {
                staged.add(&kept, aborted)?;
            }
        }
        self.report.io_bytes += chunk.bytes + staged.write(chunk.end_offset)?;
        self.copy_from = chunk.end_offset;
        if ends_source {
            self.sources.pop_front();
            staged.take_place_of(source);
        }
        if ends_segment {
            staged.seal()?;
            self.phase = Phase::Swap;
        }
        Ok(())
    }
}
