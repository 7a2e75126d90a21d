//! The log shows no `Debug` form, such as `Some(BrokerId(1))`, at the levels that users read.

use tidy::rust::literals;
use tidy::{Source, assert_none, sources};

/// The macros of the levels that are for developers.
const FOR_DEVELOPERS: &[&str] = &["trace!(", "debug!("];
const FOR_USERS: &[&str] = &["info!(", "warn!(", "error!("];

/// Fields that are lists of plain numbers. Those have no `Display` form, and their `Debug` form is `[1, 2]`.
const NUMBER_LISTS: &[&str] = &["isr", "seconds_ahead_of_others"];

/// `code` with spaces in place of its string literals and comments, so that positions stay the same.
fn blanked(code: &str) -> String {
    let mut text = code.to_owned();
    for literal in literals(code) {
        text.replace_range(literal.start..literal.end, &" ".repeat(literal.end - literal.start));
    }
    let lines = text.split('\n').map(|line| {
        let kept = line.split("//").next().unwrap_or_default();
        kept.to_owned() + &" ".repeat(line.len() - kept.len())
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// The places of the fields that are logged with `?` at the level info or above.
fn debug_fields(source: &Source) -> Vec<String> {
    let code = blanked(source.without_tests());
    let is_found = |at: &usize| {
        let (before, after) = (&code[..*at], &code[*at + 1..]);
        // Only a field of a log call has `?` before an expression, so the nearest call before it is its own.
        let last_call = |macros: &[&str]| macros.iter().filter_map(|name| before.rfind(*name)).max();
        before.trim_end().ends_with(['(', ',', '='])
            && last_call(FOR_USERS) > last_call(FOR_DEVELOPERS)
            && !after.split_once(',').is_some_and(|(value, _)| NUMBER_LISTS.contains(&value))
    };
    code.match_indices('?').map(|(at, _)| at).filter(is_found).map(|at| source.place(at)).collect()
}

#[test]
fn no_field_is_logged_in_its_debug_form() {
    let found: Vec<String> = sources().iter().filter(|source| source.is_product()).flat_map(debug_fields).collect();
    assert_none(&found, "give the value a Display form in plain words, and log that");
}

#[test]
fn only_the_fields_of_calls_for_users_count() {
    let lines = [
        r#"info!(?reason, "a");"#,
        r#"debug!(?reason, "b");"#,
        r#"warn!(code = "c", error = ?failure.code, "d");"#,
        r#"info!(?isr, size = size()?, "e, ?f"); // g, ?h"#,
    ];
    let source = Source { path: "a.rs".to_owned(), text: lines.join("\n") };
    assert_eq!(debug_fields(&source), ["a.rs:1", "a.rs:3"]);
}
