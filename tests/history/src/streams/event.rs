//! The observations of a stream's clients. All times are nanoseconds of one clock that no fault affects.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use crate::queues::Span;

/// Everything that clients saw of one stream, whose one group reads it from its start.
#[derive(Debug, Default, Clone)]
pub struct StreamHistory {
    /// All writes, by the entry's number. Those of one pipeline have the same span and increasing numbers.
    pub writes: BTreeMap<u64, (Outcome, Span)>,
    /// The replies to XREAD and XRANGE.
    pub reads: Vec<Read>,
    /// The records that one Kafka consumer has read, in order.
    pub consumed: Vec<Record>,
    /// All trims and deletions that may have been sent.
    pub removals: Vec<Removal>,
    /// The entries that reached a consumer of the group.
    pub deliveries: Vec<Delivery>,
    /// All XACKs that may have been sent.
    pub acks: Vec<Ack>,
    /// Complete replies to XPENDING.
    pub pending_lists: Vec<(BTreeSet<EntryId>, Span)>,
    /// True if the Kafka consumer and the group have reached the end after the last write, and nothing is pending.
    pub is_drained: bool,
}

/// The ID of an entry: milliseconds and sequence.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntryId(pub u64, pub u64);

/// An entry of the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    /// Its ID.
    pub id: EntryId,
    /// Its contents. No two writes have the same number.
    pub number: u64,
}

/// The result of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The writer was given this ID, or the append time and the offset from which it follows.
    Added(EntryId),
    /// A Kafka producer was given only this offset. The stream must not be trimmed.
    Produced(u64),
    /// The reply was an error.
    Rejected,
    /// No reply says whether the entry was written.
    Unknown,
}

/// The reply to an XREAD or XRANGE.
#[derive(Debug, Clone)]
pub struct Read {
    /// The ID after which entries were requested.
    pub after: EntryId,
    /// The entries, in the reply's order.
    pub entries: Vec<Entry>,
    /// True if no COUNT has shortened the reply.
    pub reaches_end: bool,
    /// The time of the command.
    pub span: Span,
}

/// A record as a Kafka consumer saw it.
#[derive(Debug, Clone, Copy)]
pub struct Record {
    /// Its offset.
    pub offset: u64,
    /// Its number, and the ID that follows from its header, or else from its time and offset.
    pub entry: Entry,
}

/// An XDEL, an XTRIM, or the trimming of an XADD.
#[derive(Debug, Clone, Copy)]
pub struct Removal {
    /// The entries that it may remove.
    pub target: Target,
    /// True if a reply promises that all of them are gone.
    pub is_confirmed: bool,
    /// The time of the command, which ends at [`NEVER`](super::NEVER) without a reply.
    pub span: Span,
}

/// The entries that a [`Removal`] names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// XDEL.
    Entry(EntryId),
    /// MINID.
    Below(EntryId),
    /// MAXLEN.
    AllButLast(usize),
}

/// An entry in the reply to an XREADGROUP or XAUTOCLAIM.
#[derive(Debug, Clone, Copy)]
pub struct Delivery {
    /// The entry.
    pub entry: Entry,
    /// True for XREADGROUP with `>`.
    pub is_new: bool,
    /// The time of the command.
    pub span: Span,
}

/// An XACK of one entry.
#[derive(Debug, Clone, Copy)]
pub struct Ack {
    /// The entry.
    pub id: EntryId,
    /// The reply, if one came.
    pub was_pending: Option<bool>,
    /// The time of the command.
    pub span: Span,
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0, self.1)
    }
}

impl fmt::Debug for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
