//! [`KeyOrder`]: which open record of each key has its *turn*, in a queue that is ordered by key.
//!
//! The key's lowest open offset has the turn, but a record that has been delivered keeps it to its end. Nothing here
//! is stored: a new leader reads the keys from the log again, and the records that have been delivered have the turns.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use ottla_base::Offset;

/// Offsets with unknown keys are read together if they are at most this far apart, up to this many.
const READ_GAP_MAX: i64 = 256;
const READ_OFFSETS_MAX: i64 = 4096;

/// The hash of a record's key. Two keys with the same hash are ordered as one, which costs only time.
pub type KeyHash = u64;

/// The place of a record among those of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Place {
    Turn,
    Behind,
}

#[derive(Debug, Default)]
pub(crate) struct KeyOrder {
    /// The open records whose keys are not read yet.
    unread: BTreeMap<Offset, Place>,
    /// The open records that have keys.
    keys: BTreeMap<Offset, (KeyHash, Place)>,
    by_key: BTreeSet<(KeyHash, Place, Offset)>,
    /// The keys whose turn may have to move.
    changed_keys: BTreeSet<KeyHash>,
}

impl KeyOrder {
    /// Adds records that have been opened.
    pub(crate) fn add(&mut self, offsets: Range<Offset>, place: Place) {
        self.unread.extend((offsets.start.0..offsets.end.0).map(|offset| (Offset(offset), place)));
    }

    /// Removes records that are finished.
    pub(crate) fn remove(&mut self, offsets: Range<Offset>) {
        self.unread.extract_if(offsets.clone(), |_, _| true).for_each(drop);
        for (offset, (key, place)) in self.keys.extract_if(offsets, |_, _| true) {
            self.by_key.remove(&(key, place, offset));
            self.changed_keys.insert(key);
        }
    }

    pub(crate) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// The next offsets whose keys must be read.
    pub(crate) fn unread(&self) -> Option<Range<Offset>> {
        let first = *self.unread.keys().next()?;
        let mut last = first;
        for (offset, _) in self.unread.range(first..first + READ_OFFSETS_MAX) {
            if *offset - last > READ_GAP_MAX {
                break;
            }
            last = *offset;
        }
        Some(first..last + 1)
    }

    /// Takes the `keys` of all records among `offsets` that have one, ascending. Returns the waiting records without
    /// one, which are not ordered.
    pub(crate) fn on_read(&mut self, offsets: Range<Offset>, keys: &[(Offset, KeyHash)]) -> Vec<Offset> {
        let mut keyless = Vec::new();
        for (offset, place) in self.unread.extract_if(offsets, |_, _| true) {
            let Ok(index) = keys.binary_search_by_key(&offset, |(offset, _)| *offset) else {
                keyless.extend((place == Place::Behind).then_some(offset));
                continue;
            };
            let key = keys[index].1;
            self.keys.insert(offset, (key, place));
            self.by_key.insert((key, place, offset));
            self.changed_keys.insert(key);
        }
        keyless
    }

    /// Gives each free turn to the next record of its key, and returns the records whose places change. A record that
    /// `is_undelivered` yields its turn to an earlier one. Nothing changes while keys are unread, because such a record
    /// may have the turn or be the next.
    pub(crate) fn pass_turns(&mut self, is_undelivered: impl Fn(Offset) -> bool) -> Vec<(Offset, Place)> {
        let mut moved = Vec::new();
        if self.has_unread() {
            return moved;
        }
        for key in std::mem::take(&mut self.changed_keys) {
            let Some(next) = self.first(key, Place::Behind) else { continue };
            if let Some(current) = self.first(key, Place::Turn).filter(|it| *it > next && is_undelivered(*it)) {
                moved.push(self.move_to(key, current, Place::Behind));
            }
            if self.first(key, Place::Turn).is_none() {
                moved.push(self.move_to(key, next, Place::Turn));
            }
        }
        moved
    }

    fn first(&self, key: KeyHash, place: Place) -> Option<Offset> {
        self.by_key.range((key, place, Offset::ZERO)..=(key, place, Offset::MAX)).next().map(|(_, _, offset)| *offset)
    }

    fn move_to(&mut self, key: KeyHash, offset: Offset, place: Place) -> (Offset, Place) {
        if let Some((_, before)) = self.keys.insert(offset, (key, place)) {
            self.by_key.remove(&(key, before, offset));
        }
        self.by_key.insert((key, place, offset));
        (offset, place)
    }
}
