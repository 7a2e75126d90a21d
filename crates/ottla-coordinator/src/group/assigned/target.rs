//! The time for a new target assignment, and its records.

use std::sync::Arc;
use std::time::Duration;

use ottla_base::{Instant, Timestamp};

use super::AssignedGroup;
use crate::Topics;
use crate::record::{GroupEpoch, GroupMember, GroupRecord, TargetEpoch};

impl<M: GroupMember, S> AssignedGroup<M, S> {
    /// True if the subscriptions or the metadata have changed since [`AssignedGroup::on_topics_checked`].
    pub(crate) fn are_topics_unchecked(&self, topics: &dyn Topics) -> bool {
        self.checked_at != Some(topics.metadata_offset())
    }

    /// The record that calls for a new assignment, if the hash of the topics is new. An operation raises the epoch only once, as in Kafka.
    pub(crate) fn decide_hash(&self, topics_hash: i64, is_raised: bool) -> Option<GroupRecord<M>> {
        let changed = GroupEpoch { topics_hash, ..if is_raised { self.group_epoch() } else { self.next_epoch() } };
        (topics_hash != self.group_epoch().topics_hash).then_some(GroupRecord::GroupEpoch(Some(changed)))
    }

    /// Notes that the record of [`AssignedGroup::decide_hash`] is applied.
    pub(crate) fn on_topics_checked(&mut self, topics: &dyn Topics) {
        self.checked_at = Some(topics.metadata_offset());
    }

    /// Returns true if a target assignment is to be computed now, and notes the attempt. All changes within `interval` share an assignment.
    pub(crate) fn begin_assignment(&mut self, interval: Option<Duration>, now: Instant) -> bool {
        let is_rested = self.assigned_at.zip(interval).is_none_or(|(at, interval)| now >= at + interval);
        let is_due = is_rested && self.is_assignment_stale();
        if is_due {
            self.assigned_at = Some(now);
        }
        is_due
    }

    /// The records of those `targets` that are new. The group's epoch comes last, so that they may be appended in several batches.
    pub(crate) fn target_records<'a>(
        &self,
        targets: impl Iterator<Item = (&'a Arc<str>, M::Target)>,
        now: Timestamp,
    ) -> Vec<GroupRecord<M>> {
        let changed = targets.filter(|(member_id, target)| self.recorded.targets.get(*member_id) != Some(target));
        let records = changed.map(|(member_id, target)| GroupRecord::Target(member_id.clone(), Some(target)));
        let epoch = TargetEpoch { epoch: self.group_epoch().epoch, timestamp: now };
        records.chain([GroupRecord::TargetEpoch(Some(epoch))]).collect()
    }
}
