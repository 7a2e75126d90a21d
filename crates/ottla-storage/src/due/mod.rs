//! [`DueIndex`]: the effect of the queue headers in a log: its delays, priorities, ids, duplicates, and records for one group.
//!
//! ```text
//!        log start                                                       end     high watermark
//!            |                                                            |            |
//!     |------|------ run ------------|------ run ------|- run -|-- tail --|            |
//!     |                  in files, merged over time            | in memory|
//! ```
//!
//! Each part lists its records twice: their marks in the order of the log, and their keys (`keys.rs`). The index is derived data, and
//! nothing in the log knows of it. A part counts only if the log has its last record in the same leader epoch, so no truncation or crash
//! can leave a wrong one. A part that is missing or damaged is indexed again, with all later ones. Entries outlive records that compaction
//! removes, until most of the log has gone that way. After a loss or a re-replication, the whole log is indexed again.
//!
//! - `tail.rs` indexes batches, with the ids of `unique.rs`. `query.rs` reads the index.
//! - `run.rs`, `section.rs` and `entry.rs` are the files. `load.rs` chooses among them after a restart, and `merge.rs` keeps them few.

mod entry;
mod keys;
mod limits;
mod load;
mod merge;
mod query;
mod run;
mod section;
mod tail;
mod unique;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_base::Offset;
use ottla_records::{Batch, batches};

use self::limits::{COMPACTED_BYTES_MIN, STEP_BYTES, TAIL_ENTRIES_MAX};
pub use self::merge::DueMerge;
use self::run::{NewRun, Run, Span};
use self::section::Unreadable;
use self::tail::Tail;
use self::unique::UniqueIds;
use crate::disk::{self, remove_if_there};
use crate::error::{Error, Result};
use crate::log::LogOutline;
use crate::{Access, LogReader, ReadRequest};

/// The due index of one log. It has no lock of its own, and all its methods but [`DueIndex::is_ready`] and [`DueIndex::end`] may block.
#[derive(Debug)]
pub struct DueIndex {
    log: LogReader,
    /// The log's folder, generation and start offset at the last [`DueIndex::prepare`].
    directory: Arc<Path>,
    generation: u64,
    log_start: Offset,
    /// The log's count of re-replications when the index was loaded.
    refetch_count: u64,
    /// Each begins where the one before it ends. The first may begin below the log start.
    runs: Vec<Arc<Run>>,
    tail: Tail,
    ids: UniqueIds,
    /// The file of a run that could not be read.
    damaged: Option<PathBuf>,
}

impl DueIndex {
    /// Returns an index that fits the log and can be extended: `known` if possible, or else one from the files. It changes files and does
    /// not sync them. The caller must keep the log's folder in its place from before it takes the `outline`.
    ///
    /// Errors: `Disk`, though not for a full one.
    pub fn prepare(known: Option<DueIndex>, outline: &LogOutline) -> Result<DueIndex> {
        // The leader may have lost some of the records too, which the leader epochs do not show.
        if known.as_ref().map_or(0, |index| index.refetch_count) != outline.refetch_count {
            DueIndex::remove_files(&*outline.reader.environment().disk, &outline.directory)?;
            return Ok(DueIndex::empty(outline));
        }

        let known = known.filter(|index| index.directory == outline.directory);
        if let Some(path) = known.as_ref().and_then(|index| index.damaged.as_ref()) {
            remove_if_there(&*outline.reader.environment().disk, path)?;
        }
        let mut index = match known.filter(|index| index.fits(outline)) {
            Some(index) => index,
            None => DueIndex::load(outline)?,
        };
        (index.generation, index.log_start) = (outline.generation, outline.offsets.start);
        index.trim()?;
        if outline.compacted_size.is_some_and(|size| index.log_bytes() > 4 * size + COMPACTED_BYTES_MIN as u64) {
            index.runs.iter().try_for_each(|run| run.remove())?;
            return Ok(DueIndex::empty(outline));
        }
        if index.tail.is_full() {
            match index.seal() {
                // Workers must be able to finish the jobs on a full disk, because that is what frees it.
                Err(error) if error.is_no_space() => index.tail.postpone(),
                sealed => sealed?,
            }
        }
        Ok(index)
    }

    /// False if the index needs [`DueIndex::prepare`] before anything else.
    pub fn is_ready(&self) -> bool {
        self.damaged.is_none()
            && !self.tail.is_full()
            && self.generation == self.log.generation()
            && self.log_start == self.log.log_start_offset()
            && self.log.is_in(&self.directory)
    }

