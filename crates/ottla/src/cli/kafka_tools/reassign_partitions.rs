//! `kafka-reassign-partitions.sh`: moves partitions to other brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::PathBuf;

use anyhow::{Context as _, bail, ensure};
use ottla_net::Topics;

use super::partitions_file::{ListedPartition, PartitionsFile};
use super::server::Server;
use crate::cli::connect::Session;
use crate::cli::moves::{Survey, throttle};
use crate::cli::output::write_to_stdout;
use crate::cli::partition::{Name, NewReplicas, Outcomes, Reassignment, reassign, reassignments};
use crate::cli::table::list;

/// Move partitions to other brokers.
#[derive(Debug, clap::Parser)]
#[command(name = "kafka-reassign-partitions", version, infer_long_args = true)]
pub(super) struct ReassignPartitions {
    #[command(flatten)]
    action: Action,

    #[command(flatten)]
    server: Server,

    /// A JSON file with the partitions and their new brokers
    #[arg(long, value_name = "FILE")]
    reassignment_json_file: Option<PathBuf>,

    /// Begin though other partitions are moving
    #[arg(long)]
    additional: bool,

    /// Do not remove the throttle after --verify or --cancel
    #[arg(long)]
    preserve_throttles: bool,

    /// The bytes a second that each broker may send, and receive, for the moves; --verify removes the throttle
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true)]
    throttle: Option<i64>,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Action {
    /// Begin to move partitions
    #[arg(long)]
    execute: bool,

    /// Show if partitions have moved
    #[arg(long)]
    verify: bool,

    /// Stop moving partitions
    #[arg(long)]
    cancel: bool,

    /// Show the partitions that are moving
    #[arg(long)]
    list: bool,

    /// Not served: proposes new brokers
    #[arg(long, hide = true)]
    generate: bool,
}

/// The replicas of all partitions.
type Current = BTreeMap<Name, Vec<i32>>;

pub(super) fn run(tool: &ReassignPartitions) -> anyhow::Result<()> {
    ensure!(
        !tool.action.generate,
        "--generate is not served yet: `ottla partition reassign TOPIC --to BROKERS` spreads a topic"
    );
    let wanted = match &tool.reassignment_json_file {
        Some(path) => PartitionsFile::read(path)?.partitions,
        None => Vec::new(),
    };
    ensure!(tool.action.list || !wanted.is_empty(), "--reassignment-json-file with partitions is missing");
    let output = tool.server.run(async |session| {
        let moving = session.retrying(async || reassignments(session).await).await?;
        match &tool.action {
            Action { list: true, .. } => Ok(listed(&moving)),
            Action { verify: true, .. } => { let status = verified(&wanted, &moving, &current(session).await?);
Ok(format!("{status}\n{}", clear_throttles(session, tool, &wanted).await?)) }
            Action { cancel: true, .. } => Ok(cancel(session, &wanted, &moving).await? + &clear_throttles(session, tool, &wanted).await?),
            _ if !moving.is_empty() && !tool.additional => bail!(
                "Cannot execute because there is an existing partition assignment.  Use --additional to override this and create a new \
                 partition assignment in addition to the existing one."
            ),
            _ => execute(session, wanted, tool.throttle.and_then(|rate| rate.try_into().ok())).await,
        }
    })?;
    write_to_stdout(output.as_bytes())
}

async fn current(session: &Session) -> anyhow::Result<Current> {
    let metadata = session.retrying(async || Ok(session.cluster.metadata(Topics::All).await?)).await?;
    let partitions = metadata.topics.iter().flat_map(|topic| {
        let name = topic.name.as_ref().map(|name| name.as_str()).unwrap_or_default();
        topic.partitions.iter().map(move |partition| {
            let replicas = partition.replica_nodes.iter().map(|id| id.0).collect();
            (Name::new(name, partition.partition_index), replicas)
        })
    });
    Ok(partitions.collect())
}

