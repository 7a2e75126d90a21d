//! `kafka-reassign-partitions.sh`: moves partitions to other brokers, and replicas to other log directories.

mod directories;
mod generate;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use ottla_admin::reassignments::{Reassignment, Target, Topology};
use ottla_admin::text::list;
use ottla_admin::{Admin, ByPartition, TopicPartition};

use self::generate::Generate;
use super::duplicates;
use super::partitions_file::{ListedPartition, PartitionsFile};
use super::server::Server;
use crate::cli::terminal::output::{StdoutClosed, write_to_stdout};

/// Move partitions to other brokers.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-reassign-partitions", version, infer_long_args = true)]
// In other tools, `--broker-list` is an old name of `--bootstrap-server`.
#[command(mut_arg("bootstrap_server", |option| option.alias(None).required(false).default_value("").hide_default_value(true)))]
pub(super) struct ReassignPartitions {
    #[command(flatten)]
    action: Action,

    #[command(flatten)]
    server: Server,

    /// A JSON file with the partitions and their new brokers
    #[arg(long, value_name = "FILE")]
    reassignment_json_file: Option<PathBuf>,

    /// Execute even if other reassignments are in progress
    #[arg(long)]
    additional: bool,

    /// Do not remove the throttle after --verify or --cancel
    #[arg(long)]
    preserve_throttles: bool,

    /// Limit each broker's reassignment traffic, in bytes per second; --verify removes the throttle
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true)]
    throttle: Option<i64>,

    /// Limit each broker's moves between log directories, in bytes per second; --verify removes the throttle
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true)]
    replica_alter_log_dirs_throttle: Option<i64>,

    /// Timeout for new replicas to be created, before they can move to their log directories
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 10_000)]
    timeout: u64,

    /// For --generate, a JSON file with the topics: {"topics": [{"topic": "orders"}]}
    #[arg(long, value_name = "FILE")]
    topics_to_move_json_file: Option<PathBuf>,

    /// For --generate, the target brokers, as in 1,2,3
    #[arg(long, value_name = "BROKERS")]
    broker_list: Option<String>,

    /// For --generate, ignore racks
    #[arg(long)]
    disable_rack_aware: bool,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Action {
    /// Start the reassignments
    #[arg(long)]
    execute: bool,

    /// Check whether the reassignments have completed
    #[arg(long)]
    verify: bool,

    /// Cancel the reassignments
    #[arg(long)]
    cancel: bool,

    /// List the reassignments in progress
    #[arg(long)]
    list: bool,

    /// Propose a reassignment, and change nothing
    #[arg(long)]
    generate: bool,
}

/// The replicas of all partitions.
type Current = ByPartition<Vec<i32>>;

/// An error that Kafka's tool prints without "Error: " in front.
#[derive(Debug, derive_more::Display)]
struct Terse(String);

pub(super) fn run(tool: &ReassignPartitions) -> anyhow::Result<()> {
    tool.run().inspect_err(|error| {
        // Kafka's tool prints its errors on standard output.
        let _ = print(&if error.is::<Terse>() { format!("{error}\n") } else { format!("Error: {error}\n") });
    })
}

impl ReassignPartitions {
    fn run(&self) -> anyhow::Result<()> {
        let server = self.server()?;
        if self.action.list {
            let moving = server.run(async |admin| Ok(admin.list_reassignments().await?))?;
            return print(&listed(&moving));
        }
        if self.action.generate {
            let topics =
                self.topics_to_move_json_file.as_ref().context("--generate needs --topics-to-move-json-file")?;
            let generate =
                Generate::read(topics, self.broker_list.as_ref().context("--generate needs --broker-list")?)?;
            return server.run(async |admin| generate.run(admin, !self.disable_rack_aware).await);
        }
        let file = self.reassignment_json_file.as_ref().context("--reassignment-json-file is missing")?;
        let mut wanted = PartitionsFile::read(file)?.partitions;
        ensure!(!wanted.is_empty(), "Partition reassignment list cannot be empty");
        wanted.sort_by_key(ListedPartition::name);
        server.run(async |admin| {
            let moving = admin.list_reassignments().await?;
            match &self.action {
                Action { verify: true, .. } => self.verify(admin, &wanted, &moving).await,
                Action { cancel: true, .. } => self.cancel(admin, &wanted, &moving).await,
                _ if !moving.is_empty() && !self.additional => bail!(Terse(
                    "Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a \
                     new partition assignment in addition to the existing one. The --additional flag can also be used to change the \
                     throttle by resubmitting the current reassignment."
                        .to_owned()
                )),
                _ => self.execute(admin, &wanted).await,
            }
        })
    }

    /// Except with `--generate`, `--broker-list` stands for a missing `--bootstrap-server`.
    fn server(&self) -> anyhow::Result<Server> {
        let named = Some(&self.server.bootstrap_server).filter(|address| !address.is_empty());
        let address = named.or(self.broker_list.as_ref().filter(|_| !self.action.generate));
        let bootstrap_server = address.context("--bootstrap-server is missing")?.clone();
        Ok(Server { bootstrap_server, command_config: self.server.command_config.clone() })
    }

