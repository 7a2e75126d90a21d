//! A member's way to its target assignment. It gets a partition only when no other member may be reading that.

use std::sync::Arc;

use super::ConsumerGroup;
use crate::partitions::Partitions;
use crate::record::{CurrentAssignment, Held, Progress};

impl ConsumerGroup {
    /// The member's next step, if it can take one, and true if that changes the partitions that it may read. `owned` are the partitions that
    /// it reads, if it has said so.
    pub(crate) fn reconcile(
        &self,
        member_id: &Arc<str>,
        owned: Option<&Partitions>,
    ) -> Option<(CurrentAssignment, bool)> {
        let (current, epoch) = (self.current(member_id), self.assignment_epoch());
        let reads_any = |held: &Held| held.keys().any(|partition| owned.is_none_or(|owned| owned.contains(partition)));
        if (current.progress == Progress::Stable && current.epoch == epoch) || reads_any(&current.revoking) {
            return None;
        }
        let target = self.target(member_id);
        let (mut assigned, revoking): (Held, Held) = current.assigned.iter().partition(|(it, _)| target.contains(it));
        let previous_epoch = current.epoch;
        let next = if reads_any(&revoking) {
            CurrentAssignment {
                epoch: current.epoch,
                previous_epoch,
                progress: Progress::Unrevoked,
                assigned,
                revoking,
            }
        } else {
            for partition in target.iter().filter(|it| self.index.owners.get(it).is_none_or(|owner| owner == member_id))
            {
                assigned.entry(*partition).or_insert(epoch);
            }
            let progress = if assigned.len() == target.len() { Progress::Stable } else { Progress::Unreleased };
            CurrentAssignment { epoch, previous_epoch, progress, assigned, revoking: Held::new() }
        };
        let is_new = !next.assigned.keys().eq(current.assigned.keys());
        (is_new || (next.epoch, next.progress) != (current.epoch, current.progress)).then_some((next, is_new))
    }

    /// True if another member may be reading a partition of this one's target.
    pub(super) fn awaits_release(&self, member_id: &str) -> bool {
        self.target(member_id).iter().any(|it| self.index.owners.get(it).is_some_and(|owner| **owner != *member_id))
    }
}
