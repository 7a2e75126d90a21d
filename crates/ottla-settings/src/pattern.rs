//! [`Pattern`]: a regular expression in a setting or a request.

use regex_automata::dfa::{Automaton, StartKind, dense};
use regex_automata::nfa::thompson;
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input};

/// The most memory of an expression, and of each step that compiles it. Clients choose the expressions.
const BYTES_MAX: usize = 256 << 10;

/// A regular expression that matches whole texts, in linear time.
#[derive(Clone, Debug)]
pub struct Pattern(dense::DFA<Vec<u32>>);

impl Pattern {
    /// Compiles an expression; `None` if it is malformed or too large.
    pub fn new(expression: &str) -> Option<Pattern> {
        Pattern::within(expression, BYTES_MAX)
    }

    /// Compiles an expression; `None` if it is malformed, or if it or a step of its compilation takes more than `bytes_max`.
    pub fn within(expression: &str, bytes_max: usize) -> Option<Pattern> {
        let bytes_max = Some(bytes_max);
        let syntax = syntax::Config::new().unicode(false).utf8(false);
        // The brackets below would make an expression of `a)(b`.
        syntax::parse_with(expression, &syntax).ok()?;
        let limits = dense::Config::new().dfa_size_limit(bytes_max).determinize_size_limit(bytes_max);
        let compiled = dense::Builder::new()
            .syntax(syntax)
            .thompson(thompson::Config::new().utf8(false).nfa_size_limit(bytes_max))
            .configure(limits.start_kind(StartKind::Anchored))
            .build(&format!("(?:{expression})$"));
        compiled.ok().map(Pattern)
    }

    /// Returns true if the expression matches all of `text`.
    pub fn matches(&self, text: &str) -> bool {
        matches!(self.0.try_search_fwd(&Input::new(text).anchored(Anchored::Yes)), Ok(Some(_)))
    }
}
