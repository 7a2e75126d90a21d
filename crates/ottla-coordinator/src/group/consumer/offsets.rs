//! The questions that operations on offsets ask of a consumer group.

use std::collections::BTreeSet;

use super::ConsumerGroup;
use crate::Error;
use crate::group::offsets::OffsetToCommit;

impl ConsumerGroup {
    /// Checks that a member may commit `offsets`. A commit may cross a change of the member's epoch, so an older epoch will do for the
    /// partitions that the member has held since (KIP-1251). Errors: `UnknownMember`, `StaleMemberEpoch`; `IllegalGeneration` for a
    /// classic member.
    pub(crate) fn check_commit(&self, member_id: &str, epoch: i32, offsets: &[OffsetToCommit]) -> Result<(), Error> {
        if epoch < 0 && self.is_empty() {
            // An administrator, or a consumer that assigns its partitions itself.
            return Ok(());
        }
        let current = self.current(member_id);
        let is_held = |offset: &OffsetToCommit| {
            let partition = offset.topic_id.map(|topic_id| (topic_id, offset.topic_partition.partition));
            let since = partition.and_then(|it| current.assigned.get(&it).or(current.revoking.get(&it)));
            since.is_some_and(|since| *since <= epoch)
        };
        if epoch < current.epoch && self.member(member_id).is_some() && offsets.iter().all(is_held) {
            return Ok(());
        }
        self.check_epoch(member_id, epoch)
    }

    /// The topics that the members subscribe to; `None` while a regular expression has not been matched.
    pub(crate) fn subscribed_topics(&self) -> Option<BTreeSet<String>> {
        let are_known = self.own.index.expressions.keys().all(|it| self.own.expressions.contains_key(it));
        are_known.then(|| self.own.index.topics.keys().map(|name| name.to_string()).collect())
    }
}
