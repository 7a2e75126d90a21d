//! The table of `docs/proof.md`, between markers. The text around it is not generated.

use std::path::PathBuf;

use anyhow::Context;

use super::registry::{PROOFS, Proof};
use super::totals::Totals;
use crate::workspace;

const BEGIN: &str = "<!-- proofs -->\n";
const END: &str = "<!-- /proofs -->";
const HEAD: &str = "| name | claim | held in |\n|---|---|---|\n";

/// Replaces the table on the page.
pub(crate) fn write(totals: &Totals) -> anyhow::Result<()> {
    let page = read()?;
    let fresh = with_table(&page, totals).with_context(|| format!("{} has no marks", path().display()))?;
    workspace::write(&path(), &fresh).with_context(|| format!("write {}", path().display()))
}

fn read() -> anyhow::Result<String> {
    workspace::read(&path())
        .and_then(|page| page.ok_or_else(|| std::io::ErrorKind::NotFound.into()))
        .with_context(|| format!("read {}", path().display()))
}

/// Returns `page` with a new table, or `None` if the markers are missing.
fn with_table(page: &str, totals: &Totals) -> Option<String> {
    let (before, rest) = page.split_once(BEGIN)?;
    let (_, after) = rest.split_once(END)?;
    let rows: String = PROOFS.iter().filter_map(|proof| row(proof, totals.of(proof).count(proof.counted))).collect();
    Some([before, BEGIN, HEAD, &rows, END, after].concat())
}

/// The row of a proof that has held `count` times. A proof that has never passed has none.
fn row(proof: &Proof, count: u64) -> Option<String> {
    let unit = match proof.counted {
        "cases" if count == 1 => "case",
        unit => unit,
    };
    (count > 0).then(|| format!("| `{}` | {} | {} {unit} |\n", proof.name, proof.shows, with_commas(count)))
}

/// Formats `1234567` as `1,234,567`.
fn with_commas(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

fn path() -> PathBuf {
    workspace::root().join("docs/proof.md")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_fresh() {
        let page = read().unwrap();
        let fresh = with_table(&page, &Totals::read().unwrap()).expect("the page has the marks");
        assert!(page == fresh, "docs/proof.md is stale: run `cargo xtask docs`");
    }

    #[test]
    fn only_a_proof_that_has_passed_has_a_row() {
        assert_eq!(row(&PROOFS[0], 0), None);
        assert!(row(&PROOFS[0], 1_200).is_some_and(|row| row.ends_with(" | 1,200 images |\n")));
    }

    #[test]
    fn thousands_have_separators() {
        assert_eq!([7, 1_000, 123_456, 1_234_567].map(with_commas), ["7", "1,000", "123,456", "1,234,567"]);
    }
}
