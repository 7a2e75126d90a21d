//! [`Tally`]: counts the replicas or the leaders of each broker.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The partitions that are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Topic(usize),
    Cluster,
}

/// A count for each broker, by topic and in total.
#[derive(Debug, Default)]
pub(super) struct Tally(BTreeMap<(Scope, i32), i64>);

impl Tally {
    pub(super) fn add(&mut self, topic: usize, broker: i32, count: i64) {
        for scope in [Scope::Topic(topic), Scope::Cluster] {
            *self.0.entry((scope, broker)).or_default() += count;
        }
    }

    /// The count of `from` minus that of `to`. At 2 or more, a move between them improves the balance of `scope`; at 1 it is neutral.
    pub(super) fn surplus(&self, scope: Scope, from: i32, to: i32) -> i64 {
        self.count(scope, from) - self.count(scope, to)
    }

    /// Orders brokers by their count in `scope`, and then by that in the cluster.
    pub(super) fn load(&self, scope: Scope, broker: i32) -> (i64, i64) {
        (self.count(scope, broker), self.count(Scope::Cluster, broker))
    }

    pub(super) fn fullest_first(&self, scope: Scope, brokers: &[i32]) -> Vec<i32> {
        let mut brokers = brokers.to_vec();
        brokers.sort_by_cached_key(|id| Reverse(self.load(scope, *id)));
        brokers
    }

    fn count(&self, scope: Scope, broker: i32) -> i64 {
        self.0.get(&(scope, broker)).copied().unwrap_or(0)
    }
}
