//! The stored [`results`], the [`limits`] that they are judged by, and the [`page`] with its [`tables`].

mod limits;
mod page;
mod results;
mod tables;

use std::path::Path;

use anyhow::Result;

pub(crate) use self::limits::reference;
pub(crate) use self::results::{Results, Row};

/// The published results. Like the documents' paths, it is relative to the workspace, in which the program runs.
pub(crate) const RESULTS: &str = "tests/bench/results.json";

/// Prints the verdicts on the results at `path`. If they are published ones, it also updates the documents.
pub(crate) fn publish(path: &Path) -> Result<()> {
    let results = Results::read(path)?;
    limits::verdicts(&results).iter().for_each(|verdict| println!("{verdict}"));
    if path == Path::new(RESULTS) { page::write() } else { Ok(()) }
}
