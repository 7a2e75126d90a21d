//! Decides whether a reader accepts a value that a writer lists in an `enum`. Keywords such as `not` stay undecided, and `oneOf`
//! counts as `anyOf`. Records are checked by `validator.rs`.

use super::graph::{Budget, Graph, Node, NodeId, Rule, text_steps, value_steps};
use super::number::Number;
use super::types::Types;
use super::uri::member;
use crate::json_value::Json;
use crate::limits::DEPTH_MAX;

/// True only if the canonical `value` certainly satisfies `node`.
pub(super) fn satisfies(graph: &Graph, node: NodeId, value: &Json, budget: &mut Budget) -> bool {
    Check { graph, budget }.node(node, value, 0)
}

struct Check<'a> {
    graph: &'a Graph,
    budget: &'a mut Budget,
}

impl Check<'_> {
    fn node(&mut self, node: NodeId, value: &Json, depth: usize) -> bool {
        let node = &self.graph[node];
        let own_steps = if let Json::Number(text) | Json::String(text) = value { text_steps(text) } else { 1 };
        if depth > DEPTH_MAX || !self.spend(node.rules.len() + own_steps) {
            return false;
        }

        let types = Types::of(value);
        let mut rules = node.rules.iter().filter(|rule| rule.applies_to().overlaps(types));
        rules.all(|rule| self.rule(rule, value, depth + 1)) && self.children(node, value, depth + 1)
    }

    fn rule(&mut self, rule: &Rule, value: &Json, depth: usize) -> bool {
        match rule {
            Rule::Type(types) => types.overlaps(Types::of(value)),
            Rule::Enum(values) => self.spend(value_steps(value)) && values.contains(value),
            Rule::Bound(bound) => self.spend(rule.steps()) && measure(value).is_some_and(|it| bound.admits(&it)),
            Rule::Pattern(pattern) => {
                value.as_str().is_some_and(|text| matches!(self.budget.is_match(pattern, text), Ok(Some(true))))
            }
            Rule::Required(names) => names.iter().all(|it| self.spend(text_steps(it)) && member(value, it).is_some()),
            Rule::Ref(_) | Rule::AllOf(_) => rule.operands().iter().all(|node| self.node(*node, value, depth)),
            Rule::AnyOf(nodes) | Rule::OneOf(nodes) => nodes.iter().any(|node| self.node(*node, value, depth)),
            // `children` checks these.
            Rule::PrefixItems(_) | Rule::Items(_) | Rule::Properties(_) | Rule::AdditionalProperties(_) => true,
            // Validators divide floats, so they disagree about `multipleOf`.
            Rule::MultipleOf(_)
            | Rule::UniqueItems
            | Rule::DependentRequired(_)
            | Rule::PatternProperties(_)
            | Rule::PropertyNames(_)
            | Rule::Opaque(..) => false,
        }
    }

    fn children(&mut self, node: &Node, value: &Json, depth: usize) -> bool {
        match value {
            Json::Array(items) => {
                let schemas = (0..).map_while(|position| node.item(position));
                items.iter().zip(schemas).all(|(item, schema)| self.node(schema, item, depth))
            }
            Json::Object(members) => members.iter().all(|(name, value)| {
                let schema = node.property(name).or(node.additional_properties());
                self.spend(text_steps(name)) && schema.is_none_or(|schema| self.node(schema, value, depth))
            }),
            _ => true,
        }
    }

    fn spend(&mut self, steps: usize) -> bool {
        self.budget.spend(steps).is_ok()
    }
}

/// The number that bounds apply to.
fn measure(value: &Json) -> Option<Number> {
    match value {
        Json::Number(text) => Number::parse(text),
        Json::String(text) => Some(Number::of_count(text.chars().count())),
        Json::Array(items) => Some(Number::of_count(items.len())),
        Json::Object(members) => Some(Number::of_count(members.len())),
        Json::Null | Json::Bool(_) => None,
    }
}
