//! [`Graph`]: what a schema and its imports demand of a value, in one spelling for all drafts and without annotations.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Index;

use super::number::Number;
use super::patterns::Patterns;
use super::types::Types;
use crate::json_value::Json;
use crate::limits::STEPS_MAX;

/// The length of a text that costs one step to compare.
const BYTES_PER_STEP: usize = 64;

/// The position of a subschema in its graph.
pub(super) type NodeId = usize;

/// The subschemas. Every cycle among them descends into a property or an item.
#[derive(Debug, PartialEq)]
pub(super) struct Graph {
    pub(super) nodes: Vec<Node>,
    pub(super) root: NodeId,
}

/// A subschema. A value satisfies it if it satisfies each rule.
#[derive(Debug, PartialEq)]
pub(super) struct Node {
    pub(super) rules: Vec<Rule>,
    /// No value of another type satisfies it.
    pub(super) types: Types,
    /// The steps that it costs to read its rules once.
    pub(super) steps: usize,
}

/// A keyword that can reject a value.
#[derive(Debug, PartialEq)]
pub(super) enum Rule {
    Type(Types),
    /// `enum` or `const`.
    Enum(BTreeSet<Json>),
    Bound(Bound),
    MultipleOf(Number),
    Pattern(String),
    UniqueItems,
    PrefixItems(Vec<NodeId>),
    /// The items after the prefix.
    Items(NodeId),
    Required(BTreeSet<String>),
    /// The properties that an object needs if it has the one in the key.
    DependentRequired(BTreeMap<String, BTreeSet<String>>),
    Properties(BTreeMap<String, NodeId>),
    PatternProperties(BTreeMap<String, NodeId>),
    AdditionalProperties(NodeId),
    PropertyNames(NodeId),
    Ref(NodeId),
    AllOf(Vec<NodeId>),
    AnyOf(Vec<NodeId>),
    OneOf(Vec<NodeId>),
    /// A keyword such as `not`, of which we only know whether it has changed. Its subschemas have labels.
    Opaque(&'static str, BTreeMap<String, NodeId>),
}

/// A limit on a number, or on the size of a string, an array or an object.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Bound {
    pub(super) keyword: &'static str,
    /// The types to which it applies.
    pub(super) types: Types,
    /// The side of the limit on which values are valid.
    pub(super) side: Ordering,
    pub(super) is_exclusive: bool,
    pub(super) limit: Number,
}

/// The steps that a check has left, and the patterns that it has paid for.
pub(super) struct Budget {
    steps: usize,
    patterns: Patterns,
}

/// The `patternProperties` of an object for one name.
pub(super) struct Matching {
    /// The subschemas of the patterns that match.
    pub(super) nodes: Vec<NodeId>,
    /// True if further patterns may match.
    pub(super) is_undecided: bool,
}

/// A check has exceeded its steps or its depth.
pub(super) struct Exhausted;

impl Index<NodeId> for Graph {
    type Output = Node;

    fn index(&self, node: NodeId) -> &Node {
        &self.nodes[node]
    }
}

impl Node {
    /// A node whose `types` are yet to be narrowed.
    pub(super) fn new(rules: Vec<Rule>) -> Node {
        Node { steps: 1 + rules.iter().map(Rule::steps).sum::<usize>(), types: Types::ALL, rules }
    }

    pub(super) fn properties(&self) -> Option<&BTreeMap<String, NodeId>> {
        self.rules.iter().find_map(|rule| if let Rule::Properties(properties) = rule { Some(properties) } else { None })
    }

    pub(super) fn property(&self, name: &str) -> Option<NodeId> {
        self.properties()?.get(name).copied()
    }

    pub(super) fn patterns(&self) -> Option<&BTreeMap<String, NodeId>> {
        self.rules.iter().find_map(|rule| if let Rule::PatternProperties(all) = rule { Some(all) } else { None })
    }

    pub(super) fn additional_properties(&self) -> Option<NodeId> {
        self.rules.iter().find_map(|rule| if let Rule::AdditionalProperties(node) = rule { Some(*node) } else { None })
    }

    pub(super) fn prefix_items(&self) -> &[NodeId] {
        let prefix =
            self.rules.iter().find_map(|rule| if let Rule::PrefixItems(all) = rule { Some(all) } else { None });
        prefix.map_or(&[], Vec::as_slice)
    }

    /// The subschema for the item at `position`.
    pub(super) fn item(&self, position: usize) -> Option<NodeId> {
        let rest = || self.rules.iter().find_map(|rule| if let Rule::Items(node) = rule { Some(*node) } else { None });
        self.prefix_items().get(position).copied().or_else(rest)
    }

