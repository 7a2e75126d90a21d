//! [`Overlay`]: a container's view of the files of its image.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use crate::tmpfs::{Tmpfs, run};

/// A mounted overlay. Dropping it unmounts it. Only root can create one.
#[derive(Debug)]
pub struct Overlay {
    mount_point: TempDir,
    /// The upper layer and the kernel's work directory, which cannot be in an overlay themselves.
    _changes: ([TempDir; 2], Tmpfs),
}

impl Overlay {
    /// Mounts an overlay on the directory `image` as Docker does, so that the image's directories cannot be renamed.
    pub fn mount(image: &Path) -> Result<Self> {
        let (mount_point, memory) = (tempfile::tempdir().context("make a mount point")?, Tmpfs::mount(256)?);
        let (upper, work) = (tempfile::tempdir_in(memory.path())?, tempfile::tempdir_in(memory.path())?);
        let [lower_path, upper_path, work_path] = [image, upper.path(), work.path()].map(Path::display);
        let options = format!("lowerdir={lower_path},upperdir={upper_path},workdir={work_path},redirect_dir=off");
        run(Command::new("mount").args(["-t", "overlay", "-o", &options, "overlay"]).arg(mount_point.path()))?;
        Ok(Self { mount_point, _changes: ([upper, work], memory) })
    }

    /// The mount point.
    pub fn path(&self) -> &Path {
        self.mount_point.path()
    }
}

impl Drop for Overlay {
    fn drop(&mut self) {
        if let Err(error) = run(Command::new("umount").arg("--lazy").arg(self.mount_point.path())) {
            eprintln!("{error:#}");
        }
    }
}
