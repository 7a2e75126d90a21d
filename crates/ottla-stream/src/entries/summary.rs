//! [`Summary`]: the counters of a stream, and Redis' rules for deriving a group's progress from them.

use ottla_base::Offset;

use super::{Entries, Position};
use crate::{EntryId, Error, Log};

/// The counters of a stream. They count offsets, so they include transaction markers, aborted records and compacted ones.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    pub(crate) length: i64,
    pub(crate) entries_added: i64,
    /// `0-0` if there is no entry.
    pub(crate) first_id: EntryId,
    pub(crate) last_id: EntryId,
    pub(crate) max_deleted_id: EntryId,
}

impl Entries {
    pub(crate) fn summary(&mut self, log: &mut dyn Log) -> Result<Summary, Error> {
        let first = self.first(log)?;
        let length = self.length_from(log, first)?;
        Ok(self.summary_with(length, first.map_or(EntryId::MIN, |first| first.id)))
    }

    /// Like [`Entries::summary`], for a group's counters, which must not depend on the bucket. While that has not delivered the first or
    /// the last entry, their offsets count as entries, with IDs that no group has reached.
    pub(crate) fn summary_at_once(&mut self, log: &mut dyn Log) -> Result<Summary, Error> {
        match self.summary(log) {
            Err(error) if error.is_not_yet() => {}
            summary => return summary,
        }

        let first = self.deleted.skip_forward(self.offsets.start);
        let mut summary = self.summary_with(self.count_from(first), EntryId::of_record(first, None));
        if self.seen_end < self.offsets.end {
            let unread = self.offsets.end - self.head.records_end;
            summary.length += unread;
            summary.entries_added = summary.entries_added.saturating_add(unread);
            summary.last_id = EntryId::MAX;
        }
        Ok(summary)
    }

    /// The length of the stream if it began with `first`.
    pub(super) fn length_from(&mut self, log: &mut dyn Log, first: Option<Position>) -> Result<i64, Error> {
        let Some(first) = first else { return Ok(0) };
        let skipped = self.count_skipped(log, first.offset)?;
        Ok(self.count_from(first.offset) - skipped)
    }

    /// The number of offsets from `first` up to the last record, without deleted ones and the markers of a promotion.
    fn count_from(&self, first: Offset) -> i64 {
        let end = self.head.records_end;
        let deleted = self.deleted.offset_count() - self.deleted.count_in(self.offsets.start..first);
        end - first - deleted - self.count_promotion_markers(first..end)
    }

    fn summary_with(&self, length: i64, first_id: EntryId) -> Summary {
        Summary {
            length,
            entries_added: self.count_added().saturating_add(self.head.entries_added_shift).max(0),
            first_id,
            last_id: self.head.last_id,
            max_deleted_id: self.head.max_deleted_id,
        }
    }
}

impl Summary {
    /// Returns true if an entry from `id` on may have been deleted, so that counting deliveries does not tell a group's place.
    pub(crate) fn has_deletions_from(&self, id: EntryId) -> bool {
        self.length > 0 && self.max_deleted_id != EntryId::MIN && id <= self.max_deleted_id
    }

    /// The number of entries ever added up to `id`, if the counters tell it.
    pub(crate) fn entries_up_to(&self, id: EntryId) -> Option<i64> {
        if self.entries_added == 0 || (self.length == 0 && id <= self.last_id) {
            return Some(self.entries_added);
        }
        if id != EntryId::MIN && id < self.max_deleted_id {
            return None;
        }
        if id >= self.last_id {
            return (id == self.last_id).then_some(self.entries_added);
        }
        let is_whole = self.max_deleted_id == EntryId::MIN || self.max_deleted_id < self.first_id;
        (is_whole && id <= self.first_id).then(|| self.entries_added - self.length + i64::from(id == self.first_id))
    }

    /// The number of entries that a group has yet to deliver, if the counters tell it.
    pub(crate) fn lag(&self, last_delivered_id: EntryId, entries_read: Option<i64>) -> Option<i64> {
        if self.entries_added == 0 || self.length == 0 {
            return Some(0);
        }
        if last_delivered_id < self.first_id && self.max_deleted_id < self.first_id {
            return Some(self.length);
        }
        let counted = entries_read.filter(|_| !self.has_deletions_from(last_delivered_id));
        counted.or_else(|| self.entries_up_to(last_delivered_id)).map(|read| self.entries_added.saturating_sub(read))
    }
}
