//! The view of a share group that ShareGroupDescribe returns.

use std::sync::Arc;

use super::ShareGroup;
use crate::group::consumer::described;
use crate::partitions::by_topic;
use crate::record::ShareMember;
use crate::{DescribedConsumer, DescribedConsumerGroup, Topics};

impl ShareGroup {
    /// The group as ShareGroupDescribe returns it.
    pub(crate) fn describe(&self, topics: &dyn Topics) -> DescribedConsumerGroup<ShareMember> {
        let member = |(member_id, member): (&Arc<str>, &Arc<ShareMember>)| DescribedConsumer {
            member_id: member_id.clone(),
            member_epoch: self.current(member_id).epoch,
            member: member.clone(),
            assignment: described(by_topic(&self.current(member_id).assigned), topics),
            target: Vec::new(),
        };
        DescribedConsumerGroup {
            state: self.state(),
            group_epoch: self.group_epoch().epoch,
            assignment_epoch: self.described_assignment_epoch(),
            assignor: "simple",
            members: self.recorded.members.iter().map(member).collect(),
        }
    }
}
