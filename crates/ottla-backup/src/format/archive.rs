//! [`Archive`]: the records of one partition in a root.
//!
//! ```text
//!        start                                       tail.from           end
//!   ───────┼─────── pages ───────┼───── chunks ──────────┼──── packs ─────┤
//! ```

use std::ops::{Range, RangeInclusive};

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};
use serde::{Deserialize, Serialize};

use super::Object;

/// A partition. In JSON it is `<topic id>:<index>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct PartitionKey(pub(crate) TopicId, pub(crate) PartitionIndex);

/// The records of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Archive {
    /// The log start offset and the log end offset.
    pub(crate) offsets: Range<Offset>,
    pub(crate) pages: Vec<Extent>,
    pub(crate) chunks: Vec<Extent>,
    pub(crate) tail: Option<Tail>,
    /// The root for which the log was last copied from its start, and the time of that.
    pub(crate) first_root: u64,
    pub(crate) copied_at: Timestamp,
    /// The epoch of the leader that has last compared its log with this.
    pub(crate) leader_epoch: LeaderEpoch,
    /// `None` if it ends in a gap.
    pub(crate) last_batch: Option<LastBatch>,
    /// True if the log may have been compacted since `first_root`.
    pub(crate) is_compacted: bool,
    /// The offsets that the log had lost before they were copied.
    pub(crate) losses: Vec<Range<Offset>>,
}

/// A chunk, or a page of chunks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extent {
    pub(crate) object: Object,
    pub(crate) offsets: Range<Offset>,
    /// The size of the batches.
    pub(crate) bytes: u64,
    pub(crate) max_timestamp: Timestamp,
}

/// The newest records, which are too few for a chunk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tail {
    pub(crate) from: Offset,
    /// They are the partition's blocks in the packs of these roots.
    pub(crate) roots: RangeInclusive<u64>,
    pub(crate) began_at: Timestamp,
    pub(crate) bytes: u64,
    /// The number of offsets without a record.
    pub(crate) holes: i64,
}

/// The identity of a batch, by which a later leader recognizes its own log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastBatch {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) crc: u32,
}

impl Archive {
    /// An archive without records, which begins at `offset` in the root with the number `first_root`.
    pub(crate) fn empty(offset: Offset, first_root: u64, now: Timestamp) -> Archive {
        Archive {
            offsets: offset..offset,
            pages: Vec::new(),
            chunks: Vec::new(),
            tail: None,
            first_root,
            copied_at: now,
            leader_epoch: LeaderEpoch::NONE,
            last_batch: None,
            is_compacted: false,
            losses: Vec::new(),
        }
    }

    /// The size of the batches, with some that lie below the start.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes_from(self.offsets.start)
    }

    /// An estimate of the size of the batches from `offset` on.
    pub(crate) fn bytes_from(&self, offset: Offset) -> u64 {
        let tail = self.tail.iter().map(|tail| (tail.from..self.offsets.end, tail.bytes));
        let parts = self.pages.iter().chain(&self.chunks).map(|extent| (extent.offsets.clone(), extent.bytes));
        let share = |(Range { start, end }, bytes): (Range<Offset>, u64)| {
            (i128::from(bytes) * i128::from((end - offset.max(start)).max(0)) / i128::from((end - start).max(1))) as u64
        };
        parts.chain(tail).map(share).sum()
    }

    /// Follows the log start, which must lie below the end. A follower that takes over may know an older one.
    pub(crate) fn trim(&mut self, start: Offset) {
        self.offsets.start = self.offsets.start.max(start);
        self.pages.retain(|page| page.offsets.end > start);
        self.chunks.retain(|chunk| chunk.offsets.end > start);
        self.losses.retain(|lost| lost.end > start);
    }

    /// True if it has records in the packs of `root`, or on both sides of them.
    pub(crate) fn needs_packs_of(&self, root: u64) -> bool {
        self.tail.as_ref().is_some_and(|tail| tail.roots.contains(&root))
    }
}

impl From<PartitionKey> for String {
    fn from(PartitionKey(topic_id, index): PartitionKey) -> String {
        format!("{topic_id}:{index}")
    }
}

impl TryFrom<String> for PartitionKey {
    type Error = &'static str;

    fn try_from(text: String) -> Result<PartitionKey, &'static str> {
        let parse = |(id, index): (&str, &str)| {
            Some(PartitionKey(TopicId(id.parse().ok()?), PartitionIndex(index.parse().ok()?)))
        };
        text.split_once(':').and_then(parse).ok_or("not a partition")
    }
}
