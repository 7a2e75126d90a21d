//! A group: its members, as one of four protocols keeps them, and its committed offsets.
//!
//! - `classic/`: membership and rebalances, one file per request. Most of it lives in memory only; what a rebalance ends with is recorded.
//! - `assigned/`: the members and epochs that the next three have in common.
//! - `consumer/`: membership where the coordinator assigns the partitions (KIP-848). All of it but the timeouts is recorded.
//! - `share/`: membership of a share group (KIP-932), which has queues in place of committed offsets.
//! - `streams/`: membership of a streams group (KIP-1071), whose coordinator assigns tasks.
//! - `offsets/`: committed offsets, all of them recorded.
//! - `shard/`: all groups of one partition, and the operations on them.
//!
//! Only the shard appends: an operation changes a copy of the membership, or returns records. The shard appends the records, and only then
//! installs the copy or applies the records.

pub(crate) mod assigned;
pub(crate) mod classic;
pub(crate) mod consumer;
pub(crate) mod offsets;
pub(crate) mod shard;
pub(crate) mod share;
pub(crate) mod streams;

use std::sync::Arc;

use ottla_base::Instant;

use classic::{ClassicGroup, ListedGroup};
use consumer::ConsumerGroup;
use offsets::Offsets;
use share::ShareGroup;
use streams::StreamsGroup;

use crate::record::Record;

/// One group of a shard. Its first member or committed offset creates it, and its tombstone deletes it.
///
/// It is of one [`Kind`]. The kinds have a field each, because a compacted log may interleave the records of a group's earlier kinds.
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
    /// The members, if the log has records of a streams group. `classic` is then empty, and not recorded.
    pub(crate) streams: Option<Box<StreamsGroup>>,
    /// The committed offsets.
    pub(crate) offsets: Offsets,
}

/// The membership of a group, by its protocol.
#[derive(Clone, Copy)]
pub(crate) enum Kind<'a> {
    Classic(&'a ClassicGroup),
    Consumer(&'a ConsumerGroup),
    Share(&'a ShareGroup),
    Streams(&'a StreamsGroup),
}

impl Group {
    pub(crate) fn kind(&self) -> Kind<'_> {
        let (consumer, share) = (self.consumer.as_deref().map(Kind::Consumer), self.share.as_deref().map(Kind::Share));
        consumer.or(share).or(self.streams.as_deref().map(Kind::Streams)).unwrap_or(Kind::Classic(&self.classic))
    }

    /// True if the group has no members and is not in a rebalance.
    pub(crate) fn is_empty(&self) -> bool {
        match self.kind() {
            Kind::Classic(group) => group.is_empty(),
            Kind::Consumer(group) => group.is_empty(),
            Kind::Share(group) => group.is_empty(),
            Kind::Streams(group) => group.is_empty(),
        }
    }

    /// The number of members.
    pub(crate) fn member_count(&self) -> usize {
        match self.kind() {
            Kind::Classic(group) => group.member_count(),
            Kind::Consumer(group) => group.member_count(),
            Kind::Share(group) => group.member_count(),
            Kind::Streams(group) => group.member_count(),
        }
    }

    /// The earliest time at which a timeout of a member or a rebalance passes.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        match self.kind() {
            Kind::Classic(group) => group.next_deadline(),
            Kind::Consumer(group) => group.next_deadline(),
            Kind::Share(group) => group.next_deadline(),
            Kind::Streams(group) => group.next_deadline(),
        }
    }

    /// The group as ListGroups returns it.
    pub(crate) fn list(&self, group_id: &Arc<str>) -> ListedGroup {
        let (group_type, state) = match self.kind() {
            Kind::Classic(group) => return group.list(group_id),
            Kind::Consumer(group) => ("consumer", group.state()),
            Kind::Share(group) => ("share", group.state()),
            Kind::Streams(group) => ("streams", group.state()),
        };
        ListedGroup { group_id: group_id.clone(), group_type, protocol_type: group_type.into(), state }
    }

    /// The tombstones that delete an empty group that is no share group: one for each offset, and last the group's own.
    pub(crate) fn tombstones(&self, group_id: &Arc<str>) -> Vec<Record> {
        let offsets = self.offsets.partitions().map(|partition| Record::offset_tombstone(group_id, &partition));
        offsets.chain(self.own_tombstones(group_id)).collect()
    }

    /// The tombstones of the group's membership. A classic group's is written even if the group has no GroupMetadata record, because Kafka
    /// takes a group that has only committed offsets for one that still exists.
    pub(crate) fn own_tombstones(&self, group_id: &Arc<str>) -> Vec<Record> {
        match self.kind() {
            Kind::Consumer(group) => Record::of_consumers(group_id, group.tombstones()),
            Kind::Streams(group) => Record::of_streams(group_id, group.tombstones()),
            Kind::Classic(_) | Kind::Share(_) => vec![Record::group_tombstone(group_id)],
        }
    }
}
