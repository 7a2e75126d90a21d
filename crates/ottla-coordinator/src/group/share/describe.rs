//! The views of a share group that ShareGroupDescribe and ListGroups return.

use std::sync::Arc;

use super::ShareGroup;
use crate::partitions::by_topic;
use crate::record::ShareMember;
use crate::{DescribedPartitions, GroupState, ListedGroup, Topics};

/// Kafka's name of the type of share groups, and of their protocol.
const SHARE: &str = "share";

/// A share group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedShareGroup {
    /// Its state: `Empty`, `Stable`, or `Dead` while the queues of a deleted group are being deleted.
    pub state: GroupState,
    /// The group epoch.
    pub group_epoch: i32,
    /// The group epoch for which the target assignment was computed.
    pub assignment_epoch: i32,
    /// The members.
    pub members: Vec<DescribedShareMember>,
}

/// A member of a described share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedShareMember {
    /// The member id.
    pub member_id: Arc<str>,
    /// The member epoch.
    pub member_epoch: i32,
    /// What the member has said of itself.
    pub member: Arc<ShareMember>,
    /// The partitions that it was told to read.
    pub assignment: Vec<DescribedPartitions>,
}

impl ShareGroup {
    /// The group as ListGroups returns it.
    pub(crate) fn list(&self, group_id: &Arc<str>) -> ListedGroup {
        ListedGroup { group_id: group_id.clone(), group_type: SHARE, protocol_type: SHARE.into(), state: self.state() }
    }

    /// The group as ShareGroupDescribe returns it. Topics that no longer exist are left out.
    pub(crate) fn describe(&self, topics: &dyn Topics) -> DescribedShareGroup {
        let topic =
            |(topic_id, indexes)| Some(DescribedPartitions { topic_id, topic: topics.name_of(topic_id)?, indexes });
        let member = |(member_id, member): (&Arc<str>, &Arc<ShareMember>)| DescribedShareMember {
            member_id: member_id.clone(),
            member_epoch: self.current(member_id).epoch,
            member: member.clone(),
            assignment: by_topic(&self.current(member_id).partitions).into_iter().filter_map(topic).collect(),
        };
        DescribedShareGroup {
            state: self.state(),
            group_epoch: self.group_epoch().epoch,
            assignment_epoch: self.assignment_epoch(),
            members: self.recorded.members.iter().map(member).collect(),
        }
    }
}
