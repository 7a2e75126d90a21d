//! [`Entries`]: a stream without its groups. The entries are the visible records from the trim point on, except the deleted ones.
//!
//! `find.rs` finds entries, through `cache.rs` and `open_batch.rs`. `read.rs`, `add.rs`, `edit.rs` and `trim.rs` have the commands.
//! `create_time.rs` rejects those that would lose entries whose IDs have no time.
//!
//! ```text
//!   log start     trim point               records end      seen end      visible end
//!       |             |                         |               |              |
//!   ----+-------------+======x====xxx===========+---------------+==============+
//!       | trimmed     | entries, x for deleted  | only markers  | not yet read |
//! ```

mod add;
mod cache;
mod create_time;
mod edit;
mod find;
mod open_batch;
mod read;
mod skipped;
mod summary;
mod trim;

use std::collections::BTreeSet;
use std::ops::Range;

use ottla_base::{LeaderEpoch, Markers, Offset, Timestamp};

pub(crate) use self::add::Addition;
use self::cache::Cache;
pub(crate) use self::create_time::{check_group_id, check_ids_rise, has_create_time};
use self::skipped::Skipped;
pub(crate) use self::summary::Summary;
use self::trim::Gaps;
use crate::ranges::Ranges;
use crate::{EntryId, Error, IdKind, Log};

/// Deleted ranges are stored together if they begin within the same page of this many offsets.
pub(crate) const DELETED_PAGE_OFFSETS: i64 = 1024;

/// The place of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) offset: Offset,
    pub(crate) id: EntryId,
}

/// The facts about a stream that its log does not have. Appends make the stored head outdated, and loading reads the log from there on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    /// The last ID that was added or set. Its entry may be gone.
    pub(crate) last_id: EntryId,
    /// The end of the last record that `last_id` accounts for.
    pub(crate) records_end: Offset,
    /// The number of entries ever added, less [`Entries::count_added`]. Only XSETID changes it.
    pub(crate) entries_added_shift: i64,
    pub(crate) max_deleted_id: EntryId,
    pub(crate) trim_point: Offset,
    /// The leader epoch in which any state of the stream was last stored. The first format has none.
    pub(crate) stored_in: Option<LeaderEpoch>,
}

#[derive(Debug, Default)]
pub(crate) struct Entries {
    head: Head,
    is_head_changed: bool,
    /// The deleted offsets from `offsets.start` on.
    deleted: Ranges,
    changed_pages: BTreeSet<i64>,
    gaps: Gaps,
    skipped: Skipped,
    /// The visible offsets from the trim point on.
    offsets: Range<Offset>,
    /// See [`Log::promotion_markers`].
    promotion_markers: Markers,
    /// `head` and `last` account for the records below this offset.
    seen_end: Offset,
    /// The end of the stream's last own append, which may not be visible yet.
    appended_end: Offset,
    /// The first entry, unless it has been removed since.
    first: Option<Position>,
    /// The last entry, if it is known which one that is or that there is none.
    last: Option<Option<Position>>,
    cache: Cache,
}

impl Entries {
    /// The entries of a stored head. `without_gaps` is what [`Entries::take_head`] returned with it.
    pub(crate) fn new(head: Head, without_gaps: Range<Offset>) -> Entries {
        Entries { seen_end: head.records_end, head, gaps: Gaps::new(without_gaps), ..Entries::default() }
    }

    /// Adds a stored range of deleted offsets.
    pub(crate) fn load_deleted(&mut self, offsets: Range<Offset>) {
        let mut starts = vec![offsets.start];
        self.deleted.insert(offsets, |start| starts.push(start));
        // After a crash between two writes, the range may join others. Their pages then no longer agree with the set.
        if starts.len() > 2 {
            self.changed_pages.extend(starts.into_iter().map(page_of));
        }
    }

    /// The end of the records that the stored state can mean. Producers may have reused later offsets by now.
    pub(crate) fn valid_end(&self, log: &dyn Log) -> Offset {
        let diverged = self.head.stored_in.and_then(|epoch| log.diverged_since(epoch));
        diverged.unwrap_or_else(|| log.tail().end_offset)
    }

