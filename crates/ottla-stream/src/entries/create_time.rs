//! The ID of a record with `CreateTime` is `0-n`, and so below every time. Commands that would lose entries because of that are rejected.

use ottla_records::{Batch, TimestampType};

use super::Entries;
use crate::command::op::{Threshold, Trim};
use crate::{EntryId, Error, IdKind, Log};

impl Entries {
    /// The error for a MINID that is a time, if it would remove records with `CreateTime` whatever their age.
    pub(super) fn trim_rejection(&mut self, log: &mut dyn Log, trim: &Trim) -> Result<Option<Error>, Error> {
        if !matches!(trim.threshold, Threshold::MinId(id) if id.ms > 0) {
            return Ok(None);
        }
        if log.ids() == IdKind::Offsets {
            return Ok(Some(needs_append_time("a MINID")));
        }
        Ok(self.begins_with_create_time(log)?.then(|| {
            Error::new(
                "ERR this MINID would delete all records from when the topic had message.timestamp.type=CreateTime, whatever their age: \
                 first trim them with MAXLEN or MINID 0-n",
            )
        }))
    }

    fn begins_with_create_time(&mut self, log: &mut dyn Log) -> Result<bool, Error> {
        let Some(first) = self.first(log)?.filter(|first| first.id == EntryId::of_record(first.offset, None)) else {
            return Ok(false);
        };
        // A client may have chosen the same ID.
        let has_create_time = |batch: &Batch| batch.header().attributes.timestamp_type() == TimestampType::CreateTime;
        Ok(log.read(first.offset, 1)?.batches.first().is_some_and(has_create_time))
    }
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
