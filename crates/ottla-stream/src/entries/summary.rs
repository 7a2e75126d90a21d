//! [`Summary`]: the counters of a stream, and Redis' rules for deriving a group's progress from them.

use super::Entries;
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
        let skipped = first.map_or(Ok(0), |first| self.count_skipped(log, first.offset))?;
        let head = &self.head;
        let length = first.map_or(0, |first| {
            let deleted = self.deleted.offset_count() - self.deleted.count_in(self.offsets.start..first.offset);
            head.records_end - first.offset - deleted - self.count_promotion_markers(first.offset..head.records_end)
        });
        Ok(Summary {
            length: length - skipped,
            entries_added: self.count_added().saturating_add(head.entries_added_shift).max(0),
            first_id: first.map_or(EntryId::MIN, |first| first.id),
            last_id: head.last_id,
            max_deleted_id: head.max_deleted_id,
        })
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
