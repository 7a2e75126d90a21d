//! `ottla partition reassign`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use ottla_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use ottla_protocol::messages::{AlterPartitionReassignmentsRequest, BrokerId};

use super::{Name, Outcomes, show};
use crate::cli::connect::{Connect, Session};
use crate::cli::moves::{self, Survey, throttle};
use crate::cli::output::Output;
use crate::cli::refusal::Refusal;
use crate::cli::topic::{self, no_partition, topic_name};

/// All versions: the field that 1 adds is not used.
const VERSIONS: RangeInclusive<i16> = 0..=1;

/// The arguments of `ottla partition reassign`.
#[derive(Debug, clap::Args)]
#[command(after_help = "The new replicas copy the records first, and the old ones leave once all new ones are in sync:
`ottla partition reassignments` shows what is under way. With more or fewer brokers than before, the number of replicas changes.

The first broker is the preferred leader. Without --partition all partitions of the topic get the same brokers, each with the next one as
its preferred leader.

With --throttle the command follows the moves to their end, and removes the throttle. If it is interrupted, they go on: run it again.

Examples:
    ottla partition reassign orders --to 1,2,3
    ottla partition reassign orders --partition 4 --to 3,1 --throttle 50M
    ottla partition reassign orders --cancel")]
pub(super) struct Reassign {
    /// The topic's name; --cancel without one is for all topics
    #[arg(required_unless_present = "cancel")]
    topic: Option<String>,

    /// A partition, or several with commas; all if not given
    #[arg(short, long, value_name = "NUMBER", value_delimiter = ',', requires = "topic", allow_negative_numbers = true, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Vec<i32>,

    /// The brokers that get the replicas, the preferred leader first
    #[arg(long, value_name = "BROKERS", value_delimiter = ',', required_unless_present = "cancel")]
    to: Vec<i32>,

    /// The bytes a second that each broker may send, and receive, for the copies: 50M, 1GiB [default: no limit]
    #[arg(long, value_name = "RATE", conflicts_with = "cancel", allow_negative_numbers = true, value_parser = throttle::rate)]
    throttle: Option<u64>,

    /// Go back to the replicas from before the move that is under way
    #[arg(long, conflicts_with = "to")]
    cancel: bool,

    #[command(flatten)]
    connect: Connect,

    #[command(flatten)]
    output: Output,
}

/// The new replicas of a partition, the preferred leader first; `None` cancels the move that is under way.
pub(in crate::cli) type NewReplicas = Option<Vec<i32>>;

pub(super) fn run(command: &Reassign) -> anyhow::Result<()> {
    command.connect.run(async |session| {
        let wanted = wanted(session, command).await?;
        if command.throttle.is_some() {
            return show(&move_throttled(session, wanted, command.throttle).await?, "moved", command.output);
        }
        let outcomes = reassign(session, wanted).await?;
        if command.cancel {
            throttle::remove_unneeded(session, &[]).await?;
        }
        show(&outcomes, if command.cancel { "cancelled the move of" } else { "moving" }, command.output)
    })
}

/// The changes that the command asks for. Errors: the topic or a partition does not exist.
async fn wanted(session: &Session, command: &Reassign) -> anyhow::Result<Vec<(Name, NewReplicas)>> {
    let cancel_all = async || {
        let moving =
            session.retrying(async || super::reassignments(session).await).await?.into_iter().map(|it| it.name);
        let is_meant = |name: &Name| command.topic.as_ref().is_none_or(|topic| name.topic == *topic);
        Ok(moving.filter(is_meant).map(|name| (name, None)).collect())
    };
    let Some(topic) = &command.topic else { return cancel_all().await };
    let existing = topic::partitions(session, topic).await?;
    if let Some(missing) = command.partition.iter().find(|partition| !existing.contains(partition)) {
        anyhow::bail!(no_partition(topic, *missing, existing.len()));
    }
    match (&*command.partition, command.cancel) {
        // A topic without a move is no mistake here, as most of its partitions may have arrived.
        ([], true) => cancel_all().await,
        ([], false) => {
            Ok(existing.iter().map(|index| (Name::new(topic, *index), Some(rotated(&command.to, *index)))).collect())
        }
        (chosen, cancel) => {
            let replicas = (!cancel).then(|| command.to.clone());
            Ok(chosen.iter().map(|index| (Name::new(topic, *index), replicas.clone())).collect())
        }
    }
}

async fn move_throttled(
    session: &Session,
    wanted: Vec<(Name, NewReplicas)>,
    rate: Option<u64>,
) -> anyhow::Result<Outcomes> {
    let survey = Survey::take(session).await?;
    let moves = wanted.into_iter().filter_map(|(name, to)| Some(survey.move_of(&name, to?)));
    let moves: Vec<_> = moves.collect::<anyhow::Result<_>>()?;
    let (outcomes, throttle) = moves::begin(session, &survey, &moves, rate).await?;
    moves::finish(session, &moves, &outcomes, throttle).await?;
    Ok(outcomes)
}

/// The brokers, beginning with another one for each partition, so that each leads its share.
fn rotated(brokers: &[i32], partition: i32) -> Vec<i32> {
    let mut rotated = brokers.to_vec();
    rotated.rotate_left(partition as usize % brokers.len());
    rotated
}

/// Has partitions move to other brokers. Each succeeds or fails by itself.
pub(in crate::cli) async fn reassign(session: &Session, moves: Vec<(Name, NewReplicas)>) -> anyhow::Result<Outcomes> {
    if moves.is_empty() {
        return Ok(Vec::new());
    }
    let mut topics: BTreeMap<String, Vec<ReassignablePartition>> = BTreeMap::new();
    for (Name { topic, partition }, replicas) in moves {
        let replicas = replicas.map(|brokers| brokers.into_iter().map(BrokerId).collect());
        let moved = ReassignablePartition::default().with_partition_index(partition).with_replicas(replicas);
        topics.entry(topic).or_default().push(moved);
    }
    let topic = |(name, partitions): (String, _)| {
        ReassignableTopic::default().with_name(topic_name(&name)).with_partitions(partitions)
    };
    let request = AlterPartitionReassignmentsRequest::default()
        .with_timeout_ms(session.timeout_ms())
        .with_topics(topics.into_iter().map(topic).collect());
    let call = async || {
        let response = session.cluster.controller().await?.call(VERSIONS, &request).await?;
        Refusal::check(response.error_code, response.error_message.as_ref())?;
        Ok(response)
    };
    let response = session.retrying(call).await?;
    let outcomes = response.responses.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let name = Name::new(topic.name.as_str(), partition.partition_index);
            (name, Refusal::of(partition.error_code, partition.error_message.as_ref()))
        })
    });
    Ok(outcomes.collect())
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
