//! Merges patched versions of a source file into one, so that a single build has many bugs. Each function that a patch changes chooses
//! its body at run time, by the variable [`SWITCH`].
//!
//! Functions are found by rustfmt's layout: a body ends at the next closing brace with the indentation of its `fn`.

use std::fmt::Write as _;

/// The environment variable with the name of the bug that is switched on.
pub(super) const SWITCH: &str = "PLANTED_BUG";

/// A function's body, and all text between it and the body before. The last piece of a file has no body.
#[derive(Debug, Default)]
struct Piece {
    head: String,
    body: String,
}

/// True if `patched` differs from `original` only in bodies that can be chosen at run time.
pub(super) fn can_switch(original: &str, patched: &str) -> bool {
    let (original, patched) = (pieces(original), pieces(patched));
    let is_switchable = |(old, new): (&Piece, &Piece)| {
        let last_function = old.head.lines().rfind(|line| begins_function(line));
        let signature = last_function.and_then(|line| old.head.rfind(line)).map_or("", |start| &old.head[start..]);
        // A constant cannot read the switch, and two bodies need not return the same type for an `impl`.
        let returns_impl = signature.split_once("->").is_some_and(|(_, returned)| returned.contains("impl "));
        let needs_one_body = signature.contains("const fn") || returns_impl;
        old.head == new.head && (old.body == new.body || !needs_one_body)
    };

    original.len() == patched.len() && original.iter().zip(&patched).all(is_switchable)
}

/// `original` with all `bugs`, each given by its name and its version of the file. [`can_switch`] must hold for each.
pub(super) fn merge(original: &str, bugs: &[(&str, String)]) -> String {
    let bugs = Vec::from_iter(bugs.iter().map(|(name, text)| (name, pieces(text))));
    let mut merged = String::new();
    for (index, Piece { head, body }) in pieces(original).into_iter().enumerate() {
        let mut arms = String::new();
        for (name, pieces) in bugs.iter().filter(|(_, pieces)| pieces[index].body != body) {
            writeln!(arms, "{name:?} => {{\n{}}}", pieces[index].body).expect("a string takes any text");
        }

        merged += &head;
        merged += &if arms.is_empty() { body } else { switch(&arms, &body) };
    }
    merged
}

fn switch(arms: &str, original: &str) -> String {
    format!(
        "static BUG: std::sync::OnceLock<String> = std::sync::OnceLock::new();\n\
         match BUG.get_or_init(|| std::env::var({SWITCH:?}).unwrap_or_default()).as_str() {{\n{arms}_ => {{\n{original}}}\n}}\n"
    )
}

fn pieces(text: &str) -> Vec<Piece> {
    let (mut pieces, mut piece) = (Vec::new(), Piece::default());
    let mut lines = text.split_inclusive('\n').peekable();
    let mut end_of_body = None;
    while let Some(line) = lines.next() {
        piece.head += line;
        if begins_function(line) {
            let indentation = &line[..line.len() - line.trim_start().len()];
            end_of_body = Some(format!("{indentation}}}\n"));
        }

        // A signature can have several lines. That of a trait's method, or of an empty function, has no body.
        let end = end_of_body.take_if(|_| line.trim_end().ends_with(['{', '}', ';']));
        if let Some(end) = end.filter(|_| line.ends_with("{\n")) {
            piece.body = std::iter::from_fn(|| lines.next_if(|line| *line != end)).collect();
            pieces.push(std::mem::take(&mut piece));
        }
    }
    pieces.push(piece);
    pieces
}

fn begins_function(line: &str) -> bool {
    let is_qualifier = |word: &&str| word.starts_with("pub") || ["const", "async"].contains(word);
    line.split_whitespace().find(|word| !is_qualifier(word)) == Some("fn")
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "\
const LIMIT: u8 = 1;

trait Log {
    fn end(&self) -> u8;

    fn flush(&self) {}

    async fn is_empty(
        &self,
    ) -> bool {
        if self.end() == 0 {
            return true;
        }
        false
    }
}

pub(crate) fn offsets(
    log: &impl Log,
) -> Option<impl Iterator<Item = u8>> {
    Some(0..LIMIT)
}
";

    #[test]
    fn only_changes_of_ordinary_bodies_can_be_switched() {
        let can_replace = |old, new| can_switch(FILE, &FILE.replace(old, new));
        assert!(can_replace("== 0", "== 1"));
        assert!(!can_replace("u8 = 1", "u8 = 2"));
        assert!(!can_replace("-> bool", "-> Empty"));
        assert!(!can_replace("0..LIMIT", "1..LIMIT"));
        assert!(!can_replace("fn flush(&self) {}", "fn flush(&self) {\n        self.end();\n    }"));
    }

    #[test]
    fn a_changed_function_has_a_body_for_each_bug_and_its_own() {
        let body = "        if self.end() == 0 {\n            return true;\n        }\n        false\n";
        let [one, never] = [body.replace("== 0", "== 1"), body.replace("true", "false")];

        let merged = merge(FILE, &[("one", FILE.replace(body, &one)), ("never", FILE.replace(body, &never))]);

        let arms = format!("\"one\" => {{\n{one}}}\n\"never\" => {{\n{never}}}\n");
        assert_eq!(merged, FILE.replace(body, &switch(&arms, body)));
    }
}
