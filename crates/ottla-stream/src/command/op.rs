//! The content of commands. Redis checks some arguments only after it has found the stream or the group, so their errors are [`Deferred`].

use bytes::Bytes;

use crate::{EntryId, Error};

/// Arguments, or their error, which is the reply only if the stream and the group exist.
pub(crate) type Deferred<T> = Result<T, Error>;

/// A count that stands for no limit.
pub(crate) const UNLIMITED: usize = usize::MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Add(Add),
    Trim(Trim),
    Delete(Deferred<Vec<EntryId>>),
    SetId(SetId),
    Len,
    Range(Range),
    /// `after` is `None` for `$` with BLOCK.
    Read {
        after: Option<EntryId>,
        count: usize,
    },
    /// With FULL, the most elements of each list.
    InfoStream(Deferred<Option<usize>>),
    InfoGroups,
    /// See [`Command::report`](super::Command::report).
    Report,
    CreateGroup {
        start: Deferred<GroupStart>,
        creates_stream: bool,
    },
    DestroyGroup,
    Group(GroupOp),
}

impl Op {
    /// Returns true if the reply can be much longer than the command.
    pub(crate) fn has_unbounded_reply(&self) -> bool {
        match self {
            Op::Range(_) | Op::Read { .. } | Op::InfoStream(_) | Op::InfoGroups | Op::Report => true,
            Op::Add(_)
            | Op::Trim(_)
            | Op::Delete(_)
            | Op::SetId(_)
            | Op::Len
            | Op::CreateGroup { .. }
            | Op::DestroyGroup => false,
            Op::Group(op) => match op {
                GroupOp::Read(_)
                | GroupOp::Pending(_)
                | GroupOp::Claim(_)
                | GroupOp::AutoClaim(_)
                | GroupOp::InfoConsumers => true,
                GroupOp::Probe
                | GroupOp::Ack(_)
                | GroupOp::SetId(_)
                | GroupOp::CreateConsumer(_)
                | GroupOp::DeleteConsumer(_) => false,
            },
        }
    }
}

/// The commands that need an existing group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum GroupOp {
    Read(Deferred<GroupRead>),
    Probe,
    Ack(Deferred<Vec<EntryId>>),
    /// `None` asks for the summary.
    Pending(Option<PendingRange>),
    Claim(Deferred<Box<Claim>>),
    AutoClaim(AutoClaim),
    SetId(Deferred<GroupStart>),
    CreateConsumer(Bytes),
    DeleteConsumer(Bytes),
    InfoConsumers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Add {
    pub(crate) id: NewId,
    pub(crate) trim: Option<Trim>,
    pub(crate) creates_stream: bool,
    /// The index of the first field's name among the arguments.
    pub(crate) fields_index: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NewId {
    /// `*`
    Auto,
    /// `ms-*`
    Within(u64),
    Exact(EntryId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trim {
    pub(crate) threshold: Threshold,
    /// `~`
    pub(crate) is_approximate: bool,
    /// The most entries to remove.
    pub(crate) limit: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Threshold {
    MaxLen(i64),
    MinId(EntryId),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SetId {
    pub(crate) last_id: EntryId,
    pub(crate) entries_added: Option<i64>,
    pub(crate) max_deleted_id: Option<EntryId>,
}

/// XRANGE or XREVRANGE. Both IDs are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) first: EntryId,
    pub(crate) last: EntryId,
    pub(crate) count: usize,
    pub(crate) is_reverse: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupStart {
    /// `None` for `$`.
    pub(crate) last_delivered_id: Option<EntryId>,
    pub(crate) entries_read: Option<i64>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupRead {
    pub(crate) consumer: Bytes,
    /// The ID after which the consumer's pending entries are read; `None` for `>`.
    pub(crate) history_after: Option<EntryId>,
    pub(crate) count: usize,
    pub(crate) is_noack: bool,
}

/// The long form of XPENDING. Both IDs are inclusive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingRange {
    pub(crate) first: EntryId,
    pub(crate) last: EntryId,
    pub(crate) count: usize,
    pub(crate) idle_ms_min: i64,
    pub(crate) consumer: Option<Bytes>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) consumer: Bytes,
    pub(crate) idle_ms_min: i64,
    pub(crate) ids: Vec<EntryId>,
    pub(crate) delivery_time: Option<DeliveryTime>,
    pub(crate) delivery_count: Option<i64>,
    pub(crate) is_forced: bool,
    pub(crate) is_just_id: bool,
    pub(crate) last_delivered_id: EntryId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryTime {
    IdleMs(i64),
    At(i64),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AutoClaim {
    pub(crate) consumer: Bytes,
    pub(crate) idle_ms_min: i64,
    pub(crate) first: EntryId,
    pub(crate) count: usize,
    pub(crate) is_just_id: bool,
}
