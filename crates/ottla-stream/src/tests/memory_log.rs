//! [`MemoryLog`]: a partition in memory, with Kafka producers, transactions and faults.

use std::ops::Range;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Markers, Offset, Timestamp, TopicId, Uuid};
use ottla_records::{Batch, Header, TimestampType, check_queue_headers};

use crate::{AppendError, Appended, Error, Explicit, IdKind, Log, Read, Tail, Window};

#[derive(Clone, Debug)]
pub(super) struct MemoryLog {
    pub(super) kind: IdKind,
    pub(super) now: Timestamp,
    /// The batches that readers get. Markers and aborted batches are only gaps between them.
    pub(super) batches: Vec<Batch>,
    pub(super) start: Offset,
    pub(super) end: Offset,
    /// The start of an open transaction.
    pub(super) last_stable: Option<Offset>,
    pub(super) promotion_markers: Markers,
    pub(super) losses: Vec<Range<Offset>>,
    pub(super) append_time: Timestamp,
    pub(super) held_time: Timestamp,
    pub(super) batch_bytes_max: usize,
    /// Batches that producers append just before the stream's next appends, one before each.
    pub(super) rivals: Vec<Batch>,
    /// The number of reads that succeed.
    pub(super) reads_left: usize,
    /// The end of the offsets that are only in the bucket.
    pub(super) evicted_end: Offset,
    /// The one evicted offset that can be read, as with the smallest cache.
    pub(super) downloaded: Option<Offset>,
    /// The last evicted offset that a read has missed.
    pub(super) missed: Option<Offset>,
    /// The log end offset after each unclean election, by the epoch that it has ended.
    truncations: Vec<Offset>,
}

impl MemoryLog {
    pub(super) fn new(kind: IdKind) -> MemoryLog {
        MemoryLog {
            kind,
            now: Timestamp(1000),
            batches: Vec::new(),
            start: Offset::ZERO,
            end: Offset::ZERO,
            last_stable: None,
            promotion_markers: Markers::default(),
            losses: Vec::new(),
            append_time: Timestamp::NONE,
            held_time: Timestamp::NONE,
            batch_bytes_max: 2 << 20,
            rivals: Vec::new(),
            reads_left: usize::MAX,
            evicted_end: Offset::ZERO,
            downloaded: None,
            missed: None,
            truncations: Vec::new(),
        }
    }

    /// Appends as for a Kafka producer.
    pub(super) fn produce(&mut self, batch: Batch) -> Appended {
        self.append_time = self.append_time.max(self.held_time);
        self.write(batch)
    }

    fn write(&mut self, batch: Batch) -> Appended {
        let mut header = Header { base_offset: self.end, ..*batch.header() };
        self.append_time = self.append_time.max(self.now);
        let append_time = (self.kind != IdKind::Offsets).then_some(self.append_time);
        if let Some(time) = append_time {
            header.attributes = header.attributes.with_timestamp_type(TimestampType::LogAppendTime);
            header.max_timestamp = time;
        }
        self.batches.push(Batch::parse([&header.to_bytes(), batch.payload()].concat().into()).unwrap());
        self.end = header.next_offset();
        Appended { base_offset: header.base_offset, append_time }
    }

    /// Loses the batches from `end` on.
    pub(super) fn truncate(&mut self, end: Offset) {
        self.batches.retain(|batch| batch.header().base_offset < end);
        self.end = end;
        self.truncations.push(end);
    }
}

impl Log for MemoryLog {
    fn topic_id(&self) -> TopicId {
        TopicId(Uuid([7; 16]))
    }

    fn promotion_markers(&self) -> Markers {
        self.promotion_markers.clone()
    }

    fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.truncations.len() as i32)
    }

    fn diverged_since(&self, epoch: LeaderEpoch) -> Option<Offset> {
        self.truncations.iter().skip(epoch.0 as usize).min().copied()
    }

    fn losses(&self) -> Vec<Range<Offset>> {
        self.losses.clone()
    }

    fn ids(&self) -> IdKind {
        self.kind
    }

    fn visible(&self) -> Range<Offset> {
        self.start..self.last_stable.unwrap_or(self.end)
    }

    fn read(&mut self, from: Offset, mut bytes_max: usize) -> Result<Read, Error> {
        assert!(self.visible().contains(&from), "{from:?} is outside {:?}", self.visible());
        self.reads_left = self.reads_left.checked_sub(1).ok_or_else(|| Error::new("ERR the disk has failed"))?;
        if from < self.evicted_end {
            if self.downloaded != Some(from) {
                self.missed = Some(from);
                return Ok(Read::NotYet("the bucket is slow".to_owned()));
            }
            bytes_max = 1;
        }

        let (mut window, mut bytes) = (Window { batches: Vec::new(), end: self.visible().end }, 0);
        let first = self.batches.partition_point(|batch| batch.header().next_offset() <= from);
        for batch in &self.batches[first..] {
            if bytes >= bytes_max || batch.header().base_offset >= window.end {
                window.end = window.end.min(batch.header().base_offset);
                break;
            }
            bytes += batch.size_in_bytes();
            window.batches.push(batch.clone());
        }
        Ok(if window.batches.is_empty() { Read::End } else { Read::Records(window) })
    }

    fn decoded_bytes_max(&self) -> usize {
        4 << 20
    }

    fn batch_bytes_max(&self) -> usize {
        self.batch_bytes_max
    }

    fn tail(&self) -> Tail {
        Tail { end_offset: self.end, append_time: self.append_time }
    }

    fn append(&mut self, batch: Bytes, explicit: Option<Explicit>) -> Result<Appended, AppendError> {
        assert!(batch.len() <= self.batch_bytes_max);
        let batch = Batch::parse(batch).unwrap();
        if check_queue_headers(&batch, i64::MAX, self.now).is_err() {
            return Err(AppendError::Rejected(Error::new("ERR bad queue header")));
        }
        if let Some(rival) = self.rivals.pop() {
            self.produce(rival);
        }
        let Some(explicit) = explicit else { return Ok(self.produce(batch)) };
        if explicit.base_offset != self.end {
            return Err(AppendError::Moved);
        }
        self.held_time = explicit.next_time_min;
        Ok(self.write(batch))
    }

    fn hold_append_time(&mut self, next_time_min: Timestamp) {
        self.held_time = next_time_min;
    }
}