    /// The offset up to which the log is indexed.
    pub fn end(&self) -> Offset {
        self.tail.span.end
    }

    /// Indexes the next batches below `up_to`, about one MiB. Returns false if there are none. `unique_window_ms` is
    /// `queue.unique.window.ms`.
    ///
    /// Errors: those of [`LogReader::read`], and `CorruptBatch`, before which the index then ends.
    pub fn extend(&mut self, up_to: Offset, unique_window_ms: i64) -> Result<bool> {
        let from = self.end();
        if from >= up_to {
            return Ok(false);
        }
        if self.tail.entry_count() >= TAIL_ENTRIES_MAX {
            self.tail.retry_run();
            return Ok(false);
        }
        let request =
            ReadRequest { from, up_to, bytes_max: STEP_BYTES, at_least_one_batch: true, access: Access::Copy };
        let read = self.log.verifying().read(request);
        if self.log.generation() != self.generation || self.log.log_start_offset() != self.log_start {
            return Ok(true);
        }
        for batch in batches(read?.bytes) {
            let batch = batch?;
            let header = batch.header();
            let is_in_place =
                header.base_offset < up_to && header.next_offset() > self.end() && header.next_offset() <= up_to;
            if !is_in_place || !batch.crc_is_valid() {
                return Err(Error::CorruptBatch { offset: self.end() });
            }
            self.add(&batch, unique_window_ms).map_err(|unreadable| self.on_unreadable(unreadable))?;
        }
        Ok(self.end() > from)
    }

    /// Indexes all of `batch`, or after an error none of it.
    fn add(&mut self, batch: &Batch, unique_window_ms: i64) -> Result<(), Unreadable> {
        let mut jobs = self.tail.read_jobs(batch);
        for job in &mut jobs {
            if let Some((id, from)) = job.id.zip(job.id_unused_from) {
                job.is_id_taken = self.first_with(id, from.max(self.log_start)..self.end())?.is_some();
            }
        }
        self.tail.add(batch, jobs, &mut self.ids, unique_window_ms);
        Ok(())
    }

    /// True if the log still has all that the index says, and nothing before that.
    fn fits(&self, outline: &LogOutline) -> bool {
        let Span { end, leader_epoch, .. } = self.tail.span;
        let is_untruncated = self.generation == outline.generation || outline.has_record_before(end, leader_epoch);
        self.damaged.is_none() && (self.log_start..=end).contains(&outline.offsets.start) && is_untruncated
    }

    /// Removes the parts below the log start.
    fn trim(&mut self) -> disk::Result<()> {
        let count = self.runs.partition_point(|run| run.span.end <= self.log_start);
        self.runs.drain(..count).try_for_each(|run| run.remove())?;
        self.tail.trim_to(self.log_start);
        self.ids.forget_below(self.log_start);
        Ok(())
    }

    /// The size of the indexed batches, apart from those in a part that begins below the log start.
    fn log_bytes(&self) -> u64 {
        self.runs.iter().filter(|run| run.span.start >= self.log_start).map(|run| run.span.log_bytes).sum()
    }

    /// Turns the tail into a run. A sync would delay a fetch, and the run is small enough to be indexed again after a power cut.
    fn seal(&mut self) -> disk::Result<()> {
        let span = Span { ids_from: self.ids.first_offset().unwrap_or(self.end()), ..self.tail.span };
        let new = NewRun::create(self.log.environment(), &self.directory, span)?;
        let (marks, due) = (self.tail.marks.iter().copied(), self.tail.due.iter().copied());
        let written: disk::Result<Run> =
            new.write(marks.map(Ok), due.map(Ok), self.ids.sightings_from(span.start).map(Ok));
        // A leftover file is removed by the next load.
        self.runs.push(Arc::new(written.inspect_err(|_| _ = new.remove())?));
        self.tail = Tail::new(span.end, span.leader_epoch);
        Ok(())
    }

    /// Has the next [`DueIndex::prepare`] drop the run, unless the fault is not that of its file.
    fn on_unreadable(&mut self, Unreadable { path, error }: Unreadable) -> Error {
        if error.is_damage() && self.runs.iter().any(|run| run.file.path == path) {
            report_damage(&error);
            self.damaged = Some(path);
        }
        error
    }
}

fn report_damage(error: &Error) {
    tracing::warn!(code = "due-index-corrupt", %error, "failed to read the index of delayed records; rebuilding it from the log");
}
