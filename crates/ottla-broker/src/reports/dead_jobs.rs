//! Counts the dead jobs of the share groups that this node coordinates.

use std::sync::Arc;

use ottla_protocol::report::{QueueReport, Selection};

use super::{Reports, readers};
use crate::queues::settings_of;

/// The number of dead jobs of each group with a dead-letter topic, sorted by id. A group is left out while one of its queues is unknown.
pub(super) async fn count(reports: &Arc<Reports>) -> Vec<(String, u64)> {
    if reports.cluster.image().group_configs.is_empty() {
        return Vec::new();
    }
    let queues = readers::queues(reports, Some(&Selection::All)).await;

    let count_of = |of_group: &[QueueReport]| {
        let group = &of_group[0].group;
        settings_of(&reports.queues, group).dead_letter_topic?;
        let count = of_group.iter().flat_map(|queue| &queue.dead).map(|tally| tally.count).sum();
        of_group.iter().all(|queue| !queue.lag.is_partial).then(|| (group.clone(), count))
    };
    queues.items.chunk_by(|one, next| one.group == next.group).filter_map(count_of).collect()
}
