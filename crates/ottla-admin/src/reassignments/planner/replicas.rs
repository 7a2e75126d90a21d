//! [`Layout`]: chooses the brokers of each partition, in any order.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::CollectMap as _;

use super::tally::{Scope, Tally};
use super::{Broker, Draft, Goal, Placement};

/// The brokers, and their load according to the drafts.
pub(super) struct Layout<'a> {
    brokers: &'a BTreeMap<i32, Broker>,
    /// The brokers that may get replicas.
    pub(super) eligible: &'a [i32],
    goal: &'a Goal,
    pub(super) replicas: Tally,
    pub(super) bytes: BTreeMap<i32, i128>,
}

impl<'a> Layout<'a> {
    pub(super) fn new(
        brokers: &'a BTreeMap<i32, Broker>,
        eligible: &'a [i32],
        goal: &'a Goal,
        drafts: &[Draft<'_>],
    ) -> Self {
        let bytes = eligible.iter().map(|id| (*id, 0)).collect_map();
        let mut layout = Layout { brokers, eligible, goal, replicas: Tally::default(), bytes };
        for draft in drafts {
            draft.replicas.iter().for_each(|id| layout.count(draft, *id, 1));
        }
        layout
    }

    /// Meets the goal, and then balances the brokers as far as the goal allows.
    pub(super) fn place(mut self, drafts: &mut [Draft<'_>]) {
        drafts.iter_mut().for_each(|draft| self.meet_goal(draft));
        // With racks, one move can make another possible.
        let mut has_moved = true;
        while has_moved {
            has_moved = false;
            for topic in drafts.chunk_by_mut(|one, other| one.topic == other.topic) {
                has_moved |= self.balance(Scope::Topic(topic[0].topic), topic);
            }
            has_moved |= self.balance(Scope::Cluster, drafts);
        }
    }

    fn meet_goal(&mut self, draft: &mut Draft<'_>) {
        let (goal, before) = (self.goal, draft.before);
        before.replicas.iter().filter(|id| goal.drains(**id)).for_each(|id| self.remove(draft, *id));
        while draft.replicas.len() > goal.factor(before) {
            // Replicas outside the ISR are removed first.
            let rank = |id: &i32| (!before.in_sync.contains(id), self.placement_cost(draft, *id));
            let worst = draft.replicas.iter().copied().max_by_key(rank).expect("the partition has too many replicas");
            self.remove(draft, worst);
        }
        while draft.replicas.len() < goal.factor(before) {
            let best = self.best_candidate(draft).expect("the goal was checked");
            self.add(draft, best);
        }
        while goal.is_rebalance()
            && !before.is_pinned
            && let Some(from) = draft.replicas.iter().copied().max_by_key(|id| self.placement_cost(draft, *id))
            && let Some(to) = self.best_candidate(draft)
            && self.in_rack_of(draft, from) > self.in_rack_of(draft, to) + 1
        {
            self.remove(draft, from);
            self.add(draft, to);
        }
    }

    fn best_candidate(&self, draft: &Draft<'_>) -> Option<i32> {
        self.eligible
            .iter()
            .copied()
            .filter(|id| !draft.replicas.contains(id))
            .min_by_key(|id| self.placement_cost(draft, *id))
    }

    /// Orders brokers from the best place for a replica of `draft` to the worst.
    pub(super) fn placement_cost(&self, draft: &Draft<'_>, broker: i32) -> (usize, (i64, i64), i128) {
        (self.in_rack_of(draft, broker), self.replicas.load(Scope::Topic(draft.topic), broker), self.bytes[&broker])
    }

    /// Moves replicas of `drafts` from the fullest brokers to the emptiest. Returns true if it has moved any.
    fn balance(&mut self, scope: Scope, drafts: &mut [Draft<'_>]) -> bool {
        let (mut has_moved, mut tried) = (false, BTreeSet::new());
        loop {
            let brokers = self.replicas.fullest_first(scope, self.eligible);
            let mut pairs = brokers.iter().flat_map(|&from| {
                let pairs = brokers.iter().rev().map(move |&to| (from, to));
                pairs.take_while(|&(from, to)| self.replicas.surplus(scope, from, to) > 1)
            });
            let Some((from, to)) = pairs.find(|pair| !tried.contains(pair)) else { return has_moved };
            if let Some(at) = self.best_to_move(drafts, from, to, &|_| true) {
                self.remove(&mut drafts[at], from);
                self.add(&mut drafts[at], to);
                has_moved = true;
            } else {
                tried.insert((from, to));
            }
        }
    }

    /// The partition whose move costs the fewest further copies, and then the one whose size balances the two brokers best.
    pub(super) fn best_to_move(
        &self,
        drafts: &[Draft<'_>],
        from: i32,
        to: i32,
        is_allowed: &dyn Fn(&Draft<'_>) -> bool,
    ) -> Option<usize> {
        let surplus = self.replicas.surplus(Scope::Cluster, from, to).max(2);
        let best_bytes = (self.bytes[&from] - self.bytes[&to]) / i128::from(surplus);
        let cost = |Draft { before, replicas, .. }: &Draft<'_>| {
            let copies = i8::from(before.replicas.contains(&from)) - i8::from(before.replicas.contains(&to));
            (copies, best_bytes.abs_diff(before.bytes.into()), replicas[0] == from)
        };
        (0..drafts.len())
            .filter(|at| self.may_move(&drafts[*at], from, to) && is_allowed(&drafts[*at]))
            .min_by_key(|at| cost(&drafts[*at]))
    }

    fn may_move(&self, draft: &Draft<'_>, from: i32, to: i32) -> bool {
        let Placement { replicas, in_sync, .. } = draft.before;
        // A move is free if the replica has yet to be copied, or if `to` keeps one that it would have lost.
        let is_free = || !replicas.contains(&from) || (replicas.contains(&to) && in_sync.contains(&to));
        draft.replicas.contains(&from)
            && !draft.replicas.contains(&to)
            && ((self.goal.is_rebalance() && !draft.before.is_pinned) || is_free())
            && self.replicas.surplus(Scope::Topic(draft.topic), from, to) > 0
            && self.keeps_racks(draft, from, to)
    }

    /// True if `draft` is spread over the racks no worse after the move.
    pub(super) fn keeps_racks(&self, draft: &Draft<'_>, from: i32, to: i32) -> bool {
        self.rack(from) == self.rack(to) || self.in_rack_of(draft, from) > self.in_rack_of(draft, to)
    }

    /// The number of replicas that `draft` has in the rack of `broker`.
    pub(super) fn in_rack_of(&self, draft: &Draft<'_>, broker: i32) -> usize {
        draft.replicas.iter().filter(|id| self.rack(**id) == self.rack(broker)).count()
    }

    fn rack(&self, broker: i32) -> Option<&str> {
        self.brokers.get(&broker)?.rack.as_deref()
    }

    pub(super) fn add(&mut self, draft: &mut Draft<'_>, broker: i32) {
        draft.replicas.push(broker);
        self.count(draft, broker, 1);
    }

    pub(super) fn remove(&mut self, draft: &mut Draft<'_>, broker: i32) {
        draft.replicas.retain(|id| *id != broker);
        self.count(draft, broker, -1);
    }

    fn count(&mut self, draft: &Draft<'_>, broker: i32, count: i64) {
        self.replicas.add(draft.topic, broker, count);
        *self.bytes.entry(broker).or_default() += i128::from(draft.before.bytes) * i128::from(count);
    }
}
