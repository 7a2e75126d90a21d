//! [`Writer`]: what is known about the writer's values at one place.

use std::collections::BTreeSet;

use crate::json::graph::{Budget, Exhausted, Graph, Node, NodeId, Rule};
use crate::json::types::Types;
use crate::json_value::Json;

/// The values that satisfy several subschemas at once. To forget one of them is safe: it only adds values.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Writer {
    pub(super) types: Types,
    pub(super) origin: Origin,
    /// The subschemas with rules of their own, also those behind `$ref` and `allOf`. Sorted.
    parts: Vec<NodeId>,
    /// Each `anyOf` and `oneOf` whose branch is yet to be chosen, as its node and its position among the rules. Sorted.
    unions: Vec<(NodeId, usize)>,
}

/// The strictest kind of union of which a writer is a branch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    NoUnion,
    AnyOf,
    OneOf,
}

impl Writer {
    pub(super) fn any() -> Writer {
        Writer { types: Types::ALL, origin: Origin::NoUnion, parts: Vec::new(), unions: Vec::new() }
    }

    /// Those of its values that also satisfy `nodes`.
    pub(super) fn and(
        mut self,
        nodes: impl IntoIterator<Item = NodeId>,
        graph: &Graph,
        budget: &mut Budget,
    ) -> Result<Writer, Exhausted> {
        let mut pending: Vec<NodeId> = nodes.into_iter().collect();
        let mut seen = BTreeSet::new();
        while let Some(node) = pending.pop() {
            budget.spend(1)?;
            if !seen.insert(node) {
                continue;
            }
            self.types = self.types & graph[node].types;
            for (position, rule) in graph[node].rules.iter().enumerate() {
                match rule {
                    Rule::Type(_) => {}
                    Rule::Ref(_) | Rule::AllOf(_) => pending.extend(rule.operands()),
                    Rule::AnyOf(_) | Rule::OneOf(_) => self.unions.push((node, position)),
                    _ => self.parts.push(node),
                }
            }
        }
        self.parts.sort_unstable();
        self.parts.dedup();
        self.unions.sort_unstable();
        self.unions.dedup();
        Ok(self)
    }

    /// Those of its values that have one of `types`.
    pub(super) fn of_types(&self, types: Types) -> Writer {
        Writer { types: self.types & types, ..self.clone() }
    }

    pub(super) fn has_union(&self) -> bool {
        !self.unions.is_empty()
    }

    /// Removes a union, and returns its branches. Each value satisfies one of them.
    pub(super) fn take_union<'a>(&mut self, graph: &'a Graph) -> &'a [NodeId] {
        let Some((node, position)) = self.unions.pop() else { return &[] };
        let rule = &graph[node].rules[position];
        self.origin = self.origin.max(if let Rule::OneOf(_) = rule { Origin::OneOf } else { Origin::AnyOf });
        rule.operands()
    }

    pub(super) fn part_ids(&self) -> &[NodeId] {
        &self.parts
    }

    pub(super) fn parts<'a>(&self, graph: &'a Graph) -> impl Iterator<Item = &'a Node> {
        self.parts.iter().map(|part| &graph[*part])
    }

    pub(super) fn rules<'a>(&self, graph: &'a Graph) -> impl Iterator<Item = &'a Rule> {
        self.parts(graph).flat_map(|part| &part.rules)
    }

    /// All its values, if an `enum` lists them.
    pub(super) fn values<'a>(&self, graph: &'a Graph) -> Option<impl Iterator<Item = &'a Json>> {
        let enums = self.rules(graph).filter_map(|rule| if let Rule::Enum(all) = rule { Some(all) } else { None });
        let enums: Vec<&BTreeSet<Json>> = enums.collect();
        let shortest = enums.iter().copied().min_by_key(|values| values.len())?;
        let of_its_types = shortest.iter().filter(|value| self.types.overlaps(Types::of(value)));
        Some(of_its_types.filter(move |value| enums.iter().all(|values| values.contains(value))))
    }

    /// The steps that it costs to copy it.
    pub(super) fn size(&self) -> usize {
        self.parts.len() + self.unions.len()
    }

    /// The steps that it costs to read its rules once.
    pub(super) fn steps(&self, graph: &Graph) -> usize {
        self.parts(graph).map(|part| part.steps).sum()
    }
}
