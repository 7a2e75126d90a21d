//! All anomalies that the checker looks for. Each family has its file. [`Anomaly::is_allowed`] tells which of them Kafka's promises permit.
//!
//! | name | observation | file |
//! |---|---|---|
//! | inconsistent-offsets | two values at one offset | [`offsets`] |
//! | duplicate | one value at two offsets | [`offsets`] |
//! | phantom | a value that was never sent | [`reads`] |
//! | G1a | a value whose send had definitely failed | [`reads`] |
//! | precommitted-read | a value that the same operation sent | [`reads`] |
//! | lost-write | a written value that consumers skipped and none read | [`writes`] |
//! | unseen | a written value after the last that was ever read, even by the final drain | [`writes`] |
//! | torn-transaction | a record that nobody read, of a transaction of which something else was seen | [`writes`] |
//! | phantom-offset, aborted-offset | a committed offset that no transaction sent, or one that has failed | [`commits`] |
//! | nonmonotonic-offset | a committed offset that goes back | [`commits`] |
//! | missing-offset | a committed offset that is older than that of a committed transaction | [`commits`] |
//! | hanging-transaction | a last stable offset that is held for longer than a transaction may last | [`hangs`] |
//! | poll-skip, nonmonotonic-poll | a consumer's next poll skips records, or goes back | [`polls`] |
//! | int-poll-skip, int-nonmonotonic-poll | the same inside one operation | [`polls`] |
//! | nonmonotonic-send, int-nonmonotonic-send | a later send at a lower offset | [`sends`] |
//! | int-send-skip | another producer's record between two sends of one operation | [`sends`] |
//! | G0, G1c | operations that must each come before the other | [`cycles`] |
//!
//! The checker does not look for anti-dependencies (G2), and neither does the jepsen workload.

pub mod commits;
pub mod cycles;
pub mod hangs;
pub mod offsets;
pub mod polls;
pub mod reads;
pub mod sends;
pub mod writes;

use std::fmt;

use crate::event::{Key, Offset, OffsetKey, Process, Value};
use crate::history::History;
use crate::index::Index;

/// An anomaly in the history. Events are identified by their index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Anomaly {
    /// Two clients saw different values at one offset.
    InconsistentOffsets {
        /// The partition.
        key: Key,
        /// The offset.
        offset: Offset,
        /// The values.
        values: Vec<Value>,
    },
    /// One send is in the log more than once. An idempotent producer must never cause this.
    Duplicate {
        /// The partition.
        key: Key,
        /// The value.
        value: Value,
        /// All offsets at which the value was seen.
        offsets: Vec<Offset>,
    },
    /// A poll returned a value that was never sent.
    Phantom {
        /// The partition.
        key: Key,
        /// The offset.
        offset: Offset,
        /// The value.
        value: Value,
        /// The poll's event.
        reader: u64,
    },
    /// A poll returned a value whose send or transaction had definitely failed.
    AbortedRead {
        /// The partition.
        key: Key,
        /// The value.
        value: Value,
        /// The failed operation's event.
        writer: u64,
        /// The poll's event.
        reader: u64,
    },
    /// An operation polled a value that it sent itself, which was therefore not committed yet.
    PrecommittedRead {
        /// The partition.
        key: Key,
        /// The value.
        value: Value,
        /// The operation's event.
        event: u64,
    },
    /// A value that was definitely written is missing, although consumers have read past its offset.
    LostWrite {
        /// The partition.
        key: Key,
        /// The highest offset at which the value was seen.
        offset: Offset,
        /// The value.
        value: Value,
        /// The writer's event.
        writer: u64,
    },
    /// A value that was definitely written was never read, nor was any record after it. The final drain did not reach it.
    Unseen {
        /// The partition.
        key: Key,
        /// The value.
        value: Value,
        /// The writer's event.
        writer: u64,
    },
    /// A record of a transaction was never read, although another of its records was, or one of its offsets.
    Torn {
        /// The partition.
        key: Key,
        /// The missing value.
        value: Value,
        /// The transaction's event.
        writer: u64,
    },
    /// A fetch returned a committed offset that no transaction sent.
    PhantomOffset {
        /// The group and partition.
        key: OffsetKey,
        /// The offset.
        value: Value,
        /// The fetch's event.
        reader: u64,
    },
    /// A fetch returned the offset of a transaction that has definitely failed.
    AbortedOffset {
        /// The group and partition.
        key: OffsetKey,
        /// The offset.
        value: Value,
        /// The transaction's event.
        writer: u64,
        /// The fetch's event.
        reader: u64,
    },
    /// A fetch returned an older committed offset than an earlier fetch.
    NonmonotonicOffset(OffsetStep),
    /// A fetch returned an older committed offset than that of a transaction that was known to have committed.
    MissingOffset(OffsetStep),
    /// A transaction stayed open for longer than its timeout allows, while no fault was at work.
    Hanging {
        /// The partition.
        key: Key,
        /// The first offset of the transaction.
        last_stable_offset: Offset,
        /// The time for which it is known to have been open, in nanoseconds.
        held_ns: u64,
        /// The event of the poll that saw it last.
        reader: u64,
    },
    /// Two consecutive reads skip readable records.
    PollSkip(ReadStep),
    /// A read began at or before the end of the previous one.
    NonmonotonicPoll(ReadStep),
    /// A later send of a process got the same offset as an earlier one, or a lower one.
    NonmonotonicSend(SendStep),
    /// Between two sends of one operation lies a record of another process. Always allowed, since producers interleave.
    IntSendSkip(SendStep),
    /// A cycle of operations, each of which overwrote a version of the next. Always allowed, since writes are not isolated.
    G0 {
        /// The operations' events, in the order of the cycle.
        cycle: Vec<String>,
    },
    /// A cycle of operations, each of which read from the previous one or came after it.
    G1c {
        /// True if the cycle depends on the order of versions. It is allowed then.
        by_version_order: bool,
        /// The operations' events, in the order of the cycle.
        cycle: Vec<String>,
    },
}

