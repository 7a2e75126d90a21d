//! The topics of a streams group, and the target assignment that follows from them.

use ottla_base::Instant;

use super::StreamsGroup;
use super::assignor::{self, Candidate, Workload};
use super::layout::{Layout, hash_topics};
use super::sizes::entry_bytes;
use crate::record::{GroupEpoch, StreamsRecord};
use crate::{Error, MemberMemory, Now, StreamsConfig, Topics};

impl StreamsGroup {
    /// Lays the topology out anew, if one of its topics has been created, grown or deleted.
    pub(crate) fn follow_topics(&mut self, topics: &dyn Topics) {
        let (Some(topology), offset) = (&self.own.topology, topics.metadata_offset()) else { return };
        match &mut self.own.layout {
            Some((_, checked_at)) if *checked_at == offset => {}
            Some((layout, checked_at)) if layout.topics_hash == hash_topics(topology, topics) => *checked_at = offset,
            _ => {
                self.own.layout = Some((Layout::of(topology, topics), offset));
                self.own.endpoints = None;
            }
        }
    }

    /// The layout of the last [`StreamsGroup::follow_topics`].
    pub(super) fn layout(&self) -> Option<&Layout> {
        self.own.layout.as_ref().map(|(layout, _)| layout)
    }

    /// The record that calls for a new assignment, if the layout or the number of standbys has changed. `epoch_before` is the group epoch
    /// at the beginning of the operation, which raises it only once, as in Kafka.
    pub(crate) fn decide_epoch(&self, config: &StreamsConfig, epoch_before: i32) -> Option<StreamsRecord> {
        let (layout, topology, recorded) = (self.layout()?, self.own.topology.as_ref()?, self.group_epoch());
        let wanted = GroupEpoch {
            epoch: recorded.epoch,
            topics_hash: layout.topics_hash,
            validated_topology_epoch: if layout.obstacle.is_none() { topology.epoch } else { -1 },
            standby_replicas: config.standby_replicas,
        };
        let epoch = if recorded.epoch == epoch_before { self.next_epoch().epoch } else { recorded.epoch };
        (wanted != recorded).then_some(StreamsRecord::GroupEpoch(Some(GroupEpoch { epoch, ..wanted })))
    }

    /// True while a group that was empty waits for more members.
    pub(crate) fn is_delayed(&self, now: Instant) -> bool {
        self.own.delayed_until.is_some_and(|until| now < until)
    }

    /// The records of the target assignment for the group's epoch, which is empty while the group is not ready.
    /// Errors: `MemberMemoryFull`.
    pub(crate) fn decide_target(&self, memory: &MemberMemory, now: Now) -> Result<Vec<StreamsRecord>, Error> {
        let subtopologies = self.own.topology.iter().flat_map(|topology| &topology.subtopologies);
        let workloads = Vec::from_iter(subtopologies.map(|subtopology| Workload {
            subtopology: subtopology.id.clone(),
            task_count: self.layout().map_or(0, |layout| layout.task_count(subtopology)),
            has_state: !subtopology.changelog_topics.is_empty(),
        }));
        let candidates = Vec::from_iter(self.recorded.members.iter().map(|(member_id, member)| Candidate {
            process_id: &member.process_id,
            previous: self.target(member_id),
            offsets: self.own.changelog_offsets.get(member_id).map(|reported| &reported.offsets),
        }));
        let targets = assignor::assign(&workloads, &candidates, self.group_epoch().standby_replicas);
        let targets = Vec::from_iter(self.recorded.members.keys().zip(targets));

        let replaced = self.recorded.targets.iter().map(|(member_id, target)| entry_bytes(member_id, target)).sum();
        memory.check(targets.iter().map(|(member_id, target)| entry_bytes(member_id, target)), replaced)?;

        // An empty target needs no record if the member has none.
        let changed = targets.into_iter().filter(|(member_id, target)| self.target(member_id) != target);
        Ok(self.target_records(changed, now.wall))
    }
}
