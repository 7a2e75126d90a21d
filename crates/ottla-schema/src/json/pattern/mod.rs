//! [`Pattern`]: a regular expression of JSON Schema, whose matches spend an [`Allowance`].
//!
//! Most patterns become a DFA, which takes one step for each byte. Those with lookaround or backreferences, and those whose DFA
//! would be large, become a program (`program.rs`) that backtracks (`search.rs`). Libraries parse both. Their own backtracking
//! is not used, because it can be neither stopped nor bounded: its limit does not count what a lookahead scans.

mod program;
mod search;

use std::collections::BTreeMap;
use std::sync::Arc;

use regex_automata::Input;
use regex_automata::dfa::{Automaton, StartKind, dense};
use regex_automata::nfa::thompson;

use self::program::{Classes, Program};
use super::excerpt;
use crate::allowance::{Allowance, Exhausted};

/// The most memory of one DFA, and of all that a schema has or has tried to build. The latter bounds the time for them too.
const DFA_BYTES_MAX: usize = 128 << 10;
const ALL_DFAS_BYTES_MAX: usize = 4 << 20;

/// The most memory of all patterns of a schema.
const BYTES_MAX: usize = 32 << 20;

/// The longest pattern, in bytes. Its syntax tree takes far more.
const TEXT_BYTES_MAX: usize = 64 << 10;

#[derive(Debug)]
pub(super) enum Pattern {
    Automaton(Box<dense::DFA<Vec<u32>>>),
    Backtracking(Program),
}

/// The compiled patterns of one schema.
#[derive(Debug, Default)]
pub(super) struct Compiler {
    compiled: BTreeMap<String, Arc<Pattern>>,
    classes: Classes,
    dfa_bytes: usize,
    bytes: usize,
}

impl Pattern {
    /// True if a part of `text` matches.
    pub(super) fn is_match(&self, text: &str, allowance: &Allowance) -> Result<bool, Exhausted> {
        match self {
            Pattern::Automaton(dfa) => {
                allowance.spend(1 + text.len() / 4)?;
                Ok(matches!(dfa.try_search_fwd(&Input::new(text).earliest(true)), Ok(Some(_))))
            }
            Pattern::Backtracking(program) => search::is_match(program, text, allowance),
        }
    }
}

impl Compiler {
    pub(super) fn compile(&mut self, text: &str) -> Result<Arc<Pattern>, String> {
        if let Some(pattern) = self.compiled.get(text) {
            return Ok(pattern.clone());
        }

        let invalid = |problem: &str| format!("the pattern \"{}\" {problem}", excerpt(text));
        if text.len() > TEXT_BYTES_MAX {
            return Err(invalid(&format!("has more than {TEXT_BYTES_MAX} bytes")));
        }
        let pattern = match self.automaton(text) {
            Some(dfa) => Pattern::Automaton(Box::new(dfa)),
            None => Pattern::Backtracking(Program::compile(text, &mut self.classes).map_err(invalid)?),
        };

        self.reserve(match &pattern {
            Pattern::Automaton(dfa) => size_of_val(&**dfa) + dfa.memory_usage(),
            Pattern::Backtracking(program) => size_of_val(&*program.steps),
        })?;
        Ok(self.compiled.entry(text.to_owned()).or_insert(Arc::new(pattern)).clone())
    }

    /// Counts `bytes` more as memory of the patterns.
    pub(super) fn reserve(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        if self.size_in_bytes() > BYTES_MAX {
            return Err(format!("its patterns take more than {} MiB of memory", BYTES_MAX >> 20));
        }
        Ok(())
    }

    pub(super) fn size_in_bytes(&self) -> usize {
        self.bytes + self.classes.size_in_bytes()
    }

    pub(super) fn count(&self) -> usize {
        self.compiled.len()
    }

    pub(super) fn has(&self, text: &str) -> bool {
        self.compiled.contains_key(text)
    }

