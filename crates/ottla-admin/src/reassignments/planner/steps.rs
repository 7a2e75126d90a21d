//! The next few steps of automatic balancing, the most urgent first. See [`Reason`] for their order.
//!
//! Steps end, although each call knows nothing of the earlier ones. One for sizes brings two brokers closer. One for counts does not take
//! them further apart, unless all brokers stay well within the tolerance, where there is no step for sizes. And a disk is filled only to
//! a lower level than that at which it is relieved.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::CollectMap as _;

use super::replicas::Layout;
use super::tally::Scope;
use super::{Draft, Goal, Placement, drafts_of, leaders};
use crate::reassignments::balancing::{Policy, Reason, Step, Survey};

const GOAL: Goal = Goal::Rebalance { factor_min: 0 };

/// A partition below this fraction of the tolerance counts as empty. Moving it would spoil the counts, and do nothing for the sizes.
const NEGLIGIBLE: u64 = 64;

/// The largest partitions of a broker among which an exchange is sought.
const EXCHANGED_MAX: usize = 100;

/// The most preferred leaders that change at a time.
const LEADERS_MAX: usize = 1000;

struct Planner<'a> {
    survey: &'a Survey,
    policy: &'a Policy,
    layout: Layout<'a>,
    drafts: Vec<Draft<'a>>,
    /// The bytes that each eligible broker can still take.
    room: BTreeMap<i32, i128>,
    steps: Vec<Step>,
}

pub(in crate::reassignments) fn next(survey: &Survey, policy: &Policy) -> Vec<Step> {
    let brokers = &survey.topology.brokers;
    let eligible = Vec::from_iter(brokers.iter().filter(|(_, broker)| broker.is_eligible()).map(|(id, _)| *id));
    let placements = placements(survey, policy);
    let drafts = drafts_of(&placements);
    let layout = Layout::new(brokers, &eligible, &GOAL, &drafts);
    let room = eligible.iter().map(|id| (*id, survey.room(*id, policy))).collect_map();
    let mut planner = Planner { survey, policy, layout, drafts, room, steps: Vec::new() };

    planner.restore_replicas();
    planner.relieve_disks();
    if planner.steps.is_empty() {
        planner.spread_over_racks();
        while planner.moves_left() > 0 && planner.even_out_counts().or_else(|| planner.even_out_sizes()).is_some() {}
    }
    if planner.steps.is_empty() {
        planner.even_out_leaders();
    }
    planner.steps
}

fn placements(survey: &Survey, policy: &Policy) -> Vec<Placement> {
    let placements = survey.topology.partitions.iter().map(|(name, state)| {
        let bytes = Some(survey.size_of(name)).filter(|bytes| *bytes >= policy.tolerance_bytes / NEGLIGIBLE);
        let is_in_sync = state.replicas.iter().all(|id| state.in_sync_replicas.contains(id));
        let is_pinned = !is_in_sync || survey.in_doubt.contains(name) || survey.is_prioritized(name);
        Placement { is_pinned, ..Placement::new(name, state, bytes.unwrap_or(0)) }
    });
    placements.collect()
}

