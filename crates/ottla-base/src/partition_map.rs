//! [`PartitionMap`]: a value for each of some partitions.

use std::collections::BTreeMap;
use std::ops::Index;

use crate::{PartitionIndex, TopicId};

type Key = (TopicId, PartitionIndex);

/// An ordered map that finds a partition by indexing, where a tree of thousands would miss the cache at every level.
///
/// It has a slot for each number up to a topic's highest, so only partitions that exist may be inserted, and large
/// values belong in a `Box`.
#[derive(Debug)]
pub struct PartitionMap<V> {
    topics: BTreeMap<TopicId, Vec<Option<V>>>,
    count: usize,
}

impl<V> PartitionMap<V> {
    /// The number of partitions.
    pub fn count(&self) -> usize {
        self.count
    }

    /// The value of a partition.
    pub fn get(&self, (topic_id, index): &Key) -> Option<&V> {
        self.topics.get(topic_id)?.get(slot_of(*index)?)?.as_ref()
    }

    /// The value of a partition, to change it.
    pub fn get_mut(&mut self, (topic_id, index): &Key) -> Option<&mut V> {
        self.topics.get_mut(topic_id)?.get_mut(slot_of(*index)?)?.as_mut()
    }

    /// Adds or replaces the value of a partition.
    pub fn insert(&mut self, (topic_id, index): Key, value: V) {
        let slot = slot_of(index).expect("partitions are numbered from 0");
        let slots = self.topics.entry(topic_id).or_default();
        slots.resize_with(slots.len().max(slot + 1), || None);
        self.count += usize::from(slots[slot].replace(value).is_none());
    }

    /// Removes a partition, and returns its value.
    pub fn remove(&mut self, (topic_id, index): &Key) -> Option<V> {
        let slots = self.topics.get_mut(topic_id)?;
        let removed = slots.get_mut(slot_of(*index)?)?.take()?;
        while slots.pop_if(|last| last.is_none()).is_some() {}
        if slots.is_empty() {
            self.topics.remove(topic_id);
        }
        self.count -= 1;
        Some(removed)
    }

    /// All partitions with their values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (Key, &V)> {
        self.topics.iter().flat_map(|(topic_id, slots)| {
            slots.iter().zip(0..).filter_map(|(slot, index)| Some(((*topic_id, PartitionIndex(index)), slot.as_ref()?)))
        })
    }

    /// Like [`PartitionMap::iter`], to change the values.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (Key, &mut V)> {
        self.topics.iter_mut().flat_map(|(topic_id, slots)| {
            let slots = slots.iter_mut().zip(0..);
            slots.filter_map(|(slot, index)| Some(((*topic_id, PartitionIndex(index)), slot.as_mut()?)))
        })
    }
}

fn slot_of(index: PartitionIndex) -> Option<usize> {
    usize::try_from(index.0).ok()
}

impl<V> Default for PartitionMap<V> {
    fn default() -> PartitionMap<V> {
        PartitionMap { topics: BTreeMap::new(), count: 0 }
    }
}

impl<V> Index<&Key> for PartitionMap<V> {
    type Output = V;

    fn index(&self, key: &Key) -> &V {
        self.get(key).expect("the map has the partition")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Entropy, SeededEntropy, Uuid};

    #[test]
    fn it_behaves_like_a_tree_and_keeps_nothing_of_removed_topics() {
        let entropy = SeededEntropy::new(1);
        let mut map = PartitionMap::default();
        let mut tree = BTreeMap::new();
        for step in 0..2000 {
            let index = PartitionIndex(entropy.below(6) as i32 - 1);
            let key = (TopicId(Uuid([entropy.below(3) as u8; 16])), index);
            assert_eq!(map.get(&key), tree.get(&key));
            if index.0 >= 0 && entropy.below(3) == 0 {
                map.insert(key, step);
                tree.insert(key, step);
            } else {
                assert_eq!(map.remove(&key), tree.remove(&key));
            }
            assert_eq!(map.count(), tree.len());
            assert!(map.iter().eq(tree.iter().map(|(key, value)| (*key, value))));
            assert!(map.topics.values().all(|slots| matches!(slots.last(), Some(Some(_)))));
        }
    }
}
