//! [`PartitionQueues`]: the queues of all groups in one partition, and the changes that their stored state lacks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_base::{CollectMap as _, LeaderEpoch, Now, Offset};

use crate::queue::Head;
use crate::stored::{self, Change, Key, Malformed, Part};
use crate::{Policy, Queue, Schedules, stored_dead};

/// The queues of a partition, for one epoch of its leader.
#[derive(Debug)]
pub struct PartitionQueues {
    leader_epoch: LeaderEpoch,
    queues: BTreeMap<Arc<str>, Queue>,
    /// The schedules of the queues.
    pub schedules: Schedules,
    /// The stored keys of queues that were deleted or replaced.
    deleted_keys: BTreeSet<Vec<u8>>,
}

impl PartitionQueues {
    /// Loads the queues from their stored `entries`.
    ///
    /// `end_of_epoch` returns the offset up to which the log has records of that epoch or earlier ones. A queue that is beyond it goes back
    /// there, because the log has lost records in an unclean election.
    pub fn load<'a>(
        entries: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        leader_epoch: LeaderEpoch,
        policy_of: impl Fn(&str) -> Policy,
        end_of_epoch: impl Fn(LeaderEpoch) -> Offset,
        now: Now,
    ) -> Result<PartitionQueues, Malformed> {
        let (of_schedules, entries): (Vec<_>, Vec<_>) = entries.partition(|(key, _)| Schedules::owns(key));
        let schedules = Schedules::load(of_schedules.into_iter(), now)?;
        let entries = entries.into_iter().map(|(key, value)| Ok((Key::decode(key)?, value)));
        let entries = entries.collect::<Result<Vec<_>, _>>()?;
        let mut queues = BTreeMap::new();
        for (Key { group_id, .. }, value) in entries.iter().filter(|(key, _)| key.part == Part::Head) {
            let (head, written_in) = stored::decode_head(value)?;
            let mut queue = Queue::new(group_id, head, policy_of(group_id), now);
            queue.stored_head = Some(head);
            queues.insert(*group_id, (queue, end_of_epoch(written_in)));
        }
        for (key, value) in &entries {
            let (queue, _) = queues.get_mut(key.group_id).ok_or(Malformed)?;
            match key.part {
                Part::Head => (),
                Part::Lanes => {
                    queue.lanes = stored::decode_lanes(value)?;
                    queue.stored_lanes.clone_from(&queue.lanes);
                }
                Part::Page(page) => {
                    stored::decode_page(&mut queue.open, page, value, now)?;
                    queue.stored_pages.insert(page);
                }
                Part::Note(offset) => queue.history.load(offset, stored::decode_note(value)?),
                Part::Override(offset) => queue.overrides.load(offset, stored::decode_override(value)?),
                Part::Dead(page) => queue.dead.load(page, stored_dead::decode_page(page, value)?),
            }
        }
        let queues = queues.into_iter().map(|(group_id, (mut queue, end))| {
            queue.open.changed_pages.clear();
            queue.truncate(end);
            let policy = *queue.policy();
            queue.set_policy(policy);
            (Arc::from(group_id), queue)
        });
        Ok(PartitionQueues { leader_epoch, queues: queues.collect_map(), schedules, deleted_keys: BTreeSet::new() })
    }

    /// The queue of a group, if it has one.
    pub fn get_mut(&mut self, group_id: &str) -> Option<&mut Queue> {
        self.queues.get_mut(group_id)
    }

    /// All queues, by group.
    pub fn iter_mut(&mut self) -> impl ExactSizeIterator<Item = (&Arc<str>, &mut Queue)> {
        self.queues.iter_mut()
    }

    /// Gives a group a queue that begins at `start`, in place of any that it has. The jobs before `start` stay dead.
    pub fn reset(&mut self, group_id: &str, start: Offset, policy: Policy, now: Now) {
        let mut queue = Queue::new(group_id, Head::at(start), policy, now);
        if let Some(former) = self.queues.get_mut(group_id) {
            queue.inherit_dead(former);
        }

        self.delete(group_id);
        queue.set_policy(policy);
        self.queues.insert(group_id.into(), queue);
    }

    /// Deletes the queue of a group, if it has one.
    pub fn delete(&mut self, group_id: &str) {
        let Some(queue) = self.queues.remove(group_id) else { return };
        let parts = queue.stored_head.map(|_| Part::Head).into_iter();
        let parts = parts
            .chain((!queue.stored_lanes.is_empty()).then_some(Part::Lanes))
            .chain(queue.stored_pages.into_iter().map(Part::Page))
            .chain(queue.history.notes.stored_offsets().map(Part::Note))
            .chain(queue.overrides.stored_offsets().map(Part::Override))
            .chain(queue.dead.pages.stored_offsets().map(Part::Dead));
        self.deleted_keys.extend(parts.map(|part| Key { group_id, part }.encode()));
    }

    /// Returns false if [`PartitionQueues::take_changes`] would return nothing.
    pub fn has_changes(&self) -> bool {
        let has_changed = |queue: &Queue| {
            needs_head(queue)
                || queue.lanes != queue.stored_lanes
                || !queue.open.changed_pages.is_empty()
                || queue.dead.pages.has_changes()
        };
        !self.deleted_keys.is_empty() || self.schedules.has_changes() || self.queues.values().any(has_changed)
    }

    /// Takes the changes since the last call. They must be stored all together, and after those of the last call.
    pub fn take_changes(&mut self, now: Now) -> Vec<Change> {
        let deleted = std::mem::take(&mut self.deleted_keys);
        let mut changes = deleted.into_iter().map(|key| (key, None)).collect_map();
        for (group_id, queue) in &mut self.queues {
            let mut change = |part, value| changes.insert(Key { group_id, part }.encode(), value);
            if needs_head(queue) {
                queue.stored_head = Some(queue.head);
                change(Part::Head, Some(stored::encode_head(&queue.head, self.leader_epoch)));
            }
            if queue.lanes != queue.stored_lanes {
                queue.stored_lanes.clone_from(&queue.lanes);
                change(Part::Lanes, stored::encode_lanes(&queue.lanes));
            }
            for page in std::mem::take(&mut queue.open.changed_pages) {
                let value = stored::encode_page(&queue.open, page, queue.policy().lock_duration, now);
                if value.is_some() {
                    queue.stored_pages.insert(page);
                } else if !queue.stored_pages.remove(&page) {
                    continue;
                }
                change(Part::Page(page), value);
            }
            for (offset, note) in queue.history.notes.take_changes() {
                change(Part::Note(offset), note.map(stored::encode_note));
            }
            for (offset, it) in queue.overrides.take_changes() {
                change(Part::Override(offset), it.map(stored::encode_override));
            }
            for (page, jobs) in queue.dead.pages.take_changes() {
                change(Part::Dead(page), jobs.map(|jobs| stored_dead::encode_page(jobs)));
            }
        }
        changes.into_iter().chain(self.schedules.take_changes()).collect()
    }
}

/// Returns true if the next write must have the head of `queue`. Notes and overrides may lie beyond the cursors, and a
/// load keeps them only if the head's leader epoch covers their offsets.
fn needs_head(queue: &Queue) -> bool {
    queue.stored_head != Some(queue.head) || queue.history.notes.has_changes() || queue.overrides.has_changes()
}
