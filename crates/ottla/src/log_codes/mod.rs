//! The explanations of the codes that warnings and errors carry in the log, with one file for each subject.
//!
//! `ottla explain` prints them, and `cargo xtask docs` writes them to `docs/reference/log-codes.md`. A test in `tests/tidy` checks that
//! exactly the codes that are logged are explained. Users alert on codes, so a code is never renamed.

mod backup;
mod clients;
mod cluster;
mod disks;
#[cfg(test)]
mod docs;
mod groups;
mod logs;
mod mirrors;
mod outbox;
mod process;

use serde::Serialize;

/// The explanation of one code. Its texts appear both on a terminal and in Markdown, so their only markup is backticks.
#[derive(Debug, Serialize)]
pub(crate) struct Explanation {
    /// The value of the field `code` in the log.
    pub(crate) code: &'static str,
    /// The event and its consequences. The first sentence is short, and stands alone in the list of all codes.
    pub(crate) meaning: &'static str,
    /// The one remedy that usually fits, in terms of commands and settings.
    pub(crate) remedy: &'static str,
    /// The page of the manual that says more, as a path below `docs/`.
    pub(crate) page: Option<&'static str>,
}

impl Explanation {
    /// The first sentence of the meaning, without its full stop.
    pub(crate) fn summary(&self) -> &'static str {
        self.meaning.split_once(". ").map_or(self.meaning.trim_end_matches('.'), |(first, _)| first)
    }
}

/// The title and the codes of each subject, in the order of the reference.
const SUBJECTS: &[(&str, &[Explanation])] = &[
    ("Process and configuration", process::CODES),
    ("Clients and security", clients::CODES),
    ("Cluster and replication", cluster::CODES),
    ("Groups, queues and transactions", groups::CODES),
    ("Mirrors", mirrors::CODES),
    ("Backup and tiered storage", backup::CODES),
    ("The outbox relay", outbox::CODES),
    ("Disks and log directories", disks::CODES),
    ("Segments and the journal", logs::CODES),
];

/// All explanations, by subject.
pub(crate) fn all() -> impl Iterator<Item = &'static Explanation> {
    SUBJECTS.iter().flat_map(|&(_, codes)| codes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_code_is_explained_twice() {
        let mut seen = BTreeSet::new();
        for explanation in all() {
            assert!(seen.insert(explanation.code), "{}", explanation.code);
        }
    }

    #[test]
    fn texts_are_sentences_that_a_terminal_can_show() {
        for explanation in all() {
            for text in [explanation.meaning, explanation.remedy] {
                assert!(text.ends_with('.'), "not a sentence: {text}");
                assert!(!text.contains("](") && !text.contains("**"), "Markdown: {text}");
                assert_eq!(text.matches('`').count() % 2, 0, "an open backtick: {text}");
            }
            assert!(explanation.summary().len() <= 80, "too long for the list: {}", explanation.summary());
        }
    }
}
