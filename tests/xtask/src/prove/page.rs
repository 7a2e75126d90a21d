//! The table of `docs/proof.md`, between markers. The text around it is not generated.

use std::path::PathBuf;

use anyhow::Context;

use super::registry::{self, Proof};
use super::totals::{Total, Totals};
use crate::workspace;

const BEGIN: &str = "<!-- proofs -->\n";
const END: &str = "<!-- /proofs -->";
const HEAD: &str = "| name | claim | state |\n|---|---|---|\n";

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
    let rows: String = registry::all().map(|proof| row(proof, &totals.of(proof))).collect();
    Some([before, BEGIN, HEAD, &rows, END, after].concat())
}

fn row(proof: &Proof, total: &Total) -> String {
    format!("| `{}` | {} | {} |\n", proof.name, proof.shows, state(proof, total))
}

/// The state of a proof, with its evidence.
pub(super) fn state(proof: &Proof, total: &Total) -> String {
    let with_unit = |count| match proof.counted {
        "cases" if count == 1 => "1 case".to_owned(),
        unit => format!("{} {unit}", with_commas(count)),
    };
    let state = match total.count(proof.counted) {
        _ if total.failed_cases > 0 => {
            format!("failed: in cases {}..{}", total.next_case, total.next_case + total.failed_cases)
        }
        0 if total.earlier == 0 => return "never run".to_owned(),
        0 => return format!("outdated: {} on earlier code", with_unit(total.earlier)),
        count if count < proof.goal => format!("partly run: {} of {}", with_commas(count), with_unit(proof.goal)),
        count => format!("held: {}", with_unit(count)),
    };
    let build = if total.has_dev_rounds { ", debug build" } else { "" };
    match total.earlier {
        0 => format!("{state}{build}"),
        earlier => format!("{state}{build}; {} on earlier code", with_commas(earlier)),
    }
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
    use crate::prove::method::Method;

    #[test]
    fn the_table_is_fresh() {
        let page = read().unwrap();
        let fresh = with_table(&page, &Totals::read().unwrap()).expect("the page has the marks");
        assert!(page == fresh, "docs/proof.md is stale: run `cargo xtask docs`");
    }

    #[test]
    fn the_state_counts_only_the_rounds_since_the_last_change() {
        let proof = &Proof {
            name: "p",
            shows: "It holds.",
            method: Method::World { name: "p" },
            counted: "cases",
            goal: 100,
            round: 10,
        };
        let passed = |cases| Total { counts: [("cases".to_owned(), cases)].into(), ..Total::default() };
        let mut totals = Totals::default();
        assert_eq!(state(proof, &totals.of(proof)), "never run");
        totals.add(proof, passed(100));
        assert_eq!(state(proof, &totals.of(proof)), "held: 100 cases");
        totals.outdate(proof);
        assert_eq!(state(proof, &totals.of(proof)), "outdated: 100 cases on earlier code");
        totals.add(proof, Total { next_case: 100, failed_cases: 10, ..Total::default() });
        totals.outdate(proof);
        assert_eq!(state(proof, &totals.of(proof)), "failed: in cases 100..110; 100 on earlier code");
        totals.add(proof, Total { has_dev_rounds: true, ..passed(10) });
        assert_eq!(state(proof, &totals.of(proof)), "partly run: 10 of 100 cases, debug build; 100 on earlier code");
    }

    #[test]
    fn thousands_have_separators() {
        assert_eq!([7, 1_000, 123_456, 1_234_567].map(with_commas), ["7", "1,000", "123,456", "1,234,567"]);
    }
}
