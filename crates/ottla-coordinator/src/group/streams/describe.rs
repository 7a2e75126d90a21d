//! The view of a streams group that StreamsGroupDescribe returns.

use std::sync::Arc;

use super::layout::Layout;
use super::{ChangelogOffsets, StreamsGroup, assignor};
use crate::record::{StreamsMember, Topology, without_epochs};
use crate::tasks::Tasks;
use crate::{GroupState, Topics};

/// A streams group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedStreamsGroup {
    /// Its state.
    pub state: GroupState,
    /// The group epoch.
    pub group_epoch: i32,
    /// The group epoch for which the target assignment was computed.
    pub assignment_epoch: i32,
    /// The name of the assignor.
    pub assignor: &'static str,
    /// The topology. Its internal topics have their sizes, if the source topics allow any.
    pub topology: Option<Topology>,
    /// The members.
    pub members: Vec<DescribedStreamsMember>,
}

/// A member of a described streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedStreamsMember {
    /// The member id.
    pub member_id: Arc<str>,
    /// The member epoch.
    pub member_epoch: i32,
    /// The facts that the member has sent about itself.
    pub member: Arc<StreamsMember>,
    /// The state that it has reported to this coordinator.
    pub changelog_offsets: ChangelogOffsets,
    /// The tasks that it may run.
    pub assignment: Tasks,
    /// The tasks that it is to have.
    pub target: Tasks,
}

impl StreamsGroup {
    /// The group as StreamsGroupDescribe returns it.
    pub(crate) fn describe(&self, topics: &dyn Topics) -> DescribedStreamsGroup {
        let member = |(member_id, member): (&Arc<str>, &Arc<StreamsMember>)| DescribedStreamsMember {
            member_id: member_id.clone(),
            member_epoch: self.current(member_id).epoch,
            member: member.clone(),
            changelog_offsets: self.own.changelog_offsets.get(member_id).cloned().unwrap_or_default(),
            assignment: without_epochs(&self.current(member_id).assigned),
            target: self.target(member_id).clone(),
        };
        DescribedStreamsGroup {
            state: self.state(),
            group_epoch: self.group_epoch().epoch,
            assignment_epoch: self.described_assignment_epoch(),
            assignor: assignor::NAME,
            topology: self.own.topology.as_deref().map(|topology| with_sizes(topology, topics)),
            members: self.recorded.members.iter().map(member).collect(),
        }
    }
}

fn with_sizes(topology: &Topology, topics: &dyn Topics) -> Topology {
    let (sizes, mut topology) = (Layout::of(topology, topics).sizes, topology.clone());
    for subtopology in &mut topology.subtopologies {
        for topic in subtopology.repartition_sources.iter_mut().chain(&mut subtopology.changelog_topics) {
            topic.partitions = sizes.get(&topic.name).copied().unwrap_or(topic.partitions);
        }
    }
    topology
}
