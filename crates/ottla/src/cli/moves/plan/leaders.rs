//! Chooses the preferred leader of each partition among its replicas.
//!
//! A broker that leads too many may share no partition with one that leads too few. So leaderships are handed on along a chain of brokers,
//! in which each but the first and the last gets one and gives one.

use std::collections::{BTreeMap, VecDeque};

use super::tally::{Scope, Tally};
use super::{Draft, Goal};

/// Evens out the leaders among the `open` brokers. Only a rebalance changes partitions whose replicas stay.
pub(super) fn balance(drafts: &mut [Draft<'_>], open: &[i32], goal: &Goal) {
    let mut leaders = Leaders { open, tally: Tally::default() };
    drafts.iter().for_each(|draft| leaders.tally.add(draft.topic, draft.replicas[0], 1));
    let may_change = |draft: &&mut Draft<'_>| goal.is_rebalance() || draft.replicas != draft.before.replicas;
    let mut drafts: Vec<_> = drafts.iter_mut().filter(may_change).collect();
    for topic in drafts.chunk_by_mut(|one, other| one.topic == other.topic) {
        leaders.even_out(Scope::Topic(topic[0].topic), topic);
    }
    leaders.even_out(Scope::Cluster, &mut drafts);
}

struct Leaders<'a> {
    open: &'a [i32],
    tally: Tally,
}

/// A link of a chain: the partition at `at` gets the leader `to`.
#[derive(Clone, Copy)]
struct Handover {
    at: usize,
    to: i32,
}

impl Leaders<'_> {
    fn even_out(&mut self, scope: Scope, drafts: &mut [&mut Draft<'_>]) {
        loop {
            let brokers = self.tally.fullest_first(scope, self.open);
            let Some(chain) = brokers.into_iter().find_map(|first| self.chain(scope, drafts, first)) else { return };
            for Handover { at, to } in chain {
                let Draft { topic, replicas, .. } = &mut *drafts[at];
                self.tally.add(*topic, replicas[0], -1);
                self.tally.add(*topic, to, 1);
                replicas.sort_by_key(|id| *id != to);
            }
        }
    }

    /// A shortest chain from `first` to a broker that leads at least two fewer, by a breadth-first search.
    fn chain(&self, scope: Scope, drafts: &[&mut Draft<'_>], first: i32) -> Option<Vec<Handover>> {
        let mut chains = BTreeMap::from([(first, Vec::new())]);
        let mut queue = VecDeque::from([first]);
        while let Some(from) = queue.pop_front() {
            for (at, draft) in drafts.iter().enumerate().filter(|(_, draft)| draft.replicas[0] == from) {
                let spares_topic =
                    |to| scope != Scope::Cluster || self.tally.surplus(Scope::Topic(draft.topic), from, to) > 0;
                for &to in &draft.replicas {
                    if !chains.contains_key(&to) && self.open.contains(&to) && spares_topic(to) {
                        chains.insert(to, [&chains[&from][..], &[Handover { at, to }]].concat());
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
