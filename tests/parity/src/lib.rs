//! Recorded conversations with Apache Kafka, replayed against the real binary. `README.md` describes their format.
//!
//! This crate starts the nodes. The program in `java` talks to them and judges the answers.
//!
//! **Architecture invariant:** Kafka's own classes encode every request of a conversation and decode every response.
#![expect(clippy::disallowed_methods, reason = "reads the conversations, outside of any simulation")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use testkit::{ClusterPlan, Kafka, KafkaTools};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Files of one folder below `conversations`. They are played in the order of their names, with one new cluster.
#[derive(Debug)]
pub struct Suite {
    folder: PathBuf,
    files: Vec<PathBuf>,
    nodes: u8,
}

impl Suite {
    /// All files of the folder `name`, for a cluster of so many nodes.
    pub fn new(name: &str, nodes: u8) -> Result<Suite> {
        let folder = Path::new(ROOT).join("conversations").join(name);
        let entries = fs::read_dir(&folder).with_context(|| format!("read {}", folder.display()))?;
        let mut files =
            entries.map(|entry| Ok(Path::new(name).join(entry?.file_name()))).collect::<Result<Vec<_>>>()?;
        files.retain(|file| file.extension().is_some_and(|extension| extension == "txt"));
        files.sort();
        Ok(Suite { folder, files, nodes })
    }

    /// Keeps the files whose paths begin with a word of `PARITY_ONLY`, or all if it has none. Returns `None` if no file is left.
    pub fn selected(mut self) -> Option<Suite> {
        let only = std::env::var("PARITY_ONLY").unwrap_or_default();
        self.files.retain(|file| only.split(' ').any(|start| file.to_string_lossy().starts_with(start)));
        (!self.files.is_empty()).then_some(self)
    }

    /// Asks Apache Kafka, and writes its answers into the files. Returns the conversations that could not be played, as text.
    pub fn record(&self) -> Result<String> {
        let disks = tempfile::tempdir()?;
        // The player waits for the controller's next idle record after each change: see `Nodes.settle`.
        let properties = format!("metadata.max.idle.interval.ms=50\n{}", self.properties(disks.path())?);
        let cluster = Kafka::start_small_cluster(&KafkaTools::get()?, self.nodes, &properties)?;
        let nodes: Vec<_> = cluster.iter().map(|node| (node.address().port(), node.pid())).collect();
        self.play("record", &nodes, disks.path())
    }

    /// Asks Ottla. Returns the differences that are not accounted for, as text.
    pub fn replay(&self) -> Result<String> {
        self.with_ottla("replay")
    }

    /// Returns the APIs and versions that Ottla serves and the files have no conversation for, as text.
    pub fn gaps(&self) -> Result<String> {
        self.with_ottla("gaps")
    }

    fn with_ottla(&self, action: &str) -> Result<String> {
        let disks = tempfile::tempdir()?;
        let properties = self.properties(disks.path())?;
        let settings = properties.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once('='));
        let plan = settings.fold(ClusterPlan::combined(self.nodes), |plan, (name, value)| plan.setting(name, value));
        let mut cluster = plan.start()?;
        let nodes: Vec<_> =
            cluster.ids().map(|id| (cluster.node(id).address().port(), cluster.node(id).pid())).collect();
        let findings = self.play(action, &nodes, disks.path());
        if !findings.as_ref().is_ok_and(String::is_empty) {
            for id in cluster.ids() {
                let log = cluster.node(id).stderr();
                eprintln!("--- log of node {id}, without INFO");
                log.lines().filter(|line| !line.contains("INFO")).for_each(|line| eprintln!("{line}"));
            }
        }
        findings
    }

    /// The settings of all nodes, Kafka's and Ottla's alike.
    fn properties(&self, disks: &Path) -> Result<String> {
        let path = self.folder.join("server.properties");
        let text = fs::read_to_string(&path).with_context(|| format!("read {}", path.display()))?;
        Ok(text.replace("$disks", &disks.to_string_lossy()))
    }

    /// Runs the player and returns its findings. `nodes` has the port and the process id of each node.
    fn play(&self, action: &str, nodes: &[(u16, u32)], disks: &Path) -> Result<String> {
        let nodes: Vec<String> = nodes.iter().map(|(port, pid)| format!("{port}:{pid}")).collect();
        let mut player = KafkaTools::get()?.program(&Path::new(ROOT).join("java"), "Parity")?;
        player.current_dir(Path::new(ROOT).join("conversations")).stderr(Stdio::inherit());
        let output =
            player.args([action, &nodes.join(",")]).arg(disks).args(&self.files).output().context("run java")?;
        let findings = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(output.status.success(), "the player ended with {}\n{findings}", output.status);
        Ok(findings)
    }
}