    /// Notes that state of the stream is about to be stored, if `has_other_changes` or the entries have changes.
    pub(crate) fn on_storing(&mut self, epoch: LeaderEpoch, has_other_changes: bool) {
        if has_other_changes || self.is_head_changed || !self.changed_pages.is_empty() {
            self.is_head_changed |= self.head.stored_in.replace(epoch) != Some(epoch);
        }
    }

    /// Ends the loading: drops what refers to offsets from `log_end` on, finds the last ID, and keeps the IDs of later records above it.
    /// `delivered` are the last entries that groups have got.
    pub(crate) fn finish_loading(
        &mut self,
        log: &mut dyn Log,
        log_end: Offset,
        delivered: impl Iterator<Item = Position>,
        now: Timestamp,
    ) -> Result<(), Error> {
        self.deleted.retain(Offset::ZERO..log_end, mark(&mut self.changed_pages));
        self.is_head_changed = self.gaps.truncate(log_end);
        if self.head.records_end > log_end {
            (self.head.records_end, self.head.trim_point) = (log_end, self.head.trim_point.min(log_end));
            self.head.last_id = self.head.last_id.min(last_usable_id(log, log_end));
            self.seen_end = log_end;
            self.is_head_changed = true;
        }
        // The head accounts for earlier entries, and XSETID may have taken their IDs back.
        let mut known_id = delivered.filter(|entry| entry.offset >= self.head.records_end).map(|entry| entry.id).max();
        self.observe(log);
        match self.catch_up(log) {
            // XADD must not depend on the bucket. The head has every ID that the clock may not have passed.
            Err(error) if error.is_not_yet() => {}
            result => result?,
        }
        if log.ids() == IdKind::Offsets {
            // If the topic once had LogAppendTime, its last record does not have the greatest ID. An unreadable record fails only reads.
            known_id = known_id.max(self.first(log).ok().flatten().map(|first| first.id));
        } else if self.last.is_some() {
            known_id = None;
        }
        if let Some(id) = known_id.filter(|&id| id > self.head.last_id) {
            (self.head.last_id, self.is_head_changed) = (id, true);
        }
        self.hold_append_time(log, now);
        Ok(())
    }

    /// Takes note of the log's visible offsets, without reading.
    pub(crate) fn observe(&mut self, log: &dyn Log) {
        let visible = log.visible();
        if visible.end < self.seen_end {
            (self.seen_end, self.last) = (visible.end, None);
        }
        self.offsets.end = visible.end;
        self.promotion_markers = log.promotion_markers();
        self.head.records_end = self.head.records_end.max(visible.start);
        self.move_start(visible.start.max(self.head.trim_point));
    }

    /// Returns false if there is surely no entry after `id`. After [`Entries::last`] it is exact, until the stream changes.
    pub(crate) fn may_have_after(&self, log: &dyn Log, id: EntryId) -> bool {
        let visible = log.visible();
        let is_after = |last: Position| last.id > id && last.offset >= visible.start;
        visible.end > self.seen_end || self.last.is_none_or(|last| last.is_some_and(is_after))
    }

    /// The last ID that was added or set.
    pub(crate) fn last_id(&mut self, log: &mut dyn Log) -> Result<EntryId, Error> {
        self.catch_up(log)?;
        Ok(self.head.last_id)
    }

    /// The ID that `$` stands for. It is below the entries of an open transaction, and those behind it, which readers have yet to get.
    pub(crate) fn last_visible_id(&mut self, log: &mut dyn Log) -> Result<EntryId, Error> {
        let last_id = self.last_id(log)?;
        if self.last.flatten().is_some_and(|last| last.id == last_id) || log.tail().end_offset <= self.offsets.end {
            return Ok(last_id);
        }
        Ok(self.last(log)?.map_or(EntryId::MIN, |last| last.id))
    }

    pub(crate) fn trim_point(&self) -> Offset {
        self.head.trim_point
    }

    /// The number of `offsets` that are neither trimmed nor deleted.
    pub(crate) fn count_kept(&self, offsets: Range<Offset>) -> i64 {
        let start = offsets.start.max(self.offsets.start).min(offsets.end);
        offsets.end - start - self.deleted.count_in(start..offsets.end)
    }

