//! [`GroupProgress`]: the state and the offsets of groups, for metrics and reports. No response to a client depends on them, so they do
//! not wait for the high watermark.

use std::sync::Arc;

use ottla_base::{Offset, TopicId, TopicPartition};

use super::GroupShard;
use crate::group::Group;
use crate::{Advance, GroupState, PartitionWriter};

/// The state and the committed offsets of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupProgress {
    /// The group's id.
    pub group_id: Arc<str>,
    /// The group's state.
    pub state: GroupState,
    /// The number of members.
    pub members: usize,
    /// The committed offsets, ordered by topic and partition.
    pub offsets: Vec<PartitionProgress>,
}

/// The committed offset of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionProgress {
    /// The partition.
    pub topic_partition: TopicPartition,
    /// The id that the topic had at the commit, if it was recorded.
    pub topic_id: Option<TopicId>,
    /// The committed offset.
    pub offset: Offset,
    /// The commit that moved it there, if that is known and it moved forward.
    pub advance: Option<Advance>,
}

impl<W: PartitionWriter> GroupShard<W> {
    /// The progress of the group `group_id`, or of all groups in the order of their ids.
    pub fn progress(&self, group_id: Option<&str>) -> Vec<GroupProgress> {
        match group_id {
            Some(group_id) => self.groups.get_key_value(group_id).into_iter().map(progress_of).collect(),
            None => self.groups.iter().map(progress_of).collect(),
        }
    }

    /// The id and the member count of each share group, once for each topic in which it may have queues.
    pub fn share_group_topics(&self) -> Vec<(Arc<str>, usize, TopicId)> {
        let shares = self.groups.iter().filter_map(|(group_id, group)| Some((group_id, group.share.as_ref()?)));
        shares
            .flat_map(|(id, share)| share.known_topics().map(move |topic| (id.clone(), share.member_count(), topic)))
            .collect()
    }
}

fn progress_of((group_id, group): (&Arc<str>, &Group)) -> GroupProgress {
    let offsets = group.offsets.with_advances().map(|(topic_partition, committed, advance)| PartitionProgress {
        topic_partition,
        topic_id: committed.topic_id,
        offset: committed.offset,
        advance,
    });
    GroupProgress {
        group_id: group_id.clone(),
        state: group.list(group_id).state,
        members: group.member_count(),
        offsets: offsets.collect(),
    }
}
