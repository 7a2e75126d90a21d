//! Decides whether a reader accepts every value that a writer accepts: the reader may only loosen.
//!
//! A [`Goal`] is that question for two subschemas. Each rule of the reader must follow from the writer's rules, or
//! adds goals for properties, items and operands. A goal that comes up again is assumed to hold, which ends recursion.
//! What cannot be shown is reported, with one exception that users of registries expect: a `oneOf` may gain branches,
//! although a value that also matches a new one becomes invalid.
//!
//! `values.rs`, `objects.rs` and `unions.rs` have the rules, `unchanged.rs` those that may not change at all, and
//! `writer.rs` what is known about the writer's values.

mod objects;
#[cfg(test)]
mod tests;
mod unchanged;
mod unions;
mod values;
mod writer;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use self::writer::Writer;
use super::graph::{Budget, Exhausted, Graph, NodeId, Rule};
use super::types::Types;
use super::{excerpt, instance};
use crate::Incompatibility;
use crate::limits::{DEPTH_MAX, INCOMPATIBILITIES_MAX, STEPS_MAX};

/// The steps that a goal costs beside its subschemas. They bound the memory of the goals.
const GOAL_STEPS: usize = 4;

/// The reasons why `readers` may reject a value that `writers` accepts.
pub(super) fn check(readers: &Graph, writers: &Graph) -> Vec<Incompatibility> {
    // An unchanged schema passes, however many steps the comparison would take.
    if readers == writers {
        return Vec::new();
    }
    let mut check = Check {
        readers,
        writers,
        budget: Budget::new(),
        queue: VecDeque::new(),
        assumed: BTreeSet::new(),
        trail: Vec::new(),
        refuted: BTreeSet::new(),
        trials: 0,
        last_branches: BTreeMap::new(),
        found: Vec::new(),
    };
    let outcome = check.push_part(readers.root, [writers.root], "$".to_owned()).and_then(|()| check.run());
    if let Err(Stop::Exhausted) = outcome {
        check.found.push(Incompatibility {
            path: "$".to_owned(),
            rule: "TOO_COMPLEX",
            problem: format!("the comparison needs more than {STEPS_MAX} steps or {DEPTH_MAX} levels"),
            remedy: "use fewer anyOf and oneOf, or the level NONE".to_owned(),
        });
    }
    check.found
}

/// The claim that the subschema `reader` accepts all values of `writer`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Goal {
    reader: NodeId,
    writer: Writer,
}

struct Check<'a> {
    readers: &'a Graph,
    writers: &'a Graph,
    budget: Budget,
    /// The goals to examine, with their paths. A queue, since a chain of references may be deeper than the stack.
    queue: VecDeque<(Goal, String)>,
    /// The goals that have been queued.
    assumed: BTreeSet<Goal>,
    /// Those that trials have added. A trial that fails takes its own back.
    trail: Vec<Goal>,
    /// The goals whose trial has failed.
    refuted: BTreeSet<Goal>,
    /// The number of nested trials that are running.
    trials: usize,
    /// The position of the branch that matched last in each of the reader's unions, by the union's first branch.
    last_branches: BTreeMap<NodeId, usize>,
    found: Vec<Incompatibility>,
}

/// A reason to examine no more goals.
enum Stop {
    /// A trial has failed, or enough has been reported.
    Decided,
    Exhausted,
}

type Outcome = Result<(), Stop>;

