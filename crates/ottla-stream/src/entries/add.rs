//! XADD. Consecutive commands become one batch, whose IDs follow from its append unless one of them needs an [`crate::ID_HEADER`].

use bytes::Bytes;
use ottla_base::Timestamp;
use ottla_records::{Batch, BatchBuilder};

use super::{Entries, Position, check_ids_rise, time_after};
use crate::command::op::{Add, NewId, Op};
use crate::format::{Encoder, id_header};
use crate::id::ms_of;
use crate::{AppendError, Appended, Command, EntryId, Error, Explicit, IdKind, Log, Tail};

/// The number of times that a batch with explicit IDs is built while Kafka producers keep taking its offsets.
const ATTEMPTS_MAX: usize = 8;

/// The largest batch under any setting. JSON can make a value six times as long, and a batch must stay below 2 GiB.
const BATCH_BYTES_MAX: usize = 256 << 20;

/// An append time that is further ahead of the clock than this is left from an ID that XSETID has taken back.
const AHEAD_MS_MAX: i64 = 1000;

/// One XADD.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Addition<'a> {
    pub(crate) add: &'a Add,
    /// Names and values in turn.
    pub(crate) fields: &'a [Bytes],
    /// True if this belongs in the same batch as the one before it, unless that gets too large.
    pub(crate) is_joined: bool,
}

/// A batch that is ready to be appended.
struct Plan {
    batch: BatchBuilder,
    /// The result of each XADD. Without `explicit`, the IDs are yet to be filled in.
    ids: Vec<Result<EntryId, Error>>,
    explicit: Option<Explicit>,
}

/// The reason why some XADDs have not become a batch.
enum Failure {
    /// Only the first `fitting` of them fit into `bytes_max`.
    TooLarge {
        fitting: usize,
        bytes_max: usize,
    },
    Other(Error),
}

