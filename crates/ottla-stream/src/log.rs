//! [`Log`]: the partition under a stream, as its leader sees it.

use std::ops::Range;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Markers, Offset, Timestamp, TopicId};
use ottla_records::Batch;

use crate::Error;

/// The partition under a stream. Kafka's producers append to it too, and retention moves its start. Calls may block.
///
/// ```text
///   visible().start            visible().end         tail().end_offset
///         |                          |                       |
///   ------+==========================+=======================+
///         | what readers see         | not replicated yet, or behind an open transaction
/// ```
pub trait Log {
    /// The id that an [`crate::ID_HEADER`] names: that of the partition's topic, or of the one that a mirror has copied.
    fn topic_id(&self) -> TopicId;

    /// The offsets of the markers that have ended a mirror's copy. No counter of the stream includes them.
    fn promotion_markers(&self) -> Markers;

    /// The epoch in which this broker leads.
    fn leader_epoch(&self) -> LeaderEpoch;

    /// The offset from which on the log may have other records than in `epoch`, because of an unclean election since.
    fn diverged_since(&self, epoch: LeaderEpoch) -> Option<Offset>;

    /// The offsets whose records are lost, until an operator acknowledges that. They may come back, or be in a mirror.
    fn losses(&self) -> Vec<Range<Offset>>;

    /// The IDs that the topic allows.
    fn ids(&self) -> IdKind;

    /// The offsets that readers see, on disk and in the bucket, with the stream's own appends unless a transaction is open before them.
    /// During one [`crate::Stream::run`] only [`Log::append`] changes them.
    fn visible(&self) -> Range<Offset>;

    /// Reads about `bytes_max` bytes of whole batches, from the batch that has `from`, which is visible. Never waits for the bucket.
    fn read(&mut self, from: Offset, bytes_max: usize) -> Result<Read, Error>;

    /// The most bytes that a batch may decode to.
    fn decoded_bytes_max(&self) -> usize;

    /// The size of the largest batch that [`Log::append`] takes.
    fn batch_bytes_max(&self) -> usize;

    /// The end of the log now.
    fn tail(&self) -> Tail;

    /// Appends one batch. With `explicit`, all of its records have an [`crate::ID_HEADER`]. Nothing is appended if it fails.
    fn append(&mut self, batch: Bytes, explicit: Option<Explicit>) -> Result<Appended, AppendError>;

    /// Makes `next_time_min` the earliest append time of later batches without [`Explicit`], in place of any earlier bound.
    /// [`Timestamp::NONE`] means that there is none. A stream calls this when it is loaded, and for XSETID.
    fn hold_append_time(&mut self, next_time_min: Timestamp);
}

impl dyn Log + '_ {
    /// Like [`Log::read`], for a command that ends if its records are [not there yet](Error::is_not_yet).
    pub(crate) fn window(&mut self, from: Offset, bytes_max: usize) -> Result<Window, Error> {
        match self.read(from, bytes_max)? {
            Read::Records(window) => Ok(window),
            Read::End => Ok(Window { batches: Vec::new(), end: self.visible().end }),
            Read::NotYet(reason) => Err(Error::not_yet(&reason)),
        }
    }
}

/// The IDs that a topic allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdKind {
    /// The topic has `CreateTime`: IDs are `0-(offset+1)`, and clients cannot choose them.
    Offsets,
    /// The topic has `LogAppendTime`: IDs are `time-offset`, and clients can choose any that is not ahead of the clock.
    AppendTimes,
    /// The topic also has `redis.stream=true`: clients can choose IDs that are ahead of the clock.
    Any,
}

/// The result of [`Log::read`].
#[derive(Clone, Debug)]
pub enum Read {
    /// The records of the next offsets, which may have none for readers.
    Records(Window),
    /// The remaining visible offsets have no batch.
    End,
    /// The records are only in the bucket, and have not arrived. The text tells a client why.
    NotYet(String),
}

/// The batches of some consecutive offsets.
#[derive(Clone, Debug)]
pub struct Window {
    /// The batches, without control batches and aborted ones. The first may begin before the offset that was asked for.
    pub batches: Vec<Batch>,
    /// The offset at which the next read continues. It is above the one that was asked for.
    pub end: Offset,
}

/// The end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tail {
    /// The log end offset.
    pub end_offset: Offset,
    /// No batch so far has a later append time, and the next one gets no earlier one.
    pub append_time: Timestamp,
}

/// The conditions for appending records that carry their IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Explicit {
    /// The offset that the first record must get, since its header names it.
    pub base_offset: Offset,
    /// The earliest append time of later batches, which puts their IDs above these. See [`Log::hold_append_time`].
    pub next_time_min: Timestamp,
}

/// The result of [`Log::append`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the first record.
    pub base_offset: Offset,
    /// The time of the batch, if it has `LogAppendTime`.
    pub append_time: Option<Timestamp>,
}

/// The reason why a batch was not appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The log no longer ends at [`Explicit::base_offset`].
    #[error("another producer has appended to the log")]
    Moved,
    /// The batch is not acceptable, or the partition takes none now.
    #[error(transparent)]
    Rejected(Error),
}
