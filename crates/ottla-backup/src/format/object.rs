//! The objects that a root refers to. A chunk or a pack is an [`Index`] and then record batches; a [`Page`] is only a document.

use std::ops::Range;

use ottla_base::{LeaderEpoch, Offset, ProducerId, Timestamp, Uuid};
use serde::{Deserialize, Serialize};

use super::{Extent, PartitionKey};

/// The directory of these objects.
pub(crate) const DATA: &str = "data";

/// A reference to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Object {
    /// The number of the root for which it was written. No other root may be the first to refer to it.
    pub(crate) root: u64,
    pub(crate) id: Uuid,
    /// The bytes of its document, and of the batches behind that.
    pub(crate) document_bytes: u64,
    pub(crate) batch_bytes: u64,
}

/// The parts of an object's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ObjectName {
    pub(crate) root: u64,
    pub(crate) id: Uuid,
}

/// The document of a chunk or a pack.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Index {
    /// The object's id, which tells it from another one under its key.
    pub(crate) id: Uuid,
    /// The blocks, which follow the document in this order.
    pub(crate) blocks: Vec<Block>,
    /// In a chunk, the first offset of each leader epoch.
    pub(crate) epochs: Vec<(LeaderEpoch, Offset)>,
    /// In a chunk, the aborted transactions that overlap it, as far as they had ended.
    pub(crate) aborts: Vec<Abort>,
    /// In a chunk, the last stable offset at its upload. Later chunks may abort the transactions from there on.
    pub(crate) last_stable_offset: Option<Offset>,
}

/// Consecutive batches of one partition, which can be read and checked alone.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Block {
    /// In a chunk, only the partition that has written it. A restored topic may share the chunk.
    pub(crate) partition: PartitionKey,
    /// It has all batches that the log had in these offsets. The next block begins at their end.
    pub(crate) offsets: Range<Offset>,
    pub(crate) bytes: u64,
    /// The CRC-32C of the bytes. That of a batch covers neither its offset nor its epoch.
    pub(crate) crc: u32,
    pub(crate) max_timestamp: Timestamp,
}

/// An aborted transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Abort {
    pub(crate) producer_id: ProducerId,
    pub(crate) first_offset: Offset,
    pub(crate) marker_offset: Offset,
}

/// A list of consecutive chunks.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Page {
    pub(crate) id: Uuid,
    pub(crate) chunks: Vec<Extent>,
}

impl Object {
    pub(crate) fn name(&self) -> ObjectName {
        ObjectName { root: self.root, id: self.id }
    }

    pub(crate) fn key(&self) -> String {
        self.name().key()
    }

    pub(crate) fn size(&self) -> u64 {
        self.document_bytes + self.batch_bytes
    }
}

impl ObjectName {
    pub(crate) fn key(self) -> String {
        format!("{DATA}/{:012}-{:032x}", self.root, u128::from_be_bytes(self.id.0))
    }

    /// `None` for an object of somebody else.
    pub(crate) fn parse(key: &str) -> Option<ObjectName> {
        let (root, id) = key.strip_prefix(DATA)?.strip_prefix('/')?.split_once('-')?;
        let name = ObjectName { root: root.parse().ok()?, id: Uuid(u128::from_str_radix(id, 16).ok()?.to_be_bytes()) };
        (name.key() == key).then_some(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_keys_are_recognized() {
        let name = ObjectName { root: 7, id: Uuid([1; 16]) };
        let key = name.key();
        assert_eq!(ObjectName::parse(&key), Some(name));
        for other in ["data/2024-01", &format!("{key}.bak"), &format!("data/{key}")] {
            assert_eq!(ObjectName::parse(other), None);
        }
    }
}
