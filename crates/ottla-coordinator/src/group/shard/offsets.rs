//! The operations on a group's offsets: OffsetCommit, OffsetFetch, OffsetDelete, and the removal of deleted partitions.

use ottla_base::TopicPartition;

use super::members::check_group_id;
use super::{GroupShard, Outcome};
use crate::group::offsets::{CommitOffsets, DeleteOffsets};
use crate::record::{CommittedOffset, Record};
use crate::{Error, Now, PartitionWriter};

/// One result for each member, offset or partition of a request, in the request's order, or the error that refuses the whole request.
pub type ItemResults = Result<Vec<Result<(), Error>>, Error>;

impl<W: PartitionWriter> GroupShard<W> {
    /// OffsetCommit. Returns one result for each offset: `OffsetMetadataTooLarge` if it is refused.
    ///
    /// A commit without a generation is accepted while the group has no members, and creates the group if it does not exist. A member's
    /// commit renews its session. Errors, after which nothing is committed: `GroupNotFound`, `UnknownMember`, `FencedInstance`,
    /// `IllegalGeneration`, `RebalanceInProgress`, `FieldTooLong`, `Append`.
    pub fn commit_offsets(&mut self, request: &CommitOffsets, now: Now) -> Outcome<ItemResults> {
        let result = self.try_commit(request, now);
        self.outcome(result, Vec::new())
    }

    fn try_commit(&mut self, request: &CommitOffsets, now: Now) -> ItemResults {
        match self.groups.get_mut(&request.group_id) {
            Some(group) => {
                let instance_id = request.group_instance_id.as_deref();
                group.classic.check_commit(&request.member_id, instance_id, request.generation_id)?;
                group.classic.on_commit(&request.member_id, now.monotonic);
            }
            None if request.generation_id < 0 => {}
            None => return Err(Error::GroupNotFound),
        }
        let decision = request.decide(self.config(), now.wall)?;
        self.append(decision.records, now)?;
        Ok(decision.results)
    }

    /// OffsetFetch. Returns the offsets of `partitions` in their order, `None` for a partition without one; without `partitions`, all
    /// committed offsets. A group that does not exist has none.
    pub fn fetch_offsets(
        &self,
        group_id: &str,
        partitions: Option<&[TopicPartition]>,
    ) -> Outcome<Vec<(TopicPartition, Option<CommittedOffset>)>> {
        let fetched = match self.groups.get(group_id) {
            Some(group) => group.offsets.fetch(partitions),
            None => crate::group::offsets::Offsets::default().fetch(partitions),
        };
        self.outcome(fetched, Vec::new())
    }

    /// OffsetDelete. Returns one result for each partition: `SubscribedToTopic` if the group reads its topic. Errors, after which nothing
    /// is deleted: `EmptyGroupId`, `GroupNotFound`, `NonEmptyGroup`, `Append`.
    pub fn delete_offsets(&mut self, request: &DeleteOffsets, now: Now) -> Outcome<ItemResults> {
        let result = self.try_delete_offsets(request, now);
        self.outcome(result, Vec::new())
    }

    fn try_delete_offsets(&mut self, request: &DeleteOffsets, now: Now) -> ItemResults {
        check_group_id(&request.group_id)?;
        let (group_id, group) = self.groups.get_key_value(&request.group_id).ok_or(Error::GroupNotFound)?;
        let decision = group.delete_offsets(group_id, &request.partitions)?;
        self.append(decision.records, now)?;
        Ok(decision.results)
    }

    /// Deletes the offsets of deleted partitions in all groups. Errors: `Append`, after which some offsets may be left; the caller can try
    /// again.
    pub fn forget_partitions(&mut self, partitions: &[TopicPartition], now: Now) -> Outcome<Result<(), Error>> {
        let mut tombstones = Vec::new();
        for (group_id, group) in self.groups.iter() {
            let known = partitions.iter().filter(|partition| group.offsets.get(partition).is_some());
            tombstones.extend(known.map(|partition| Record::offset_tombstone(group_id, partition)));
        }
        let result = self.append_tombstones(tombstones, now).map_err(Error::from);
        self.outcome(result, Vec::new())
    }
}
