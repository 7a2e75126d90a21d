//! A group: its members, as one of three protocols keeps them, and its committed offsets.
//!
//! - `classic/`: membership and rebalances, one file per request. Most of it lives in memory only; what a rebalance ends with is recorded.
//! - `consumer/`: membership where the coordinator assigns the partitions (KIP-848). All of it but the timeouts is recorded.
//! - `share/`: membership of a share group (KIP-932), which has queues in place of committed offsets.
//! - `offsets/`: committed offsets, all of them recorded.
//! - `shard/`: all groups of one partition, and the operations on them.
//!
//! Only the shard appends: an operation changes a copy of the membership, or returns records. The shard appends the records, and only then
//! installs the copy or applies the records.

pub(crate) mod classic;
pub(crate) mod consumer;
pub(crate) mod offsets;
pub(crate) mod shard;
pub(crate) mod share;

use std::sync::Arc;

use ottla_base::Instant;

use classic::{ClassicGroup, ListedGroup};
use consumer::ConsumerGroup;
use offsets::Offsets;
use share::ShareGroup;

use crate::record::Record;

/// One group of a shard. Its first member or committed offset creates it, and its tombstone deletes it.
#[derive(Debug, Default)]
pub(crate) struct Group {
    /// The members. A group that only commits offsets (a *simple* one) has none and no protocol type.
    pub(crate) classic: ClassicGroup,
    /// True if the log holds a GroupMetadata record of the group. That record is then the last settled state of `classic`.
    pub(crate) is_recorded: bool,
    /// The members, if the log has records of a consumer group. `classic` is then empty, and not recorded.
    pub(crate) consumer: Option<Box<ConsumerGroup>>,
    /// The members, if the log has records of a share group. The group then has nothing else.
    pub(crate) share: Option<Box<ShareGroup>>,
    /// The committed offsets.
    pub(crate) offsets: Offsets,
}

impl Group {
    /// True if the group has no members and is not in a rebalance.
    pub(crate) fn is_empty(&self) -> bool {
        match (&self.consumer, &self.share) {
            (Some(consumer), _) => consumer.is_empty(),
            (None, Some(share)) => share.is_empty(),
            (None, None) => self.classic.is_empty(),
        }
    }

    /// The number of members.
    pub(crate) fn member_count(&self) -> usize {
        match (&self.consumer, &self.share) {
            (Some(consumer), _) => consumer.member_count(),
            (None, Some(share)) => share.member_count(),
            (None, None) => self.classic.member_count(),
        }
    }

    /// The earliest time at which a timeout of a member or a rebalance passes.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        match (&self.consumer, &self.share) {
            (Some(consumer), _) => consumer.next_deadline(),
            (None, Some(share)) => share.next_deadline(),
            (None, None) => self.classic.next_deadline(),
        }
    }

    /// The group as ListGroups returns it.
    pub(crate) fn list(&self, group_id: &Arc<str>) -> ListedGroup {
        match (&self.consumer, &self.share) {
            (Some(consumer), _) => consumer.list(group_id),
            (None, Some(share)) => share.list(group_id),
            (None, None) => self.classic.list(group_id),
        }
    }

    /// The tombstones that delete an empty group that is no share group: one for each offset, and last the group's own.
    pub(crate) fn tombstones(&self, group_id: &Arc<str>) -> Vec<Record> {
        let offsets = self.offsets.partitions().map(|partition| Record::offset_tombstone(group_id, &partition));
        offsets.chain(self.own_tombstones(group_id)).collect()
    }

    /// The tombstones of the group's membership. A classic group's is written even if the group has no GroupMetadata record, because Kafka
    /// takes a group that has only committed offsets for one that still exists.
    pub(crate) fn own_tombstones(&self, group_id: &Arc<str>) -> Vec<Record> {
        match &self.consumer {
            Some(consumer) => Record::of_consumers(group_id, consumer.tombstones()),
            None => vec![Record::group_tombstone(group_id)],
        }
    }
}
