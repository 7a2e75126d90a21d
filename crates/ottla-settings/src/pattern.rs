//! [`Pattern`]: a regular expression in a setting or a request.

use regex_automata::dfa::{Automaton, StartKind, dense};
use regex_automata::nfa::thompson::{self, pikevm::PikeVM};
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input};

/// The most memory of an expression, and of each step that compiles it. Clients choose the expressions.
const BYTES_MAX: usize = 256 << 10;

/// The most states of an expression that is matched without a table. Each byte of a text may cost a step in each of them.
const SHORT_STATES_MAX: usize = 256;

/// A regular expression that matches whole texts, in linear time.
#[derive(Clone, Debug)]
pub struct Pattern(Engine);

#[derive(Clone, Debug)]
enum Engine {
    /// Follows all states at once. The table of an expression as short as `.*-.{20}` would have a million rows.
    Short(PikeVM),
    /// Takes one step in a table for each byte, however long the expression is.
    Long(Box<dense::DFA<Vec<u32>>>),
}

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
        let config = thompson::Config::new().utf8(false).which_captures(thompson::WhichCaptures::Implicit);
        let mut compiler = thompson::Compiler::new();
        compiler.syntax(syntax).configure(config.nfa_size_limit(bytes_max));
        let states = compiler.build(&format!("(?:{expression})$")).ok()?;
        if states.states().len() <= SHORT_STATES_MAX {
            return Some(Pattern(Engine::Short(PikeVM::new_from_nfa(states).ok()?)));
        }
        let limits = dense::Config::new().dfa_size_limit(bytes_max).determinize_size_limit(bytes_max);
        let table = dense::Builder::new().configure(limits.start_kind(StartKind::Anchored)).build_from_nfa(&states);
        Some(Pattern(Engine::Long(Box::new(table.ok()?))))
    }

    /// Returns true if the expression matches all of `text`.
    pub fn matches(&self, text: &str) -> bool {
        let input = Input::new(text).anchored(Anchored::Yes);
        match &self.0 {
            Engine::Short(states) => states.is_match(&mut states.create_cache(), input),
            Engine::Long(table) => matches!(table.try_search_fwd(&input), Ok(Some(_))),
        }
    }
}
