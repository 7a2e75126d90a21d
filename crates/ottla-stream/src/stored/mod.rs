//! A stream's state in `__queue_state`: [`Writes`] gathers its changes, and [`load`] puts it together again. `codec.rs` has the bytes.
//!
//! Large changes may be written in several batches, and a crash may come between them. So values are written before deletions, and a
//! group's pending entries before its progress; and loading mends what refers to a missing group or consumer.

mod codec;
pub mod copy;

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::{Offset, Timestamp};

pub use self::codec::GROUP_KEY_PREFIX;
use self::codec::Key;
use crate::Error;
use crate::entries::Entries;
use crate::group::{Group, Name, Pending, Times};

/// A key, and its new value or `None` to delete it.
pub type Change = (Vec<u8>, Option<Vec<u8>>);

/// The reason why a stream cannot be loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// This version cannot read a key or a value.
    #[error("the stored state of a stream is malformed, or of a newer version")]
    Malformed,
    /// The last record cannot be read.
    #[error(transparent)]
    Log(Error),
}

/// Changes that have not been handed to the caller.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    values: Vec<Change>,
    deletions: BTreeSet<Vec<u8>>,
}

impl Writes {
    pub(crate) fn add_entries(&mut self, entries: &mut Entries) {
        if let Some((head, without_gaps)) = entries.take_head() {
            self.set(Key::Head, Some(codec::encode_head(&head, without_gaps)));
        }
        for (page, ranges) in entries.take_deleted_pages() {
            self.set(Key::Deleted { page }, codec::encode_deleted(page, &ranges));
        }
    }

    pub(crate) fn add_group(&mut self, name: &[u8], group: &mut Group) {
        let changes = group.take_changes();
        for consumer in &changes.consumers {
            let value = group.consumers().get(consumer).map(|consumer| codec::encode_times(consumer.times));
            self.set(Key::Consumer { group: name, consumer }, value);
        }
        for page in changes.pages {
            let value = codec::encode_pending(page, group.page(page));
            group.set_page_bytes(page, value.as_ref().map_or(0, Vec::len));
            self.set(Key::Pending { group: name, page }, value);
        }
        if changes.has_progress {
            self.set(Key::Group { group: name }, Some(codec::encode_progress(group.progress())));
        }
    }

    pub(crate) fn delete_group(&mut self, name: &[u8], group: Group) {
        let parts = group.into_parts();
        self.set(Key::Group { group: name }, None);
        parts.consumers.iter().for_each(|consumer| self.set(Key::Consumer { group: name, consumer }, None));
        parts.pages.into_iter().for_each(|page| self.set(Key::Pending { group: name, page }, None));
    }

    pub(crate) fn finish(mut self) -> Vec<Change> {
        self.values.extend(self.deletions.into_iter().map(|key| (key, None)));
        self.values
    }

    fn set(&mut self, key: Key<'_>, value: Option<Vec<u8>>) {
        let key = key.encode();
        if value.is_some() {
            // A group may have been destroyed and created again.
            self.deletions.remove(&key);
            self.values.push((key, value));
        } else {
            self.deletions.insert(key);
        }
    }
}

/// The offset that the partition had reached, as far as this one key and value prove it.
pub fn reached_offset(key: &[u8], value: &[u8]) -> Option<Offset> {
    match Key::decode(key).ok()? {
        Key::Head => Some(codec::decode_head(value).ok()?.0.records_end),
        Key::Deleted { page } => codec::decode_deleted(page, value).ok()?.iter().map(|range| range.end).max(),
        Key::Group { .. } => codec::decode_progress(value).ok()?.next_offset,
        Key::Pending { page, .. } => codec::decode_pending(page, value).ok()?.iter().map(|(_, it)| it.offset + 1).max(),
        Key::Consumer { .. } => None,
    }
}

/// The result of [`load`].
pub(crate) struct Loaded {
    pub(crate) entries: Entries,
    pub(crate) groups: BTreeMap<Name, Group>,
    /// The deletions of what a destroyed group has left behind.
    pub(crate) writes: Writes,
}

pub(crate) fn load<'a>(
    stored: impl Iterator<Item = (&'a [u8], &'a [u8])>,
    now: Timestamp,
) -> Result<Loaded, LoadError> {
    let mut stored = stored.map(|(key, value)| Ok((Key::decode(key)?, value))).collect::<Result<Vec<_>, _>>()?;
    stored.sort_unstable_by_key(|(key, _)| *key);
    let (mut entries, mut groups, mut writes) = (Entries::default(), BTreeMap::<Name, Group>::new(), Writes::default());
    for (key, value) in stored {
        match key {
            Key::Head => {
                let (head, without_gaps) = codec::decode_head(value)?;
                entries = Entries::new(head, without_gaps);
            }
            Key::Deleted { page } => {
                codec::decode_deleted(page, value)?.into_iter().for_each(|range| entries.load_deleted(range))
            }
            Key::Group { group } => {
                groups.insert(group.into(), Group::new(group, codec::decode_progress(value)?));
            }
            Key::Consumer { group, consumer } => match groups.get_mut(group) {
                Some(group) => group.insert_consumer(consumer.into(), codec::decode_times(value)?),
                None => writes.set(key, None),
            },
            Key::Pending { group, page } => match groups.get_mut(group) {
                Some(group) => load_pending(group, page, value, now)?,
                None => writes.set(key, None),
            },
        }
    }
    // All that the groups have is stored already.
    groups.values_mut().for_each(|group| drop(group.take_changes()));
    Ok(Loaded { entries, groups, writes })
}

fn load_pending(group: &mut Group, page: i64, value: &[u8], now: Timestamp) -> Result<(), LoadError> {
    for (id, pending) in codec::decode_pending(page, value)? {
        // All entries of a consumer share its name.
        let owner =
            group.consumers().get_key_value(&pending.owner).map(|(name, _)| name.clone()).unwrap_or_else(|| {
                group.insert_consumer(pending.owner.clone(), Times { seen: now, active: None });
                pending.owner.clone()
            });
        group.insert_pending(id, Pending { owner, ..pending });
    }
    group.set_page_bytes(page, value.len());
    Ok(())
}