/// Two consecutive reads of one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadStep {
    /// The process that read.
    pub process: Process,
    /// The partition.
    pub key: Key,
    /// The last offset of the earlier read.
    pub from: Offset,
    /// The first offset of the later read.
    pub to: Offset,
    /// The event of the later read.
    pub event: u64,
    /// True if both reads belong to one operation.
    pub internal: bool,
    /// True if the process is subscribed, so that its group may have reassigned the partition in between.
    pub subscribed: bool,
}

/// Two consecutive sends of one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendStep {
    /// The process that sent.
    pub process: Process,
    /// The partition.
    pub key: Key,
    /// The offset of the earlier send.
    pub from: Offset,
    /// The offset of the later send.
    pub to: Offset,
    /// The event of the later send.
    pub event: u64,
    /// True if both sends belong to one operation.
    pub internal: bool,
}

/// A fetch that returned an older committed offset than it had to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetStep {
    /// The group and partition.
    pub key: OffsetKey,
    /// The offset that was fetched, if any.
    pub fetched: Option<Value>,
    /// A newer offset that was committed before.
    pub newer: Value,
    /// The event of the transaction that sent the newer offset.
    pub writer: u64,
    /// The fetch's event.
    pub reader: u64,
}

impl Anomaly {
    /// Finds all anomalies, family by family.
    pub fn find_all(history: &History, index: &Index<'_>) -> Vec<Self> {
        let mut found = offsets::find(index);
        found.extend(reads::find(index));
        found.extend(writes::find(index));
        found.extend(commits::find(index));
        found.extend(hangs::find(history, index));
        found.extend(polls::find(index));
        found.extend(sends::find(index));
        found.extend(cycles::find(index));
        found
    }

