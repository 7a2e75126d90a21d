//! [`Disks`]: file systems on loop devices, mounted only in a mount namespace of their own. It needs root.
#![expect(clippy::disallowed_methods, reason = "makes the disks of the process under test")]

use std::fs::{self, File};
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use rustix::fs::{major, minor};
use tempfile::TempDir;
use testkit::wait;

/// The kinds of file system, which are also the names of the disks.
pub(super) const KINDS: [&str; 2] = ["ext4", "xfs"];

/// The images are sparse.
const IMAGE_BYTES: u64 = 2 << 30;

/// One mounted disk of each kind. The mounts and their loop devices end with the last process in the namespace.
pub(super) struct Disks {
    /// Keeps the namespace until its input is closed, which also happens if the test is killed.
    holder: Child,
    root: TempDir,
}

impl Disks {
    pub(super) fn create() -> Result<Disks> {
        let root = tempfile::tempdir_in(std::env::temp_dir().canonicalize()?)?;
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "--propagation", "private", "sh", "-c", "echo && read line"]);
        let mut disks = Disks { holder: unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?, root };
        // Until it prints, the holder may still be in the test's namespace.
        disks.holder.stdout.take().context("a pipe")?.read_exact(&mut [0]).context("create a mount namespace")?;
        for kind in KINDS {
            File::create_new(disks.image(kind))?.set_len(IMAGE_BYTES)?;
            run(Command::new(format!("mkfs.{kind}")).arg("-q").arg(disks.image(kind)))?;
            fs::create_dir(disks.mount_point(kind))?;
            disks.mount(kind)?;
        }
        Ok(disks)
    }

    /// The words in front of a command that is to see the disks.
    pub(super) fn prefix(&self) -> Vec<String> {
        vec!["nsenter".to_owned(), format!("--mount=/proc/{}/ns/mnt", self.holder.id())]
    }

    pub(super) fn mount_point(&self, kind: &str) -> PathBuf {
        self.root.path().join(kind)
    }

    /// Stops a file system without flushing its data or its log (FS_IOC_SHUTDOWN).
    pub(super) fn shut_down(&self, kind: &str) -> Result<()> {
        // The command gets the verified descriptor and no path, which could lead to the machine's own file system.
        run(Command::new("xfs_io").args(["-x", "-c", "shutdown", "/proc/self/fd/0"]).stdin(self.open_verified(kind)?))?;
        ensure!(File::create(self.outside_path(kind).join("probe")).is_err(), "{kind} still takes writes");
        Ok(())
    }

    /// Mounts a file system again, which drops its page cache and replays its log.
    pub(super) fn remount(&self, kind: &str) -> Result<()> {
        // A child that another test is starting may have a copy of the verified descriptor for a moment.
        wait::until("the disk is unmounted", || run(self.command("umount").arg(self.mount_point(kind))).ok());
        self.mount(kind)
    }

    /// Opens the mount point. Errors: it is not on the loop device of this disk's image.
    fn open_verified(&self, kind: &str) -> Result<File> {
        let directory = File::open(self.outside_path(kind))?;
        let device = directory.metadata()?.dev();
        let attribute = format!("/sys/dev/block/{}:{}/loop/backing_file", major(device), minor(device));
        let image = fs::read_to_string(attribute).context("the mount point is not on a loop device")?;
        ensure!(Path::new(image.trim_end()) == self.image(kind), "the mount point is on {image}");
        Ok(directory)
    }

    fn mount(&self, kind: &str) -> Result<()> {
        run(self.command("mount").args(["-t", kind, "-o", "loop"]).arg(self.image(kind)).arg(self.mount_point(kind)))
    }

    /// The way to the mount point from outside the namespace.
    fn outside_path(&self, kind: &str) -> PathBuf {
        format!("/proc/{}/root{}", self.holder.id(), self.mount_point(kind).display()).into()
    }

    fn image(&self, kind: &str) -> PathBuf {
        self.mount_point(kind).with_extension("img")
    }

    fn command(&self, program: &str) -> Command {
        let prefix = self.prefix();
        let mut command = Command::new(&prefix[0]);
        command.args(&prefix[1..]).arg(program);
        command
    }
}

impl Drop for Disks {
    fn drop(&mut self) {
        // Waiting closes its input first.
        let _ = self.holder.wait();
    }
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("run {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim_end());
    Ok(())
}