impl Entries {
    /// Returns the result of each of `additions`. A batch that fails is split until the failure hits only those that cause it.
    pub(crate) fn add(
        &mut self,
        log: &mut dyn Log,
        additions: &[Addition<'_>],
        now: Timestamp,
    ) -> Vec<Result<EntryId, Error>> {
        let (mut results, mut parts) = (Vec::with_capacity(additions.len()), vec![additions]);
        while let Some(part) = parts.pop() {
            match self.add_as_one_batch(log, part, now) {
                Ok(ids) => results.extend(ids),
                Err(failure) => match failure.split_point(part) {
                    Some(index) => parts.extend([&part[index..], &part[..index]]),
                    None => results.extend(std::iter::repeat_n(Err(failure.into_error()), part.len())),
                },
            }
        }
        results
    }

    /// An ID that no record in the log exceeds, even if it has not been read.
    pub(super) fn last_id_bound(&self, tail: Tail) -> EntryId {
        if tail.end_offset > self.seen_end.max(self.appended_end) {
            return self.head.last_id.max(EntryId::of_record(tail.end_offset + -1, Some(tail.append_time)));
        }
        self.head.last_id
    }

    fn add_as_one_batch(
        &mut self,
        log: &mut dyn Log,
        additions: &[Addition<'_>],
        now: Timestamp,
    ) -> Result<Vec<Result<EntryId, Error>>, Failure> {
        for _ in 0..ATTEMPTS_MAX {
            let Plan { batch, mut ids, explicit } = self.plan(log, additions, now)?;
            if batch.record_count() == 0 {
                return Ok(ids);
            }
            match log.append(batch.build().bytes(), explicit) {
                Ok(appended) => {
                    self.on_append(log, appended, &mut ids, explicit.is_some());
                    self.trim_after(log, appended, additions, &ids);
                    return Ok(ids);
                }
                Err(AppendError::Rejected(error)) => return Err(Failure::Other(error)),
                Err(AppendError::Moved) => {}
            }
        }
        let error =
            Error::new("TRYAGAIN Kafka producers keep appending to this stream, so the entry could not get its ID");
        Err(Failure::Other(error))
    }

    fn plan(&mut self, log: &mut dyn Log, additions: &[Addition<'_>], now: Timestamp) -> Result<Plan, Failure> {
        let (kind, bytes_max) = (log.ids(), log.batch_bytes_max().min(BATCH_BYTES_MAX));
        let has_chosen_id = kind != IdKind::Offsets && additions.iter().any(|addition| addition.add.id != NewId::Auto);
        if has_chosen_id {
            self.catch_up(log).map_err(Failure::Other)?;
        }
        let (tail, topic_id) = (log.tail(), log.topic_id());
        let mut last_id = self.last_id_bound(tail);
        let is_explicit = has_chosen_id || needs_explicit_ids(last_id, kind, tail, now);

        let mut batch = if is_explicit { BatchBuilder::default().with_entry_ids() } else { BatchBuilder::default() };
        let (mut encoder, mut ids) = (Encoder::default(), Vec::new());
        for (fitting, Addition { add, fields, .. }) in additions.iter().enumerate() {
            let check_size =
                |bytes| if bytes > bytes_max { Err(Failure::TooLarge { fitting, bytes_max }) } else { Ok(()) };
            let id = self.check_add(log, add, kind).and_then(|()| {
                if is_explicit || add.id != NewId::Auto { next_id(add.id, last_id, kind, now) } else { Ok(last_id) }
            });
            if let Ok(id) = id {
                check_size(fields.iter().map(Bytes::len).sum())?;
                let header =
                    is_explicit.then(|| id_header(id, topic_id, tail.end_offset + batch.record_count() as i64));
                encoder.append(&mut batch, fields, header.as_deref(), now);
                check_size(batch.size_in_bytes())?;
                last_id = id;
            }
            ids.push(id);
        }
        let explicit = is_explicit
            .then(|| Explicit { base_offset: tail.end_offset, next_time_min: time_after(last_id, log, now) });
        Ok(Plan { batch, ids, explicit })
    }

    fn check_add(&mut self, log: &mut dyn Log, add: &Add, kind: IdKind) -> Result<(), Error> {
        check_ids_rise(self.head.last_id, kind)?;
        // If the log cannot be read, the entry is added and nothing is trimmed.
        add.trim.and_then(|trim| self.trim_rejection(log, &trim).ok().flatten()).map_or(Ok(()), Err)
    }

    fn on_append(&mut self, log: &dyn Log, appended: Appended, ids: &mut [Result<EntryId, Error>], is_explicit: bool) {
        let mut last = Position { offset: appended.base_offset + -1, id: EntryId::MIN };
        for id in ids.iter_mut().flatten() {
            last.offset += 1;
            if !is_explicit {
                *id = EntryId::of_record(last.offset, appended.append_time);
            }
            last.id = *id;
        }
        let end = last.offset + 1;
        (self.head.last_id, self.appended_end) = (self.head.last_id.max(last.id), end);
        self.gaps.on_append(appended.base_offset..end);
        self.observe(log);
        if self.offsets.end >= end {
            (self.head.records_end, self.seen_end, self.last) = (end, end, Some(Some(last)));
        }
        // The clock does not tell the next leader this ID, and its record may be deleted by then, or behind an open transaction.
        self.is_head_changed |= is_explicit;
    }

    /// Carries out the MAXLEN and MINID of the appended entries, each as if its entry were the last.
    fn trim_after(
        &mut self,
        log: &mut dyn Log,
        appended: Appended,
        additions: &[Addition<'_>],
        ids: &[Result<EntryId, Error>],
    ) {
        let added = additions.iter().zip(ids).filter(|(_, id)| id.is_ok());
        for ((addition, _), count) in added.zip(1..) {
            if let Some(trim) = &addition.add.trim
                && self.trim_below(log, trim, appended.base_offset + count).is_err()
            {
                // The entries are added, so their clients must not get an error. A later XADD trims.
                return;
            }
        }
    }
}

impl Command {
    /// The record of an XADD as a batch of its own, for checks before the command runs. `None` for other commands, and
    /// if the fields alone exceed `batch_bytes_max`, for which the stream rejects them.
    pub fn record(&self, batch_bytes_max: usize) -> Option<Batch> {
        let Op::Add(add) = &self.op else { return None };
        let fields = &self.args()[add.fields_index..];
        if fields.iter().map(Bytes::len).sum::<usize>() > batch_bytes_max.min(BATCH_BYTES_MAX) {
            return None;
        }
        let mut batch = BatchBuilder::default();
        Encoder::default().append(&mut batch, fields, None, Timestamp(0));
        Some(batch.build())
    }
}

impl Failure {
    /// The index at which `additions` are split into two batches. Only their size separates those of a MULTI.
    fn split_point(&self, additions: &[Addition<'_>]) -> Option<usize> {
        let is_boundary = |index: &usize| !additions[*index].is_joined;
        match *self {
            Failure::TooLarge { fitting, .. } => {
                (additions.len() > 1).then(|| (1..=fitting).rfind(is_boundary).unwrap_or(fitting.max(1)))
            }
            Failure::Other(_) => {
                (1..additions.len()).filter(is_boundary).min_by_key(|index| index.abs_diff(additions.len() / 2))
            }
        }
    }

    fn into_error(self) -> Error {
        match self {
            Failure::TooLarge { bytes_max, .. } => {
                Error::new(format!("ERR the entry exceeds the topic's max.message.bytes ({bytes_max})"))
            }
            Failure::Other(error) => error,
        }
    }
}

/// Fails if the topic does not let a client choose `id`.
pub(super) fn check_chosen_id(id: EntryId, kind: IdKind, now: Timestamp) -> Result<(), Error> {
    match kind {
        IdKind::Offsets => {
            Err(Error::new("ERR an explicit ID needs a topic with message.timestamp.type=LogAppendTime"))
        }
        IdKind::AppendTimes if id.ms > ms_of(now) => {
            Err(Error::new("ERR an ID that is ahead of the clock needs a topic with redis.stream=true"))
        }
        IdKind::AppendTimes | IdKind::Any => Ok(()),
    }
}

/// Returns true if the ID that follows from a plain append would not be what `*` means: the clock's time, or else that of `last_id`.
fn needs_explicit_ids(last_id: EntryId, kind: IdKind, tail: Tail, now: Timestamp) -> bool {
    let plain_id = EntryId::of_record(tail.end_offset, Some(tail.append_time));
    match kind {
        IdKind::Offsets => false,
        _ if last_id.ms >= ms_of(now) => plain_id.ms != last_id.ms || plain_id <= last_id,
        IdKind::AppendTimes => false,
        IdKind::Any => tail.append_time.0 > now.0.saturating_add(AHEAD_MS_MAX),
    }
}

/// The ID that Redis gives to the entry after `last_id`.
fn next_id(wanted: NewId, last_id: EntryId, kind: IdKind, now: Timestamp) -> Result<EntryId, Error> {
    let exhausted = || Error::new("ERR The stream has exhausted the last possible ID, unable to add more items");
    let following = last_id.next().ok_or_else(exhausted)?;
    let id = match wanted {
        NewId::Auto => {
            return Ok(following.max(EntryId { ms: ms_of(now), seq: 0 }));
        }
        NewId::Within(ms) if ms == following.ms => following,
        NewId::Within(ms) => EntryId { ms, seq: 0 },
        NewId::Exact(id) => id,
    };
    check_chosen_id(id, kind, now)?;
    if id <= last_id {
        return Err(Error::new("ERR The ID specified in XADD is equal or smaller than the target stream top item"));
    }
    Ok(id)
}
