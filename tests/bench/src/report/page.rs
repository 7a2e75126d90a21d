//! The generated parts of `docs/benchmarks.md` and of the README, and the files of their plots.
//!
//! A part stands between the markers `<!-- NAME -->` and `<!-- /NAME -->`. The text around the markers is written by
//! hand.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};

use super::plot::Plot;
use super::results::Results;
use super::tables::{self, layout};
use super::{RESULTS, XFS_RESULTS};
use crate::case::{Site, Table};
use crate::cases::{self, OFFERED, PARTITIONS};
use crate::subject::Subject;

const PAGE: &str = "docs/benchmarks.md";
const README: &str = "README.md";

/// Updates the documents and their plots below the current directory.
pub(super) fn write() -> Result<()> {
    let files = files(Path::new("."))?;
    files.iter().try_for_each(|(path, text)| std::fs::write(path, text).with_context(|| format!("write {path}")))
}

/// The content of each file by its path in `workspace`.
fn files(workspace: &Path) -> Result<BTreeMap<String, String>> {
    let results = &Results::read(&workspace.join(RESULTS))?;
    let mut page = BTreeMap::from([
        ("machine", format!("{}.\n", results.machine)),
        ("losses", tables::losses(results)),
        ("XFS", tables::highlights(&Results::read(&workspace.join(XFS_RESULTS))?)),
    ]);
    // A table needs its markers only once it has a row.
    let measured = cases::all().into_iter().filter(|case| results.row(&case.name, Subject::Ottla).is_some());
    for case in measured.filter(|case| !matches!(case.table, Table::Keyed | Table::Offered)) {
        page.entry(layout(case.table).name).or_insert_with(|| tables::table(results, case.table));
    }
    let mut files = BTreeMap::from(plots().map(|plot| (format!("docs/plots/{}.svg", plot.name), plot.svg(results))));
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

fn plots() -> [Plot; 3] {
    let by_partitions = |name, site: Site| Plot {
        name,
        title: format!("{}, 5,000 keyed records/s, default settings", site.title()),
        x_title: "partitions",
        cases: PARTITIONS.map(|count| (count as f64, cases::name("keyed", site, count))).into(),
        metrics: layout(Table::Keyed).metrics,
    };
    let by_load = Plot {
        name: "offered-load",
        title: "1 node, 100 partitions, default settings".to_owned(),
        x_title: "offered records/s",
        cases: OFFERED.map(|rate| (rate.into(), cases::offered_name(rate))).into(),
        metrics: layout(Table::Offered).metrics,
    };
    [by_partitions("one-node", Site::OneNode), by_partitions("three-nodes", Site::ThreeNodes), by_load]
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
