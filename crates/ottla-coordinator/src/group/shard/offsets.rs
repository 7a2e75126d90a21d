//! The operations on a group's offsets: commits of both kinds, markers, OffsetFetch, OffsetDelete, and the removal of deleted partitions.

use ottla_base::{LeaderEpoch, Offset, ProducerId, TopicPartition};
use ottla_records::TransactionResult;

use super::members::check_group_id;
use super::{GroupShard, Outcome};
use crate::group::Group;
use crate::group::offsets::{CommitOffsets, DeleteOffsets, DeletedPartition, FetchedOffset};
use crate::record::Record;
use crate::{Error, Now, PartitionWriter, Producer};

/// One result for each member, offset or partition of a request, in the request's order, or the error that refuses the whole request.
pub type ItemResults = Result<Vec<Result<(), Error>>, Error>;

impl<W: PartitionWriter> GroupShard<W> {
    /// OffsetCommit. Returns one result for each offset: `OffsetMetadataTooLarge` if it is refused.
    ///
    /// A commit without a generation is accepted while the group has no members, and creates the group if it does not exist. A member's
    /// commit renews its session. Errors, after which nothing is committed: `GroupNotFound`, `UnknownMember`, `FencedInstance`,
    /// `IllegalGeneration`, `StaleMemberEpoch`, `RebalanceInProgress`, `FieldTooLong`, `OtherGroupType`, `Append`.
    pub fn commit_offsets(&mut self, request: &CommitOffsets, now: Now) -> Outcome<ItemResults> {
        let result = self.try_commit(request, now);
        self.outcome(result, Vec::new())
    }

    /// OffsetCommit below version 9, whose clients know only generations. Like [`GroupShard::commit_offsets`], but with
    /// `IllegalGeneration` for `GroupNotFound`, and also `CommitVersionTooOld`. Source: Kafka `OffsetMetadataManager.validateOffsetCommit`.
    pub fn commit_classic_offsets(&mut self, request: &CommitOffsets, now: Now) -> Outcome<ItemResults> {
        let member = self.consumer_group(&request.group_id).ok().and_then(|group| group.member(&request.member_id));
        if member.is_some_and(|member| member.classic.is_none()) {
            return self.outcome(Err(Error::CommitVersionTooOld), Vec::new());
        }

        self.commit_offsets(request, now).map(|result| match result {
            Err(Error::GroupNotFound) => Err(Error::IllegalGeneration { current: -1 }),
            result => result,
        })
    }

    fn try_commit(&mut self, request: &CommitOffsets, now: Now) -> ItemResults {
        self.check_not_shared(&request.group_id)?;
        self.admit_commit(request, false, now)?;
        let decision = request.decide(self.config(), now.wall)?;
        self.append(decision.records, now)?;
        Ok(decision.results)
    }

    /// Stores the offsets of a topic that is about to be restored. No member reads that yet, so the group need not be empty. Errors:
    /// `FieldTooLong`, `OtherGroupType`, `Append`.
    pub fn restore_offsets(&mut self, request: &CommitOffsets, now: Now) -> Outcome<Result<(), Error>> {
        let result = self.try_restore_offsets(request, now);
        self.outcome(result, Vec::new())
    }

    fn try_restore_offsets(&mut self, request: &CommitOffsets, now: Now) -> Result<(), Error> {
        self.check_not_shared(&request.group_id)?;
        let decision = request.decide(self.config(), now.wall)?;
        Ok(self.append_in_parts(decision.records, now)?)
    }

    /// TxnOffsetCommit. Like [`GroupShard::commit_offsets`], but the offsets are pending until [`GroupShard::end_transaction`]. The caller
    /// has made sure that the transaction's coordinator is going to send the marker.
    ///
    /// A commit that names no member is accepted in any group, as producers from before KIP-447 send it. Further errors: `EmptyGroupId`,
    /// `PendingOffsetsFull`.
    pub fn commit_in_transaction(
        &mut self,
        request: &CommitOffsets,
        producer: Producer,
        now: Now,
    ) -> Outcome<ItemResults> {
        let result = self.try_commit_in_transaction(request, producer, now);
        self.outcome(result, Vec::new())
    }