    async fn execute(&self, admin: &Admin, wanted: &[ListedPartition]) -> anyhow::Result<()> {
        let topology = admin.topology().await?;
        check(wanted, &topology.brokers.keys().copied().collect())?;
        let before =
            directories::current_assignment(admin, &topology, wanted.iter().map(ListedPartition::name).collect())
                .await?;
        print(&format!(
            "Current partition replica assignment\n\n{before}\n\nSave this to use as the --reassignment-json-file option during rollback\n"
        ))?;
        self.set_throttles(admin, &topology, wanted).await?;
        let moves = wanted.iter().map(|partition| (partition.name(), Some(partition.replicas.clone()))).collect();
        let names = alter(admin, moves).await?;
        print(&format!("Successfully started partition reassignment{} for {names}\n", plural(wanted.len())))?;
        directories::start(admin, directories::targets(wanted), Duration::from_millis(self.timeout)).await
    }

    async fn set_throttles(
        &self,
        admin: &Admin,
        topology: &Topology,
        wanted: &[ListedPartition],
    ) -> anyhow::Result<()> {
        // A negative rate means no throttle.
        let rates = [self.throttle, self.replica_alter_log_dirs_throttle].map(|rate| u64::try_from(rate?).ok());
        if rates.iter().any(Option::is_some) {
            print(
                "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.\n",
            )?;
        }
        if let [Some(rate), _] = rates {
            let moves = wanted.iter().map(|partition| topology.move_to(&partition.name(), partition.replicas.clone()));
            admin.throttle_moves(topology, &moves.collect::<Result<Vec<_>, _>>()?, rate).await?;
            print(&format!("The inter-broker throttle limit was set to {rate} B/s\n"))?;
        }
        if let [_, Some(rate)] = rates {
            let brokers = BTreeSet::from_iter(directories::targets(wanted).keys().map(|replica| replica.broker));
            admin.throttle_log_dir_moves(&Vec::from_iter(brokers), rate).await?;
            print(&format!("The replica-alter-dir throttle limit was set to {rate} B/s\n"))?;
        }
        Ok(())
    }

    async fn verify(&self, admin: &Admin, wanted: &[ListedPartition], moving: &[Reassignment]) -> anyhow::Result<()> {
        print(&verified(wanted, moving, &current(admin).await?))?;
        let targets = directories::targets(wanted);
        let found = directories::locate(admin, &targets).await?;
        print(&directories::verified(&targets, &found))?;
        if directories::moving(&targets, &found).is_empty() {
            self.clear_throttles(admin, wanted).await?;
        }
        Ok(())
    }

    async fn cancel(&self, admin: &Admin, wanted: &[ListedPartition], moving: &[Reassignment]) -> anyhow::Result<()> {
        let names =
            wanted.iter().map(ListedPartition::name).filter(|name| moving.iter().any(|it| it.partition == *name));
        let moves: Vec<(TopicPartition, Target)> = names.map(|name| (name, None)).collect();
        if moves.is_empty() {
            print("None of the specified partition reassignments are active.\n")?;
        } else {
            let (plural, names) = (plural(moves.len()), alter(admin, moves).await?);
            print(&format!("Successfully cancelled partition reassignment{plural} for: {names}\n"))?;
        }
        let targets = directories::targets(wanted);
        let back = directories::moving(&targets, &directories::locate(admin, &targets).await?);
        if back.is_empty() {
            // Kafka's tool ends no line here.
            print("None of the specified partition moves are active.")?;
        }
        directories::start(admin, back, Duration::from_millis(self.timeout)).await?;
        self.clear_throttles(admin, wanted).await
    }

    /// Removes the throttles of all brokers and of the `wanted` topics, once no partition moves any more.
    async fn clear_throttles(&self, admin: &Admin, wanted: &[ListedPartition]) -> anyhow::Result<()> {
        let topology = admin.topology().await?;
        if self.preserve_throttles || topology.moves_in_progress().next().is_some() {
            return Ok(());
        }
        let brokers = topology.running();
        let topics = Vec::from_iter(wanted.iter().map(|partition| partition.topic.clone()).collect::<BTreeSet<_>>());
        admin.clear_throttles(&brokers, &topics).await?;
        print(&format!("Clearing broker-level throttles on broker{} {}\n", plural(brokers.len()), list(&brokers)))?;
        print(&format!("Clearing topic-level throttles on topic{} {}\n", plural(topics.len()), topics.join(",")))
    }
}

