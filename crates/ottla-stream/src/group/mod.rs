//! [`Group`]: a consumer group, with its consumers and pending entries. `read.rs`, `claim.rs` and `pending.rs` have its larger commands.
//!
//! A command first reads all that it needs from the log, and only then changes the pending entries, so a failed read leaves them intact.
//! One that can make the group larger gets `others_bytes`, the stored size of the stream's other groups; `size.rs` has that of this one.

mod claim;
mod pending;
mod read;
mod signals;
mod size;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use ottla_base::{Offset, Timestamp};

use self::size::{PENDING_BYTES_MAX, Size};
use crate::entries::Position;
use crate::limits::{CONSUMERS_MAX, PENDING_MAX, check_name, check_state};
use crate::{EntryId, Error, Log};

/// Pending entries are stored together if they are in the same page of this many offsets.
pub(crate) const PENDING_PAGE_OFFSETS: i64 = 64;

/// The times of a busy consumer are stored this often, and not with each delivery. Those of an idle one wait for its next delivery.
const TIMES_STORED_EVERY_MS: i64 = 10_000;

/// The name of a group or a consumer. It is a copy, which keeps no request's buffer alive.
pub(crate) type Name = Arc<[u8]>;

#[derive(Debug, Default)]
pub(crate) struct Group {
    progress: Progress,
    consumers: BTreeMap<Name, Consumer>,
    pending: BTreeMap<EntryId, Pending>,
    /// The pages that are stored or have changed.
    pages: BTreeMap<i64, Page>,
    changes: Changes,
    size: Size,
    /// The oldest of the entries that were acknowledged in the last second with any, and the time of that. It is not stored.
    last_acknowledged: Option<(EntryId, Timestamp)>,
    /// The first entry that was not delivered at the last report. It is not stored.
    reported_undelivered: Option<EntryId>,
}

#[derive(Debug)]
struct Page {
    /// Two IDs that enclose its pending entries.
    first: EntryId,
    last: EntryId,
    stored_bytes: usize,
}

/// A group's place in its stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    pub(crate) last_delivered_id: EntryId,
    /// The number of entries ever added up to that ID, if it is known.
    pub(crate) entries_read: Option<i64>,
    /// The offset after that ID, if a delivery has set it.
    pub(crate) next_offset: Option<Offset>,
}

#[derive(Debug)]
pub(crate) struct Consumer {
    pub(crate) times: Times,
    stored_active_time: Option<Timestamp>,
    pub(crate) pending: BTreeSet<EntryId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Times {
    /// The last attempt to read or claim.
    pub(crate) seen: Timestamp,
    /// The last attempt that made an entry pending for the consumer.
    pub(crate) active: Option<Timestamp>,
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pending {
    pub(crate) offset: Offset,
    /// One of the group's consumers.
    pub(crate) owner: Name,
    pub(crate) delivery_time: Timestamp,
    pub(crate) delivery_count: i64,
}

/// The parts of a group that differ from what is stored.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    pub(crate) has_progress: bool,
    pub(crate) consumers: BTreeSet<Name>,
    pub(crate) pages: BTreeSet<i64>,
}

impl Pending {
    /// True if the record is in a loss that no operator has acknowledged. It may come back, so it does not count as deleted.
    fn is_lost(&self, log: &dyn Log) -> bool {
        log.losses().iter().any(|lost| lost.contains(&self.offset))
    }

    pub(crate) fn idle_ms(&self, now: Timestamp) -> i64 {
        ms_since(self.delivery_time, now)
    }

    fn page(&self) -> i64 {
        self.offset.0 / PENDING_PAGE_OFFSETS
    }
}

/// The time from `then` to `now`; 0 if the clock has gone back.
pub(crate) fn ms_since(then: Timestamp, now: Timestamp) -> i64 {
    now.0.saturating_sub(then.0).max(0)
}

impl Group {
    pub(crate) fn new(name: &[u8], progress: Progress) -> Group {
        let size = Size { group_name: name.len(), ..Size::default() };
        Group { progress, size, changes: Changes { has_progress: true, ..Changes::default() }, ..Group::default() }
    }

    pub(crate) fn progress(&self) -> Progress {
        self.progress
    }

    pub(crate) fn consumers(&self) -> &BTreeMap<Name, Consumer> {
        &self.consumers
    }

    pub(crate) fn pending(&self) -> &BTreeMap<EntryId, Pending> {
        &self.pending
    }

    /// The last entries that the group is known to have got. Its last ID is that of an entry only if a delivery has set it.
    pub(crate) fn last_delivered(&self) -> impl Iterator<Item = Position> {
        let Progress { last_delivered_id, next_offset, .. } = self.progress;
        let pending = self.pending.last_key_value().map(|(&id, pending)| Position { offset: pending.offset, id });
        next_offset.map(|next| Position { offset: next + -1, id: last_delivered_id }).into_iter().chain(pending)
    }

    pub(crate) fn set_progress(&mut self, progress: Progress) {
        self.changes.has_progress |= self.progress != progress;
        self.progress = progress;
    }

    /// XGROUP CREATECONSUMER. Returns false if the consumer exists.
    pub(crate) fn create_consumer(&mut self, name: &[u8], others_bytes: usize, now: Timestamp) -> Result<bool, Error> {
        if self.consumers.contains_key(name) {
            return Ok(false);
        }
        check_name("consumer", name)?;
        if self.consumers.len() >= CONSUMERS_MAX {
            return Err(Error::new(format!(
                "ERR a group has at most {CONSUMERS_MAX} consumers: delete unused ones with XGROUP DELCONSUMER"
            )));
        }
        check_state(others_bytes + self.stored_bytes() + self.key_bytes() + name.len())?;
        self.insert_consumer(name.into(), Times { seen: now, active: None });
        Ok(true)
    }

