//! [`Matcher`]: a compiled [`Selection`] of topics or groups.

use std::collections::BTreeSet;

use ottla_metadata::{MirrorError, Selection};
use ottla_settings::Pattern;

/// The most regular expressions of a selection. Each takes memory, and time for every name of the source.
const PATTERNS_MAX: usize = 100;

/// Decides which names a [`Selection`] has.
#[derive(Debug)]
pub(crate) struct Matcher {
    names: BTreeSet<String>,
    patterns: Vec<Pattern>,
    excluded: Vec<Pattern>,
}

impl Matcher {
    /// Errors: [`MirrorError::Invalid`] if a pattern is malformed, or if there are too many.
    pub(crate) fn new(selection: &Selection) -> Result<Matcher, MirrorError> {
        if selection.patterns.len() + selection.excluded.len() > PATTERNS_MAX {
            let message = format!("topics and groups are each selected by at most {PATTERNS_MAX} patterns");
            return Err(MirrorError::Invalid(message));
        }
        Ok(Matcher {
            names: selection.names.iter().cloned().collect(),
            patterns: compile(&selection.patterns)?,
            excluded: compile(&selection.excluded)?,
        })
    }

    /// True if `name` is selected. An exclusion wins over a name.
    pub(crate) fn matches(&self, name: &str) -> bool {
        let any = |patterns: &[Pattern]| patterns.iter().any(|pattern| pattern.matches(name));
        let has_all = self.names.is_empty() && self.patterns.is_empty();
        (has_all || self.names.contains(name) || any(&self.patterns)) && !any(&self.excluded)
    }
}

/// The names and patterns of `selection` that none of `found` matches. They are probably mistyped.
pub(crate) fn unmatched<'a>(selection: &'a Selection, found: &[&str]) -> Vec<&'a str> {
    let names = selection.names.iter().filter(|name| !found.contains(&name.as_str()));
    let is_unmatched = |pattern: Pattern| !found.iter().any(|name| pattern.matches(name));
    let patterns = selection.patterns.iter().filter(|text| Pattern::new(text).is_some_and(is_unmatched));
    names.chain(patterns).map(String::as_str).collect()
}

fn compile(expressions: &[String]) -> Result<Vec<Pattern>, MirrorError> {
    let invalid = |text: &str| MirrorError::Invalid(format!("'{text}' is not a regular expression, or is too large"));
    expressions.iter().map(|text| Pattern::new(text).ok_or_else(|| invalid(text))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matcher(names: &[&str], patterns: &[&str], excluded: &[&str]) -> Result<Matcher, MirrorError> {
        let owned = |texts: &[&str]| texts.iter().map(ToString::to_string).collect();
        Matcher::new(&Selection { names: owned(names), patterns: owned(patterns), excluded: owned(excluded) })
    }

    fn selected(names: &[&str], patterns: &[&str], excluded: &[&str]) -> Vec<&'static str> {
        let matcher = matcher(names, patterns, excluded).unwrap();
        ["a.b", "axb", "orders", "orders-eu"].into_iter().filter(|name| matcher.matches(name)).collect()
    }

    #[test]
    fn names_are_literal_and_patterns_match_whole_names() {
        assert_eq!(selected(&["a.b"], &[], &[]), ["a.b"]);
        assert_eq!(selected(&[], &["a.b", "orders"], &[]), ["a.b", "axb", "orders"]);
        assert_eq!(selected(&["axb"], &["orders.+"], &[]), ["axb", "orders-eu"]);
    }

    #[test]
    fn an_exclusion_wins() {
        assert_eq!(selected(&[], &[], &["orders.*"]), ["a.b", "axb"]);
        assert_eq!(selected(&["orders", "axb"], &[], &["orders"]), ["axb"]);
    }

    #[test]
    fn malformed_and_too_many_patterns_are_rejected() {
        assert!(matcher(&[], &[], &["*"]).unwrap_err().to_string().starts_with("'*' is not a regular expression"));
        assert!(matcher(&[], &["a"; PATTERNS_MAX], &["b"]).is_err());
    }

    #[test]
    fn a_name_or_pattern_without_a_match_is_found() {
        let list = |items: [&str; 2]| items.map(str::to_owned).to_vec();
        let selection =
            Selection { names: list(["a", "typo"]), patterns: list(["pay.*", "pay*"]), excluded: Vec::new() };
        assert_eq!(unmatched(&selection, &["a", "payments"]), ["typo", "pay*"]);
    }
}
