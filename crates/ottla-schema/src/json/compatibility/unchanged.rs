//! The rule for keywords whose effect we do not work out, such as `not` and `if`: the writer must have the same.

use std::collections::{BTreeMap, BTreeSet};

use super::{Check, Goal, Outcome};
use crate::json::graph::{Exhausted, NodeId, Rule};

/// Subschemas of the reader and of the writer that must be equal.
type Pairs = Vec<(NodeId, NodeId)>;

impl Check<'_> {
    pub(super) fn unchanged(&mut self, keyword: &str, rule: &Rule, goal: &Goal, path: &str) -> Outcome {
        // The meaning of these depends on all keywords beside them.
        let (candidates, scope): (Vec<Pairs>, _) = if keyword.starts_with("unevaluated") {
            (goal.writer.part_ids().iter().map(|part| vec![(goal.reader, *part)]).collect(), "the schema around it")
        } else {
            (goal.writer.rules(self.writers).filter_map(|written| pairs(rule, written)).collect(), "it")
        };
        for candidate in candidates {
            if self.are_equal(candidate)? {
                return Ok(());
            }
        }
        let problem = format!("the reader's `{keyword}` is new or has changed, and the effect cannot be decided");
        let remedy = format!("remove it, leave {scope} as the writer has it, or use the level NONE");
        self.report(path, "UNDECIDABLE_CHANGE", &problem, &remedy)
    }

    fn are_equal(&mut self, mut pending: Pairs) -> Result<bool, Exhausted> {
        let mut seen = BTreeSet::new();
        while let Some((reader, writer)) = pending.pop() {
            if !seen.insert((reader, writer)) {
                continue;
            }
            let (reader, writer) = (&self.readers[reader], &self.writers[writer]);
            self.budget.spend(reader.steps)?;
            if reader.rules.len() != writer.rules.len() {
                return Ok(false);
            }
            for (read, written) in reader.rules.iter().zip(&writer.rules) {
                let Some(pairs) = pairs(read, written) else { return Ok(false) };
                pending.extend(pairs);
            }
        }
        Ok(true)
    }
}

/// The subschemas on which the equality of two rules depends. `None` if they differ in any case.
fn pairs(reader: &Rule, writer: &Rule) -> Option<Pairs> {
    let by_key = |a: &BTreeMap<String, NodeId>, b: &BTreeMap<String, NodeId>| {
        a.keys().eq(b.keys()).then(|| a.values().copied().zip(b.values().copied()).collect())
    };
    match (reader, writer) {
        (Rule::Items(a), Rule::Items(b))
        | (Rule::AdditionalProperties(a), Rule::AdditionalProperties(b))
        | (Rule::PropertyNames(a), Rule::PropertyNames(b))
        | (Rule::Ref(a), Rule::Ref(b)) => Some(vec![(*a, *b)]),
        (Rule::PrefixItems(a), Rule::PrefixItems(b))
        | (Rule::AllOf(a), Rule::AllOf(b))
        | (Rule::AnyOf(a), Rule::AnyOf(b))
        | (Rule::OneOf(a), Rule::OneOf(b)) => {
            (a.len() == b.len()).then(|| a.iter().copied().zip(b.iter().copied()).collect())
        }
        (Rule::Properties(a), Rule::Properties(b)) | (Rule::PatternProperties(a), Rule::PatternProperties(b)) => {
            by_key(a, b)
        }
        (Rule::Opaque(read, a), Rule::Opaque(written, b)) if read == written => by_key(a, b),
        _ => (reader == writer).then(Vec::new),
    }
}
