//! [`Index`]: what a heartbeat has to know of a whole group, kept up to date record by record.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::partitions::{PartitionId, Partitions};
use crate::record::{ConsumerMember, CurrentAssignment, Held, Progress, ResolvedExpression};

/// The memory of a member besides the texts and bytes that it sends.
const MEMBER_BYTES: usize = 1024;

/// The memory of a name besides its text.
const NAME_BYTES: usize = 96;

/// The memory of a partition in a target assignment, in the member's current one, and among the owners.
const PARTITION_BYTES: usize = 160;

/// Lookups and sums over the records of a group.
///
/// In a compacted log, an old record may name a partition or an instance id that another member has taken since. That member's last record
/// comes later, so the later claim wins, and a member gives up only what is still its own.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Index {
    /// The member that may be reading each partition.
    pub(super) owners: BTreeMap<PartitionId, Arc<str>>,
    /// Group instance id to member id.
    pub(super) instances: BTreeMap<Arc<str>, Arc<str>>,
    /// The topics that members name, or that their expressions match.
    pub(super) topics: Counts<Arc<str>>,
    /// The regular expressions of members.
    pub(super) expressions: Counts<Arc<str>>,
    /// The protocols of classic members.
    pub(super) protocols: Counts<Arc<str>>,
    /// The epochs of the members that wait for nothing.
    pub(super) stable_epochs: Counts<i32>,
    pub(super) classic_count: usize,
    /// The number of members that have a rack.
    pub(super) racked_count: usize,
    pub(super) bytes: usize,
}

/// The value of a record, as it counts in an [`Index`].
pub(super) trait Indexed {
    /// The memory that the value takes under `key`.
    fn bytes(&self, key: &str) -> usize;

    /// Counts the value once more if `by` is 1, and once less if it is -1.
    fn count(&self, key: &Arc<str>, by: isize, index: &mut Index);
}

impl Index {
    /// Replaces or removes a value of `map`.
    pub(super) fn replace<V: Indexed>(&mut self, map: &mut BTreeMap<Arc<str>, V>, key: Arc<str>, value: Option<V>) {
        if let Some(old) = map.remove(&key) {
            self.bytes -= old.bytes(&key);
            old.count(&key, -1, self);
        }
        if let Some(new) = value {
            self.bytes += new.bytes(&key);
            new.count(&key, 1, self);
            map.insert(key, new);
        }
    }
}

impl Indexed for Arc<ConsumerMember> {
    fn bytes(&self, member_id: &str) -> usize {
        let optional = [&self.instance_id, &self.rack_id, &self.expression, &self.assignor].into_iter().flatten();
        let names = optional.chain([&self.client_id, &self.client_host]).chain(&*self.topics);
        let protocols = self.classic.iter().flat_map(|classic| &*classic.protocols);
        let protocols: usize = protocols.map(|it| NAME_BYTES + it.name.len() + it.metadata.len()).sum();
        // Each of the member's three records has a copy of its id.
        MEMBER_BYTES + 3 * member_id.len() + names.map(|name| NAME_BYTES + name.len()).sum::<usize>() + protocols
    }

    fn count(&self, member_id: &Arc<str>, by: isize, index: &mut Index) {
        self.instance_id.iter().for_each(|it| claim(&mut index.instances, it.clone(), member_id, by));
        self.topics.iter().for_each(|topic| index.topics.add(topic, by));
        self.expression.iter().for_each(|expression| index.expressions.add(expression, by));
        if let Some(classic) = &self.classic {
            add(&mut index.classic_count, by);
            let names: BTreeSet<_> = classic.protocols.iter().map(|protocol| &protocol.name).collect();
            names.into_iter().for_each(|name| index.protocols.add(name, by));
        }
        if self.rack_id.is_some() {
            add(&mut index.racked_count, by);
        }
    }
}

impl Indexed for Partitions {
    fn bytes(&self, _: &str) -> usize {
        PARTITION_BYTES * self.len()
    }

    fn count(&self, _: &Arc<str>, _: isize, _: &mut Index) {}
}

impl Indexed for CurrentAssignment<Held> {
    /// Its partitions are counted with the target assignment.
    fn bytes(&self, _: &str) -> usize {
        0
    }

    fn count(&self, member_id: &Arc<str>, by: isize, index: &mut Index) {
        self.assigned.keys().chain(self.revoking.keys()).for_each(|it| claim(&mut index.owners, *it, member_id, by));
        if self.progress == Progress::Stable {
            index.stable_epochs.add(&self.epoch, by);
        }
    }
}

impl Indexed for ResolvedExpression {
    fn bytes(&self, expression: &str) -> usize {
        expression.len() + self.topics.iter().map(|topic| NAME_BYTES + topic.len()).sum::<usize>()
    }

    fn count(&self, _: &Arc<str>, by: isize, index: &mut Index) {
        self.topics.iter().for_each(|topic| index.topics.add(topic, by));
    }
}

fn claim<K: Ord>(holders: &mut BTreeMap<K, Arc<str>>, key: K, member_id: &Arc<str>, by: isize) {
    if by > 0 {
        holders.insert(key, member_id.clone());
    } else if holders.get(&key) == Some(member_id) {
        holders.remove(&key);
    }
}

fn add(count: &mut usize, by: isize) {
    *count = count.checked_add_signed(by).expect("only what was counted is taken off");
}

/// The number of times that each key occurs.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Counts<K>(BTreeMap<K, usize>);

impl<K: Ord + Clone> Counts<K> {
    pub(super) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> usize
    where
        K: Borrow<Q>,
    {
        self.0.get(key).copied().unwrap_or(0)
    }

    /// The keys that occur, in ascending order.
    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.keys()
    }

    fn add(&mut self, key: &K, by: isize) {
        let count = self.0.entry(key.clone()).or_default();
        add(count, by);
        if *count == 0 {
            self.0.remove(key);
        }
    }
}
