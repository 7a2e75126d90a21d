//! [`StoredMap`]: values by offset, each of which is one entry of the stored state.

use std::collections::BTreeMap;
use std::ops::Deref;

use ottla_base::Offset;

/// A map that knows which of its entries the stored state lacks. It is read as a [`BTreeMap`].
#[derive(Debug)]
pub(crate) struct StoredMap<V> {
    values: BTreeMap<Offset, V>,
    /// The offsets that have changed since they were last taken for a write, each with true if it had a value then.
    changed: BTreeMap<Offset, bool>,
}

impl<V> StoredMap<V> {
    /// Adds a value that is stored already.
    pub(crate) fn load(&mut self, offset: Offset, value: V) {
        self.values.insert(offset, value);
    }

    pub(crate) fn insert(&mut self, offset: Offset, value: V) {
        let had_value = self.values.insert(offset, value).is_some();
        self.changed.entry(offset).or_insert(had_value);
    }

    pub(crate) fn remove(&mut self, offset: Offset) -> Option<V> {
        let value = self.values.remove(&offset)?;
        if !*self.changed.entry(offset).or_insert(true) {
            self.changed.remove(&offset);
        }
        Some(value)
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Takes the changed offsets, each with its value or `None` if it was removed.
    pub(crate) fn take_changes(&mut self) -> impl Iterator<Item = (Offset, Option<&V>)> {
        let changed = std::mem::take(&mut self.changed);
        let values = &self.values;
        changed.into_keys().map(move |offset| (offset, values.get(&offset)))
    }

    /// The offsets that had a value when the changes were last taken.
    pub(crate) fn stored_offsets(&self) -> impl Iterator<Item = Offset> {
        let unchanged = self.values.keys().filter(|offset| !self.changed.contains_key(offset));
        let changed = self.changed.iter().filter(|(_, had_value)| **had_value).map(|(offset, _)| offset);
        unchanged.chain(changed).copied()
    }
}

impl<V> Default for StoredMap<V> {
    fn default() -> StoredMap<V> {
        StoredMap { values: BTreeMap::new(), changed: BTreeMap::new() }
    }
}

impl<V> Deref for StoredMap<V> {
    type Target = BTreeMap<Offset, V>;

    fn deref(&self) -> &BTreeMap<Offset, V> {
        &self.values
    }
}
