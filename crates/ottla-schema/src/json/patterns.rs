//! [`Patterns`]: matches the names and values in one schema against the patterns of another, as records are matched.

use std::collections::BTreeSet;

use super::graph::text_steps;
use super::pattern::Compiler;
use crate::Allowance;

/// The most patterns that one comparison compiles, and the most steps that it spends on matches. The rest stays undecided.
const PATTERNS_MAX: usize = 100;
const MATCH_STEPS_MAX: usize = 50_000;

/// The patterns that a comparison has met.
#[derive(Default)]
pub(super) struct Patterns {
    compiler: Compiler,
    invalid: BTreeSet<String>,
    steps: usize,
    allowance: Allowance,
}

impl Patterns {
    /// `None` if the pattern is invalid, or a limit is reached.
    pub(super) fn is_match(&mut self, pattern: &str, text: &str) -> Option<bool> {
        if !text.starts_with(required_prefix(pattern)) {
            return Some(false);
        }
        self.steps += text_steps(text) * text_steps(pattern);
        let is_one_too_many = !self.compiler.has(pattern) && self.compiler.count() + self.invalid.len() >= PATTERNS_MAX;
        if self.steps > MATCH_STEPS_MAX || is_one_too_many || self.invalid.contains(pattern) {
            return None;
        }

        let Ok(compiled) = self.compiler.compile(pattern) else {
            self.invalid.insert(pattern.to_owned());
            return None;
        };
        compiled.is_match(text, &self.allowance).ok()
    }
}

/// The plain characters with which an anchored pattern begins.
fn required_prefix(pattern: &str) -> &str {
    let Some(anchored) = pattern.strip_prefix('^').filter(|rest| !rest.contains('|')) else { return "" };
    let rest = anchored.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "-_".contains(c));
    // A quantifier can make the character before it optional.
    &anchored[..(anchored.len() - rest.len()).saturating_sub(usize::from(rest.starts_with(['?', '*', '{'])))]
}
