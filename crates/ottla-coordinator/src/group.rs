//! A group: its members, as the classic protocol keeps them, and its committed offsets.
//!
//! - `classic/`: membership and rebalances, one file per request. Most of it lives in memory only; what a rebalance ends with is recorded.
//! - `offsets/`: committed offsets, all of them recorded.
//! - `shard/`: all groups of one partition, and the operations on them.
//!
//! Only the shard appends: an operation changes a copy of the membership, or returns records. The shard appends the records, and only then
//! installs the copy or applies the records.

pub(crate) mod classic;
pub(crate) mod offsets;
pub(crate) mod shard;

use std::sync::Arc;

use classic::ClassicGroup;
use offsets::Offsets;

use crate::record::Record;

/// One group of a shard. Its first member or committed offset creates it, and its tombstone deletes it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    /// The members. A group that only commits offsets (a *simple* one) has none and no protocol type.
    pub(crate) classic: ClassicGroup,
    /// True if the log holds a GroupMetadata record of the group. That record is then the last settled state of `classic`.
    pub(crate) is_recorded: bool,
    /// The committed offsets.
    pub(crate) offsets: Offsets,
}

impl Group {
    /// The tombstones that delete an empty group: one for each offset, and last the group's own. That one is written even if the group has
    /// no GroupMetadata record, because Kafka takes a group that has only committed offsets for one that still exists.
    pub(crate) fn tombstones(&self, group_id: &Arc<str>) -> Vec<Record> {
        let offsets = self.offsets.partitions().map(|partition| Record::offset_tombstone(group_id, &partition));
        offsets.chain([Record::group_tombstone(group_id)]).collect()
    }
}