    fn try_commit_in_transaction(&mut self, request: &CommitOffsets, producer: Producer, now: Now) -> ItemResults {
        check_group_id(&request.group_id)?;
        self.check_not_shared(&request.group_id)?;
        if request.generation_id >= 0 || !request.member_id.is_empty() || request.group_instance_id.is_some() {
            self.admit_commit(request, true, now)?;
        }
        if self.groups.transactions.is_full() {
            return Err(Error::PendingOffsetsFull);
        }
        let decision = request.decide(self.config(), now.wall)?;
        self.journal.append_pending(&mut self.groups, decision.records, producer, now.wall)?;
        Ok(decision.results)
    }

    /// Has `append` write the marker of a producer's transaction, and then commits or drops the transaction's offsets. `append` must refuse
    /// unless the partition is led in the epoch that it is given, and returns the offset after the marker. So does this.
    pub fn end_transaction<E>(
        &mut self,
        producer_id: ProducerId,
        result: TransactionResult,
        append: impl FnOnce(LeaderEpoch) -> Result<Offset, E>,
    ) -> Outcome<Result<Offset, E>> {
        let appended = self.journal.append_marker(&mut self.groups, producer_id, result, append);
        self.outcome(appended, Vec::new())
    }

    /// Checks that the sender of a commit of either kind is a current member of the group, or that it need not be one.
    fn admit_commit(&mut self, request: &CommitOffsets, is_transactional: bool, now: Now) -> Result<(), Error> {
        match self.groups.get_mut(&request.group_id) {
            Some(Group { consumer: Some(consumer), .. }) => {
                consumer.check_commit(&request.member_id, request.generation_id, &request.offsets)?;
            }
            Some(Group { streams: Some(streams), .. }) => {
                streams.check_commit(&request.member_id, request.generation_id, &request.offsets)?;
            }
            Some(group) => {
                let instance_id = request.group_instance_id.as_deref();
                group.classic.check_commit(&request.member_id, instance_id, request.generation_id, is_transactional)?;
                group.classic.on_commit(&request.member_id, now.monotonic);
            }
            None if request.generation_id < 0 => {}
            None => return Err(Error::GroupNotFound),
        }
        Ok(())
    }

    /// Makes the responses that follow wait until every in-sync replica has shown that it still follows this node. A coordinator that was
    /// replaced without knowing it then tells nobody of offsets that its successor has moved on.
    pub fn confirm_leadership(&mut self, now: Now) {
        // With a full disk or too few replicas nothing can be confirmed, and consumers are to go on all the same.
        let _ = self.append(vec![Record::without_effect()], now);
    }

    /// OffsetFetch. Returns the offsets of `partitions` in their order; without `partitions`, all committed offsets. A group that does
    /// not exist has none.
    pub fn fetch_offsets(&self, group_id: &str, partitions: Option<&[TopicPartition]>) -> Outcome<Vec<FetchedOffset>> {
        let fetched = match self.groups.get(group_id) {
            Some(group) => group.offsets.fetch(partitions),
            None => crate::group::offsets::Offsets::default().fetch(partitions),
        };
        self.outcome(fetched, Vec::new())
    }

    /// OffsetDelete. Returns one result for each partition: `SubscribedToTopic` if the group reads its topic. Errors, after which nothing
    /// is deleted: `EmptyGroupId`, `GroupNotFound`, `OtherGroupType`, `NonEmptyGroup`, `Append`.
    pub fn delete_offsets(&mut self, request: &DeleteOffsets, now: Now) -> Outcome<ItemResults> {
        let result = self.try_delete_offsets(request, now);
        self.outcome(result, Vec::new())
    }

    fn try_delete_offsets(&mut self, request: &DeleteOffsets, now: Now) -> ItemResults {
        check_group_id(&request.group_id)?;
        self.check_not_shared(&request.group_id)?;
        let (group_id, group) = self.groups.get_key_value(&request.group_id).ok_or(Error::GroupNotFound)?;
        let decision = group.delete_offsets(group_id, &request.partitions)?;
        self.append(decision.records, now)?;
        Ok(decision.results)
    }

    /// Deletes the offsets of deleted partitions in all groups. Errors: `Append`, after which some offsets may be left; the caller can try
    /// again.
    pub fn forget_partitions(&mut self, partitions: &[DeletedPartition], now: Now) -> Outcome<Result<(), Error>> {
        let mut tombstones = Vec::new();
        for (group_id, group) in self.groups.iter() {
            let known = partitions.iter().filter(|deleted| group.offsets.are_of(deleted));
            tombstones.extend(known.map(|deleted| Record::offset_tombstone(group_id, &deleted.topic_partition)));
        }
        let result = self.append_in_parts(tombstones, now).map_err(Error::from);
        self.outcome(result, Vec::new())
    }
}
