//! `kafka-storage.sh`: for start scripts that format a node's log directories. A node needs no format, but keeps the cluster id of one:
//! see [`crate::cli::start::identity`].

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use ottla_base::{BrokerId, OsEntropy, Uuid};
use ottla_settings::BrokerSettings;
use ottla_storage::disk::{Disk, EntryKind, OsDisk, atomic_write, close_new_files_to_others};
use ottla_storage::{BALLAST_FILE, LockedDirectory, LogDirectoryOptions, MetaProperties};

use super::Reported;
use crate::cli::config::sources::Sources;
use crate::cli::start::identity::{FORMAT_FILE, Identity, directories};
use crate::cli::terminal::output::{note, write_to_stdout};

/// The `metadata.version` that Kafka's tool names in the release of [`super::VERSION`].
const METADATA_VERSION: &str = "4.3-IV0";

/// The Kafka storage tool.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-storage", version, infer_long_args = true, args_override_self = true)]
pub(super) struct Storage {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Show the log directories of a node, and their cluster id
    Info(Config),
    /// Write the cluster id to new log directories
    Format(Format),
    /// Print a random id
    RandomUuid,
}

#[derive(Debug, clap::Args)]
struct Config {
    /// The node's settings; KAFKA_* variables take precedence, as at startup
    #[arg(long, short, value_name = "FILE")]
    config: PathBuf,
}

#[derive(Debug, clap::Args)]
struct Format {
    #[command(flatten)]
    config: Config,

    /// The cluster id, as printed by random-uuid
    #[arg(long, short = 't', allow_hyphen_values = true)]
    cluster_id: String,

    /// Skip directories that are formatted, instead of failing
    #[arg(long, short = 'g')]
    ignore_formatted: bool,

    /// Ignored: a new cluster has all features enabled
    #[arg(long, short)]
    release_version: Option<String>,

    /// Ignored, like --release-version
    #[arg(long, short, value_name = "NAME=LEVEL")]
    feature: Vec<String>,

    #[command(flatten)]
    voters: InitialVoters,
}

/// A cluster's initial voters are the controllers in its settings. These options are only compared with them.
#[derive(Debug, clap::Args)]
#[group(multiple = false)]
struct InitialVoters {
    /// This controller is the only initial voter; only checked against the settings
    #[arg(long, short)]
    standalone: bool,

    /// The initial voters; only checked against the settings
    #[arg(long, short = 'I', value_name = "ID@HOST:PORT:DIRECTORY", value_delimiter = ',')]
    initial_controllers: Vec<String>,

    /// This node is not an initial voter; only checked against the settings
    #[arg(long, short = 'N')]
    no_initial_controllers: bool,
}

pub(super) fn run(tool: &Storage) -> anyhow::Result<()> {
    match &tool.action {
        Action::RandomUuid => write_to_stdout(format!("{}\n", Uuid::random(&OsEntropy)).as_bytes()),
        Action::Format(format) => {
            close_new_files_to_others();
            let output = format.run(&format.config.read()?).map_err(Reported::on_stderr)?;
            write_to_stdout(output.as_bytes())
        }
        Action::Info(config) => {
            let (output, is_sound) = info(&config.read()?)?;
            write_to_stdout(output.as_bytes())?;
            ensure!(is_sound, Reported);
            Ok(())
        }
    }
}

impl Config {
    fn read(&self) -> anyhow::Result<BrokerSettings> {
        Ok(Sources::of_file(&self.config).examine()?.into_configuration()?.broker)
    }
}

impl Format {
    /// Checks all directories before it writes to any, and writes only to those that have no owner.
    fn run(&self, settings: &BrokerSettings) -> anyhow::Result<String> {
        let (cluster_id, node_id) = (self.cluster_id(settings)?, settings.node.node_id);
        self.voters.check(settings)?;
        let mut new = Vec::new();
        for directory in directories(settings) {
            let Some(identity) = Identity::read(&OsDisk, directory)? else {
                new.push(directory);
                continue;
            };
            identity.check(&cluster_id, node_id)?;
            // Scripts that look for meta.properties format again after a start that ended before the node had joined its cluster.
            let is_repeated = identity.is_only_formatted() && OsDisk.entry(&directory.join(BALLAST_FILE))?.is_some();
            ensure!(self.ignore_formatted || is_repeated, already_formatted(directory));
        }
        if new.is_empty() {
            return Ok("All of the log directories are already formatted.\n".to_owned());
        }
        if cluster_id != self.cluster_id {
            note(format_args!("the last character of the id has unused bits: nodes show the id as {cluster_id}"));
        }
        if self.release_version.is_some() || !self.feature.is_empty() {
            note("--release-version and --feature are ignored: a new cluster has all features enabled");
        }
        let properties = MetaProperties { cluster_id, node_id: BrokerId(node_id), directory_id: None };
        let locked = new.iter().map(|path| lock_new(path, properties.node_id)).collect::<anyhow::Result<Vec<_>>>()?;
        let mut output = String::new();
        for path in locked.iter().map(LockedDirectory::path) {
            atomic_write(&OsDisk, &path.join(FORMAT_FILE), &properties.encode())?;
            let kind = if path == settings.metadata_log_dir() { self.voters.directory_kind(node_id) } else { "data" };
            writeln!(
                output,
                "Formatting {kind} directory {} with metadata.version {METADATA_VERSION}.",
                path.display()
            )?;
        }
        Ok(output)
    }

