//! The files that the test reads. Tests run in the directory of their package.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

/// The root of the working tree.
pub(super) const TREE: &str = "../..";

/// The path of a file beside this one.
pub(super) fn own(name: &str) -> PathBuf {
    Path::new("tests/wide/released").join(name)
}

#[expect(clippy::disallowed_methods, reason = "reads a source file, outside of any simulation")]
pub(super) fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).with_context(|| format!("read {}", path.display()))
}
