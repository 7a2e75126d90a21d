//! The files that the crate reads and writes. Relative paths begin at the crate's folder.
#![expect(clippy::disallowed_methods, reason = "the conversations are files, outside of any simulation")]

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

pub(crate) fn absolute(path: impl AsRef<Path>) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

pub(crate) fn read(path: impl AsRef<Path>) -> Result<String> {
    let path = absolute(path);
    fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))
}

pub(crate) fn write(path: impl AsRef<Path>, text: &str) -> Result<()> {
    let path = absolute(path);
    fs::write(&path, text).with_context(|| format!("write {}", path.display()))
}

/// The names in a folder, sorted.
pub(crate) fn list(folder: impl AsRef<Path>) -> Result<Vec<String>> {
    let folder = absolute(folder);
    let entries = fs::read_dir(&folder).with_context(|| format!("read {}", folder.display()))?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names = names.collect::<Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}
