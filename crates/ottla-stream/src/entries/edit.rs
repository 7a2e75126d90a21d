//! XDEL and XSETID.

use std::collections::BTreeMap;

use ottla_base::{Offset, Timestamp};

use super::add::check_chosen_id;
use super::{Entries, mark};
use crate::command::op::SetId;
use crate::limits::DELETED_RANGES_MAX;
use crate::{EntryId, Error, Log};

impl Entries {
    /// XDEL. Returns the number of deleted entries. Their records stay in the log.
    pub(crate) fn delete(&mut self, log: &mut dyn Log, ids: &[EntryId]) -> Result<usize, Error> {
        let mut found = BTreeMap::new();
        for &id in ids {
            found.extend(self.offset_of(log, id, None)?.map(|offset| (offset, id)));
        }
        if self.range_count_with(&found) > DELETED_RANGES_MAX {
            return Err(Error::new(format!(
                "ERR the stream would have more than {DELETED_RANGES_MAX} separate ranges of deleted entries: trim it with XTRIM"
            )));
        }
        for (&offset, &id) in &found {
            self.deleted.insert(offset..offset + 1, mark(&mut self.changed_pages));
            self.head.max_deleted_id = self.head.max_deleted_id.max(id);
            self.is_head_changed = true;
            self.last.take_if(|last| last.is_some_and(|last| last.offset == offset));
        }
        Ok(found.len())
    }

    /// XSETID.
    pub(crate) fn set_id(&mut self, log: &mut dyn Log, set: &SetId, now: Timestamp) -> Result<(), Error> {
        check_chosen_id(set.last_id, log.ids(), now)?;
        let (summary, last, tail) = (self.summary(log)?, self.last(log)?, log.tail());
        let invisible = (tail.end_offset > self.offsets.end).then(|| self.last_id_bound(tail));
        let problem = if set.last_id < summary.max_deleted_id {
            "ID specified in XSETID is smaller than current max_deleted_entry_id"
        } else if Some(set.last_id) < last.map(|last| last.id).max(invisible) {
            "ID specified in XSETID is smaller than the target stream top item"
        } else if set.entries_added.is_some_and(|added| added < summary.length) {
            "entries_added specified in XSETID is smaller than the target stream length"
        } else {
            self.apply_set_id(set);
            self.hold_append_time(log, now);
            return Ok(());
        };
        Err(Error::new(format!("ERR The {problem}")))
    }

    fn apply_set_id(&mut self, set: &SetId) {
        let counted = self.count_added();
        let head = &mut self.head;
        head.last_id = set.last_id;
        head.entries_added_shift = set.entries_added.map_or(head.entries_added_shift, |added| added - counted);
        head.max_deleted_id = set.max_deleted_id.unwrap_or(head.max_deleted_id);
        self.is_head_changed = true;
    }

    /// The number of deleted ranges once the offsets of `more` are deleted too.
    fn range_count_with(&self, more: &BTreeMap<Offset, EntryId>) -> usize {
        let is_deleted = |offset: Offset| more.contains_key(&offset) || self.deleted.contains(offset);
        let begun = more.keys().filter(|&&offset| !is_deleted(offset + -1)).count();
        let joined = more.keys().filter(|&&offset| self.deleted.contains(offset + 1)).count();
        self.deleted.range_count() + begun - joined
    }
}
