//! Paths of the workspace, and file access for the chores.
#![expect(clippy::disallowed_methods, reason = "chores are no part of a node and need no simulated disk")]

use std::path::Path;

pub(crate) use testkit::build::{target_dir, workspace_dir as root};

/// Writes a file, and creates its folder if necessary.
pub(crate) fn write(path: &Path, text: &str) -> std::io::Result<()> {
    path.parent().map(make_folder).transpose()?;
    std::fs::write(path, text)
}

/// Creates a folder and its parents, if they do not exist.
pub(crate) fn make_folder(path: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(path)
}

/// The content of a file; `None` if it does not exist.
pub(crate) fn read(path: &Path) -> std::io::Result<Option<String>> {
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
