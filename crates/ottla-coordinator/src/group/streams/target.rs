//! The topics of a streams group, and the target assignment that follows from them.

use ottla_base::Instant;

use super::StreamsGroup;
use super::assignor::{self, Candidate, Workload};
use super::layout::{Layout, hash_topics};
use super::sizes::entry_bytes;
use crate::record::{StreamsEpoch, StreamsRecord, TargetEpoch};
use crate::{Error, MemberMemory, Now, StreamsConfig, Topics};

impl StreamsGroup {
    /// Lays the topology out anew, if one of its topics has been created, grown or deleted.
    pub(crate) fn follow_topics(&mut self, topics: &dyn Topics) {
        let (Some(topology), offset) = (&self.recorded.topology, topics.metadata_offset()) else { return };
        match &mut self.layout {
            Some((_, checked_at)) if *checked_at == offset => {}
            Some((layout, checked_at)) if layout.topics_hash == hash_topics(topology, topics) => *checked_at = offset,
            _ => {
                self.layout = Some((Layout::of(topology, topics), offset));
                self.endpoints = None;
            }
        }
    }

    /// The layout of the last [`StreamsGroup::follow_topics`].
    pub(super) fn layout(&self) -> Option<&Layout> {
        self.layout.as_ref().map(|(layout, _)| layout)
    }

    /// The record that calls for a new assignment, if the layout or the number of standbys has changed. `epoch_before` is the group epoch
    /// at the beginning of the operation, which raises it only once, as in Kafka.
    pub(crate) fn decide_epoch(&self, config: &StreamsConfig, epoch_before: i32) -> Option<StreamsRecord> {
        let (layout, topology, recorded) = (self.layout()?, self.recorded.topology.as_ref()?, self.group_epoch());
        let wanted = StreamsEpoch {
            epoch: recorded.epoch,
            topics_hash: layout.topics_hash,
            validated_topology_epoch: if layout.obstacle.is_none() { topology.epoch } else { -1 },
            standby_replicas: config.standby_replicas,
        };
        let epoch = if recorded.epoch == epoch_before { self.next_epoch().epoch } else { recorded.epoch };
        (wanted != recorded).then_some(StreamsRecord::GroupEpoch(Some(StreamsEpoch { epoch, ..wanted })))
    }

    /// True while a group that was empty waits for more members.
    pub(super) fn is_delayed(&self, now: Instant) -> bool {
        self.delayed_until.is_some_and(|until| now < until)
    }

    /// Returns true if a target assignment is to be computed now, and notes the attempt. All changes within one
    /// `streams.assignment.interval.ms` share an assignment.
    pub(crate) fn begin_assignment(&mut self, config: &StreamsConfig, now: Instant) -> bool {
        let is_rested = self.assigned_at.is_none_or(|at| now >= at + config.assignment_interval);
        let is_due = self.is_assignment_stale() && is_rested && !self.is_delayed(now);
        if is_due {
            self.assigned_at = Some(now);
        }
        is_due
    }

    /// The records of the target assignment for the group's epoch, which is empty while the group is not ready. The epoch comes last, so
    /// that they may be appended in several batches. Errors: `MemberMemoryFull`.
    pub(crate) fn decide_target(&self, memory: &MemberMemory, now: Now) -> Result<Vec<StreamsRecord>, Error> {
        let subtopologies = self.recorded.topology.iter().flat_map(|topology| &topology.subtopologies);
        let workloads = Vec::from_iter(subtopologies.map(|subtopology| Workload {
            subtopology: subtopology.id.clone(),
            task_count: self.layout().map_or(0, |layout| layout.task_count(subtopology)),
            has_state: !subtopology.changelog_topics.is_empty(),
        }));
        let candidates = Vec::from_iter(self.recorded.members.iter().map(|(member_id, member)| Candidate {
            process_id: &member.process_id,
            previous: self.target(member_id),
            offsets: self.changelog_offsets.get(member_id).map(|reported| &reported.offsets),
        }));
        let targets = assignor::assign(&workloads, &candidates, self.group_epoch().standby_replicas);
        let targets = Vec::from_iter(self.recorded.members.keys().zip(targets));

        let replaced = self.recorded.targets.iter().map(|(member_id, target)| entry_bytes(member_id, target)).sum();
        memory.check(targets.iter().map(|(member_id, target)| entry_bytes(member_id, target)), replaced)?;

        let changed = targets.into_iter().filter(|(member_id, target)| self.target(member_id) != target);
        let records = changed.map(|(member_id, target)| StreamsRecord::Target(member_id.clone(), Some(target)));
        let epoch = TargetEpoch { epoch: self.group_epoch().epoch, timestamp: now.wall };
        Ok(records.chain([StreamsRecord::TargetEpoch(Some(epoch))]).collect())
    }
}
