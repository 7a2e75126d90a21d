//! Chooses the preferred leader of each partition among its replicas.
//!
//! A broker with too many leaderships may share no partition with one that has too few. So leaderships are transferred along a chain of
//! brokers, in which each but the first and the last gains one and loses one.

use std::collections::{BTreeMap, VecDeque};

use super::tally::{Scope, Tally};
use super::{Draft, Goal};

/// Balances the preferred leaders over the `eligible` brokers. Only a rebalance changes partitions whose replicas stay.
pub(super) fn balance(drafts: &mut [Draft<'_>], eligible: &[i32], goal: &Goal) {
    let mut leaders = Leaders { eligible, tally: Tally::default() };
    drafts.iter().for_each(|draft| leaders.tally.add(draft.topic, draft.replicas[0], 1));
    let may_change = |draft: &&mut Draft<'_>| {
        (goal.is_rebalance() && !draft.before.is_pinned) || draft.replicas != draft.before.replicas
    };
    let mut drafts: Vec<_> = drafts.iter_mut().filter(may_change).collect();
    for topic in drafts.chunk_by_mut(|one, other| one.topic == other.topic) {
        leaders.balance(Scope::Topic(topic[0].topic), topic);
    }
    leaders.balance(Scope::Cluster, &mut drafts);
}

struct Leaders<'a> {
    eligible: &'a [i32],
    tally: Tally,
}

/// A link of a chain: the partition at `at` gets the leader `to`.
#[derive(Clone, Copy)]
struct Transfer {
    at: usize,
    to: i32,
}

impl Leaders<'_> {
    fn balance(&mut self, scope: Scope, drafts: &mut [&mut Draft<'_>]) {
        loop {
            let brokers = self.tally.fullest_first(scope, self.eligible);
            let Some(chain) = brokers.into_iter().find_map(|first| self.chain(scope, drafts, first)) else { return };
            for Transfer { at, to } in chain {
                let Draft { topic, replicas, .. } = &mut *drafts[at];
                self.tally.add(*topic, replicas[0], -1);
                self.tally.add(*topic, to, 1);
                replicas.sort_by_key(|id| *id != to);
            }
        }
    }

    /// A shortest chain from `first` to a broker with at least two fewer leaderships, by a breadth-first search.
    fn chain(&self, scope: Scope, drafts: &[&mut Draft<'_>], first: i32) -> Option<Vec<Transfer>> {
        let mut chains = BTreeMap::from([(first, Vec::new())]);
        let mut queue = VecDeque::from([first]);
        while let Some(from) = queue.pop_front() {
            for (at, draft) in drafts.iter().enumerate().filter(|(_, draft)| draft.replicas[0] == from) {
                let spares_topic =
                    |to| scope != Scope::Cluster || self.tally.surplus(Scope::Topic(draft.topic), from, to) > 0;
                for &to in &draft.replicas {
                    if !chains.contains_key(&to) && self.eligible.contains(&to) && spares_topic(to) {
                        chains.insert(to, [&chains[&from][..], &[Transfer { at, to }]].concat());
                        queue.push_back(to);
                    }
                }
            }
            let last = *chains.keys().min_by_key(|id| self.tally.load(scope, **id))?;
            if self.tally.surplus(scope, first, last) > 1 {
                return chains.remove(&last);
            }
        }
        None
    }
}