async fn execute(session: &Session, wanted: Vec<ListedPartition>, rate: Option<u64>) -> anyhow::Result<String> {
    let current = current(session).await?;
    let before = wanted.iter().map(|partition| {
        let name = name_of(partition);
        let replicas = current.get(&name).with_context(|| format!("{name}: there is no such partition"))?.clone();
        let log_dirs = vec!["any".to_owned(); replicas.len()];
        Ok(ListedPartition { replicas, log_dirs, ..partition.clone() })
    });
    let partitions: Vec<_> = before.collect::<anyhow::Result<_>>()?;
    let before = serde_json::to_string(&PartitionsFile { version: PartitionsFile::version(), partitions })?;
    let throttled = match rate {
        Some(rate) => set_throttles(session, &wanted, rate).await?,
        None => String::new(),
    };
    let moves = wanted.into_iter().map(|partition| (name_of(&partition), Some(partition.replicas))).collect();
    let names = change(session, moves).await?;
    let plural = if names.contains(',') { "s" } else { "" };
    Ok(format!(
        "Current partition replica assignment\n\n{before}\n\nSave this to use as the --reassignment-json-file option during rollback\n\
         {throttled}Successfully started partition reassignment{plural} for {names}\n"
    ))
}

async fn set_throttles(session: &Session, wanted: &[ListedPartition], rate: u64) -> anyhow::Result<String> {
    let survey = Survey::take(session).await?;
    let moves = wanted.iter().map(|partition| survey.move_of(&name_of(partition), partition.replicas.clone()));
    throttle::set(session, &survey, &moves.collect::<anyhow::Result<Vec<_>>>()?, rate).await?;
    Ok(format!(
        "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is removed.\n\
         The inter-broker throttle limit was set to {rate} B/s\n"
    ))
}

/// Removes the throttles of all brokers and of the `wanted` topics, once no partition moves any more.
async fn clear_throttles(
    session: &Session,
    tool: &ReassignPartitions,
    wanted: &[ListedPartition],
) -> anyhow::Result<String> {
    let survey = Survey::take(session).await?;
    if tool.preserve_throttles || survey.moves_under_way().next().is_some() {
        return Ok(String::new());
    }
    let brokers = Vec::from_iter(survey.running());
    let topics = Vec::from_iter(wanted.iter().map(|partition| &*partition.topic).collect::<BTreeSet<_>>());
    throttle::set_rates(session, &survey, None).await?;
    throttle::remove_lists(session, &topics).await?;
    let line = |kind: &str, names: String| {
        let plural = if names.contains(',') { "s" } else { "" };
        format!("Clearing {kind}-level throttles on {kind}{plural} {names}\n")
    };
    Ok(line("broker", list(&brokers)) + &line("topic", topics.join(",")))
}

async fn cancel(session: &Session, wanted: &[ListedPartition], moving: &[Reassignment]) -> anyhow::Result<String> {
    let names = wanted.iter().map(name_of).filter(|name| moving.iter().any(|moving| moving.name == *name));
    let moves: Vec<(Name, NewReplicas)> = names.map(|name| (name, None)).collect();
    if moves.is_empty() {
        return Ok("None of the specified partition reassignments are active.\n".to_owned());
    }
    let names = change(session, moves).await?;
    let plural = if names.contains(',') { "s" } else { "" };
    Ok(format!("Successfully cancelled partition reassignment{plural} for: {names}\n"))
}

/// Begins or cancels moves, and returns the names of the partitions. Errors: those of the partitions that were refused.
async fn change(session: &Session, moves: Vec<(Name, NewReplicas)>) -> anyhow::Result<String> {
    let outcomes: Outcomes = reassign(session, moves).await?;
    let refused = outcomes.iter().filter_map(|(name, refusal)| Some(format!("{name}: {}", refusal.as_ref()?)));
    let refused: Vec<String> = refused.collect();
    ensure!(refused.is_empty(), "Error reassigning partition(s):\n{}", refused.join("\n"));
    Ok(outcomes.iter().map(|(name, _)| name.to_string()).collect::<Vec<_>>().join(","))
}

fn name_of(partition: &ListedPartition) -> Name {
    Name::new(&partition.topic, partition.partition)
}

fn listed(moving: &[Reassignment]) -> String {
    if moving.is_empty() {
        return "No partition reassignments found.\n".to_owned();
    }
    let mut output = "Current partition reassignments:\n".to_owned();
    for Reassignment { name, replicas, adding, removing } in moving {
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
        let (name, replicas) = (name_of(partition), &partition.replicas);
        let found = current.get(&name);
        let _ = if moving.iter().any(|moving| moving.name == name) {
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
        let moving = [Reassignment { name: Name::new("t", 2), replicas: vec![2, 3, 1], adding, removing }];
        let current = [(0, vec![3, 2]), (1, vec![2, 3]), (2, vec![2, 3, 1])];
        let current = current.map(|(index, replicas)| (Name::new("t", index), replicas)).into();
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
