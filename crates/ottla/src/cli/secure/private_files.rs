//! Writes files with secrets, which only their owner can read from their first byte on.
#![expect(
    clippy::disallowed_methods,
    reason = "these are the operator's files, and the disk of a node knows no permissions"
)]

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, chown};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};

/// Files that are written all or not at all, and never over others.
#[derive(Default)]
pub(in crate::cli) struct NewFiles(Vec<(PathBuf, String)>);

impl NewFiles {
    /// Notes a file to write.
    pub(in crate::cli) fn add(&mut self, path: PathBuf, text: &str) {
        self.0.push((path, text.to_owned()));
    }

    /// Checks that none of the files exists.
    fn check(&self) -> anyhow::Result<()> {
        for (path, _) in &self.0 {
            ensure!(
                path.symlink_metadata().is_err(),
                "{} exists: choose another directory, or move the file",
                path.display()
            );
        }
        Ok(())
    }

    /// Writes the files, and the directories that they lack.
    pub(in crate::cli) fn write(&self) -> anyhow::Result<()> {
        self.check()?;
        for (count, (path, text)) in self.0.iter().enumerate() {
            let undo = |_: &io::Error| self.0[..count].iter().for_each(|(written, _)| discard(written));
            create(path, text).inspect_err(undo).with_context(|| format!("write {}", path.display()))?;
        }
        Ok(())
    }

    /// Removes the files again, after they were written.
    pub(in crate::cli) fn discard(&self) {
        self.0.iter().for_each(|(path, _)| discard(path));
    }
}

/// Replaces a file in one step. It keeps its owner and permissions, so that a node that could read it still can.
pub(super) fn replace(path: &Path, text: &str) -> anyhow::Result<()> {
    let new = path.with_extension(format!("new-{}", std::process::id()));
    let exchange = |()| {
        if let Ok(old) = fs::metadata(path) {
            chown(&new, Some(old.uid()), Some(old.gid()))?;
            fs::set_permissions(&new, old.permissions())?;
        }
        fs::rename(&new, path)
    };
    create(&new, text)
        .and_then(exchange)
        .inspect_err(|_| discard(&new))
        .with_context(|| format!("replace {}", path.display()))
}

fn create(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), |directory| DirBuilder::new().recursive(true).mode(0o700).create(directory))?;
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).inspect_err(|_| discard(path))
}

/// Removes a file after an error. That error is the one to report, so one of the removal is ignored.
fn discard(path: &Path) {
    let _ = fs::remove_file(path);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_private_and_come_all_or_not_at_all() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        let write =
            |names: &[&str], text: &str| NewFiles(names.iter().map(|it| (path(it), text.into())).collect()).write();
        write(&["ca/key"], "first").unwrap();
        assert!(write(&["other", "ca/key"], "second").unwrap_err().to_string().contains("ca/key exists"));
        assert!(write(&["other", "ca/key/below"], "second").is_err());
        assert_eq!((path("other").exists(), fs::read(path("ca/key")).unwrap()), (false, b"first".into()));
        replace(&path("ca/key"), "third").unwrap();
        assert_eq!(fs::read(path("ca/key")).unwrap(), b"third");
        assert_eq!(["ca", "ca/key"].map(|name| path(name).metadata().unwrap().mode() & 0o777), [0o700, 0o600]);
    }
}
