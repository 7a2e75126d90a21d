//! The rules for types, enums, numbers, strings and arrays.

use std::collections::BTreeSet;

use super::writer::Writer;
use super::{Check, Goal, Outcome};
use crate::json::excerpt;
use crate::json::graph::{Bound, NodeId, Rule};
use crate::json::number::Number;
use crate::json::types::Types;
use crate::json_value::Json;

impl Check<'_> {
    pub(super) fn types(&mut self, types: Types, writer: &Writer, path: &str) -> Outcome {
        let missing = writer.types - types;
        if missing == Types::NONE {
            return Ok(());
        }
        let rule = if types.overlaps(writer.types) { "TYPE_NARROWED" } else { "TYPE_CHANGED" };
        let problem = format!("the reader accepts {types}, and the writer may write {}", writer.types);
        self.report(path, rule, &problem, &format!("let the reader accept {missing} too"))
    }

    pub(super) fn enumeration(&mut self, values: &BTreeSet<Json>, writer: &Writer, path: &str) -> Outcome {
        let Some(mut written) = writer.values(self.writers) else {
            let problem = "the reader accepts only the values of an enum or const, and the writer may write others";
            return self.report(path, "ENUM_ADDED", problem, "remove it from the reader");
        };
        let Some(missing) = written.find(|value| !values.contains(value)) else { return Ok(()) };
        let problem = format!("the writer may write {}, which the reader's enum lacks", excerpt(&missing.to_string()));
        self.report(path, "ENUM_NARROWED", &problem, "keep the value in the reader's enum")
    }

    pub(super) fn bound(&mut self, bound: &Bound, writer: &Writer, path: &str) -> Outcome {
        if writer.rules(self.writers).any(|rule| matches!(rule, Rule::Bound(written) if written.implies(bound))) {
            return Ok(());
        }
        let Bound { keyword, limit, .. } = bound;
        let problem = format!("the reader has the {keyword} {limit}, and the writer allows values beyond it");
        self.report(path, "BOUND_NARROWED", &problem, &format!("loosen or remove the reader's {keyword}"))
    }

    pub(super) fn multiple_of(&mut self, divisor: &Number, writer: &Writer, path: &str) -> Outcome {
        let divides = |number: &Number| number.is_multiple_of(divisor) == Some(true);
        let divides_integers = !writer.types.overlaps(Types::FRACTION) && divides(&Number::of_count(1));
        let mut rules = writer.rules(self.writers);
        if divides_integers || rules.any(|rule| matches!(rule, Rule::MultipleOf(written) if divides(written))) {
            return Ok(());
        }
        let problem = format!("the reader accepts only multiples of {divisor}, and the writer may write other numbers");
        self.report(path, "MULTIPLE_OF_NARROWED", &problem, "remove it, or use a divisor of the writer's multipleOf")
    }

    /// Checks that the writer has `rule` too, which has no subschemas.
    pub(super) fn kept(&mut self, rule: &Rule, names: (&str, &'static str), writer: &Writer, path: &str) -> Outcome {
        if writer.rules(self.writers).any(|written| written == rule) {
            return Ok(());
        }
        let (keyword, name) = names;
        let problem = format!("the reader's {keyword} is not the writer's, so it may reject the writer's values");
        self.report(path, name, &problem, &format!("leave {keyword} as the writer has it, or remove it"))
    }

    pub(super) fn prefix_items(&mut self, readers: &[NodeId], writer: &Writer, path: &str) -> Outcome {
        let mut readers = readers.iter().enumerate();
        readers.try_for_each(|(position, reader)| self.item(*reader, position, writer, format!("{path}[{position}]")))
    }

    pub(super) fn items(&mut self, reader: NodeId, goal: &Goal, path: &str) -> Outcome {
        let start = self.readers[goal.reader].prefix_items().len();
        let end = goal.writer.parts(self.writers).map(|part| part.prefix_items().len()).fold(start, usize::max);
        for position in start..end {
            self.item(reader, position, &goal.writer, format!("{path}[{position}]"))?;
        }
        // The item after all prefixes stands for the rest.
        self.item(reader, end, &goal.writer, format!("{path}[*]"))
    }

    fn item(&mut self, reader: NodeId, position: usize, writer: &Writer, path: String) -> Outcome {
        self.budget.spend(writer.size())?;
        self.push_part(reader, writer.parts(self.writers).filter_map(|part| part.item(position)), path)
    }
}
