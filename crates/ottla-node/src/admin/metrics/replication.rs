//! Metrics of replicas, leaders and the active controller.

use std::sync::atomic::Ordering;

use ottla_base::BrokerId;
use ottla_http::monitoring::Exposition;
use ottla_metadata::{Defaults, Image, effective_min_isr};

use crate::admin::NodeView;

/// The numbers of partitions that lack replicas or a leader.
#[derive(Debug, Default, PartialEq, Eq)]
struct UnhealthyPartitions {
    /// Those that the node leads and that lack in-sync replicas.
    under_replicated: usize,
    /// Those that the node leads and that reject acks=all.
    under_min_isr: usize,
    /// Those of the whole cluster that have no leader.
    leaderless: usize,
}

pub(super) fn write(text: &mut Exposition, node: &NodeView) {
    let unhealthy = UnhealthyPartitions::of(&node.image(), node.context.node_id);
    text.gauge(
        "ottla_under_replicated_partitions",
        "Leader partitions whose ISR is smaller than the replication factor.",
        unhealthy.under_replicated,
    );
    text.gauge(
        "ottla_under_min_isr_partitions",
        "Leader partitions whose ISR is smaller than min.insync.replicas; they reject acks=all.",
        unhealthy.under_min_isr,
    );
    text.gauge("ottla_leaderless_partitions", "Partitions in the cluster that have no leader.", unhealthy.leaderless);
    text.gauge(
        "ottla_replication_lag_records",
        "Lag of the slowest follower in records, summed over the leader partitions of this broker.",
        node.storage.replicas.all().iter().filter_map(|partition| partition.replication_lag()).sum::<u64>(),
    );
    for (name, help, count) in [
        (
            "ottla_isr_shrinks_total",
            "Replicas removed from the ISR of this broker's leader partitions.",
            &node.role_changes.isr_shrinks,
        ),
        (
            "ottla_isr_expansions_total",
            "Replicas added to the ISR of this broker's leader partitions.",
            &node.role_changes.isr_expansions,
        ),
        (
            "ottla_leader_elections_total",
            "Times that this broker became the leader of a partition.",
            &node.role_changes.elections,
        ),
    ] {
        text.counter(name, help, count.load(Ordering::Relaxed));
    }
    let help = "1 if this node is the active controller, else 0.";
    // A controller that has lost its majority keeps its role until it learns of another, but decides nothing.
    let status = node.quorum.status();
    text.gauge("ottla_active_controller", help, u8::from(status.is_active && status.unreachable_for.is_none()));
}

impl UnhealthyPartitions {
    fn of(image: &Image, own_id: BrokerId) -> UnhealthyPartitions {
        let mut unhealthy = UnhealthyPartitions::default();
        for topic in image.topics.iter() {
            for partition in &topic.partitions {
                let in_sync = partition.isr.len();
                let is_led = partition.leader == Some(own_id);
                // The defaults only count at the metadata level of a single node, whose partitions have one replica.
                let needed = || effective_min_isr(image, &Defaults::default(), topic, partition);
                unhealthy.leaderless += usize::from(partition.leader.is_none());
                unhealthy.under_replicated += usize::from(is_led && in_sync < partition.replication_factor());
                unhealthy.under_min_isr += usize::from(is_led && in_sync < needed());
            }
        }
        unhealthy
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::{ConfigRecord, ConfigResource, Record};

    use super::*;
    use crate::admin::testing::{image_of, partition};

    #[test]
    fn partitions_that_lack_replicas_are_counted_where_they_are_led() {
        let image = image_of(&[
            partition(Some(1), &[1, 2, 3], &[1, 2, 3]),
            partition(Some(1), &[1, 2, 3], &[1, 2]),
            partition(Some(1), &[1, 2, 3], &[1]),
            partition(Some(2), &[1, 2, 3], &[2]),
            partition(None, &[3], &[3]),
        ]);
        let topic = image.topics.iter().next().expect("there is one").name.clone();
        let (resource, name) = (ConfigResource::Topic(topic), "min.insync.replicas".to_owned());
        let config = Record::Config(ConfigRecord { resource, name, value: Some("2".to_owned()) });
        let image = image.apply(&[config], image.metadata_offset);
        let unhealthy = |id| UnhealthyPartitions::of(&image, BrokerId(id));
        assert_eq!(unhealthy(1), UnhealthyPartitions { under_replicated: 2, under_min_isr: 1, leaderless: 1 });
        assert_eq!(unhealthy(3), UnhealthyPartitions { under_replicated: 0, under_min_isr: 0, leaderless: 1 });
    }
}
