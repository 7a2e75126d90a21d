//! The generated parts of `docs/benchmarks.md` and of the README.
//!
//! A part stands between the markers `<!-- NAME -->` and `<!-- /NAME -->`. The text around the markers is written by
//! hand.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};

use super::RESULTS;
use super::results::Results;
use super::tables::{self, layout};
use crate::cases;

const PAGE: &str = "docs/benchmarks.md";
const README: &str = "README.md";

/// Updates the documents below the current directory.
pub(super) fn write() -> Result<()> {
    let files = files(Path::new("."))?;
    files.iter().try_for_each(|(path, text)| std::fs::write(path, text).with_context(|| format!("write {path}")))
}

/// The content of each file by its path in `workspace`.
fn files(workspace: &Path) -> Result<BTreeMap<String, String>> {
    let results = &Results::read(&workspace.join(RESULTS))?;
    let mut page =
        BTreeMap::from([("machine", format!("{}.\n", results.machine)), ("losses", tables::losses(results))]);
    for case in cases::on_page() {
        page.entry(layout(case.table).name).or_insert_with(|| tables::table(results, case.table));
    }

    let mut files = BTreeMap::new();
    for (path, parts) in [(PAGE, page), (README, BTreeMap::from([("benchmarks", tables::highlights(results))]))] {
        let text = with_parts(&workspace.join(path), &parts).with_context(|| format!("render {path}"))?;
        files.insert(path.to_owned(), text);
    }
    Ok(files)
}

fn with_parts(path: &Path, parts: &BTreeMap<&str, String>) -> Result<String> {
    let mut page = std::fs::read_to_string(path)?;
    for (name, text) in parts {
        let begin = format!("<!-- {name} -->\n");
        let end = format!("<!-- /{name} -->");
        let around = page.split_once(&begin).and_then(|(before, rest)| Some((before, rest.split_once(&end)?.1)));
        let (before, after) = around.with_context(|| format!("there are no markers for {name}"))?;
        page = format!("{before}{begin}{text}\n{end}{after}");
    }
    Ok(page)
}

#[cfg(test)]
mod tests {
    use testkit::build::workspace_dir;

    use super::*;

    #[test]
    fn documents_show_the_stored_results() -> Result<()> {
        let workspace = workspace_dir();
        for (path, text) in files(&workspace)? {
            let found = std::fs::read_to_string(workspace.join(&path))?;
            assert!(found == text, "{path} is stale: run `cargo xtask bench render`");
        }
        Ok(())
    }
}
