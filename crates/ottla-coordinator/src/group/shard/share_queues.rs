//! The coordinator's part in the queues of share groups: it keeps their topics, and has work for the partitions' leaders.
//!
//! The caller runs one task for each group of [`GroupShard::take_groups_with_work`]. The task asks for [`GroupShard::queue_work`], has the
//! leaders do it, reports that with [`GroupShard::on_queue_work_done`], and begins again until there is none.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_base::TopicId;

use super::members::check_group_id;
use super::{GroupShard, Outcome};
use crate::record::STRING_LEN_MAX;
use crate::{Error, Now, PartitionWriter, QueueChange, QueueWork};

/// The groups that have work for the leaders of their queues.
#[derive(Debug, Default)]
pub(super) struct GroupsWithWork {
    all: BTreeSet<Arc<str>>,
    /// Those of them that have no task yet.
    untaken: Vec<Arc<str>>,
}

impl GroupsWithWork {
    /// Asks for a task, unless the group has one. With a single task, a queue's creation cannot overtake its deletion.
    pub(super) fn request(&mut self, group_id: &str) {
        let group_id = Arc::<str>::from(group_id);
        if self.all.insert(group_id.clone()) {
            self.untaken.push(group_id);
        }
    }
}

impl<W: PartitionWriter> GroupShard<W> {
    /// The topics in which a share group may have queues. Errors: `GroupNotFound`, `OtherGroupType`.
    pub fn queue_topics(&self, group_id: &str) -> Outcome<Result<Vec<TopicId>, Error>> {
        self.outcome(self.share_group(group_id).map(|group| group.known_topics().collect()), Vec::new())
    }

    /// The topics in which the queues of a group are being deleted.
    pub fn deleting_queue_topics(&self, group_id: &str) -> Outcome<Vec<TopicId>> {
        let group = self.share_group(group_id);
        self.outcome(group.map(|group| group.deleting_topics().collect()).unwrap_or_default(), Vec::new())
    }

    /// The first half of AlterShareGroupOffsets, after which the caller may set the group's offsets in the topics `names`. Creates the
    /// group if it does not exist. Errors: `EmptyGroupId`, `FieldTooLong`, `OtherGroupType`, `NonEmptyGroup`, `DeletingQueues`,
    /// `MemberMemoryFull`, `Append`.
    pub fn admit_queue_reset(&mut self, group_id: &str, names: &[String], now: Now) -> Outcome<Result<(), Error>> {
        if self.share_group(group_id).is_ok_and(|group| !group.is_empty()) {
            return self.outcome(Err(Error::NonEmptyGroup), Vec::new());
        }
        self.admit_new_queues(group_id, names, now)
    }

    /// Like [`GroupShard::admit_queue_reset`], for a caller that only creates missing queues. That disturbs no member.
    pub fn admit_new_queues(&mut self, group_id: &str, names: &[String], now: Now) -> Outcome<Result<(), Error>> {
        let result = self.try_admit_queues(group_id, names, now);
        self.outcome(result, Vec::new())
    }

    fn try_admit_queues(&mut self, group_id: &str, names: &[String], now: Now) -> Result<(), Error> {
        check_group_id(group_id)?;
        if group_id.len() > STRING_LEN_MAX {
            return Err(Error::FieldTooLong { field: "the group id" });
        }
        let topics = self.config.cluster.topics();
        if let Ok(group) = self.share_group(group_id) {
            let named = BTreeSet::from_iter(names.iter().filter_map(|name| Some(topics.find(name)?.0)));
            if group.deleting_topics().any(|topic_id| named.contains(&topic_id)) {
                return Err(Error::DeletingQueues);
            }
        }
        self.create_share_group(group_id, now)?;
        let names = names.iter().map(String::as_str);
        let known = self.share_group(group_id)?.decide_known(names, &*topics, &self.config.member_memory)?;
        self.append_share(group_id, known, now)
    }

    /// DeleteShareGroupOffsets. Begins to delete the group's queues in `topic_ids`, and returns those in which it may have any. Errors:
    /// `EmptyGroupId`, `GroupNotFound`, `OtherGroupType`, `NonEmptyGroup`, `Append`.
    pub fn delete_queues(
        &mut self,
        group_id: &str,
        topic_ids: &[TopicId],
        now: Now,
    ) -> Outcome<Result<Vec<TopicId>, Error>> {
        let result = self.try_delete_queues(group_id, topic_ids, now);
        self.outcome(result, Vec::new())
    }

    fn try_delete_queues(&mut self, group_id: &str, topic_ids: &[TopicId], now: Now) -> Result<Vec<TopicId>, Error> {
        check_group_id(group_id)?;
        let group = self.share_group(group_id)?;
        if !group.is_empty() {
            return Err(Error::NonEmptyGroup);
        }
        let found = Vec::from_iter(topic_ids.iter().copied().filter(|topic_id| group.has_topic(*topic_id)));
        self.append_share(group_id, group.decide_queue_deletion(&found), now)?;
        self.request_deletions(group_id);
        Ok(found)
    }

    /// DeleteGroups of a share group without members. The group is `Dead` until its queues are deleted too.
    pub(super) fn delete_share_group(&mut self, group_id: &str, now: Now) -> Result<(), Error> {
        self.append_share(group_id, self.share_group(group_id)?.decide_deletion(), now)?;
        self.request_deletions(group_id);
        Ok(())
    }

    /// Asks for a task if the group has queues to delete.
    fn request_deletions(&mut self, group_id: &str) {
        if self.share_group(group_id).is_ok_and(|group| group.deleting_topics().next().is_some()) {
            self.queue_work.request(group_id);
        }
    }

    /// Asks for a task for each group that has work after a change of the metadata. A group without members needs queues in added
    /// partitions too, or their jobs would be neither counted nor kept.
    pub fn find_queue_work(&mut self) -> Outcome<()> {
        let mut topics = None;
        for (group_id, share) in self.groups.iter().filter_map(|(id, group)| Some((id, group.share.as_ref()?))) {
            let work = share.queue_work(&**topics.get_or_insert_with(|| self.config.cluster.topics()));
            if share.deleting_topics().next().is_some() || work.iter().any(|work| work.change == QueueChange::Create) {
                self.queue_work.request(group_id);
            }
        }
        self.outcome((), Vec::new())
    }

    /// The groups that need a task. There may be some after the load, and after any operation.
    pub fn take_groups_with_work(&mut self) -> Vec<Arc<str>> {
        std::mem::take(&mut self.queue_work.untaken)
    }

    /// The work that a group has for the leaders, which the caller must not begin before `wait_for`. If there is none, its task must end.
    /// The node's metadata must be that in which it leads the shard, or newer: a topic that it lacks is taken for deleted.
    pub fn queue_work(&mut self, group_id: &str) -> Outcome<Vec<QueueWork>> {
        let work = self.share_group(group_id).map(|group| group.queue_work(&*self.config.cluster.topics()));
        let work = work.unwrap_or_default();
        if work.is_empty() {
            self.queue_work.all.remove(group_id);
        }
        self.outcome(work, Vec::new())
    }

    /// Records that the leaders have done some of a group's work. Errors: `GroupNotFound`, `OtherGroupType`, `Append`.
    pub fn on_queue_work_done(&mut self, group_id: &str, done: &[QueueWork], now: Now) -> Outcome<Result<(), Error>> {
        let record = self.share_group(group_id).map(|group| group.decide_done(done));
        let result = record.and_then(|record| self.append_share(group_id, record, now));
        self.outcome(result, Vec::new())
    }
}
