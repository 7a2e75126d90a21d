//! `ottla partition`: reassigns partitions, elects their leaders, and acknowledges their losses.

mod acknowledge_loss;
mod elect_leader;
mod reassign;
mod reassignments;
mod relocate;

use ottla_admin::reassignments::Outcomes;
use ottla_admin::text::counted;
use ottla_admin::{Admin, TopicPartition};
use serde::Serialize;

use super::terminal::output::Output;

/// The arguments of `ottla partition`.
#[derive(Debug, clap::Args)]
pub(super) struct Partition {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Move partitions to other brokers, or change their replication factor
    Reassign(reassign::Reassign),
    /// List the reassignments in progress
    Reassignments(reassignments::Reassignments),
    /// Move a broker's replicas to another of its log directories
    Relocate(relocate::Relocate),
    /// Elect the preferred leaders or, with --unclean, replicas outside the ISR
    ElectLeader(elect_leader::ElectLeader),
    /// Accept that records are lost, so that the cluster is healthy again
    AcknowledgeLoss(acknowledge_loss::AcknowledgeLoss),
}

pub(super) fn run(partition: Partition) -> anyhow::Result<()> {
    match partition.action {
        Action::Reassign(reassign) => reassign::run(&reassign),
        Action::Reassignments(reassignments) => reassignments::run(&reassignments),
        Action::Relocate(relocate) => relocate::run(&relocate),
        Action::ElectLeader(elect_leader) => elect_leader::run(&elect_leader),
        Action::AcknowledgeLoss(acknowledge_loss) => acknowledge_loss::run(&acknowledge_loss),
    }
}

/// The partitions `numbers` of `topic` in the given order, or all if there are none. Errors: the topic or a partition does not exist.
async fn select(admin: &Admin, topic: &str, numbers: &[i32]) -> anyhow::Result<Vec<TopicPartition>> {
    let existing = admin.topic(topic).await?.select(numbers)?;
    let numbers = if numbers.is_empty() { &existing } else { numbers };
    Ok(numbers.iter().map(|number| TopicPartition::new(topic, *number)).collect())
}

/// The output for one partition.
#[derive(Debug, Serialize)]
struct Outcome<'a> {
    #[serde(flatten)]
    partition: &'a TopicPartition,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// Prints `action` and the number of partitions for which it succeeded. Errors: all rejections, in one message.
fn show(outcomes: &Outcomes, action: &str, output: Output) -> anyhow::Result<()> {
    let results =
        outcomes.iter().map(|(partition, it)| Outcome { partition, error: it.as_ref().map(ToString::to_string) });
    let results: Vec<Outcome<'_>> = results.collect();
    let failures =
        Vec::from_iter(results.iter().filter_map(|it| Some(format!("{}: {}", it.partition, it.error.as_ref()?))));
    let successes = counted(results.len() - failures.len(), "partition", "partitions");
    output.show(&results, &format_args!("{action} {successes}\n"))?;
    anyhow::ensure!(failures.is_empty(), failures.join("; "));
    Ok(())
}
