//! Generates the entries in `docs/reference/log-codes.md`. `cargo xtask docs` runs this test with `OTTLA_WRITE_DOCS` set.

use super::{Explanation, SUBJECTS};
use crate::wrap::wrap;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/log-codes.md");

/// The line after which the page is generated.
const MARK: &str = "<!-- `cargo xtask docs` generates the rest of this page from crates/ottla/src/log_codes. -->\n";

/// The width of the manual's lines.
const WIDTH: usize = 140;

fn entry(explanation: &Explanation) -> String {
    let link = explanation.page.map(|page| {
        let file = page.split_once('#').map_or(page, |(file, _)| file);
        format!(" See [{file}](../{page}).")
    });
    let remedy = format!("**Remedy:** {}{}", explanation.remedy, link.unwrap_or_default());
    format!("\n### {}\n\n{}\n\n{}\n", explanation.code, wrap(explanation.meaning, WIDTH), wrap(&remedy, WIDTH))
}

#[test]
#[expect(clippy::disallowed_methods, reason = "reads a page of the tree, and writes it on demand")]
fn the_reference_of_codes_is_fresh() {
    let page = std::fs::read_to_string(PAGE).expect("the page can be read");
    let (introduction, _) = page.split_once(MARK).expect("the page has the mark");

    let mut fresh = format!("{introduction}{MARK}");
    for &(title, codes) in SUBJECTS {
        fresh += &format!("\n## {title}\n");
        fresh.extend(codes.iter().map(entry));
    }

    if page != fresh && std::env::var_os("OTTLA_WRITE_DOCS").is_some() {
        return std::fs::write(PAGE, fresh).expect("the page can be written");
    }
    assert!(page == fresh, "docs/reference/log-codes.md is stale: run `cargo xtask docs`");
}
