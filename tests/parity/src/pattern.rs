//! [`Pattern`]: a regular expression. The conversations look ahead and behind, which the `regex` crates cannot.

use anyhow::{Context as _, Result};
use regress::{Match, Regex};

/// A regular expression in JavaScript's syntax.
#[derive(Debug)]
pub(crate) struct Pattern(Regex);

impl Pattern {
    pub(crate) fn new(pattern: &str) -> Result<Pattern> {
        Pattern::with_flags(pattern, "")
    }

    /// A pattern in which `.` also matches the end of a line.
    pub(crate) fn across_lines(pattern: &str) -> Result<Pattern> {
        Pattern::with_flags(pattern, "s")
    }

    fn with_flags(pattern: &str, flags: &str) -> Result<Pattern> {
        Regex::with_flags(pattern, flags).map(Pattern).with_context(|| format!("compile `{pattern}`"))
    }

    /// A pattern that stands in the code.
    pub(crate) fn fixed(pattern: &'static str) -> Pattern {
        Pattern::new(pattern).expect("the patterns in the code are valid")
    }

    pub(crate) fn is_in(&self, text: &str) -> bool {
        self.0.find(text).is_some()
    }

    /// The texts of all matches.
    pub(crate) fn matches<'t>(&self, text: &'t str) -> impl Iterator<Item = &'t str> {
        self.0.find_iter(text).map(|found| &text[found.range()])
    }

    /// The first `N` groups of the first match. A group that took no part is empty.
    pub(crate) fn groups<'t, const N: usize>(&self, text: &'t str) -> Option<[&'t str; N]> {
        let group = |found: &Match, number| found.group(number).map_or("", |range| &text[range]);
        self.0.find(text).map(|found| std::array::from_fn(|i| group(&found, i + 1)))
    }

    /// Replaces each match by what `replacement` makes of it.
    pub(crate) fn replace(&self, text: &str, mut replacement: impl FnMut(&str) -> String) -> String {
        let (mut replaced, mut end) = (String::new(), 0);
        for found in self.0.find_iter(text) {
            replaced += &text[end..found.start()];
            replaced += &replacement(&text[found.range()]);
            end = found.end();
        }
        replaced + &text[end..]
    }
}