    pub(super) fn matching(&self, name: &str, budget: &mut Budget) -> Result<Matching, Exhausted> {
        let mut matching = Matching { nodes: Vec::new(), is_undecided: false };
        for (pattern, node) in self.patterns().into_iter().flatten() {
            match budget.is_match(pattern, name)? {
                Some(true) => matching.nodes.push(*node),
                Some(false) => {}
                None => matching.is_undecided = true,
            }
        }
        Ok(matching)
    }

    /// The subschemas that certainly apply to the property `name`.
    pub(super) fn applying_to(&self, name: &str, budget: &mut Budget) -> Result<Vec<NodeId>, Exhausted> {
        let Matching { mut nodes, is_undecided } = self.matching(name, budget)?;
        nodes.extend(self.property(name));
        if nodes.is_empty() && !is_undecided {
            nodes.extend(self.additional_properties());
        }
        Ok(nodes)
    }
}

impl Rule {
    /// The types of the values that it can reject.
    pub(super) fn applies_to(&self) -> Types {
        match self {
            Rule::Bound(bound) => bound.types,
            Rule::MultipleOf(_) => Types::NUMBER,
            Rule::Pattern(_) => Types::STRING,
            Rule::UniqueItems | Rule::PrefixItems(_) | Rule::Items(_) => Types::ARRAY,
            Rule::Required(_)
            | Rule::DependentRequired(_)
            | Rule::Properties(_)
            | Rule::PatternProperties(_)
            | Rule::AdditionalProperties(_)
            | Rule::PropertyNames(_) => Types::OBJECT,
            Rule::Type(_)
            | Rule::Enum(_)
            | Rule::Ref(_)
            | Rule::AllOf(_)
            | Rule::AnyOf(_)
            | Rule::OneOf(_)
            | Rule::Opaque(..) => Types::ALL,
        }
    }

    /// The subschemas that it combines, which apply to the value itself.
    pub(super) fn operands(&self) -> &[NodeId] {
        match self {
            Rule::Ref(node) => std::slice::from_ref(node),
            Rule::AllOf(nodes) | Rule::AnyOf(nodes) | Rule::OneOf(nodes) => nodes,
            _ => &[],
        }
    }

    pub(super) fn steps(&self) -> usize {
        match self {
            Rule::Type(_) | Rule::UniqueItems | Rule::Ref(_) => 1,
            Rule::Items(_) | Rule::AdditionalProperties(_) | Rule::PropertyNames(_) => 1,
            Rule::Enum(values) => values.iter().map(value_steps).sum(),
            Rule::Bound(Bound { limit: number, .. }) | Rule::MultipleOf(number) => {
                1 + number.digit_count() / BYTES_PER_STEP
            }
            Rule::Pattern(pattern) => text_steps(pattern),
            Rule::Required(names) => names.iter().map(|name| text_steps(name)).sum(),
            Rule::DependentRequired(needed) => {
                needed.keys().chain(needed.values().flatten()).map(|name| text_steps(name)).sum()
            }
            Rule::Properties(nodes) | Rule::PatternProperties(nodes) | Rule::Opaque(_, nodes) => {
                nodes.keys().map(|name| text_steps(name)).sum()
            }
            Rule::PrefixItems(nodes) | Rule::AllOf(nodes) | Rule::AnyOf(nodes) | Rule::OneOf(nodes) => nodes.len(),
        }
    }
}

impl Bound {
    pub(super) fn admits(&self, number: &Number) -> bool {
        let side = number.cmp(&self.limit);
        side == self.side || (side.is_eq() && !self.is_exclusive)
    }

    /// True if `other` admits all that this bound admits.
    pub(super) fn implies(&self, other: &Bound) -> bool {
        let is_alike = self.types == other.types && self.side == other.side;
        is_alike && (other.admits(&self.limit) || (self.is_exclusive && self.limit == other.limit))
    }
}

impl Budget {
    pub(super) fn new() -> Budget {
        Budget { steps: STEPS_MAX, patterns: Patterns::default() }
    }

    pub(super) fn spend(&mut self, steps: usize) -> Result<(), Exhausted> {
        self.steps = self.steps.saturating_sub(steps);
        if self.steps == 0 { Err(Exhausted) } else { Ok(()) }
    }

    /// See [`Patterns::is_match`].
    pub(super) fn is_match(&mut self, pattern: &str, text: &str) -> Result<Option<bool>, Exhausted> {
        self.spend(text_steps(pattern))?;
        Ok(self.patterns.is_match(pattern, text))
    }
}

pub(super) fn text_steps(text: &str) -> usize {
    1 + text.len() / BYTES_PER_STEP
}

pub(super) fn value_steps(value: &Json) -> usize {
    match value {
        Json::Null | Json::Bool(_) => 1,
        Json::Number(text) | Json::String(text) => text_steps(text),
        Json::Array(items) => 1 + items.iter().map(value_steps).sum::<usize>(),
        Json::Object(all) => 1 + all.iter().map(|(key, value)| text_steps(key) + value_steps(value)).sum::<usize>(),
    }
}