impl Check<'_> {
    fn run(&mut self) -> Outcome {
        while let Some((goal, path)) = self.queue.pop_front() {
            self.examine(&goal, &path)?;
        }
        Ok(())
    }

    fn examine(&mut self, goal: &Goal, path: &str) -> Outcome {
        if self.accepts_each_value(goal) {
            return Ok(());
        }
        if goal.writer.has_union() {
            return self.split_writer(goal, path);
        }
        let rules = self.readers[goal.reader].rules.iter();
        rules
            .filter(|rule| rule.applies_to().overlaps(goal.writer.types))
            .try_for_each(|rule| self.rule(rule, goal, path))
    }

    fn rule(&mut self, rule: &Rule, goal: &Goal, path: &str) -> Outcome {
        let writer = &goal.writer;
        match rule {
            Rule::Type(types) => self.types(*types, writer, path),
            Rule::Enum(values) => self.enumeration(values, writer, path),
            Rule::Bound(bound) => self.bound(bound, writer, path),
            Rule::MultipleOf(divisor) => self.multiple_of(divisor, writer, path),
            Rule::Pattern(_) => self.kept(rule, ("pattern", "PATTERN_ADDED_OR_CHANGED"), writer, path),
            Rule::UniqueItems => self.kept(rule, ("uniqueItems", "UNIQUE_ITEMS_ADDED"), writer, path),
            Rule::PrefixItems(items) => self.prefix_items(items, writer, path),
            Rule::Items(items) => self.items(*items, goal, path),
            Rule::Required(names) => self.required(names, None, writer, path),
            Rule::DependentRequired(all) => {
                all.iter().try_for_each(|(given, names)| self.required(names, Some(given), writer, path))
            }
            Rule::Properties(all) => all.iter().try_for_each(|(name, node)| self.property(name, *node, writer, path)),
            Rule::PatternProperties(all) => {
                all.iter().try_for_each(|(pattern, node)| self.pattern_property(pattern, *node, writer, path))
            }
            Rule::AdditionalProperties(node) => self.additional_properties(*node, goal, path),
            Rule::PropertyNames(node) => self.property_names(*node, writer, path),
            Rule::Ref(_) | Rule::AllOf(_) => {
                rule.operands().iter().try_for_each(|node| self.push(*node, writer.clone(), path.to_owned()))
            }
            Rule::AnyOf(_) | Rule::OneOf(_) => self.union(rule, writer, path),
            Rule::Opaque(keyword, _) => self.unchanged(keyword, rule, goal, path),
        }
    }

    /// True if the writer lists its values, and the reader accepts each.
    fn accepts_each_value(&mut self, goal: &Goal) -> bool {
        let accepts = |value| instance::satisfies(self.readers, goal.reader, value, &mut self.budget);
        goal.writer.values(self.writers).is_some_and(|mut values| values.all(accepts))
    }

    /// Adds the goal for a part of a value, which satisfies all of the writer's subschemas `nodes`.
    fn push_part(&mut self, reader: NodeId, nodes: impl IntoIterator<Item = NodeId>, path: String) -> Outcome {
        let writer = self.writer_of(nodes)?;
        self.push(reader, writer, path)
    }

    fn writer_of(&mut self, nodes: impl IntoIterator<Item = NodeId>) -> Result<Writer, Exhausted> {
        Writer::any().and(nodes, self.writers, &mut self.budget)
    }

    fn push(&mut self, mut reader: NodeId, writer: Writer, path: String) -> Outcome {
        self.budget.spend(GOAL_STEPS + writer.size())?;
        // All references to one definition then share a goal.
        while let [Rule::Ref(target)] = self.readers[reader].rules[..] {
            self.budget.spend(1)?;
            reader = target;
        }
        let goal = Goal { reader, writer };
        if goal.writer.types == Types::NONE || !self.assumed.insert(goal.clone()) {
            return Ok(());
        }
        self.budget.spend(self.readers[reader].steps + goal.writer.steps(self.writers))?;
        if self.trials > 0 {
            self.trail.push(goal.clone());
        }
        self.queue.push_back((goal, excerpt(&path)));
        Ok(())
    }

    /// Finds out whether a goal holds, and reports nothing.
    fn holds(&mut self, reader: NodeId, writer: &Writer) -> Result<bool, Exhausted> {
        self.budget.spend(1 + writer.size())?;
        let goal = Goal { reader, writer: writer.clone() };
        if self.refuted.contains(&goal) {
            return Ok(false);
        }
        if self.trials == DEPTH_MAX {
            return Err(Exhausted);
        }
        let outer_queue = std::mem::take(&mut self.queue);
        let outer_trail = self.trail.len();
        self.trials += 1;
        let outcome = self.push(reader, writer.clone(), String::new()).and_then(|()| self.run());
        self.trials -= 1;
        self.queue = outer_queue;
        match outcome {
            Ok(()) => Ok(true),
            Err(Stop::Exhausted) => Err(Exhausted),
            Err(Stop::Decided) => {
                for withdrawn in self.trail.drain(outer_trail..) {
                    self.assumed.remove(&withdrawn);
                }
                self.refuted.insert(goal);
                Ok(false)
            }
        }
    }

    fn report(&mut self, path: &str, rule: &'static str, problem: &str, remedy: &str) -> Outcome {
        if self.trials > 0 {
            return Err(Stop::Decided);
        }
        let found = Incompatibility { path: path.to_owned(), rule, problem: problem.into(), remedy: remedy.into() };
        if !self.found.contains(&found) {
            self.found.push(found);
        }
        if self.found.len() < INCOMPATIBILITIES_MAX { Ok(()) } else { Err(Stop::Decided) }
    }
}

impl From<Exhausted> for Stop {
    fn from(Exhausted: Exhausted) -> Stop {
        Stop::Exhausted
    }
}
