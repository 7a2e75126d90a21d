//! `ottla partition`: moves partitions between brokers, and elects their leaders.

mod elect_leader;
mod reassign;
mod reassignments;
mod relocate;

use std::fmt;

use serde::Serialize;

pub(super) use self::elect_leader::{Election, elect};
pub(super) use self::reassign::{NewReplicas, reassign};
pub(super) use self::reassignments::{Reassignment, reassignments, reassignments_at};
use super::output::{Output, counted};
use super::refusal::Refusal;

/// The arguments of `ottla partition`.
#[derive(Debug, clap::Args)]
pub(super) struct Partition {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Move partitions to other brokers, or change how many replicas they have
    Reassign(reassign::Reassign),
    /// List the partitions that are moving
    Reassignments(reassignments::Reassignments),
    /// Move a broker's replicas to another of its log directories
    Relocate(relocate::Relocate),
    /// Make the preferred brokers leaders, or, with --unclean, a replica that lacks acknowledged records
    ElectLeader(elect_leader::ElectLeader),
}

pub(super) fn run(partition: Partition) -> anyhow::Result<()> {
    match partition.action {
        Action::Reassign(reassign) => reassign::run(&reassign),
        Action::Reassignments(reassignments) => reassignments::run(&reassignments),
        Action::Relocate(relocate) => relocate::run(&relocate),
        Action::ElectLeader(elect_leader) => elect_leader::run(&elect_leader),
    }
}

/// A partition, by its topic's name and its number.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Name {
    pub(super) topic: String,
    pub(super) partition: i32,
}

impl Name {
    /// Partition `partition` of `topic`.
    pub(super) fn new(topic: impl Into<String>, partition: i32) -> Name {
        Name { topic: topic.into(), partition }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// The outcomes of a request for several partitions, in the order of the request.
pub(super) type Outcomes = Vec<(Name, Option<Refusal>)>;

/// The output for one partition.
#[derive(Debug, Serialize)]
struct Outcome<'a> {
    #[serde(flatten)]
    name: &'a Name,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// Shows how many partitions `done` was done with. Errors: those of the others, in one message.
fn show(outcomes: &Outcomes, done: &str, output: Output) -> anyhow::Result<()> {
    let outcome = |(name, refusal): &'_ (Name, Option<Refusal>)| refusal.as_ref().map(|it| format!("{name}: {it}"));
    let failures: Vec<String> = outcomes.iter().filter_map(outcome).collect();
    let results =
        outcomes.iter().map(|(name, refusal)| Outcome { name, error: refusal.as_ref().map(|it| it.to_string()) });
    let successes = counted(outcomes.len() - failures.len(), "partition", "partitions");
    output.show(&results.collect::<Vec<_>>(), &format_args!("{done} {successes}\n"))?;
    anyhow::ensure!(failures.is_empty(), failures.join("; "));
    Ok(())
}