    fn automaton(&mut self, text: &str) -> Option<dense::DFA<Vec<u32>>> {
        let translated =
            jsonschema_regex::to_standard_regex(text).ok().filter(|_| self.dfa_bytes < ALL_DFAS_BYTES_MAX)?;
        let limit = Some(DFA_BYTES_MAX);
        let config = dense::Config::new().start_kind(StartKind::Unanchored);
        let built = dense::Builder::new()
            .thompson(thompson::Config::new().nfa_size_limit(limit))
            .configure(config.dfa_size_limit(limit).determinize_size_limit(limit))
            .build(&translated);

        self.dfa_bytes += built.as_ref().map_or(DFA_BYTES_MAX, |dfa| dfa.memory_usage());
        built.ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PASSWORD: &str = r"(?=.*\d)(?=.*[a-z]).{8,}";

    fn is_match(pattern: &str, text: &str) -> Result<bool, Exhausted> {
        let allowance = Allowance::default();
        allowance.admit(text.len())?;
        Compiler::default().compile(pattern).unwrap().is_match(text, &allowance)
    }

    #[test]
    fn usual_patterns_give_the_results_of_ecmascript() {
        for (pattern, matching, other) in [
            (PASSWORD, "abcdefg1", "abcdefgh"),
            (r"^(?=.*[A-Z])(?!.*\s)\S{3,5}$", "aÄB", "a B"),
            (r"^(?!.*(.)\1\1).+$", "aabbaa", "abbba"),
            (r#"^(?<quote>['"]).*?\k<quote>$"#, "'a'", "'a\""),
            (r"^(a)?b\1$", "b", "ab"),
            (r"(?<=\$\d+)\.\d\b", "$12.5 each", "12.5"),
            (r"^[a-z-]+(?<!-)$", "a-b", "ab-"),
            (r"^(?!-)\p{L}{1,255}$", "Grüße", "a1"),
            (r"^\d+$", "42", "42\n"),
            (r"^\w+$", "a_1", "é"),
        ] {
            assert_eq!([matching, other].map(|text| is_match(pattern, text)), [Ok(true), Ok(false)], "{pattern}");
        }
    }

    #[test]
    fn long_values_match_unless_the_work_explodes() {
        let letters = "a".repeat(100_000);
        for pattern in [PASSWORD, r"^((?!b).)*$", r"^(?!\s*$).+", r"^.{1,200000}$"] {
            assert_eq!(is_match(pattern, &format!("{letters}1")), Ok(true), "{pattern}");
        }
        assert_eq!(is_match(r"^(a+)+$", &format!("{letters}1")), Ok(false));
        assert_eq!(is_match(PASSWORD, &letters[..1000]), Ok(false));
        assert_eq!(is_match(PASSWORD, &letters), Err(Exhausted));
    }

    #[test]
    fn invalid_and_huge_patterns_are_rejected() {
        for pattern in ["[", "(?=a", r"(?=a)(a)\2", "(?=a)((ab){1000}){1000}", "(?=a)((){100000}){100000}"] {
            assert!(Compiler::default().compile(pattern).is_err(), "{pattern}");
        }
    }

    fn patterns() -> impl Strategy<Value = String> {
        let atoms = prop::sample::select(vec!["a", "b", "é", ".", "[^a]", "^a", "b$", "(?<=ab)a", "(?<!é)b"]);
        atoms.prop_map(str::to_owned).prop_recursive(3, 12, 2, |inner| {
            let quantifiers = prop::sample::select(vec!["*", "+", "?", "*?", "+?", "{2}", "{1,2}", "{0,2}?"]);
            prop_oneof![
                (inner.clone(), inner.clone()).prop_map(|(a, b)| format!("{a}{b}")),
                (inner.clone(), inner.clone()).prop_map(|(a, b)| format!("(?:{a}|{b})")),
                (inner.clone(), quantifiers).prop_map(|(a, quantifier)| format!("(?:{a}){quantifier}")),
                (prop::sample::select(vec!["=", "!"]), inner.clone(), inner)
                    .prop_map(|(it, a, b)| format!("(?{it}{a}){b}")),
            ]
        })
    }

    proptest! {
        #[test]
        fn the_search_agrees_with_the_library(pattern in patterns(), texts in prop::collection::vec("[abé]{0,6}", 8)) {
            let program = Program::compile(&pattern, &mut Classes::default()).unwrap();
            let expected = fancy_regex::Regex::new(&pattern).unwrap();
            for text in texts {
                let found = search::is_match(&program, &text, &Allowance::default());
                prop_assert_eq!(found, Ok(expected.is_match(&text).unwrap()), "{} in {}", pattern, text);
            }
        }
    }
}
