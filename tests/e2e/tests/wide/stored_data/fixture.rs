//! [`Fixture`]: the unpacked data of a node or a cluster. `data/recorder/record.py` has the layout, and the words of the names.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;
use testkit::Launcher;

/// The recorded node N had this port plus N for clients.
const RECORDED_PORT: u16 = 19_100;

/// A voter's port for other nodes is this far above that for clients.
const CONTROLLER_PORT_STEP: u16 = 100;

const VOTERS: [u8; 3] = [1, 2, 3];

/// The releases that have not stored their retention defaults.
const WITHOUT_DEFAULTS: [&str; 2] = ["0.3", "0.4"];

pub(crate) struct Fixture {
    release: &'static str,
    name: &'static str,
    root: TempDir,
    base_port: u16,
    /// The lines of each node's configuration, other than addresses and paths.
    settings: Vec<String>,
    /// The parts of `contents.txt` that it has.
    pub(super) parts: Vec<String>,
}

impl Fixture {
    pub(crate) fn unpack(release: &'static str, name: &'static str) -> Result<Fixture> {
        let root = tempfile::tempdir()?;
        let archive = format!("{}/data/release-{release}.tar.gz", env!("CARGO_MANIFEST_DIR"));
        // With the recorded times of the files, the nodes would notice a downtime that grows with the date.
        shell(root.path(), &format!("tar --extract --touch --gzip --strip-components 2 --file '{archive}' ./{name}"))?;

        let lines = |file| -> Result<Vec<String>> {
            Ok(shell(root.path(), &format!("cat {file}"))?.lines().map(str::to_owned).collect())
        };
        let (settings, parts) = (lines("settings")?, lines("parts")?);
        Ok(Fixture { release, name, root, base_port: RECORDED_PORT, settings, parts })
    }

    /// True if the name has `word`.
    pub(super) fn is(&self, word: &str) -> bool {
        self.name.split('-').any(|own| own == word)
    }

    /// True if nothing says under which retention some of its records were written.
    pub(super) fn has_unknown_retention(&self) -> bool {
        let began_without = WITHOUT_DEFAULTS.contains(&self.release) || (self.release == "0.5" && self.is("inherited"));
        began_without && !self.is("confirmed")
    }

    /// True for a cluster that cannot be upgraded node by node.
    pub(super) fn needs_full_stop(&self) -> bool {
        let is_current = self.release == "0.6" && (self.is("upgraded") || !self.is("inherited"));
        self.is("cluster") && !is_current
    }

    pub(super) fn path(&self) -> &Path {
        self.root.path()
    }

    pub(super) fn bucket(&self) -> PathBuf {
        self.path().join("bucket")
    }

    pub(super) fn node_ids(&self) -> impl Iterator<Item = u8> + use<> {
        1..=if self.is("cluster") { 4 } else { 1 }
    }

    /// Removes the lines that begin with `name` from the nodes' configuration.
    pub(super) fn lose_setting(&mut self, name: &str) {
        self.settings.retain(|line| !line.starts_with(name));
    }

    /// Gives all nodes other addresses than the recorded ones.
    pub(super) fn move_nodes(&mut self) {
        self.base_port += 2 * CONTROLLER_PORT_STEP;
    }

    /// The node `id` with its settings and its data, at a free port.
    pub(crate) fn launcher(&self, id: u8) -> Launcher {
        let disks = ["a", "b"].map(|disk| self.path().join(format!("{id}{disk}")));
        let log_dirs = Vec::from_iter(disks.iter().filter(|disk| disk.is_dir()).map(|disk| disk.display().to_string()));
        let launcher = self.empty_launcher().name(&format!("node {id}")).data_dir(&disks[0]);
        launcher.setting("log.dirs", log_dirs.join(","))
    }

    /// A node with the same settings and bucket, on an empty disk.
    pub(super) fn empty_launcher(&self) -> Launcher {
        let bucket = self.is("bucket").then(|| format!("bucket.url=file://{}", self.bucket().display()));
        Launcher::default().settings(&self.settings).settings(bucket)
    }

    /// The address at which other nodes reach the voter `id`.
    pub(super) fn controller(&self, id: u8) -> String {
        format!("127.0.0.1:{}", self.base_port + u16::from(id) + CONTROLLER_PORT_STEP)
    }

    /// The node `id` at its own addresses, which only a test in its own network may use. It logs JSON.
    pub(super) fn member(&self, id: u8) -> Result<Launcher> {
        let port = |id: u8| self.base_port + u16::from(id);
        let launcher = self.launcher(id).listen_at((Ipv4Addr::LOCALHOST, port(id)).into());
        let launcher = launcher.variable("OTTLA_LOG_FORMAT", "json").redis()?;
        if !self.is("cluster") {
            return Ok(launcher);
        }

        let controller = |id| self.controller(id);
        let launcher = launcher
            .setting("node.id", id)
            .setting("controller.listener.names", "CONTROLLER")
            .setting("controller.quorum.voters", VOTERS.map(|id| format!("{id}@{}", controller(id))).join(","));
        if !VOTERS.contains(&id) {
            return Ok(launcher.setting("process.roles", "broker"));
        }
        let listeners = format!("PLAINTEXT://127.0.0.1:{},CONTROLLER://{}", port(id), controller(id));
        Ok(launcher.setting("process.roles", "broker,controller").setting("listeners", listeners))
    }
}

/// The names of all entries below `directory`, and the checksums of the files.
pub(crate) fn checksums(directory: &Path) -> Result<String> {
    shell(directory, "find . -type f -exec cksum {} + -o -print | sort")
}

/// Runs `script` in `directory`, and returns its output.
pub(super) fn shell(directory: &Path, script: &str) -> Result<String> {
    let output = Command::new("sh").args(["-ec", script]).current_dir(directory).output().context("run sh")?;
    ensure!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
