//! A bound on the work to say *why* a value is invalid. The library's verdict takes polynomial time, but its error holds those of
//! all branches of `anyOf` and `oneOf`, which can be exponentially many.

use super::graph::{Graph, NodeId, Rule};
use super::node::Node;
use crate::limits::DEPTH_MAX;

/// The limit, in about the bytes that errors take.
const COST_MAX: usize = 32 << 20;

const VISIT_COST: usize = 100;

/// True if the error for `value` is certainly small.
pub(super) fn is_affordable(graph: &Graph, value: Node<'_>) -> bool {
    Walk { graph, budget: COST_MAX, depth: 0 }.visit(graph.root, value, false).is_some()
}

struct Walk<'a> {
    graph: &'a Graph,
    budget: usize,
    depth: usize,
}

impl Walk<'_> {
    /// Visits every subschema that may apply. Errors within a branch can list all keys or items of their values.
    fn visit(&mut self, node: NodeId, value: Node<'_>, is_in_branch: bool) -> Option<()> {
        let node = &self.graph[node];
        let errors = if is_in_branch { node.steps.saturating_mul(value.size_in_bytes()) } else { 0 };
        self.budget = self.budget.checked_sub(VISIT_COST)?.checked_sub(errors)?;

        self.depth = Some(self.depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
        node.rules.iter().try_for_each(|rule| self.apply(rule, value, is_in_branch))?;
        self.depth -= 1;
        Some(())
    }

    fn apply(&mut self, rule: &Rule, value: Node<'_>, is_in_branch: bool) -> Option<()> {
        let is_in_branch = is_in_branch || matches!(rule, Rule::AnyOf(_) | Rule::OneOf(_));
        let mut visit = |node: &NodeId, value: Node<'_>| self.visit(*node, value, is_in_branch);
        let children = || value.values();

        match rule {
            Rule::Properties(nodes) => value
                .keys()
                .try_for_each(|key| nodes.get(&*key.text()).map_or(Some(()), |node| visit(node, key.value_of_key()))),
            Rule::PropertyNames(node) => value.keys().try_for_each(|key| visit(node, key)),
            Rule::PrefixItems(nodes) => nodes.iter().zip(children()).try_for_each(|(node, item)| visit(node, item)),
            Rule::Items(node) | Rule::AdditionalProperties(node) => children().try_for_each(|it| visit(node, it)),
            Rule::PatternProperties(nodes)
            | Rule::Opaque("contains" | "unevaluatedItems" | "unevaluatedProperties", nodes) => {
                nodes.values().try_for_each(|node| children().try_for_each(|it| visit(node, it)))
            }
            // The target of a dynamic reference is unknown here.
            Rule::Opaque(keyword, _) if keyword.starts_with('$') => None,
            Rule::Opaque(_, nodes) => nodes.values().try_for_each(|node| visit(node, value)),
            _ => rule.operands().iter().try_for_each(|node| visit(node, value)),
        }
    }
}
