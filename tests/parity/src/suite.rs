//! [`Suite`]: a folder of conversations, and the cluster that they are held with.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use testkit::{ClusterPlan, Kafka, KafkaTools};

use crate::judge::Judge;
use crate::nodes::{Nodes, Process, Product};
use crate::player::Player;
use crate::protocol::{self, Protocol};
use crate::script::{Action, Conversation, Script, Step};
use crate::served::Served;
use crate::subject::Subject;
use crate::tools::Tools;
use crate::{answers, files, own_tools};

/// The folders below `conversations`, each with its number of nodes.
const FOLDERS: [(&str, u8); 7] =
    [("node", 1), ("quota", 1), ("classic", 1), ("acls", 1), ("cluster", 3), ("tools", 3), ("planted", 1)];
const PREPARATIONS: &str = "preparations.txt";

/// Fails with the findings of `action`, if it has any. The action gets the files of `folder` whose paths begin with a word of
/// `PARITY_ONLY`, or all if that has none.
pub fn check(folder: &str, action: fn(Suite) -> Result<String>) -> Result<()> {
    let only = std::env::var("PARITY_ONLY").unwrap_or_default();
    let suite = Suite::of_files(folder, |path| only.split(' ').any(|start| path.starts_with(start)))?;
    let findings = if suite.scripts.is_empty() { String::new() } else { action(suite)? };
    ensure!(findings.is_empty(), "see tests/parity/README.md\n{findings}");
    Ok(())
}

/// Writes `protocol.txt` from Kafka's jar, with the APIs that the conversations use.
pub fn record_protocol() -> Result<()> {
    let mut scripts = vec![Script::read(PREPARATIONS)?];
    for (folder, _) in FOLDERS {
        scripts.extend(Suite::new(folder)?.scripts);
    }
    let requests = scripts.iter().flat_map(Script::steps).filter(|step| step.action == Action::Request);
    let mut java = KafkaTools::get()?.program(&files::absolute("java"), "Protocol")?;
    let output = java.args(requests.map(Step::name).collect::<BTreeSet<_>>()).output().context("run java")?;
    ensure!(output.status.success(), "java ended with {}\n{}", output.status, String::from_utf8_lossy(&output.stderr));
    files::write(protocol::PATH, str::from_utf8(&output.stdout)?)
}

/// Files of one folder below `conversations`. They are played in the order of their names, with one new cluster.
#[derive(Debug)]
pub struct Suite {
    scripts: Vec<Script>,
    nodes: u8,
    /// The settings of all nodes, Kafka's and Ottla's alike.
    properties: String,
}

impl Suite {
    /// All files of the folder.
    pub fn new(folder: &str) -> Result<Suite> {
        Suite::of_files(folder, |_| true)
    }

    /// Leaves out the conversations that run Kafka's tools, and so need Java.
    #[must_use]
    pub fn without_tools(mut self) -> Suite {
        for script in &mut self.scripts {
            script.conversations.retain(|it| it.steps.iter().all(|step| step.action != Action::Tool));
        }
        self
    }

    /// Asks Apache Kafka, and writes its answers into the files. Returns the conversations that could not be played, as text.
    pub fn record(mut self) -> Result<String> {
        let (protocol, preparations, disks) = (Protocol::read()?, Script::read(PREPARATIONS)?, tempfile::tempdir()?);
        // The player waits for the controller's next idle record after each change: see `Nodes::settle`.
        let properties = format!("metadata.max.idle.interval.ms=50\n{}", self.properties(disks.path()));
        let cluster = Kafka::start_small_cluster(&KafkaTools::get()?, self.nodes, &properties)?;
        let processes: Vec<_> = cluster.iter().map(|it| Process { address: it.address(), pid: it.pid() }).collect();
        let nodes = Nodes::new(&protocol, Product::Kafka, &processes)?;
        let mut player = Player::new(&protocol, &preparations, nodes, disks.path())?;

        let mut findings = Vec::new();
        for script in &mut self.scripts {
            for conversation in &mut script.conversations {
                let subject = Subject::of(conversation, &protocol)?;
                let played = play(&mut player, conversation, &subject.versions, &mut findings);
                for (step, kafkas) in conversation.steps.iter_mut().zip(played) {
                    step.answer = answers::store(&kafkas, subject.api_of(step));
                }
            }
            script.write()?;
        }
        Ok(text(&findings))
    }

    /// Asks Ottla. Returns the differences that are not accounted for, as text.
    pub fn replay(self) -> Result<String> {
        self.replay_with(Tools::Kafka(None))
    }

