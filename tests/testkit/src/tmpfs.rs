//! [`Tmpfs`]: a file system in memory that is small enough to be filled.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};
use tempfile::TempDir;

/// A mounted tmpfs. Dropping it unmounts it. Only root can create one.
#[derive(Debug)]
pub struct Tmpfs {
    mount_point: TempDir,
}

impl Tmpfs {
    /// Mounts a tmpfs with room for `mebibytes`.
    pub fn mount(mebibytes: u32) -> Result<Self> {
        let mount_point = tempfile::tempdir().context("make a mount point")?;
        let size = format!("size={mebibytes}m");
        run(Command::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(mount_point.path()))?;
        Ok(Self { mount_point })
    }

    /// The mount point.
    pub fn path(&self) -> &Path {
        self.mount_point.path()
    }

    /// Takes all the room that is left, as a neighbour on the same disk does. A further call takes what was freed since.
    #[expect(clippy::disallowed_methods, reason = "fills the disk of a process under test, outside of any simulation")]
    pub fn fill(&self) -> Result<()> {
        let mut file =
            File::options().create(true).append(true).open(self.filling()).context("create a file to fill the disk")?;
        match io::copy(&mut io::repeat(0), &mut file) {
            Err(error) if error.kind() == io::ErrorKind::StorageFull => Ok(()),
            other => bail!("the disk is not full: {other:?}"),
        }
    }

    /// Gives the room back that [`Tmpfs::fill`] has taken.
    #[expect(clippy::disallowed_methods, reason = "the file that fills the disk is the test's own")]
    pub fn make_room(&self) -> Result<()> {
        fs::remove_file(self.filling()).context("delete the file that fills the disk")
    }

    fn filling(&self) -> PathBuf {
        self.path().join("filling")
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        // A lazy unmount also succeeds if the process under test outlives this value for a moment.
        if let Err(error) = run(Command::new("umount").arg("--lazy").arg(self.mount_point.path())) {
            eprintln!("{error:#}");
        }
    }
}

pub(crate) fn run(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim_end());
    Ok(())
}
