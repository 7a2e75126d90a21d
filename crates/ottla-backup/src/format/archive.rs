//! [`Archive`]: the records of one partition in a root.
//!
//! ```text
//!        start                                       tail.from           end
//!   ───────┼─────── pages ───────┼───── chunks ──────────┼──── packs ─────┤
//! ```

use std::ops::{Range, RangeInclusive};

use ottla_base::{LeaderEpoch, Offset, PartitionIndex, Timestamp, TopicId};
use ottla_metadata::Image;
use serde::{Deserialize, Serialize};

use super::{Abort, Object};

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
    /// The end of the records that can be served from here: they are in chunks, and so are the aborts of their transactions.
    #[serde(default)]
    pub(crate) stable_end: Offset,
    /// `None` unless the partition is tiered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) tier: Option<Tier>,
}

/// The part of an archive that only a tiered partition has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tier {
    /// The leader's local start. The archive may have the only copy of the records below it.
    pub(crate) local_start: Offset,
    /// The offsets that neither the log nor the archive has, although nobody has deleted them.
    pub(crate) missing: Vec<Range<Offset>>,
    /// The aborts of evicted records that only chunks had which were replaced since.
    pub(crate) aborts: Vec<Abort>,
    /// The end of the chunks that a restored topic shares with its original, whose id their blocks have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shared_end: Option<Offset>,
}

/// A chunk, or a page of chunks. Records of its object beyond `offsets` do not count.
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
            stable_end: offset,
            tier: None,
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
        if let Some(tier) = &mut self.tier {
            tier.missing.retain(|missing| missing.end > start);
            tier.aborts.retain(|abort| abort.marker_offset >= start);
            tier.shared_end.take_if(|end| *end <= start);
        }
    }

    /// Drops the records from `end` on, which must not be above the stable end.
    pub(crate) fn truncate(&mut self, end: Offset) {
        (self.offsets.end, self.stable_end, self.tail, self.last_batch) = (end, end, None, None);
        self.pages = below(&self.pages, end);
        self.chunks = below(&self.chunks, end);
        self.losses.retain(|lost| lost.start < end);
    }

    /// The first offset that replicas have.
    pub(crate) fn local_start(&self) -> Offset {
        self.tier
            .as_ref()
            .map_or(self.offsets.start, |tier| tier.local_start.clamp(self.offsets.start, self.offsets.end))
    }

    /// An estimate of the size of the batches that no replica has.
    pub(crate) fn evicted_bytes(&self) -> u64 {
        self.bytes() - self.bytes_from(self.local_start())
    }

    /// True if the records below `offset` can be served from here, as far as they are not deleted.
    pub(crate) fn reaches(&self, offset: Offset) -> bool {
        self.stable_end.max(self.offsets.start) >= offset
    }

    /// True if it has records that no replica has.
    pub(crate) fn has_evicted(&self) -> bool {
        self.offsets.start < self.local_start()
    }

    /// True if some of its chunks were written for another topic.
    pub(crate) fn shares_chunks(&self) -> bool {
        self.tier.as_ref().is_some_and(|tier| tier.shared_end.is_some())
    }

    /// True if it is known to lack evicted records.
    pub(crate) fn has_missing(&self) -> bool {
        self.tier.as_ref().is_some_and(|tier| !tier.missing.is_empty())
    }

    /// The first part of `offsets` that cannot be served, if there is one.
    pub(crate) fn first_missing(&self, offsets: Range<Offset>) -> Option<Range<Offset>> {
        let known = self.tier.iter().flat_map(|tier| tier.missing.iter().cloned());
        let all = [Offset::ZERO..self.offsets.start].into_iter().chain(known).chain([self.stable_end..Offset::MAX]);
        all.map(|it| it.start.max(offsets.start)..it.end.min(offsets.end)).find(|it| !it.is_empty())
    }

    /// True if it has records in the packs of `root`, or on both sides of them.
    pub(crate) fn needs_packs_of(&self, root: u64) -> bool {
        self.tail.as_ref().is_some_and(|tail| tail.roots.contains(&root))
    }
}

impl Extent {
    /// The chunks of this page that count, of all that its object lists.
    pub(crate) fn chunks_of(&self, listed: &[Extent]) -> Vec<Extent> {
        below(listed, self.offsets.end)
    }
}

fn below(extents: &[Extent], end: Offset) -> Vec<Extent> {
    // Retention must not count the bytes behind `end`, and nothing tells them from the others.
    let cut = |it: &Extent| match it.offsets.end > end {
        true => Extent { offsets: it.offsets.start..end, bytes: 0, ..it.clone() },
        false => it.clone(),
    };
    extents.iter().filter(|it| it.offsets.start < end).map(cut).collect()
}

impl PartitionKey {
    /// Its name, such as `orders-0`; `None` if `image` lacks the topic.
    pub(crate) fn name_in(self, image: &Image) -> Option<String> {
        Some(format!("{}-{}", image.topics.by_id(self.0)?.name, self.1))
    }

    pub(crate) fn of(partition: &ottla_replica::Partition) -> PartitionKey {
        PartitionKey(partition.topic_id(), partition.topic_partition().partition)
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
