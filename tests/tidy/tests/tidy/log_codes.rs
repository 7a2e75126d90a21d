//! Every warning and error of the log has a code, and exactly these codes are explained.

use std::collections::BTreeSet;

use tidy::rust::literals;
use tidy::{Source, assert_none, sources};

const EXPLANATIONS: &str = "crates/ottla/src/log_codes/";

/// A call of `warn!` or `error!`.
struct Call {
    /// `path:line`.
    place: String,
    /// The value of `code`, if that is the first field.
    code: Option<String>,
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
            let first = literals.iter().find(|literal| literal.start >= start);
            let first = first.filter(|first| code[start..first.start].trim() == before_code);
            calls.push(Call { place: source.place(at), code: first.map(|first| first.text.clone()) });
        }
    }
    calls
}

/// The codes that have an explanation in `source`.
fn explained_in(source: &Source) -> Vec<String> {
    let code = source.without_tests();
    let codes = literals(code).into_iter().filter(|literal| code[..literal.start].ends_with(" code: "));
    codes.map(|literal| literal.text).collect()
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
fn exactly_the_codes_that_are_logged_are_explained() {
    let explained: BTreeSet<String> =
        sources().iter().filter(|source| source.path.starts_with(EXPLANATIONS)).flat_map(explained_in).collect();
    let logged: BTreeSet<String> = calls().into_iter().filter_map(|call| call.code).collect();
    let missing = logged.difference(&explained).map(|code| format!("{code} has no explanation"));
    let stale = explained.difference(&logged).map(|code| format!("{code} is never logged"));
    assert_none(&missing.chain(stale).collect::<Vec<_>>(), &format!("{EXPLANATIONS} explains each code"));
}

#[test]
fn a_code_counts_only_as_the_first_field() {
    let text = r#"warn!(code = "a", b = f(")"), "c"); error!(d, code = "e"); warn!("f"); // warn!("g")"#;
    let calls = calls_in(&Source { path: "crates/a/src/b.rs".to_owned(), text: text.to_owned() });
    assert_eq!(calls.iter().map(|call| call.code.as_deref()).collect::<Vec<_>>(), [Some("a"), None, None]);
}
