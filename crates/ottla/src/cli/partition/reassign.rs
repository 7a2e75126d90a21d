//! `ottla partition reassign`.

use ottla_admin::reassignments::{Event, Outcomes};
use ottla_admin::{Admin, TopicPartition};

use super::{select, show};
use crate::cli::connect::Connect;
use crate::cli::moves::{self, parse_rate};
use crate::cli::terminal::confirm::Unprompted;
use crate::cli::terminal::output::Output;

/// The arguments of `ottla partition reassign`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The new replicas catch up first, and the old ones are removed once all new ones are in the ISR. `ottla partition
reassignments` shows the reassignments in progress. A longer or shorter list of brokers changes the replication factor.

The first broker is the preferred leader. Without --partition, all partitions of the topic get the same brokers, and the
preferred leader rotates among them.

With --throttle, the command waits for the reassignments and then removes the throttle. They continue if it is interrupted:
run it again.

Examples:
    ottla partition reassign orders --to 1,2,3
    ottla partition reassign orders --partition 4 --to 3,1 --throttle 50M
    ottla partition reassign orders --cancel"
)]
pub(super) struct Reassign {
    /// The topic's name; without one, --cancel applies to all topics
    #[arg(required_unless_present = "cancel")]
    topic: Option<String>,

    /// A partition, or a comma-separated list [default: all]
    #[arg(short, long, value_name = "NUMBER", value_delimiter = ',', requires = "topic", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,

    /// The target replicas, the preferred leader first
    #[arg(long, value_name = "BROKERS", value_delimiter = ',', required_unless_present = "cancel")]
    to: Vec<i32>,

    /// Limit each broker's reassignment traffic, in bytes per second: 50M, 1GiB [default: no limit]
    #[arg(long, value_name = "RATE", conflicts_with = "cancel", allow_negative_numbers = true, value_parser = parse_rate)]
    throttle: Option<u64>,

    /// Cancel the reassignments in progress, and restore the previous replicas
    #[arg(long, conflicts_with = "to")]
    cancel: bool,

    #[command(flatten)]
    _yes: Unprompted,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

pub(super) fn run(command: &Reassign) -> anyhow::Result<()> {
    command.connect.run(async |session| {
        let partitions = match &command.topic {
            Some(topic) => select(session, topic, &command.partition).await?,
            None => Vec::new(),
        };
        if command.cancel {
            return show(&command.cancel(session, partitions).await?, "cancelled the reassignment of", command.output);
        }
        let targets = partitions.into_iter().map(|partition| command.target(partition));
        if command.throttle.is_some() {
            let execution = session.start_moves(targets.collect(), command.throttle, moves::report).await?;
            return show(&moves::complete(session, execution).await?, "moved", command.output);
        }
        let targets = Vec::from_iter(targets.map(|(partition, replicas)| (partition, Some(replicas))));
        show(&session.alter_reassignments(&targets).await?, "started the reassignment of", command.output)
    })
}

impl Reassign {
    fn target(&self, partition: TopicPartition) -> (TopicPartition, Vec<i32>) {
        let replicas = if self.partition.is_empty() { rotated(&self.to, partition.partition) } else { self.to.clone() };
        (partition, replicas)
    }

    async fn cancel(&self, admin: &Admin, mut partitions: Vec<TopicPartition>) -> anyhow::Result<Outcomes> {
        // Without --partition, partitions that are not moving are skipped: they may have just completed.
        if self.partition.is_empty() {
            partitions = admin.list_reassignments().await?.into_iter().map(|it| it.partition).collect();
            partitions.retain(|it| self.topic.as_ref().is_none_or(|topic| it.topic == *topic));
        }
        let outcomes = admin.alter_reassignments(&Vec::from_iter(partitions.into_iter().map(|it| (it, None)))).await?;
        if let Some(removal) = admin.remove_unused_throttles(&[]).await? {
            moves::report(Event::ThrottleRemoved(removal));
        }
        Ok(outcomes)
    }
}

/// Rotates `brokers` by the partition's number, so that each broker is the preferred leader of its share.
fn rotated(brokers: &[i32], partition: i32) -> Vec<i32> {
    let mut rotated = brokers.to_vec();
    rotated.rotate_left(partition as usize % brokers.len());
    rotated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_broker_is_the_preferred_leader_of_its_share() {
        let leaders: Vec<i32> = (0..5).map(|partition| rotated(&[4, 5, 6], partition)[0]).collect();
        assert_eq!(leaders, [4, 5, 6, 4, 5]);
        assert_eq!(rotated(&[4, 5, 6], 2), [6, 4, 5]);
    }
}
