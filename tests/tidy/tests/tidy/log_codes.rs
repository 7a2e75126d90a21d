//! Every warning and error of the log has a code, and the troubleshooting page has an entry for exactly these codes.

use std::collections::{BTreeMap, BTreeSet};

use tidy::rust::{Literal, literals};
use tidy::{Source, assert_none, read, sources};

const PAGE: &str = "docs/operating/troubleshooting.md";

/// A call of `warn!` or `error!`.
struct Call {
    /// `path:line`.
    place: String,
    /// The value of `code`, if that is the first field.
    code: Option<String>,
    /// The string literals among its arguments.
    texts: Vec<String>,
}

/// The calls in the product, and the lines with which a JSON log ends.
fn calls() -> Vec<Call> {
    sources().iter().filter(|source| source.is_product()).flat_map(calls_in).collect()
}

fn calls_in(source: &Source) -> Vec<Call> {
    let code = source.without_tests();
    let literals = literals(code);
    let mut calls = Vec::new();
    for (opening, before_code) in [("warn!(", "code ="), ("error!(", "code ="), ("Line::fatal(", "")] {
        for (at, _) in code.match_indices(opening) {
            let before = code[..at].rsplit('\n').next().unwrap_or_default();
            if before.contains("//") || before.ends_with('_') {
                continue;
            }
            let start = at + opening.len();
            let end = closing_parenthesis(code, start, &literals);
            let inside: Vec<&Literal> = literals.iter().filter(|it| (start..end).contains(&it.start)).collect();
            let first = inside.first().filter(|first| code[start..first.start].trim() == before_code);
            calls.push(Call {
                place: source.place(at),
                code: first.map(|first| first.text.clone()),
                texts: inside.iter().map(|literal| literal.text.clone()).collect(),
            });
        }
    }
    calls
}

/// The position of the parenthesis that closes the one before `start`.
fn closing_parenthesis(code: &str, start: usize, literals: &[Literal]) -> usize {
    let all = code[start..].match_indices(['(', ')']).map(|(at, parenthesis)| (start + at, parenthesis));
    let mut in_code = all.filter(|(at, _)| !literals.iter().any(|literal| (literal.start..literal.end).contains(at)));
    let mut depth = 1;
    let closing = in_code.find(|(_, parenthesis)| {
        depth += if *parenthesis == "(" { 1 } else { -1 };
        depth == 0
    });
    closing.expect("the code compiles").0
}

/// The entries of the page by code, each with the messages that it quotes.
fn entries(page: &str) -> BTreeMap<&str, Vec<&str>> {
    let entries = page.split("\n### ").skip(1).filter_map(|entry| entry.split_once('\n'));
    entries.map(|(code, text)| (code, text.lines().filter_map(|line| line.strip_prefix("> ")).collect())).collect()
}

#[test]
fn every_warning_and_error_has_a_code() {
    let is_kebab_case =
        |code: &str| code.split('-').all(|word| !word.is_empty() && word.chars().all(|c| c.is_ascii_lowercase()));
    let without = calls().into_iter().filter(|call| !call.code.as_deref().is_some_and(is_kebab_case));
    let places: Vec<String> = without.map(|call| call.place).collect();
    assert_none(&places, "the first field of warn! and error! is code = \"kebab-case\"");
}

#[test]
fn exactly_the_codes_that_are_logged_are_documented() {
    let (page, calls) = (read(PAGE), calls());
    let documented: BTreeSet<&str> = entries(&page).into_keys().collect();
    let logged: BTreeSet<&str> = calls.iter().filter_map(|call| call.code.as_deref()).collect();
    let missing = logged.difference(&documented).map(|code| format!("{code} has no entry"));
    let stale = documented.difference(&logged).map(|code| format!("{code} is never logged"));
    assert_none(&missing.chain(stale).collect::<Vec<_>>(), &format!("{PAGE} has a heading for each code"));
}

#[test]
fn the_messages_that_an_entry_quotes_are_logged_with_its_code() {
    let (page, calls) = (read(PAGE), calls());
    let mut stale = Vec::new();
    for (code, quotes) in entries(&page) {
        let with_code = calls.iter().filter(|call| call.code.as_deref() == Some(code));
        let texts: Vec<&String> = with_code.flat_map(|call| &call.texts).collect();
        let unknown = quotes.iter().filter(|quote| !texts.iter().any(|text| text.contains(*quote)));
        stale.extend(unknown.map(|quote| format!("{code}: {quote}")));
    }
    assert_none(&stale, &format!("{PAGE} quotes messages as they are logged"));
}

#[test]
fn a_code_counts_only_as_the_first_field() {
    let text = r#"warn!(code = "a", b = f(")"), "c"); error!(d, code = "e"); warn!("f"); // warn!("g")"#;
    let calls = calls_in(&Source { path: "crates/a/src/b.rs".to_owned(), text: text.to_owned() });
    assert_eq!(calls.iter().map(|call| call.code.as_deref()).collect::<Vec<_>>(), [Some("a"), None, None]);
    assert_eq!(calls[0].texts, ["a", ")", "c"]);
}
