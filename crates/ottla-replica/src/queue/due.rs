//! The due index of a partition. Each replica derives its own from the records below its high watermark.

use ottla_base::{Delayed, DueKey, Lookahead, Offset, Timestamp};
use ottla_storage::{DueIndex, DueMerge};

use crate::{Error, Partition};

/// The most steps of about one MiB by which a query extends the index first.
const QUERY_STEPS_MAX: usize = 4;

type Slot = Option<Box<DueIndex>>;

impl Partition {
    /// The first `marks_max` marks from the offset `from` on, and the first `due_max` keys above `after`, without records below the log
    /// start. They may name records that compaction has removed. First extends the index to the high watermark, or by a bounded step if it
    /// is far behind, whatever `queue.headers` says. Blocks, but does not sync.
    ///
    /// Errors: those of [`Partition::leader_epoch`] for a replica without a role, and `Log`. If the log cannot be read, that is an error
    /// only once the index has nothing else to offer.
    pub fn look_ahead(
        &self,
        from: Offset,
        marks_max: usize,
        after: DueKey,
        due_max: usize,
    ) -> Result<Lookahead, Error> {
        let (found, extended) =
            self.query_index(|index, up_to| index.look_ahead((from, marks_max), (after, due_max), up_to))?;
        match extended {
            Err(error) if found.index_end <= from && found.due.is_empty() => Err(error),
            _ => Ok(found),
        }
    }

    /// The delayed records from the offset `from` on whose keys are above `after`; `None` while the index is still far behind. Otherwise
    /// like [`Partition::look_ahead`].
    pub fn delayed_after(&self, after: DueKey, from: Offset) -> Result<Option<Delayed>, Error> {
        let ((delayed, is_complete), _) =
            self.query_index(|index, up_to| Ok((index.delayed_after(after, from, up_to)?, index.end() >= up_to)))?;
        Ok(is_complete.then_some(delayed))
    }

    /// True if [`Partition::tend_due_index`] may have something to do. Never blocks.
    pub fn due_index_needs_tending(&self) -> bool {
        let obeys_headers = self.config().queue.obeys_headers;
        match self.queue.index.try_lock().as_deref() {
            None => true,
            Some(None) => obeys_headers,
            Some(Some(index)) => {
                let is_behind = obeys_headers && index.end() < self.high_watermark();
                is_behind || !index.is_ready() || index.merge_bytes().is_some()
            }
        }
    }

    /// Takes a step of the background work on the due index: merges some of its files, or else extends it. Returns false if there was
    /// nothing to do. Blocks. Errors: as for [`Partition::look_ahead`].
    pub fn tend_due_index(&self, now: Timestamp) -> Result<bool, Error> {
        let mut slot = self.queue.index.lock();
        let index = self.ready_index(&mut slot)?;
        let Some(mut merge) = self.begin_merge(index, now)? else {
            return Ok(self.config().queue.obeys_headers && self.extend_index(index, self.indexable_end())?);
        };
        drop(slot);
        merge.write();
        let mut slot = self.queue.index.lock();
        let index = self.ready_index(&mut slot)?;
        let _folder = self.lock_folder()?;
        self.replica_epoch()?;
        index.finish_merge(merge).map(|()| true).map_err(|error| self.on_log_error(error))
    }

    /// The offset of the first record that is due after `time`, or that the index has not seen yet.
    pub(super) fn first_due_after(&self, time: Timestamp) -> Result<Offset, Error> {
        let first = self.query_index(|index, up_to| {
            let delayed = index.delayed_after(DueKey::last_due_at(time), Offset::ZERO, up_to)?;
            Ok(delayed.first_offset.unwrap_or(index.end().min(up_to)))
        });
        first.map(|(first, _)| first)
    }

    /// The offset from which the log may have unique ids with the timestamp `time` or a later one.
    pub(super) fn unique_ids_from(&self, time: Timestamp) -> Result<Offset, Error> {
        let ((has_ids, end), _) =
            self.query_index(|index, up_to| Ok((index.has_unique_id_since(time), index.end().min(up_to))))?;
        // The index may already have forgotten the first of them.
        let first = if has_ids { self.log().offset_for_timestamp(time, end)? } else { None };
        Ok(first.map_or(end, |first| first.offset))
    }

    /// Extends the index and runs `query` with the offset that it should reach. Also returns the outcome of the extension.
    fn query_index<T>(
        &self,
        query: impl Fn(&mut DueIndex, Offset) -> ottla_storage::Result<T>,
    ) -> Result<(T, Result<(), Error>), Error> {
        self.replica_epoch()?;
        let mut slot = self.queue.index.lock();
        loop {
            let generation = self.log().generation();
            let up_to = self.indexable_end();
            let mut extended = Ok(true);
            for _ in 0..QUERY_STEPS_MAX {
                if matches!(extended, Ok(true)) {
                    extended = self.extend_index(self.ready_index(&mut slot)?, up_to);
                }
            }
            let index = self.ready_index(&mut slot)?;
            match query(index, up_to) {
                // The high watermark from before a truncation does not apply to the log after it.
                Ok(_) if self.log().generation() != generation => {}
                Ok(found) => return Ok((found, extended.map(drop))),
                Err(error) if index.is_ready() => return Err(error.into()),
                // A damaged run is dropped with all later ones, which leaves less to fail each time.
                Err(_) => {
                    let index = self.ready_index(&mut slot)?;
                    return Ok((query(index, up_to)?, Ok(())));
                }
            }
        }
    }

    /// The high watermark. A follower stops at records that it has lost, because it will get them again.
    fn indexable_end(&self) -> Offset {
        match self.leader_epoch() {
            Ok(_) => self.high_watermark(),
            Err(_) => self.high_watermark().min(self.with_log(|log| log.whole_up_to())),
        }
    }

    fn ready_index<'a>(&self, slot: &'a mut Slot) -> Result<&'a mut DueIndex, Error> {
        if !slot.as_ref().is_some_and(|index| index.is_ready()) {
            let _folder = self.lock_folder()?;
            self.replica_epoch()?;
            let outline = self.with_log(|log| log.outline());
            let prepared = DueIndex::prepare(slot.take().map(|index| *index), &outline);
            *slot = Some(Box::new(prepared.map_err(|error| self.on_log_error(error))?));
        }
        Ok(slot.as_deref_mut().expect("the index was just prepared"))
    }

    fn extend_index(&self, index: &mut DueIndex, up_to: Offset) -> Result<bool, Error> {
        let extended = index.extend(up_to, self.config().queue.unique_window_ms);
        extended.map_err(|error| self.on_read_error(index.end(), error))
    }

    /// Begins the merge that is due, unless it would take the disk space that records need.
    fn begin_merge(&self, index: &DueIndex, now: Timestamp) -> Result<Option<DueMerge>, Error> {
        let guard = self.binding.load().durability.space_guard.clone();
        let fits = |bytes| guard.is_none_or(|guard| guard.leaves_half_of_reserve(bytes, now));
        if !index.merge_bytes().is_some_and(fits) {
            return Ok(None);
        }
        let _folder = self.lock_folder()?;
        self.replica_epoch()?;
        if !index.is_ready() {
            return Ok(None);
        }
        index.begin_merge().map_err(|error| self.on_log_error(error))
    }
}