    /// The number of `offsets` that a promotion has taken.
    pub(crate) fn count_promotion_markers(&self, offsets: Range<Offset>) -> i64 {
        self.promotion_markers.count_in(offsets)
    }

    /// The number of entries ever added, unless XSETID has set another.
    fn count_added(&self) -> i64 {
        self.head.records_end.0 - self.count_promotion_markers(Offset::ZERO..self.head.records_end)
    }

    /// The head if it must be stored, with offsets that are known to be all records.
    pub(crate) fn take_head(&mut self) -> Option<(Head, Range<Offset>)> {
        std::mem::take(&mut self.is_head_changed).then(|| (self.head.clone(), self.gaps.last_without()))
    }

    /// The pages of deleted ranges that must be stored.
    pub(crate) fn take_deleted_pages(&mut self) -> impl Iterator<Item = (i64, Vec<Range<Offset>>)> {
        std::mem::take(&mut self.changed_pages).into_iter().map(|page| {
            let first = Offset(page * DELETED_PAGE_OFFSETS);
            (page, self.deleted.starting_in(first..first + DELETED_PAGE_OFFSETS).collect())
        })
    }

    /// Lets the cache keep all that a command reads, or no longer.
    pub(crate) fn hold_cache(&mut self, is_held: bool) {
        self.cache.is_held = is_held;
    }

    /// Ends a run, after which the cache keeps less.
    pub(crate) fn shrink_cache(&mut self) {
        self.cache.end_run();
    }

    pub(crate) fn drop_cache(&mut self) {
        (self.cache, self.first) = (Cache::default(), None);
    }

    /// Finds the last of the records that have become visible.
    fn catch_up(&mut self, log: &mut dyn Log) -> Result<(), Error> {
        let unseen = self.seen_end.max(self.offsets.start)..self.offsets.end;
        if let Some(last) = self.previous(log, unseen)? {
            self.head.last_id = self.head.last_id.max(last.id);
            self.head.records_end = self.head.records_end.max(last.offset + 1);
            self.last = Some(Some(last));
        }
        self.seen_end = self.offsets.end;
        Ok(())
    }

    fn move_start(&mut self, start: Offset) {
        if start > self.offsets.start {
            self.offsets.start = start;
            self.deleted.retain(start..Offset::MAX, mark(&mut self.changed_pages));
            self.gaps.forget_below(start);
            self.last = self.last.map(|last| last.filter(|last| last.offset >= start));
        }
    }

    /// Makes the log stamp later batches so that their IDs are above the last one.
    fn hold_append_time(&self, log: &mut dyn Log, now: Timestamp) {
        let tail = log.tail();
        let is_ahead = log.ids() != IdKind::Offsets
            && EntryId::of_record(tail.end_offset, Some(tail.append_time)) <= self.head.last_id;
        // The log must also learn that there is no bound, or no longer.
        log.hold_append_time(if is_ahead { time_after(self.head.last_id, log, now) } else { Timestamp::NONE });
    }
}

/// The greatest ID that stored state may keep after the log has lost records. IDs that are only offsets are then used again.
pub(crate) fn last_usable_id(log: &dyn Log, log_end: Offset) -> EntryId {
    match log.ids() {
        IdKind::Offsets => EntryId { ms: 0, seq: log_end.0.unsigned_abs() },
        IdKind::AppendTimes | IdKind::Any => EntryId::MAX,
    }
}

/// The earliest append time whose IDs are all above `id`.
fn time_after(id: EntryId, log: &dyn Log, now: Timestamp) -> Timestamp {
    let time = i64::try_from(id.ms).map_or(Timestamp(i64::MAX), Timestamp);
    // Only a forged header is ahead of the clock in such a topic, and it must not change the timestamps of other producers.
    let time = if log.ids() == IdKind::Any { time } else { time.min(now.max(log.tail().append_time)) };
    Timestamp(time.0.saturating_add(1))
}

fn page_of(start: Offset) -> i64 {
    start.0 / DELETED_PAGE_OFFSETS
}

/// Notes the page of a deleted range that has changed.
fn mark(pages: &mut BTreeSet<i64>) -> impl FnMut(Offset) {
    |start| {
        pages.insert(page_of(start));
    }
}
