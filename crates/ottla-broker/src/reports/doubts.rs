//! Finds the [`Doubts`] about the lists of readers, for a client that is about to delete what nobody seems to read.

use ottla_base::{PartitionIndex, TopicPartition};
use ottla_metadata::Image;
use ottla_protocol::report::Doubts;

use super::Reports;
use crate::topics::internal::{CONSUMER_OFFSETS, QUEUE_STATE};

/// The doubts that this broker knows of.
pub(super) async fn find(reports: &Reports) -> Doubts {
    let partition_with_loss = partition_with_loss(reports).await;

    let image = reports.cluster.image();
    let coordinators = &reports.coordinators;
    let of_groups = unavailable(reports, &image, CONSUMER_OFFSETS, |it| coordinators.groups.of_partition(it).is_ok());
    let of_queues = unavailable(reports, &image, QUEUE_STATE, |it| coordinators.queue_states.of_partition(it).is_ok());

    Doubts {
        is_deletion_paused: image.may_be_outdated(),
        partition_with_loss,
        unavailable_partition: of_groups.or(of_queues),
    }
}

/// Followers and reassigned replicas count too, because a leader may have replicated the log after the loss.
async fn partition_with_loss(reports: &Reports) -> Option<String> {
    let replicas = reports.partitions.replicas().all();
    let with_losses = replicas.iter().filter(|replica| !replica.losses().is_empty());
    let mut names = Vec::from_iter(with_losses.map(|replica| replica.topic_partition().to_string()));

    // Only the disk knows the reassigned ones.
    reports.log_dirs.inspect(Some(replicas.into())).await;
    names.extend(reports.log_dirs.findings().flat_map(|(_, findings)| findings.losses).map(|loss| loss.partition));

    names.into_iter().filter(|name| stores_readers(name)).min()
}

/// A partition of `topic` that has no leader, or that this broker leads and does not coordinate yet.
fn unavailable(
    reports: &Reports,
    image: &Image,
    topic: &str,
    is_hosted: impl Fn(PartitionIndex) -> bool,
) -> Option<String> {
    let topic = image.topics.by_name(topic)?;
    let (index, _) = topic.indexed_partitions().find(|(index, partition)| {
        partition.leader.is_none_or(|leader| leader == reports.cluster.broker_id() && !is_hosted(*index))
    })?;
    Some(TopicPartition::new(topic.name.clone(), index).to_string())
}

/// `partition` is a name like `orders-3`.
fn stores_readers(partition: &str) -> bool {
    partition.rsplit_once('-').is_some_and(|(topic, _)| topic == CONSUMER_OFFSETS || topic == QUEUE_STATE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_topics_of_groups_and_queues_store_readers() {
        let names = ["__consumer_offsets-12", "__queue_state-0", "__queue_state-old-0", "__schemas-0", "mail-0"];
        assert_eq!(names.map(stores_readers), [true, true, false, false, false]);
    }
}
