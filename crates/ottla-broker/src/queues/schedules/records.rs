//! The job of a tick as a record: [`JobRecord`] writes it, and [`Search`] finds it again.

use std::collections::BTreeMap;
use std::ops::Range;

use ottla_base::queue_headers::{SCHEDULE, SCHEDULE_GROUP, TICK};
use ottla_base::{CollectMap as _, Offset, ProducerId, Timestamp};
use ottla_protocol::ErrorCode;
use ottla_protocol::schedule::Schedule;
use ottla_queue::{IntendedJob, ScheduleId};
use ottla_records::{BatchBuilder, Compression, Record, ValidationError, batches, check_queue_headers};
use ottla_replica::{Isolation, Partition};

use crate::error::Failure;

/// The size up to which jobs share a batch. A worker that takes one job makes the broker read all of its batch.
const BATCH_BYTES: usize = 16 << 10;

/// The bytes that one step of a search reads.
const READ_BYTES: usize = 1 << 20;

/// The record of one tick.
pub(super) struct JobRecord<'a> {
    schedule: &'a Schedule,
    /// `None` for the group that is named like the topic.
    group_id: Option<&'a str>,
    tick: String,
}

/// Jobs in batches, and those that the topic does not accept.
#[derive(Default)]
pub(super) struct Composed {
    pub(super) batches: Vec<(BatchBuilder, Vec<IntendedJob>)>,
    pub(super) rejected: Vec<(IntendedJob, String)>,
}

/// Looks for the jobs of intents in the log.
pub(super) struct Search {
    wanted: BTreeMap<ScheduleId, IntendedJob>,
    /// The offsets that are left to read.
    offsets: Range<Offset>,
    pub(super) found: Vec<(IntendedJob, Offset)>,
}

impl<'a> JobRecord<'a> {
    pub(super) fn new(partition: &Partition, group_id: &'a str, schedule: &'a Schedule, tick: Timestamp) -> Self {
        let group_id = (group_id != partition.topic_partition().topic.as_str()).then_some(group_id);
        JobRecord { schedule, group_id, tick: tick.to_string() }
    }

    /// Checks that the topic accepts the record, and returns the size of a batch with only it.
    pub(super) fn check(&self, partition: &Partition, now: Timestamp) -> Result<usize, String> {
        if partition.validates_schemas() {
            return Err("the topic validates schemas, and the jobs of a schedule are plain text".to_owned());
        }
        let mut batch = BatchBuilder::new(Compression::None);
        self.append_to(&mut batch, now);
        let bytes = batch.size_in_bytes();
        let bytes_max = batch_bytes_max(partition);
        if bytes > bytes_max {
            return Err(format!("the job has {bytes} bytes, and the topic's max.message.bytes allows it {bytes_max}"));
        }
        match check_queue_headers(&batch.build(), partition.config().queue.delay_max_ms, now) {
            Ok(()) => Ok(bytes),
            Err(ValidationError::InvalidRecords(errors)) => Err(errors.iter().map(|it| it.cause.to_string()).collect()),
            Err(error) => Err(error.to_string()),
        }
    }

    fn append_to(&self, batch: &mut BatchBuilder, now: Timestamp) {
        let Schedule { name, value, headers, .. } = self.schedule;
        let own = headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let added = [(SCHEDULE, name.as_str()), (TICK, self.tick.as_str())];
        let all = own.chain(added).chain(self.group_id.map(|group_id| (SCHEDULE_GROUP, group_id)));
        let headers: Vec<_> = all.map(|(name, value)| (name, Some(value.as_bytes()))).collect();
        batch.append_with_headers(now, Some(name.as_bytes()), Some(value.as_bytes()), &headers);
    }
}

/// Writes the records of `jobs`. The topic's settings may have changed since a schedule was set, and its job must then
/// not hold up the others.
pub(super) fn compose(partition: &Partition, jobs: Vec<IntendedJob>, now: Timestamp) -> Composed {
    let bytes_max = batch_bytes_max(partition).min(BATCH_BYTES);
    let mut composed = Composed::default();
    for job in jobs {
        let record = JobRecord::new(partition, &job.id.group_id, &job.schedule, job.intent.tick);
        let bytes = match record.check(partition, now) {
            Ok(bytes) => bytes,
            Err(reason) => {
                composed.rejected.push((job, reason));
                continue;
            }
        };
        let open = composed.batches.pop_if(|(batch, _)| batch.size_in_bytes() + bytes <= bytes_max);
        let (mut batch, mut in_batch) = open.unwrap_or_else(|| (BatchBuilder::new(Compression::None), Vec::new()));
        record.append_to(&mut batch, now);
        in_batch.push(job);
        composed.batches.push((batch, in_batch));
    }
    composed
}

/// The largest batch that the topic accepts even if its `compression.type` makes it grow.
fn batch_bytes_max(partition: &Partition) -> usize {
    let config = partition.config();
    let limit = config.rules.max_message_bytes.min(config.rules.segment_bytes);
    if config.rules.compression.is_some() { limit.saturating_sub(limit / 64 + 64) } else { limit }
}

impl Search {
    /// A search for `jobs` below `end`, which the high watermark has reached.
    pub(super) fn new(jobs: Vec<IntendedJob>, end: Offset) -> Search {
        let start = jobs.iter().map(|job| job.intent.from).min().unwrap_or(end);
        let wanted = jobs.into_iter().map(|job| (job.id.clone(), job)).collect_map();
        Search { wanted, offsets: start..end, found: Vec::new() }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.wanted.is_empty() || self.offsets.is_empty()
    }

    /// Reads the next batches. Blocks.
    pub(super) fn step(mut self, partition: &Partition) -> Result<Search, Failure> {
        // A deleted job counts as missing, and is added again. It is unlikely to have run, because the write of its
        // acknowledgement would also have ended its intent.
        self.offsets.start = self.offsets.start.max(partition.log_start_offset());
        if self.offsets.is_empty() {
            return Ok(self);
        }
        let (bytes, _) = partition.read_batches(self.offsets.clone(), READ_BYTES, Isolation::ReadUncommitted)?;
        // Only compaction leaves offsets without a batch.
        self.offsets.start = self.offsets.end;
        for batch in batches(bytes) {
            let batch = batch.map_err(|_| ErrorCode::CorruptMessage)?;
            self.offsets.start = batch.header().next_offset();
            if batch.header().producer_id == ProducerId::NONE {
                for record in batch.records(usize::MAX) {
                    self.visit(partition, &record.map_err(|error| Failure::new(ErrorCode::CorruptMessage, error))?);
                }
            }
        }
        Ok(self)
    }

    fn visit(&mut self, partition: &Partition, record: &Record) {
        let header = |name: &str| {
            let header = record.headers.iter().find(|header| header.key == name.as_bytes())?;
            str::from_utf8(header.value.as_deref()?).ok()
        };
        let Some((name, tick)) = header(SCHEDULE).zip(header(TICK)) else { return };
        let id = ScheduleId::new(header(SCHEDULE_GROUP).unwrap_or(partition.topic_partition().topic.as_str()), name);
        if self.wanted.get(&id).is_some_and(|job| tick.parse() == Ok(job.intent.tick.0)) {
            self.found.extend(self.wanted.remove(&id).map(|job| (job, record.offset)));
        }
    }
}
