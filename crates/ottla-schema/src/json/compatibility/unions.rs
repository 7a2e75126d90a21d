//! The rules for `anyOf` and `oneOf`: each branch of the writer needs one branch of the reader for each of its types.

use super::writer::{Origin, Writer};
use super::{Check, Goal, Outcome};
use crate::json::graph::{Exhausted, NodeId, Rule};

impl Check<'_> {
    /// Replaces `goal` with one for each branch of one of the writer's unions.
    pub(super) fn split_writer(&mut self, goal: &Goal, path: &str) -> Outcome {
        let mut rest = goal.writer.clone();
        for branch in rest.take_union(self.writers) {
            let writer = rest.clone().and([*branch], self.writers, &mut self.budget)?;
            self.push(goal.reader, writer, path.to_owned())?;
        }
        Ok(())
    }

    pub(super) fn union(&mut self, union: &Rule, writer: &Writer, path: &str) -> Outcome {
        writer.types.members().try_for_each(|member| self.union_for_one_type(union, writer.of_types(member), path))
    }

    fn union_for_one_type(&mut self, union: &Rule, writer: Writer, path: &str) -> Outcome {
        let is_candidate = |branch: &NodeId| self.readers[*branch].types.overlaps(writer.types);
        let candidates: Vec<NodeId> = union.operands().iter().copied().filter(is_candidate).collect();
        // The goal for a single candidate reports what is wrong within it.
        if let [only] = candidates[..] {
            return self.push(only, writer, path.to_owned());
        }
        if !self.any_holds(&candidates, &writer)? {
            let problem = format!("no branch of the reader's anyOf or oneOf accepts the writer's {}", writer.types);
            let remedy = "keep each of the writer's branches, and add new ones beside them";
            return self.report(path, "UNION_NARROWED", &problem, remedy);
        }
        if matches!(union, Rule::OneOf(_)) && writer.origin == Origin::AnyOf {
            let problem =
                "the writer's anyOf allows a value that matches two branches, and the reader's oneOf does not";
            return self.report(path, "ANY_OF_CHANGED_TO_ONE_OF", problem, "keep anyOf");
        }
        Ok(())
    }

    /// Branches seldom change their order, so the search begins at the last match. That keeps large unions cheap.
    fn any_holds(&mut self, branches: &[NodeId], writer: &Writer) -> Result<bool, Exhausted> {
        let Some(first) = branches.first() else { return Ok(false) };
        let start = self.last_branches.get(first).copied().unwrap_or(0);
        for position in (start..start + branches.len()).map(|position| position % branches.len()) {
            if self.holds(branches[position], writer)? {
                self.last_branches.insert(*first, position);
                return Ok(true);
            }
        }
        Ok(false)
    }
}