impl Planner<'_> {
    fn restore_replicas(&mut self) {
        let Some(gone) = self.survey.gone else { return };
        let mut shared_leaders = BTreeMap::new();
        for topics in &self.survey.priorities {
            let leader = self.shared_leader(topics, gone);
            shared_leaders.extend(topics.iter().filter_map(|topic| Some((topic, leader?))));
        }

        for at in 0..self.drafts.len() {
            let draft = &self.drafts[at];
            let leader = shared_leaders.get(&draft.before.name.topic).copied();
            let keeps_racks = |to| self.layout.keeps_racks(draft, gone, to);
            let wishes: [&dyn Fn(i32) -> bool; 3] =
                [&|to| Some(to) == leader && keeps_racks(to), &keeps_racks, &|_| true];
            if self.may_leave(draft, gone)
                && let Some(to) = wishes.iter().find_map(|is_allowed| self.best_target(draft, is_allowed))
            {
                self.take(at, gone, to, Reason::BrokerGone(gone)).replicas.sort_by_key(|id| Some(*id) != leader);
            }
        }
    }

    /// The broker that is to lead all partitions of `topics`: the one that some of them prefer already, or else the one that
    /// has most of them. `None` if they are apart anyway.
    fn shared_leader(&self, topics: &[String], gone: i32) -> Option<i32> {
        let own = self.drafts.iter().filter(|draft| topics.contains(&draft.before.name.topic));
        let replicas = Vec::from_iter(own.map(|draft| &draft.replicas));
        let mut preferred = BTreeSet::from_iter(replicas.iter().filter_map(|ids| ids.first().copied()));
        preferred.remove(&gone);
        if !preferred.is_empty() {
            return preferred.pop_first().filter(|_| preferred.is_empty());
        }

        let survivors = replicas.iter().copied().flatten().copied().filter(|id| *id != gone);
        survivors.min_by_key(|id| replicas.iter().filter(|ids| !ids.contains(id)).count())
    }

    fn relieve_disks(&mut self) {
        for (from, log_dir, mut excess) in self.survey.full_disks(self.policy) {
            let on_disk = BTreeSet::from_iter(log_dir.replicas.iter().map(|replica| &replica.partition));
            for at in self.largest_first(from) {
                let draft = &self.drafts[at];
                let Placement { name, bytes, .. } = draft.before;
                let is_useful = excess > 0 && on_disk.contains(name) && !self.survey.is_prioritized(name);
                if is_useful
                    && self.may_leave(draft, from)
                    && let Some(to) = self.best_target(draft, &|to| self.layout.keeps_racks(draft, from, to))
                {
                    excess -= i128::from(*bytes);
                    self.take(at, from, to, Reason::DiskFilling(from));
                }
            }
        }
    }

    fn spread_over_racks(&mut self) {
        for at in 0..self.drafts.len() {
            let (draft, layout) = (&self.drafts[at], &self.layout);
            if let Some(from) = draft.replicas.iter().copied().max_by_key(|id| layout.placement_cost(draft, *id))
                && !draft.before.is_pinned
                && let Some(to) =
                    self.best_target(draft, &|to| layout.in_rack_of(draft, from) > layout.in_rack_of(draft, to) + 1)
            {
                self.take(at, from, to, Reason::Racks);
            }
        }
    }

    fn even_out_counts(&mut self) -> Option<()> {
        let mut scopes = Vec::new();
        let mut first = 0;
        for topic in self.drafts.chunk_by(|one, other| one.topic == other.topic) {
            scopes.push((Scope::Topic(topic[0].topic), first..first + topic.len()));
            first += topic.len();
        }
        scopes.push((Scope::Cluster, 0..first));

        for (scope, range) in scopes {
            for (from, to) in pairs(&self.layout.replicas.fullest_first(scope, self.layout.eligible)) {
                let is_allowed =
                    |draft: &Draft<'_>| self.may_move(draft, from, to) && self.spares_sizes(draft, from, to);
                if self.layout.replicas.surplus(scope, from, to) > 1
                    && let Some(at) = self.layout.best_to_move(&self.drafts[range.clone()], from, to, &is_allowed)
                {
                    self.take(range.start + at, from, to, Reason::Counts);
                    return Some(());
                }
            }
        }
        None
    }

    fn spares_sizes(&self, draft: &Draft<'_>, from: i32, to: i32) -> bool {
        let (bytes, sizes) = (i128::from(draft.before.bytes), &self.layout.bytes);
        if bytes <= (sizes[&from] - sizes[&to]).max(0) {
            return true;
        }

        let after =
            self.layout.eligible.iter().map(|id| sizes[id] + bytes * (i128::from(*id == to) - i128::from(*id == from)));
        after
            .clone()
            .min()
            .zip(after.max())
            .is_some_and(|(least, most)| most - least <= self.policy.tolerance(least) / 2)
    }

    fn even_out_sizes(&mut self) -> Option<()> {
        let mut brokers = self.layout.eligible.to_vec();
        brokers.sort_by_key(|id| -self.layout.bytes[id]);
        let (from, to, (given, returned)) =
            pairs(&brokers).find_map(|(from, to)| Some((from, to, self.best_exchange(from, to)?)))?;

        self.take(given, from, to, Reason::Sizes);
        if let Some(returned) = returned {
            self.take(returned, to, from, Reason::Sizes);
        }
        Some(())
    }

    /// The partition for `from` to give, and perhaps one to get in return, that bring the two brokers closest.
    fn best_exchange(&self, from: i32, to: i32) -> Option<(usize, Option<usize>)> {
        let (least, gap) = (self.layout.bytes[&to], self.layout.bytes[&from] - self.layout.bytes[&to]);
        if gap <= self.policy.tolerance(least) {
            return None;
        }

        let size = |at: usize| i128::from(self.drafts[at].before.bytes);
        let gain = |&(given, returned): &(usize, Option<usize>)| {
            let shifted = size(given) - returned.map_or(0, size);
            shifted.min(gap - shifted)
        };
        // Sizes change all the time, so a small gain is not worth a large copy.
        let is_worth_it = |exchange: &(usize, Option<usize>)| {
            let gain = gain(exchange);
            gain > 0 && (4 * gain >= size(exchange.0) || gap - 2 * gain <= self.policy.tolerance(least + gain))
        };
        let movable = |from, to| {
            Vec::from_iter(self.largest_first(from).into_iter().filter(|at| self.may_move(&self.drafts[*at], from, to)))
        };

        let offered = movable(from, to);
        let single = offered.iter().map(|given| (*given, None)).filter(is_worth_it).max_by_key(gain);
        if single.is_some() || self.moves_left() < 2 {
            return single;
        }

        let returnable = movable(to, from);
        let exchanges =
            offered.iter().take(EXCHANGED_MAX).flat_map(|given| returnable.iter().map(|it| (*given, Some(*it))));
        exchanges.filter(is_worth_it).max_by_key(gain)
    }

    fn even_out_leaders(&mut self) {
        leaders::balance(&mut self.drafts, self.layout.eligible, &GOAL);
        let changed = self.drafts.iter().filter(|draft| draft.replicas != draft.before.replicas).take(LEADERS_MAX);
        self.steps.extend(changed.map(|draft| step(draft, Reason::Leaders)));
    }

    /// The partitions of `broker` that are not empty.
    fn largest_first(&self, broker: i32) -> Vec<usize> {
        let is_there = |draft: &Draft<'_>| draft.before.bytes > 0 && draft.replicas.contains(&broker);
        let mut found = Vec::from_iter((0..self.drafts.len()).filter(|at| is_there(&self.drafts[*at])));
        found.sort_by_key(|at| std::cmp::Reverse(self.drafts[*at].before.bytes));
        found
    }

    /// True if `draft` can do without its replica on `from`, which may be out of sync.
    fn may_leave(&self, draft: &Draft<'_>, from: i32) -> bool {
        let Placement { name, replicas, in_sync, .. } = draft.before;
        replicas.contains(&from)
            && replicas.iter().all(|id| *id == from || in_sync.contains(id))
            && !self.survey.in_doubt.contains(name)
    }

    fn may_move(&self, draft: &Draft<'_>, from: i32, to: i32) -> bool {
        !draft.before.is_pinned && self.may_take(draft, to) && self.layout.keeps_racks(draft, from, to)
    }

    /// A partition moves one replica at a time.
    fn may_take(&self, draft: &Draft<'_>, to: i32) -> bool {
        self.moves_left() > 0
            && draft.replicas == draft.before.replicas
            && !draft.replicas.contains(&to)
            && i128::from(self.survey.size_of(&draft.before.name)) < self.room[&to]
    }

    fn best_target(&self, draft: &Draft<'_>, is_allowed: &dyn Fn(i32) -> bool) -> Option<i32> {
        let targets = self.layout.eligible.iter().copied().filter(|to| is_allowed(*to) && self.may_take(draft, *to));
        targets.min_by_key(|to| self.layout.placement_cost(draft, *to))
    }

    fn moves_left(&self) -> usize {
        self.policy.moves_max - self.steps.len()
    }

    /// The new replica comes last in the step.
    fn take(&mut self, at: usize, from: i32, to: i32, reason: Reason) -> &mut Step {
        let draft = &mut self.drafts[at];
        self.layout.remove(draft, from);
        self.layout.add(draft, to);
        *self.room.entry(to).or_default() -= i128::from(self.survey.size_of(&draft.before.name));
        self.steps.push_mut(step(draft, reason))
    }
}

fn step(draft: &Draft<'_>, reason: Reason) -> Step {
    Step { partition: draft.before.name.clone(), replicas: draft.replicas.clone(), reason }
}

/// Each broker with each emptier one, the most different pairs first.
fn pairs(fullest_first: &[i32]) -> impl Iterator<Item = (i32, i32)> {
    fullest_first.iter().enumerate().flat_map(|(at, from)| fullest_first[at + 1..].iter().rev().map(|to| (*from, *to)))
}