    /// The id as a node prints it. Errors: a node would use another.
    fn cluster_id(&self, settings: &BrokerSettings) -> anyhow::Result<String> {
        let mut formatted = settings.clone();
        formatted.node.cluster_id = Some(self.cluster_id.clone());
        let id = formatted.cluster_id().with_context(|| {
            format!("Cluster ID string {} is not an id of 22 characters, as from random-uuid.", self.cluster_id)
        })?;
        match settings.cluster_id() {
            Some(other) if other != id => bail!("--cluster-id is {id}, but CLUSTER_ID or cluster.id is {other}."),
            _ => Ok(id),
        }
    }
}

fn already_formatted(directory: &Path) -> String {
    let path = directory.display();
    format!(
        "Log directory {path} is already formatted. Use --ignore-formatted to ignore this directory and format the others."
    )
}

/// Creates and locks a directory without an owner. Errors: a node runs on it, it holds partitions, or it has just got an owner.
fn lock_new(path: &Path, node_id: BrokerId) -> anyhow::Result<LockedDirectory> {
    let options = LogDirectoryOptions { path: path.to_owned(), node_id, ballast_bytes: 0 };
    let locked = LockedDirectory::lock(Arc::new(OsDisk), options)?;
    ensure!(Identity::read(&OsDisk, path)?.is_none(), already_formatted(path));
    Ok(locked)
}

impl InitialVoters {
    /// Errors: the node is meant to be one of several, and would bootstrap a cluster of its own under their id.
    fn check(&self, settings: &BrokerSettings) -> anyhow::Result<()> {
        let is_controller = settings.node.process_roles.controller;
        ensure!(is_controller || !self.standalone, "You can only use --standalone on a controller.");
        let is_static = settings.voters.iter().any(|voter| voter.node_id.is_some());
        let has_others = self.initial_controllers.iter().any(|voter| !is_node(voter, settings.node.node_id));
        ensure!(
            !(settings.is_sole_voter() && (has_others || (self.no_initial_controllers && !is_static))),
            "The settings name no other controller, so this node would bootstrap a cluster of its own. List the initial voters in \
             controller.quorum.voters or controller.quorum.bootstrap.servers."
        );
        let count = usize::from(self.standalone) + self.initial_controllers.len();
        if count > 0 && count != settings.voters.len().max(1) {
            note("the initial voters are the controllers in the settings, and a new cluster waits for all of them");
        }
        Ok(())
    }

    /// Kafka's name for the directory with the metadata log.
    fn directory_kind(&self, node_id: i32) -> &'static str {
        if self.standalone || self.initial_controllers.iter().any(|voter| is_node(voter, node_id)) {
            "dynamic metadata voter"
        } else if self.initial_controllers.is_empty() {
            "metadata"
        } else {
            "dynamic metadata"
        }
    }
}

fn is_node(voter: &str, node_id: i32) -> bool {
    voter.trim().starts_with(&format!("{node_id}@"))
}

/// Returns the output, and false if it has problems.
fn info(settings: &BrokerSettings) -> anyhow::Result<(String, bool)> {
    let (mut found, mut problems, mut owners) = (Vec::new(), Vec::new(), Vec::new());
    for directory in directories(settings) {
        let path = directory.display();
        match OsDisk.entry(directory)? {
            None => problems.push(format!("{path} does not exist")),
            Some(EntryKind::File { .. }) => problems.push(format!("{path} is not a directory")),
            Some(EntryKind::Directory) => {
                found.push(path.to_string());
                match Identity::read(&OsDisk, directory) {
                    Ok(Some(identity)) => owners.push(identity.properties),
                    Ok(None) => problems.push(format!("{path} is not formatted.")),
                    Err(error) => problems.push(format!("Error loading {path}: {error:#}")),
                }
            }
        }
    }
    if BTreeSet::from_iter(owners.iter().map(|owner| &owner.cluster_id)).len() > 1 {
        problems.push("Mismatched cluster IDs between storage directories.".to_owned());
    } else if BTreeSet::from_iter(owners.iter().map(|owner| owner.node_id)).len() > 1 {
        problems.push("Mismatched node IDs between storage directories.".to_owned());
    }
    let mut output = section("log directory", "log directories", &found);
    if let Some(owner) = owners.first() {
        let properties = String::from_utf8_lossy(&owner.encode()).trim_end().replace('\n', ", ");
        writeln!(output, "Found metadata: {{{properties}}}\n")?;
    }
    Ok((output + &section("problem", "problems", &problems), problems.is_empty()))
}

