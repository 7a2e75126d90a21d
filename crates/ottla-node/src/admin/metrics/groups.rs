//! Metrics of groups: their number by state, and their lag.

use std::collections::BTreeMap;

use ottla_base::{Offset, TopicPartition};
use ottla_server::GroupMetrics;

use super::SERIES_MAX;
use super::exposition::{Exposition, Kind};
use crate::admin::NodeView;

/// Kafka's names of a group's states.
const STATES: [&str; 7] =
    ["Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "Stable", "Dead"];

pub(super) fn write(text: &mut Exposition, node: &NodeView) {
    let groups = node.server.coordinators.metrics(&node.image());
    let high_watermark = |partition: &TopicPartition| {
        let partition = node.storage.replicas.get(partition.topic.as_str(), partition.partition)?;
        Some(partition.high_watermark())
    };
    write_states(text, &groups);
    write_lags(text, &lags(&groups, high_watermark));
}

fn write_states(text: &mut Exposition, groups: &[GroupMetrics]) {
    let mut family = text.family("ottla_groups", Kind::Gauge, "Groups that this node coordinates, by state.");
    for state in STATES {
        family.sample(&[("state", state)], groups.iter().filter(|group| group.state == state).count());
    }
}

/// The lag of each group in each topic: records from the committed offset to the high watermark, over the partitions that have a replica
/// on this node.
fn lags(
    groups: &[GroupMetrics],
    high_watermark: impl Fn(&TopicPartition) -> Option<Offset>,
) -> BTreeMap<(&str, &str), u64> {
    let mut lags = BTreeMap::new();
    for group in groups {
        for (partition, committed) in &group.committed {
            if let Some(high_watermark) = high_watermark(partition) {
                // A committed offset may lie beyond the high watermark, because clients may commit any offset.
                let behind = u64::try_from(high_watermark.0.saturating_sub(committed.0)).unwrap_or(0);
                *lags.entry((group.group_id.as_str(), partition.topic.as_str())).or_default() += behind;
            }
        }
    }
    lags
}

fn write_lags(text: &mut Exposition, lags: &BTreeMap<(&str, &str), u64>) {
    let help = "Consumer lag: records between a group's committed offsets and the high watermarks, summed by topic; for the first 1000 \
         groups and topics by name.";
    let mut family = text.family("ottla_group_lag_records", Kind::Gauge, help);
    for ((group, topic), lag) in lags.iter().take(SERIES_MAX) {
        family.sample(&[("group", group), ("topic", topic)], lag);
    }
}

#[cfg(test)]
mod tests {
    use ottla_base::{PartitionIndex, TopicName};

    use super::*;

    fn partition(topic: &str, index: i32) -> TopicPartition {
        TopicPartition::new(TopicName::new(topic).unwrap(), PartitionIndex(index))
    }

    #[test]
    fn lag_counts_committed_partitions_that_are_led_here() {
        let committed = [("a", 0, 10), ("a", 1, 25), ("a", 2, 7), ("b", 0, 3)];
        let committed = committed.map(|(topic, index, offset)| (partition(topic, index), Offset(offset)));
        let group = GroupMetrics { group_id: "g".to_owned(), state: "Stable", committed: committed.to_vec() };
        // Of a's partitions one is behind, one ahead, and one not led here.
        let high_watermark = |partition: &TopicPartition| (partition.partition.0 < 2).then_some(Offset(20));
        let groups = [group];
        let lags: Vec<_> = lags(&groups, high_watermark).into_iter().collect();
        assert_eq!(lags, [(("g", "a"), 10), (("g", "b"), 17)]);
    }
}