    /// Like [`Suite::replay`], with Ottla's versions of the tools, which need no Java and print no stack traces.
    pub fn replay_with_own_tools(mut self) -> Result<String> {
        for conversation in self.scripts.iter_mut().flat_map(|script| &mut script.conversations) {
            conversation.steps.retain(|step| !step.options.java_only);
            for Step { answer, options, .. } in &mut conversation.steps {
                let is_javas = |line: &str| options.java_lines.iter().any(|pattern| pattern.is_in(line));
                answer.retain(|line| !own_tools::is_exception(line) && !is_javas(line));
            }
        }
        self.replay_with(Tools::Ottla)
    }

    fn replay_with(self, tools: Tools) -> Result<String> {
        let preparations = Script::read(PREPARATIONS)?;
        self.with_ottla(|protocol, mut nodes, disks| {
            let served = Served::new(&nodes.api_versions(1)?)?;
            let mut player = Player::new(protocol, &preparations, nodes, disks)?;
            player.tools = tools;
            let (mut judge, mut findings, mut compared) = (Judge::new(protocol), Vec::new(), 0);
            for conversation in self.conversations() {
                let subject = Subject::of(conversation, protocol)?;
                let played = play(&mut player, conversation, &served.versions(&subject), &mut findings);
                for (step, ottlas) in conversation.steps.iter().zip(played) {
                    findings.extend(judge.findings(step, subject.api_of(step), &ottlas)?);
                    compared += if step.action == Action::Preparation { 0 } else { ottlas.len() };
                }
            }
            let pages = [files::read("differences.md")?, files::read("../../docs/differences.md")?];
            findings.extend(judge.wrong_declarations(&pages.concat()));
            eprintln!("compared {compared} answers with Kafka's");
            Ok(findings)
        })
    }

    /// Returns the APIs and versions that Ottla serves and the files have no conversation for, as text.
    pub fn gaps(self) -> Result<String> {
        self.with_ottla(|protocol, mut nodes, _| {
            Served::new(&nodes.api_versions(1)?)?.gaps(protocol, self.conversations())
        })
    }

    fn of_files(folder: &str, is_wanted: impl Fn(&str) -> bool) -> Result<Suite> {
        let (_, nodes) = FOLDERS.into_iter().find(|(name, _)| *name == folder).context("unknown folder")?;
        let paths = files::list(format!("conversations/{folder}"))?.into_iter().map(|name| format!("{folder}/{name}"));
        let scripts = paths.filter(|path| path.ends_with(".txt") && is_wanted(path)).map(|path| Script::read(&path));
        let properties = files::read(format!("conversations/{folder}/server.properties"))?;
        Ok(Suite { scripts: scripts.collect::<Result<_>>()?, nodes, properties })
    }

    /// Runs `action` with a new cluster and a folder for its disks. Prints the nodes' logs if the action fails or has findings.
    fn with_ottla(&self, action: impl FnOnce(&Protocol, Nodes<'_>, &Path) -> Result<Vec<String>>) -> Result<String> {
        let (protocol, disks) = (Protocol::read()?, tempfile::tempdir()?);
        let properties = self.properties(disks.path());
        let settings = properties.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once('='));
        let plan = settings.fold(ClusterPlan::combined(self.nodes), |plan, (name, value)| plan.setting(name, value));
        let mut cluster = plan.start()?;
        let process = |id| Process { address: cluster.node(id).address(), pid: cluster.node(id).pid() };
        let processes: Vec<_> = (1..=self.nodes).map(process).collect();

        let nodes = Nodes::new(&protocol, Product::Ottla, &processes);
        let findings = nodes.and_then(|nodes| action(&protocol, nodes, disks.path()));
        if !findings.as_ref().is_ok_and(Vec::is_empty) {
            for id in cluster.ids() {
                eprintln!("--- log of node {id}, without INFO");
                let log = cluster.node(id).stderr();
                log.lines().filter(|line| !line.contains("INFO")).for_each(|line| eprintln!("{line}"));
            }
        }
        Ok(text(&findings?))
    }

    fn properties(&self, disks: &Path) -> String {
        self.properties.replace("$disks", &disks.to_string_lossy())
    }

    fn conversations(&self) -> impl Iterator<Item = &Conversation> {
        self.scripts.iter().flat_map(|script| &script.conversations)
    }
}

/// Returns the answers of each step. A step that cannot be played is a finding, and then there are none.
fn play(
    player: &mut Player<'_>,
    conversation: &Conversation,
    versions: &[i16],
    findings: &mut Vec<String>,
) -> Vec<answers::ByVersion> {
    player.play(conversation, versions).inspect_err(|error| findings.push(format!("{error:#}"))).unwrap_or_default()
}

fn text(lines: &[String]) -> String {
    lines.iter().map(|line| format!("{line}\n")).collect()
}