    /// The name in the table above, which is that of the literature where it has one.
    pub fn name(&self) -> &'static str {
        match self {
            Self::InconsistentOffsets { .. } => "inconsistent-offsets",
            Self::Duplicate { .. } => "duplicate",
            Self::Phantom { .. } => "phantom",
            Self::AbortedRead { .. } => "G1a",
            Self::PrecommittedRead { .. } => "precommitted-read",
            Self::LostWrite { .. } => "lost-write",
            Self::Unseen { .. } => "unseen",
            Self::Torn { .. } => "torn-transaction",
            Self::PhantomOffset { .. } => "phantom-offset",
            Self::AbortedOffset { .. } => "aborted-offset",
            Self::NonmonotonicOffset(_) => "nonmonotonic-offset",
            Self::MissingOffset(_) => "missing-offset",
            Self::Hanging { .. } => "hanging-transaction",
            Self::PollSkip(ReadStep { internal: false, .. }) => "poll-skip",
            Self::PollSkip(ReadStep { internal: true, .. }) => "int-poll-skip",
            Self::NonmonotonicPoll(ReadStep { internal: false, .. }) => "nonmonotonic-poll",
            Self::NonmonotonicPoll(ReadStep { internal: true, .. }) => "int-nonmonotonic-poll",
            Self::NonmonotonicSend(SendStep { internal: false, .. }) => "nonmonotonic-send",
            Self::NonmonotonicSend(SendStep { internal: true, .. }) => "int-nonmonotonic-send",
            Self::IntSendSkip(_) => "int-send-skip",
            Self::G0 { .. } => "G0",
            Self::G1c { .. } => "G1c",
        }
    }

    /// True if Kafka's promises permit the anomaly. It is reported as a note then.
    pub fn is_allowed(&self) -> bool {
        match self {
            Self::PollSkip(step) | Self::NonmonotonicPoll(step) => step.subscribed && !step.internal,
            Self::IntSendSkip(_) | Self::G0 { .. } => true,
            Self::G1c { by_version_order, .. } => *by_version_order,
            Self::InconsistentOffsets { .. }
            | Self::Duplicate { .. }
            | Self::Phantom { .. }
            | Self::AbortedRead { .. }
            | Self::PrecommittedRead { .. }
            | Self::LostWrite { .. }
            | Self::Unseen { .. }
            | Self::Torn { .. }
            | Self::PhantomOffset { .. }
            | Self::AbortedOffset { .. }
            | Self::NonmonotonicOffset(_)
            | Self::MissingOffset(_)
            | Self::Hanging { .. }
            | Self::NonmonotonicSend(_) => false,
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.name())?;
        match self {
            Self::InconsistentOffsets { key, offset, values } => write!(f, "{key}, {offset} holds {values:?}"),
            Self::Duplicate { key, value, offsets } => write!(f, "{key}, {value} stands at {offsets:?}"),
            Self::Phantom { key, offset, value, reader } => {
                write!(f, "{key}, {offset}: event {reader} polled {value}, which nobody sent")
            }
            Self::AbortedRead { key, value, writer, reader } => {
                write!(f, "{key}: event {reader} polled {value}, which event {writer} failed to send")
            }
            Self::PrecommittedRead { key, value, event } => write!(f, "{key}: event {event} polled its own {value}"),
            Self::LostWrite { key, offset, value, writer } => {
                write!(f, "{key}, {offset}: {value}, written by event {writer}, was passed by and never read")
            }
            Self::Unseen { key, value, writer } => {
                write!(f, "{key}: {value}, written by event {writer}, was never read")
            }
            Self::Torn { key, value, writer } => {
                write!(f, "{key}: {value} was never read, unlike other parts of the transaction of event {writer}")
            }
            Self::PhantomOffset { key, value, reader } => {
                write!(f, "{key}: event {reader} fetched {value}, which nobody sent")
            }
            Self::AbortedOffset { key, value, writer, reader } => {
                write!(f, "{key}: event {reader} fetched {value}, which event {writer} failed to commit")
            }
            Self::NonmonotonicOffset(step) | Self::MissingOffset(step) => {
                let OffsetStep { key, fetched, newer, writer, reader } = step;
                let fetched = fetched.map_or("nothing".to_owned(), |value| value.to_string());
                write!(f, "{key}: event {reader} fetched {fetched} after the commit of {newer} by event {writer}")
            }
            Self::Hanging { key, last_stable_offset, held_ns, reader } => {
                write!(
                    f,
                    "{key}: {last_stable_offset} is not stable after {} ms, at event {reader}",
                    held_ns / 1_000_000
                )
            }
            Self::PollSkip(step) | Self::NonmonotonicPoll(step) => {
                let ReadStep { process, key, from, to, event, .. } = step;
                write!(f, "{process}, {key}: read from {from} to {to} at event {event}")
            }
            Self::NonmonotonicSend(step) | Self::IntSendSkip(step) => {
                let SendStep { process, key, from, to, event, .. } = step;
                write!(f, "{process}, {key}: sent to {from}, then to {to} at event {event}")
            }
            Self::G0 { cycle } | Self::G1c { cycle, .. } => write!(f, "{}", cycle.join(", ")),
        }
    }
}