/// Validates the file before anything is changed.
fn check(wanted: &[ListedPartition], registered: &BTreeSet<i32>) -> anyhow::Result<()> {
    ensure!(wanted.iter().all(|partition| !partition.replicas.is_empty()), "Partition replica list cannot be empty");
    let twice = duplicates(&Vec::from_iter(wanted.iter().map(|partition| partition.name().to_string())));
    ensure!(twice.is_empty(), "Partition reassignment contains duplicate topic partitions: {}", twice.join(","));
    for partition in wanted {
        let twice = duplicates(&partition.replicas);
        ensure!(
            twice.is_empty(),
            "Partition replica lists may not contain duplicate entries: {} contains multiple entries for {}",
            partition.name(),
            list(&twice)
        );
        if let Some(id) = partition.replicas.iter().find(|id| !registered.contains(id)) {
            bail!("Unknown broker id {id}");
        }
    }
    Ok(())
}

/// Prints at once, so that the file for a rollback is not lost if a later step fails. A reader that has gone does not stop the steps.
fn print(text: &str) -> anyhow::Result<()> {
    write_to_stdout(text.as_bytes()).or_else(|error| if error.is::<StdoutClosed>() { Ok(()) } else { Err(error) })
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

async fn current(admin: &Admin) -> anyhow::Result<Current> {
    let mut current = Current::new();
    for topic in admin.list_topics().await? {
        current.extend(
            topic.partitions.into_iter().map(|it| (TopicPartition::new(&topic.name, it.partition), it.replicas)),
        );
    }
    Ok(current)
}

/// Starts or cancels reassignments, and returns the names of the partitions. Errors: all rejections, in one message.
async fn alter(admin: &Admin, targets: Vec<(TopicPartition, Target)>) -> anyhow::Result<String> {
    let outcomes = admin.alter_reassignments(&targets).await?;
    let rejections = outcomes.iter().filter_map(|(name, rejection)| Some(format!("{name}: {}", rejection.as_ref()?)));
    let rejections: Vec<String> = rejections.collect();
    ensure!(rejections.is_empty(), Terse(format!("Error reassigning partition(s):\n{}", rejections.join("\n"))));
    Ok(outcomes.iter().map(|(name, _)| name.to_string()).collect::<Vec<_>>().join(","))
}

fn listed(moving: &[Reassignment]) -> String {
    if moving.is_empty() {
        return "No partition reassignments found.\n".to_owned();
    }
    let mut output = "Current partition reassignments:\n".to_owned();
    for Reassignment { partition: name, replicas, adding, removing } in moving {
        let _ = write!(output, "{name}: replicas: {}.", list(replicas));
        for (what, ids) in [("adding", adding), ("removing", removing)].iter().filter(|(_, ids)| !ids.is_empty()) {
            let _ = write!(output, " {what}: {}.", list(ids));
        }
        output.push('\n');
    }
    output
}

fn verified(wanted: &[ListedPartition], moving: &[Reassignment], current: &Current) -> String {
    let mut output = "Status of partition reassignment:\n".to_owned();
    for partition in wanted {
        let (name, replicas) = (partition.name(), &partition.replicas);
        let found = current.get(&name);
        let _ = if moving.iter().any(|moving| moving.partition == name) {
            writeln!(output, "Reassignment of partition {name} is still in progress.")
        } else if found == Some(replicas) {
            writeln!(output, "Reassignment of partition {name} is completed.")
        } else {
            let (found, wanted) = (found.map_or_else(String::new, |ids| list(ids)), list(replicas));
            let words = format!("replica set is {found} rather than {wanted}.");
            writeln!(output, "There is no active reassignment of partition {name}, but {words}")
        };
    }
    output
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected lines are those of Apache Kafka 4.3's tool.
    #[test]
    fn moves_are_shown_as_by_kafkas_tool() {
        let listed_partition = |partition, replicas: &[i32]| ListedPartition {
            topic: "t".to_owned(),
            partition,
            replicas: replicas.to_vec(),
            log_dirs: Vec::new(),
        };
        let wanted = [listed_partition(0, &[3, 2]), listed_partition(1, &[3, 1]), listed_partition(2, &[2, 3])];
        let (adding, removing) = (vec![2], vec![1]);
        let moving =
            [Reassignment { partition: TopicPartition::new("t", 2), replicas: vec![2, 3, 1], adding, removing }];
        let current = [(0, vec![3, 2]), (1, vec![2, 3]), (2, vec![2, 3, 1])];
        let current = current.map(|(index, replicas)| (TopicPartition::new("t", index), replicas)).into();
        let expected = "\
Status of partition reassignment:
Reassignment of partition t-0 is completed.
There is no active reassignment of partition t-1, but replica set is 2,3 rather than 3,1.
Reassignment of partition t-2 is still in progress.
";
        assert_eq!(verified(&wanted, &moving, &current), expected);
        assert_eq!(
            listed(&moving),
            "Current partition reassignments:\nt-2: replicas: 2,3,1. adding: 2. removing: 1.\n"
        );
        assert_eq!(listed(&[]), "No partition reassignments found.\n");
    }
}