fn section(one: &str, more: &str, lines: &[String]) -> String {
    match lines {
        [] => String::new(),
        [line] => format!("Found {one}:\n  {line}\n\n"),
        _ => format!("Found {more}:\n  {}\n\n", lines.join("\n  ")),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use ottla_storage::LogDirectory;
    use ottla_storage::disk::{ensure_dir, read_file};
    use tempfile::TempDir;

    use super::*;
    use crate::cli::start::identity::adopt_cluster_id;

    const ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";
    const OTHER_ID: &str = "4L6g3nShT-eMCtK--X86sw";

    /// The settings of a node with the log directories `a` and `b`.
    fn settings(root: &TempDir, more: &[&str]) -> BrokerSettings {
        let mut lines = vec![format!("log.dirs={0}/a,{0}/b", root.path().display())];
        lines.extend(more.iter().map(|line| (*line).to_owned()));
        ottla_settings::load(None, &lines).unwrap().broker
    }

    /// The output or the error.
    fn format(settings: &BrokerSettings, options: &str) -> Result<String, String> {
        let tool = Storage::try_parse_from(format!("x format -c unused -t {options}").split(' ')).unwrap();
        let Action::Format(format) = tool.action else { unreachable!() };
        format.run(settings).map_err(|error| error.to_string())
    }

    fn id_at_start(mut settings: BrokerSettings) -> Result<Option<String>, String> {
        adopt_cluster_id(&OsDisk, &mut settings).map(|()| settings.cluster_id()).map_err(|error| error.to_string())
    }

    /// Opens a directory as a node does that knows its cluster, or not yet.
    fn open(root: &TempDir, name: &str, cluster_id: Option<&str>) -> LogDirectory {
        let options = LogDirectoryOptions { path: root.path().join(name), node_id: BrokerId(1), ballast_bytes: 4096 };
        LogDirectory::open(Arc::new(OsDisk), options, cluster_id, &OsEntropy).unwrap()
    }

    #[test]
    fn a_node_starts_with_the_id_of_its_format_or_not_at_all() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(id_at_start(settings(&root, &[])), Ok(None));
        // The last digit has bits that are no part of the id.
        format(&settings(&root, &[]), "MkU3OEVBNTcwNTJENDM2Qk").unwrap();
        assert_eq!(id_at_start(settings(&root, &[])), Ok(Some(ID.to_owned())));
        let other = id_at_start(settings(&root, &[&format!("cluster.id={OTHER_ID}")])).unwrap_err();
        assert!(other.ends_with(&format!("Expected {OTHER_ID}, but read {ID}")), "{other}");
        assert!(id_at_start(settings(&root, &["node.id=2"])).unwrap_err().starts_with("Stored node id 1 "));
    }

    #[test]
    fn an_id_that_the_node_would_not_use_is_rejected() {
        let root = tempfile::tempdir().unwrap();
        assert!(format(&settings(&root, &[]), "my-cluster").unwrap_err().contains("22 characters"));
        assert!(format(&settings(&root, &[&format!("cluster.id={OTHER_ID}")]), ID).unwrap_err().contains(OTHER_ID));
        for options in ["-N", "-I 1@a:9093:x,2@b:9093:y"] {
            let error = format(&settings(&root, &[]), &format!("{ID} {options}")).unwrap_err();
            assert!(error.contains("a cluster of its own"), "{error}");
        }
        assert!(OsDisk.list(root.path()).unwrap().is_empty());
    }

    #[test]
    fn only_directories_without_an_owner_are_written_to() {
        let root = tempfile::tempdir().unwrap();
        let settings = settings(&root, &[]);
        let running = open(&root, "b", Some(ID));
        let owner = || read_file(&OsDisk, &running.path().join("meta.properties"), 1000).unwrap();
        let before = owner();
        assert!(format(&settings, ID).unwrap_err().contains("/b is already formatted"));
        assert!(format(&settings, &format!("{OTHER_ID} -g")).unwrap_err().starts_with("Invalid cluster.id in: "));
        assert_eq!(OsDisk.entry(&root.path().join("a")).unwrap(), None);
        assert_eq!(format(&settings, &format!("{ID} -g")).unwrap().lines().count(), 1);
        assert_eq!(owner(), before);
    }

    #[test]
    fn a_directory_in_use_or_with_partitions_is_not_formatted() {
        let root = tempfile::tempdir().unwrap();
        let (settings, starting) = (settings(&root, &[]), open(&root, "b", None));
        assert!(format(&settings, ID).unwrap_err().contains("cannot be locked"));
        drop(starting);
        ensure_dir(&OsDisk, &root.path().join("b/orders-0")).unwrap();
        ottla_storage::disk::atomic_write(&OsDisk, &root.path().join("b/orders-0/partition.metadata"), b"").unwrap();
        assert!(format(&settings, ID).unwrap_err().contains("holds partitions"));
        assert_eq!(id_at_start(settings), Ok(None));
    }

    #[test]
    fn a_second_format_fails_unless_a_start_has_ended_early() {
        let root = tempfile::tempdir().unwrap();
        let settings = settings(&root, &[]);
        format(&settings, ID).unwrap();
        assert!(format(&settings, ID).unwrap_err().contains("already formatted"));
        drop([open(&root, "a", None), open(&root, "b", None)]);
        assert_eq!(format(&settings, ID).unwrap(), "All of the log directories are already formatted.\n");
        assert!(format(&settings, OTHER_ID).is_err());
    }
}
