//! XREADGROUP.

use std::ops::Bound;

use ottla_base::Timestamp;

use super::{Group, Name, Pending, Progress, too_many_pending};
use crate::command::op::GroupRead;
use crate::entries::{Entries, Position, Summary, check_ids_rise, has_create_time};
use crate::limits::{DELIVERY_STATE_BYTES_MAX, PENDING_MAX, read_bytes_max};
use crate::{EntryId, Error, Log, Writer};

impl Group {
    /// XREADGROUP. Writes nothing if it asks for new entries and there are none.
    pub(crate) fn read(
        &mut self,
        entries: &mut Entries,
        log: &mut dyn Log,
        read: &GroupRead,
        others_bytes: usize,
        now: Timestamp,
        out: &mut Writer,
    ) -> Result<(), Error> {
        let owner = self.see(&read.consumer, others_bytes, now)?;
        if let Some(after) = read.history_after {
            let ids = self.consumers[&owner].pending.range((Bound::Excluded(after), Bound::Unbounded)).take(read.count);
            let delivered = self.write_history(entries, log, ids.copied(), out)?;
            self.redeliver(&delivered, now);
            return Ok(());
        }
        check_ids_rise(entries.last_id(log)?.max(self.progress.last_delivered_id), log.ids())?;
        let Some(first) = self.first_new(entries, log)? else { return Ok(()) };
        let count = if read.is_noack {
            read.count
        } else {
            let room = self.room_for_pending(&owner, others_bytes, DELIVERY_STATE_BYTES_MAX)?;
            read.count.min(room).min(PENDING_MAX.saturating_sub(self.pending.len()))
        };
        if count == 0 {
            return Err(too_many_pending());
        }
        let (summary, mut delivered) = (entries.summary_at_once(log)?, Vec::new());
        entries.write_from(log, first, count, out, |entry| delivered.push(entry))?;
        self.set_progress(
            delivered.iter().fold(self.progress, |progress, &entry| progress.after(entry, entries, &summary)),
        );
        if !read.is_noack {
            self.deliver(&delivered, &owner, now);
        }
        Ok(())
    }

    /// The first entry that has not been delivered.
    fn first_new(&mut self, entries: &mut Entries, log: &mut dyn Log) -> Result<Option<Position>, Error> {
        let Progress { last_delivered_id, next_offset, .. } = self.progress;
        let is_delivered =
            |last: Position| last.id <= last_delivered_id && (last.id.ms > 0 || last_delivered_id.ms == 0);
        if entries.last(log)?.is_none_or(is_delivered) {
            return Ok(None);
        }

        if let Some(offset) = next_offset
            && let Some(next) = entries.first_from(log, offset)?
            && (next.id > last_delivered_id || (last_delivered_id.ms > 0 && has_create_time(log, Some(next))?))
        {
            return Ok(Some(next));
        }

        // After XSETID, entries from that offset on can have IDs that the group has passed.
        let first = entries.first_after(log, last_delivered_id)?;
        self.progress.next_offset = next_offset.filter(|_| first.is_none());
        Ok(first)
    }

    fn deliver(&mut self, delivered: &[Position], owner: &Name, now: Timestamp) {
        for &Position { offset, id } in delivered {
            self.insert_pending(id, Pending { offset, owner: owner.clone(), delivery_time: now, delivery_count: 1 });
        }
        self.activate(owner, now);
    }

    /// Writes the pending entries `ids`, and returns those that still exist.
    fn write_history(
        &self,
        entries: &mut Entries,
        log: &mut dyn Log,
        ids: impl Iterator<Item = EntryId>,
        out: &mut Writer,
    ) -> Result<Vec<EntryId>, Error> {
        let (array_start, mut count, mut existing) = (out.len(), 0, Vec::new());
        for id in ids {
            if entries.write_one(log, id, Some(self.pending[&id].offset), out)?.is_some() {
                existing.push(id);
            } else if self.pending[&id].is_lost(log) {
                continue;
            } else {
                out.array(2);
                out.id(id);
                out.null_array();
            }
            count += 1;
            if out.len() > read_bytes_max() {
                break;
            }
        }
        out.array_since(array_start, count);
        Ok(existing)
    }

    fn redeliver(&mut self, ids: &[EntryId], now: Timestamp) {
        for id in ids {
            let pending = self.pending.get_mut(id).expect("a consumer's entries are pending in its group");
            (pending.delivery_time, pending.delivery_count) = (now, pending.delivery_count.saturating_add(1));
            self.changes.pages.insert(pending.page());
        }
    }
}

impl Progress {
    /// The progress once `entry` is delivered.
    fn after(self, entry: Position, entries: &Entries, summary: &Summary) -> Progress {
        let may_have_skipped =
            self.last_delivered_id < summary.first_id || summary.has_deletions_from(self.last_delivered_id);
        let entries_read = match self.entries_read.filter(|_| !may_have_skipped) {
            // The stream's counters include markers and aborted records. So must this one, or the lag would never return to 0.
            Some(read) => {
                let passed = self.next_offset.map_or(0, |from| {
                    let markers = entries.count_promotion_markers(from..entry.offset);
                    (entries.count_kept(from..entry.offset) - markers).max(0)
                });
                Some(read.saturating_add(passed + 1))
            }
            None => summary.entries_up_to(entry.id),
        };
        Progress {
            last_delivered_id: self.last_delivered_id.max(entry.id),
            entries_read,
            next_offset: Some(entry.offset + 1),
        }
    }
}