    /// XGROUP DELCONSUMER. Returns the number of its pending entries.
    pub(crate) fn delete_consumer(&mut self, name: &[u8]) -> usize {
        let Some((name, consumer)) = self.consumers.remove_entry(name) else {
            return 0;
        };
        self.size.consumer_names -= name.len();
        self.changes.consumers.insert(name);
        self.acknowledge(&consumer.pending)
    }

    /// Removes `ids` from the pending entries, and returns the number that were there.
    pub(crate) fn acknowledge<'a>(&mut self, ids: impl IntoIterator<Item = &'a EntryId>) -> usize {
        let mut count = 0;
        for &id in ids {
            if let Some(pending) = self.pending.remove(&id) {
                self.release(id, &pending);
                count += 1;
            }
        }
        count
    }

    /// Adds a consumer that does not exist.
    pub(crate) fn insert_consumer(&mut self, name: Name, times: Times) {
        self.size.consumer_names += name.len();
        self.changes.consumers.insert(name.clone());
        self.consumers.insert(name, Consumer { times, stored_active_time: times.active, pending: BTreeSet::new() });
    }

    /// Makes `id` pending, or replaces its owner and counters.
    pub(crate) fn insert_pending(&mut self, id: EntryId, pending: Pending) {
        let (page, owner) = (pending.page(), pending.owner.clone());
        if let Some(previous) = self.pending.insert(id, pending) {
            self.release(id, &previous);
        }
        self.consumers.get_mut(&owner).expect("the owner of an entry is a consumer").pending.insert(id);
        self.size.page_growth += owner.len() + PENDING_BYTES_MAX;
        let Page { first, last, .. } = self.pages.entry(page).or_insert(Page { first: id, last: id, stored_bytes: 0 });
        (*first, *last) = (id.min(*first), id.max(*last));
        self.changes.pages.insert(page);
    }

    /// Drops what refers to offsets from `log_end` on, whose records are lost.
    pub(crate) fn truncate(&mut self, log_end: Offset, last_usable_id: EntryId) {
        let lost = self.pending.iter().filter(|(_, pending)| pending.offset >= log_end);
        self.acknowledge(&lost.map(|(&id, _)| id).collect::<Vec<_>>());
        if self.progress.next_offset > Some(log_end) {
            let last_delivered_id = self.progress.last_delivered_id.min(last_usable_id);
            self.set_progress(Progress { last_delivered_id, entries_read: None, next_offset: None });
        }
    }

    pub(crate) fn has_changes(&self) -> bool {
        self.changes != Changes::default()
    }

    /// The caller tells [`Group::set_page_bytes`] the new size of each changed page.
    pub(crate) fn take_changes(&mut self) -> Changes {
        self.size.page_growth = 0;
        let changes = std::mem::take(&mut self.changes);
        for page in &changes.pages {
            if self.page(*page).next().is_none() {
                self.size.pages -= self.pages.remove(page).map_or(0, |page| page.stored_bytes);
            }
        }
        changes
    }

    /// All parts that may be stored, for a group that is destroyed.
    pub(crate) fn into_parts(mut self) -> Changes {
        self.changes.consumers.extend(self.consumers.into_keys());
        Changes { has_progress: true, consumers: self.changes.consumers, pages: self.pages.into_keys().collect() }
    }

    /// The pending entries of `page`.
    pub(crate) fn page(&self, page: i64) -> impl Iterator<Item = (&EntryId, &Pending)> {
        let enclosed = self.pages.get(&page).into_iter().flat_map(|page| self.pending.range(page.first..=page.last));
        enclosed.filter(move |(_, pending)| pending.page() == page)
    }

    /// Notes an attempt of a consumer, which is created if need be. Returns its name for new pending entries.
    fn see(&mut self, name: &[u8], others_bytes: usize, now: Timestamp) -> Result<Name, Error> {
        self.create_consumer(name, others_bytes, now)?;
        let only = (Bound::Included(name), Bound::Included(name));
        let (name, consumer) = self.consumers.range_mut::<[u8], _>(only).next().expect("the consumer was just created");
        consumer.times.seen = now;
        Ok(name.clone())
    }

    /// Notes that entries have become pending for a consumer.
    fn activate(&mut self, name: &Name, now: Timestamp) {
        let consumer = self.consumers.get_mut(name).expect("the owner of an entry is a consumer");
        consumer.times.active = Some(now);
        if consumer.stored_active_time.is_none_or(|stored| ms_since(stored, now) >= TIMES_STORED_EVERY_MS) {
            consumer.stored_active_time = Some(now);
            self.changes.consumers.insert(name.clone());
        }
    }

    /// Takes an entry that is no longer pending from its owner and its page.
    fn release(&mut self, id: EntryId, pending: &Pending) {
        if let Some(owner) = self.consumers.get_mut(&pending.owner) {
            owner.pending.remove(&id);
        }
        self.changes.pages.insert(pending.page());
    }
}

fn too_many_pending() -> Error {
    Error::new(format!("ERR a group has at most {PENDING_MAX} pending entries: acknowledge some with XACK"))
}
