//! [`Entry`]: the three kinds of entries in a run. **Their bytes are stored**; numbers are big-endian.

use std::fmt;

use bytes::{Buf, BufMut};
use ottla_base::{DueKey, Mark, Offset, Timestamp};

/// An entry of fixed length in a sorted list.
pub(super) trait Entry: Copy + fmt::Debug {
    /// The length of its bytes.
    const LEN: usize;

    /// The key by which the list is sorted. Lists in the order of the log use [`in_log_order`].
    fn key(&self) -> DueKey;

    fn encode(&self, out: &mut Vec<u8>);

    /// Reads an entry from [`Entry::LEN`] bytes.
    fn decode(bytes: &[u8]) -> Self;
}

/// A record with a mark.
pub(super) type Marked = (Offset, Mark);

/// A record with a unique id, whether it is a duplicate or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sighting {
    pub(super) offset: Offset,
    pub(super) timestamp: Timestamp,
    /// The 128-bit SipHash-1-3 of the id, with a key of zeros.
    pub(super) id_hash: (u64, u64),
}

/// The key of the record at `offset` in a list that has the order of the log.
pub(super) fn in_log_order(offset: Offset) -> DueKey {
    DueKey { at: Timestamp(0), offset }
}

impl Entry for DueKey {
    const LEN: usize = 16;

    fn key(&self) -> DueKey {
        *self
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.put_i64(self.at.0);
        out.put_i64(self.offset.0);
    }

    fn decode(mut bytes: &[u8]) -> DueKey {
        DueKey { at: Timestamp(bytes.get_i64()), offset: Offset(bytes.get_i64()) }
    }
}

impl Entry for Marked {
    const LEN: usize = 17;

    fn key(&self) -> DueKey {
        in_log_order(self.0)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let (kind, value) = match self.1 {
            Mark::Due(at) => (0, at.0 as u64),
            Mark::OnlyFor(group_hash) => (1, group_hash),
            Mark::Duplicate => (2, 0),
            Mark::Priority(priority) => (3, priority.into()),
        };
        out.put_i64(self.0.0);
        out.put_u8(kind);
        out.put_u64(value);
    }

    fn decode(mut bytes: &[u8]) -> Marked {
        let offset = Offset(bytes.get_i64());
        match (bytes.get_u8(), bytes.get_u64()) {
            (0, at) => (offset, Mark::Due(Timestamp(at as i64))),
            (1, group_hash) => (offset, Mark::OnlyFor(group_hash)),
            (3, priority) => (offset, Mark::Priority(priority as u8)),
            _ => (offset, Mark::Duplicate),
        }
    }
}

impl Entry for Sighting {
    const LEN: usize = 32;

    fn key(&self) -> DueKey {
        in_log_order(self.offset)
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.put_i64(self.offset.0);
        out.put_i64(self.timestamp.0);
        out.put_u64(self.id_hash.0);
        out.put_u64(self.id_hash.1);
    }

    fn decode(mut bytes: &[u8]) -> Sighting {
        let (offset, timestamp) = (Offset(bytes.get_i64()), Timestamp(bytes.get_i64()));
        Sighting { offset, timestamp, id_hash: (bytes.get_u64(), bytes.get_u64()) }
    }
}
