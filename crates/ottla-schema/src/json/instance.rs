//! Compares a value with a schema. This is no full validator: some keywords, such as `pattern` and `not`, stay
//! undecided, and the caller chooses whether they pass. `oneOf` counts as `anyOf`.

use std::collections::BTreeSet;

use super::excerpt;
use super::graph::{Bound, Budget, Exhausted, Graph, Node, NodeId, Rule, text_steps, value_steps};
use super::number::Number;
use super::types::Types;
use super::uri::member;
use crate::Error;
use crate::json_value::Json;
use crate::limits::DEPTH_MAX;

/// Returns an error only if the canonical `value` certainly violates the schema.
pub(super) fn check_plainly(graph: &Graph, value: &Json) -> Result<(), Error> {
    let mut check = Check { graph, budget: &mut Budget::new(), passes_undecided: true };
    match check.node(graph.root, value, 0) {
        Err(Failure::Violation { path, problem }) => Err(Error(format!("${path}: {problem}"))),
        Ok(()) | Err(Failure::Exhausted) => Ok(()),
    }
}

/// True only if the canonical `value` certainly satisfies `node`.
pub(super) fn satisfies(graph: &Graph, node: NodeId, value: &Json, budget: &mut Budget) -> bool {
    Check { graph, budget, passes_undecided: false }.node(node, value, 0).is_ok()
}

struct Check<'a> {
    graph: &'a Graph,
    budget: &'a mut Budget,
    passes_undecided: bool,
}

enum Failure {
    Violation { path: String, problem: String },
    Exhausted,
}

type Outcome = Result<(), Failure>;

impl Check<'_> {
    fn node(&mut self, node: NodeId, value: &Json, depth: usize) -> Outcome {
        if depth > DEPTH_MAX {
            return Err(Failure::Exhausted);
        }
        let node = &self.graph[node];
        self.budget.spend(node.rules.len() + own_steps(value))?;
        let types = Types::of(value);
        let mut rules = node.rules.iter().filter(|rule| rule.applies_to().overlaps(types));
        rules.try_for_each(|rule| self.rule(rule, value, depth + 1))?;
        match value {
            Json::Array(items) => self.items(node, items, depth + 1),
            Json::Object(members) => self.properties(node, members, depth + 1),
            _ => Ok(()),
        }
    }

    fn rule(&mut self, rule: &Rule, value: &Json, depth: usize) -> Outcome {
        match rule {
            Rule::Type(types) => {
                let found = Types::of(value);
                ensure(types.overlaps(found), || format!("expected {types}, found {found}"))
            }
            Rule::Enum(values) => {
                self.budget.spend(value_steps(value))?;
                ensure(values.contains(value), || "the value is not in the enum".to_owned())
            }
            Rule::Bound(bound) => {
                self.budget.spend(rule.steps())?;
                self.bound(bound, value)
            }
            Rule::Required(names) => self.required(names, value),
            Rule::Ref(_) | Rule::AllOf(_) => rule.operands().iter().try_for_each(|node| self.node(*node, value, depth)),
            Rule::AnyOf(branches) | Rule::OneOf(branches) => self.any(branches, value, depth),
            // `items` and `properties` check these.
            Rule::PrefixItems(_) | Rule::Items(_) | Rule::Properties(_) | Rule::AdditionalProperties(_) => Ok(()),
            // Validators divide floats, so they disagree about `multipleOf`.
            Rule::MultipleOf(_)
            | Rule::Pattern(_)
            | Rule::UniqueItems
            | Rule::DependentRequired(_)
            | Rule::PatternProperties(_)
            | Rule::PropertyNames(_)
            | Rule::Opaque(..) => self.undecided(),
        }
    }

    fn bound(&self, bound: &Bound, value: &Json) -> Outcome {
        let measure = match value {
            Json::Number(text) => Number::parse(text),
            Json::String(text) => Some(Number::of_count(text.chars().count())),
            Json::Array(items) => Some(Number::of_count(items.len())),
            Json::Object(members) => Some(Number::of_count(members.len())),
            Json::Null | Json::Bool(_) => None,
        };
        let Some(measure) = measure else { return self.undecided() };
        ensure(bound.admits(&measure), || format!("{} is {}, found {measure}", bound.keyword, bound.limit))
    }

    fn required(&mut self, names: &BTreeSet<String>, object: &Json) -> Outcome {
        names.iter().try_for_each(|name| {
            self.budget.spend(text_steps(name))?;
            ensure(member(object, name).is_some(), || format!("the required property {} is missing", excerpt(name)))
        })
    }

    fn any(&mut self, branches: &[NodeId], value: &Json, depth: usize) -> Outcome {
        for branch in branches {
            match self.node(*branch, value, depth) {
                Err(Failure::Violation { .. }) => {}
                outcome => return outcome,
            }
        }
        ensure(false, || "the value matches no branch of anyOf or oneOf".to_owned())
    }

    fn items(&mut self, node: &Node, items: &[Json], depth: usize) -> Outcome {
        for (position, item) in items.iter().enumerate() {
            let Some(schema) = node.item(position) else { break };
            self.node(schema, item, depth).map_err(|failure| failure.within(&format!("[{position}]")))?;
        }
        Ok(())
    }

    fn properties(&mut self, node: &Node, members: &[(String, Json)], depth: usize) -> Outcome {
        for (name, value) in members {
            self.budget.spend(text_steps(name))?;
            let schema = match node.property(name) {
                None if !node.may_match(name, self.budget)? => node.additional_properties(),
                declared => declared,
            };
            let Some(schema) = schema else { continue };
            ensure(self.graph[schema].types != Types::NONE, || {
                format!("the property {} is not allowed", excerpt(name))
            })?;
            self.node(schema, value, depth).map_err(|failure| failure.within(&format!(".{}", excerpt(name))))?;
        }
        Ok(())
    }

    fn undecided(&self) -> Outcome {
        ensure(self.passes_undecided, String::new)
    }
}

impl Failure {
    fn within(mut self, step: &str) -> Failure {
        if let Failure::Violation { path, .. } = &mut self {
            path.insert_str(0, step);
        }
        self
    }
}

impl From<Exhausted> for Failure {
    fn from(Exhausted: Exhausted) -> Failure {
        Failure::Exhausted
    }
}

/// The steps that it costs to read `value` without its items or properties.
fn own_steps(value: &Json) -> usize {
    if let Json::Number(text) | Json::String(text) = value { text_steps(text) } else { 1 }
}

fn ensure(holds: bool, problem: impl FnOnce() -> String) -> Outcome {
    if holds { Ok(()) } else { Err(Failure::Violation { path: String::new(), problem: problem() }) }
}
