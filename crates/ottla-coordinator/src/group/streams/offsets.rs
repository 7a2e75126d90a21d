//! The questions that operations on offsets ask of a streams group.

use std::collections::BTreeSet;

use ottla_base::CollectMap as _;

use super::StreamsGroup;
use crate::Error;
use crate::group::offsets::OffsetToCommit;
use crate::record::Subtopology;
use crate::tasks::{Role, Task};

impl StreamsGroup {
    /// Checks that a member may commit `offsets`. A commit may cross a change of the member's epoch, so an older epoch will do for the
    /// tasks that have been active in the member since. Errors: `UnknownMember`, `StaleMemberEpoch`.
    pub(crate) fn check_commit(&self, member_id: &str, epoch: i32, offsets: &[OffsetToCommit]) -> Result<(), Error> {
        if epoch < 0 && self.is_empty() {
            // An administrator.
            return Ok(());
        }
        let current = self.current(member_id);
        if !(0..current.epoch).contains(&epoch) {
            return self.check_epoch(member_id, epoch);
        }

        let readers = self.subtopologies().flat_map(|it| it.inputs().map(move |name| (&**name, &it.id))).collect_map();
        let is_held = |offset: &OffsetToCommit| {
            let Some(subtopology) = readers.get(offset.topic_partition.topic.as_str()) else { return false };
            let task = Task { subtopology: (*subtopology).clone(), partition: offset.topic_partition.partition.0 };
            let holding = current.revoking.get(&task).or(current.assigned.get(&task));
            holding.is_some_and(|(role, since)| *role == Role::Active && *since <= epoch)
        };
        if offsets.iter().all(is_held) { Ok(()) } else { self.check_epoch(member_id, epoch) }
    }

    /// The source and repartition topics, while the group has members.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<String> {
        let inputs = self.subtopologies().filter(|_| !self.is_empty()).flat_map(Subtopology::inputs);
        inputs.map(|name| name.to_string()).collect()
    }

    fn subtopologies(&self) -> impl Iterator<Item = &Subtopology> {
        self.own.topology.iter().flat_map(|topology| &topology.subtopologies)
    }
}
