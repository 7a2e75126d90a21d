//! [`Patterns`]: matches the names and values in one schema against the patterns of another, as records are matched.

use std::collections::BTreeMap;

use jsonschema::error::ValidationErrorKind;
use serde_json::json;

use super::graph::text_steps;
use super::validator::options;

/// The most patterns that one comparison compiles, and the most steps that it spends on matches. The rest stays undecided.
const PATTERNS_MAX: usize = 100;
const MATCH_STEPS_MAX: usize = 50_000;

const BACKTRACKS_MAX: usize = 1000;

/// The patterns that a comparison has met.
#[derive(Default)]
pub(super) struct Patterns {
    compiled: BTreeMap<String, Option<jsonschema::Validator>>,
    steps: usize,
}

impl Patterns {
    /// `None` if the pattern is invalid, or a limit is reached.
    pub(super) fn is_match(&mut self, pattern: &str, text: &str) -> Option<bool> {
        if !text.starts_with(required_prefix(pattern)) {
            return Some(false);
        }
        self.steps += text_steps(text) * text_steps(pattern);
        if self.steps > MATCH_STEPS_MAX {
            return None;
        }

        if !self.compiled.contains_key(pattern) && self.compiled.len() < PATTERNS_MAX {
            self.compiled.insert(pattern.to_owned(), options(BACKTRACKS_MAX).build(&json!({"pattern": pattern})).ok());
        }
        match self.compiled.get(pattern)?.as_ref()?.validate(&json!(text)) {
            Ok(()) => Some(true),
            Err(error) => matches!(error.kind(), ValidationErrorKind::Pattern { .. }).then_some(false),
        }
    }
}

/// The plain characters with which an anchored pattern begins.
fn required_prefix(pattern: &str) -> &str {
    let Some(anchored) = pattern.strip_prefix('^').filter(|rest| !rest.contains('|')) else { return "" };
    let rest = anchored.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "-_".contains(c));
    // A quantifier can make the character before it optional.
    &anchored[..(anchored.len() - rest.len()).saturating_sub(usize::from(rest.starts_with(['?', '*', '{'])))]
}
