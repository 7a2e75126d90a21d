//! [`Window`]: the batches of one fetch, which are decoded one at a time and only on request.

use std::collections::VecDeque;
use std::ops::Range;

use ottla_client::AbortedTransactions;
use ottla_protocol::messages::fetch_response::PartitionData;
use ottla_records::{Batch, EndTxnMarker, Header, Record, Records, batches};
use serde::{Deserialize, Serialize};

use super::Fault;

/// The most bytes to which a batch is decompressed.
const DECODED_BYTES_MAX: usize = 128 << 20;

/// One of the two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub(super) enum Side {
    #[display("this cluster")]
    Here,
    #[display("the source")]
    Source,
}

/// The state of a batch's transaction. A batch without one is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Committed,
    Aborted,
    Unknown,
}

/// A record, with the facts about its batch.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: Record,
    pub(super) outcome: Outcome,
    header: Header,
}

/// All that a side has in a range of offsets.
#[derive(Debug, Default)]
pub(super) struct Window {
    /// It begins after the requested offset only if that is deleted. The first batch may begin earlier.
    pub(super) offsets: Range<i64>,
    batches: VecDeque<(Batch, Outcome)>,
    /// The next record of the batch that is being decoded, and the rest of them.
    open: Option<(Entry, Records)>,
}

impl Window {
    /// The window of a fetch from `offset`, which `is_stable` if it was `read_committed`. Errors: the first batch
    /// is unusable.
    pub(super) fn new(offset: i64, data: PartitionData, is_stable: bool) -> Result<Window, Fault> {
        let mut aborted = AbortedTransactions::new(data.aborted_transactions.as_deref().unwrap_or_default());
        let end = if is_stable { data.last_stable_offset } else { data.high_watermark };
        let mut window = Window { offsets: offset..end, ..Window::default() };
        for batch in batches(data.records.unwrap_or_default()) {
            let batch = match batch {
                Ok(batch) => batch,
                Err(error) if window.batches.is_empty() => {
                    return Err(format!("an unreadable batch at offset {offset}: {error}"));
                }
                Err(_) => break,
            };
            let header = batch.header();
            let outcome = match aborted.hides(header, batch.payload()) {
                true => Outcome::Aborted,
                false if is_stable || !header.attributes.is_transactional() => Outcome::Committed,
                false => Outcome::Unknown,
            };
            window.offsets.end = header.next_offset().0;
            // One side may serve it with its record, and the other without.
            if !EndTxnMarker::is_producer_reset(header) {
                window.batches.push_back((batch, outcome));
            }
        }
        if window.offsets.is_empty() { Err(format!("no batch that reaches offset {offset}")) } else { Ok(window) }
    }

    /// The window of a fetch from below `log_start`.
    pub(super) fn deleted(log_start: i64) -> Window {
        Window { offsets: log_start..log_start, ..Window::default() }
    }

    /// The headers of the batches whose decoding has not begun.
    pub(super) fn headers(&self) -> impl Iterator<Item = Header> {
        self.batches.iter().map(|(batch, _)| *batch.header())
    }

    /// The offset of the next record, or of the next batch if none is being decoded.
    pub(super) fn next_offset(&self) -> Option<i64> {
        match &self.open {
            Some((entry, _)) => Some(entry.record.offset.0),
            None => self.next_batch().map(|batch| batch.header().base_offset.0),
        }
    }

    /// Drops the next batch of both windows if it is the same but for the leader epoch. Returns true if it was.
    pub(super) fn skip_same_batch(&mut self, other: &mut Window) -> bool {
        let is_same = self.next_batch().zip(other.next_batch()).is_some_and(|(ours, theirs)| {
            let header = Header { leader_epoch: ours.header().leader_epoch, ..*theirs.header() };
            *ours.header() == header && ours.payload() == theirs.payload()
        });
        if is_same {
            self.batches.pop_front();
            other.batches.pop_front();
        }
        is_same
    }

    /// Begins to decode the next batch, if it is at `offset`. Returns true if it was.
    pub(super) fn open_at(&mut self, offset: i64) -> Result<bool, Fault> {
        let is_next = self.open.is_none() && self.next_offset() == Some(offset);
        if is_next && let Some((batch, outcome)) = self.batches.pop_front() {
            self.decode_next(*batch.header(), outcome, batch.records(DECODED_BYTES_MAX))?;
        }
        Ok(is_next)
    }

    /// Takes the next record, if it is decoded and is at `offset`.
    pub(super) fn take_at(&mut self, offset: i64) -> Result<Option<Entry>, Fault> {
        let Some((entry, rest)) = self.open.take_if(|(entry, _)| entry.record.offset.0 == offset) else {
            return Ok(None);
        };
        self.decode_next(entry.header, entry.outcome, rest)?;
        Ok(Some(entry))
    }

    fn next_batch(&self) -> Option<&Batch> {
        self.batches.front().filter(|_| self.open.is_none()).map(|(batch, _)| batch)
    }

    fn decode_next(&mut self, header: Header, outcome: Outcome, mut rest: Records) -> Result<(), Fault> {
        let record = rest.next().transpose();
        let record =
            record.map_err(|error| format!("cannot decode a batch at offset {}: {error}", header.base_offset))?;
        self.open = record.map(|record| (Entry { record, outcome, header }, rest));
        Ok(())
    }
}

impl Entry {
    /// True if consumers cannot tell the two apart. Compaction changes other parts of a batch's header.
    pub(super) fn is_same(&self, other: &Entry) -> bool {
        let origin = |it: &Header| (it.producer_id, it.attributes.is_transactional(), it.attributes.is_control());
        self.record == other.record && origin(&self.header) == origin(&other.header)
    }

    /// The key by which the record replaces earlier ones. A marker or an aborted record replaces none.
    pub(super) fn compaction_key(&self) -> Option<&[u8]> {
        self.record.key.as_deref().filter(|_| !self.header.attributes.is_control() && self.outcome != Outcome::Aborted)
    }
}
