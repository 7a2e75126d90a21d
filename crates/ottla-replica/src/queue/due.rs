//! The due index of a partition. Each replica derives its own from the records below its high watermark.

use ottla_base::{DueKey, Offset, Timestamp};
use ottla_storage::{DueIndex, DueMerge, LogOutline};
use parking_lot::Mutex;

use crate::{Error, Partition};

/// The most steps of about one MiB by which a query extends the index first.
const QUERY_STEPS_MAX: usize = 4;

type Slot = Option<Box<DueIndex>>;

/// Keeps the due index of the partition that its methods are given.
#[derive(Default)]
pub(super) struct DueIndexer {
    /// `None` until it is first needed.
    slot: Mutex<Slot>,
}

impl DueIndexer {
    pub(super) fn needs_tending(&self, partition: &Partition) -> bool {
        let obeys_headers = partition.config().queue.obeys_headers;
        match self.slot.try_lock().as_deref() {
            None => true,
            Some(None) => obeys_headers,
            Some(Some(index)) => {
                let is_behind = obeys_headers && index.end() < partition.high_watermark();
                is_behind || !index.is_ready() || index.merge_bytes().is_some()
            }
        }
    }

    pub(super) fn tend(&self, partition: &Partition, now: Timestamp) -> Result<bool, Error> {
        let mut slot = self.slot.lock();
        let index = ready_index(partition, &mut slot)?;
        let Some(mut merge) = begin_merge(partition, index, now)? else {
            let obeys_headers = partition.config().queue.obeys_headers;
            return Ok(obeys_headers && extend_index(partition, index, indexable_end(partition))?);
        };
        drop(slot);
        merge.write();
        let mut slot = self.slot.lock();
        let index = ready_index(partition, &mut slot)?;
        let _folder = partition.lock_folder()?;
        partition.replica_epoch()?;
        index.finish_merge(merge).map(|()| true).map_err(|error| partition.on_log_error(error))
    }

    /// The offset of the first record that is due after `time`, or that the index has not seen yet.
    pub(super) fn first_due_after(&self, partition: &Partition, time: Timestamp) -> Result<Offset, Error> {
        let first = self.query(partition, |index, up_to| {
            let delayed = index.delayed_after(DueKey::last_due_at(time), Offset::ZERO, up_to)?;
            Ok(delayed.first_offset.unwrap_or(index.end().min(up_to)))
        });
        first.map(|(first, _)| first)
    }

    /// The offset from which the log may have unique ids with the timestamp `time` or a later one.
    pub(super) fn unique_ids_from(&self, partition: &Partition, time: Timestamp) -> Result<Offset, Error> {
        let ((has_ids, end), _) =
            self.query(partition, |index, up_to| Ok((index.has_unique_id_since(time), index.end().min(up_to))))?;
        // The index may already have forgotten the first of them.
        let first = if has_ids { partition.log().offset_for_timestamp(time, end)? } else { None };
        Ok(first.map_or(end, |first| first.offset))
    }

    /// Extends the index and runs `query` with the offset that it should reach. Also returns the outcome of the
    /// extension.
    pub(super) fn query<T>(
        &self,
        partition: &Partition,
        query: impl Fn(&mut DueIndex, Offset) -> ottla_storage::Result<T>,
    ) -> Result<(T, Result<(), Error>), Error> {
        partition.replica_epoch()?;
        let mut slot = self.slot.lock();
        loop {
            let generation = partition.log().generation();
            let up_to = indexable_end(partition);
            let mut extended = Ok(true);
            for _ in 0..QUERY_STEPS_MAX {
                if matches!(extended, Ok(true)) {
                    extended = extend_index(partition, ready_index(partition, &mut slot)?, up_to);
                }
            }
            let index = ready_index(partition, &mut slot)?;
            match query(index, up_to) {
                // The high watermark from before a truncation does not apply to the log after it.
                Ok(_) if partition.log().generation() != generation => {}
                Ok(found) => return Ok((found, extended.map(drop))),
                Err(error) if index.is_ready() => return Err(error.into()),
                // A damaged run is dropped with all later ones, which leaves less to fail each time.
                Err(_) => {
                    let index = ready_index(partition, &mut slot)?;
                    return Ok((query(index, up_to)?, Ok(())));
                }
            }
        }
    }
}

/// The high watermark. A follower stops at records that it has lost, because it will get them again.
fn indexable_end(partition: &Partition) -> Offset {
    match partition.leader_epoch() {
        Ok(_) => partition.high_watermark(),
        Err(_) => partition.high_watermark().min(partition.with_log(|log| log.whole_up_to())),
    }
}

fn ready_index<'a>(partition: &Partition, slot: &'a mut Slot) -> Result<&'a mut DueIndex, Error> {
    if !slot.as_ref().is_some_and(|index| index.is_ready()) {
        let _folder = partition.lock_folder()?;
        partition.replica_epoch()?;
        let outline = partition.with_log(|log| LogOutline::of(log));
        let prepared = DueIndex::prepare(slot.take().map(|index| *index), &outline);
        *slot = Some(Box::new(prepared.map_err(|error| partition.on_log_error(error))?));
    }
    Ok(slot.as_deref_mut().expect("the index was just prepared"))
}

fn extend_index(partition: &Partition, index: &mut DueIndex, up_to: Offset) -> Result<bool, Error> {
    let extended = index.extend(up_to, partition.config().queue.unique_window_ms);
    extended.map_err(|error| partition.on_read_error(index.end(), error))
}

/// Begins the merge that is due, unless it would take the disk space that records need.
fn begin_merge(partition: &Partition, index: &DueIndex, now: Timestamp) -> Result<Option<DueMerge>, Error> {
    let guard = partition.binding.load().durability.space_guard.clone();
    let fits = |bytes| guard.is_none_or(|guard| guard.leaves_half_of_reserve(bytes, now));
    if !index.merge_bytes().is_some_and(fits) {
        return Ok(None);
    }
    let _folder = partition.lock_folder()?;
    partition.replica_epoch()?;
    if !index.is_ready() {
        return Ok(None);
    }
    index.begin_merge().map_err(|error| partition.on_log_error(error))
}
