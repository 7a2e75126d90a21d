//! The ID of a record with `CreateTime` is `0-n`, and so below every time. Commands that would lose entries because of that are rejected.
//!
//! Such records may also lie between those with `LogAppendTime`, if the topic had lost that setting for a while.

use ottla_records::{Batch, TimestampType};

use super::cache::PROBE_BYTES;
use super::{Entries, Position};
use crate::command::op::{Threshold, Trim};
use crate::{EntryId, Error, IdKind, Log};

impl Entries {
    /// The error for a MINID that is a time, if it would remove records with `CreateTime` whatever their age.
    pub(super) fn trim_rejection(&mut self, log: &mut dyn Log, trim: &Trim) -> Result<Option<Error>, Error> {
        let Threshold::MinId(id @ EntryId { ms: 1.., .. }) = trim.threshold else { return Ok(None) };
        if log.ids() == IdKind::Offsets {
            return Ok(Some(needs_append_time("a MINID")));
        }

        // Append times rise, so the last trimmed entry proves the age of all before it.
        let point = self.seek(log, id)?.map_or(self.offsets.end, |kept| kept.offset);
        let (first, last) = (self.first(log)?, self.previous(log, self.offsets.start..point)?);
        Ok((has_create_time(log, first)? || has_create_time(log, last)?).then(|| {
            Error::new(
                "ERR this MINID would delete all records from when the topic had message.timestamp.type=CreateTime, whatever their age: \
                 first trim them with MAXLEN or MINID 0-n",
            )
        }))
    }

    /// The entry behind the one with `id`, if that ID names its offset. Unlike a search, this does not rely on rising IDs.
    pub(super) fn successor(&mut self, log: &mut dyn Log, id: EntryId) -> Result<Option<Position>, Error> {
        let (offset, end) = (id.likely_offset(), self.offsets.end);
        if !self.offsets.contains(&offset)
            || self.next(log, offset..offset + 1, PROBE_BYTES)?.is_none_or(|it| it.id != id)
        {
            return Ok(None);
        }
        self.next(log, offset + 1..end, PROBE_BYTES)
    }
}

/// True if there is an `entry`, and its record has `CreateTime`.
pub(crate) fn has_create_time(log: &mut dyn Log, entry: Option<Position>) -> Result<bool, Error> {
    let Some(entry) = entry.filter(|entry| entry.id == EntryId::of_record(entry.offset, None)) else {
        return Ok(false);
    };

    // A client may have chosen the same ID.
    let has_it = |batch: &Batch| batch.header().attributes.timestamp_type() == TimestampType::CreateTime;
    Ok(log.window(entry.offset, 1)?.batches.first().is_some_and(has_it))
}

/// Fails if a group that is set to `id` would never get an entry.
pub(crate) fn check_group_id(id: EntryId, log: &dyn Log) -> Result<(), Error> {
    if id.ms > 0 && log.ids() == IdKind::Offsets { Err(needs_append_time("a group's ID")) } else { Ok(()) }
}

/// Fails if new entries get IDs below `last_id`, because the topic has gone back to `CreateTime`.
pub(crate) fn check_ids_rise(last_id: EntryId, kind: IdKind) -> Result<(), Error> {
    if last_id.ms > 0 && kind == IdKind::Offsets {
        return Err(Error::new(format!(
            "ERR the topic now has CreateTime, so new IDs would be below {last_id}: set its message.timestamp.type=LogAppendTime"
        )));
    }
    Ok(())
}

fn needs_append_time(subject: &str) -> Error {
    Error::new(format!(
        "ERR {subject} with a time needs a topic with message.timestamp.type=LogAppendTime: all IDs of this one are 0-n"
    ))
}
