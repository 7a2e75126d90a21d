//! XPENDING.

use ottla_base::Timestamp;

use super::{Group, Pending};
use crate::command::op::PendingRange;
use crate::limits::check_reply;
use crate::{EntryId, Error, Writer};

impl Group {
    /// The short form: the number of pending entries, the first and the last, and the number of each consumer that has any.
    pub(crate) fn write_pending_summary(&self, out: &mut Writer) -> Result<(), Error> {
        out.array(4);
        out.count(self.pending.len());
        let Some(((&first, _), (&last, _))) = self.pending.first_key_value().zip(self.pending.last_key_value()) else {
            out.null();
            out.null();
            out.null_array();
            return Ok(());
        };
        out.id(first);
        out.id(last);
        let owners = self.consumers.iter().filter(|(_, consumer)| !consumer.pending.is_empty());
        out.array(owners.clone().count());
        for (name, consumer) in owners {
            out.array(2);
            out.bulk(name);
            out.bulk(consumer.pending.len().to_string().as_bytes());
            check_reply(out.len())?;
        }
        Ok(())
    }

    /// The long form: the entries in `range`.
    pub(crate) fn write_pending_range(
        &self,
        range: &PendingRange,
        now: Timestamp,
        out: &mut Writer,
    ) -> Result<(), Error> {
        let Some(name) = &range.consumer else {
            return write_entries(self.pending.range(range.first..), range, now, out);
        };
        let ids = self.consumers.get(&name[..]).into_iter().flat_map(|consumer| consumer.pending.range(range.first..));
        write_entries(ids.map(|id| (id, &self.pending[id])), range, now, out)
    }
}

fn write_entries<'a>(
    from_first: impl Iterator<Item = (&'a EntryId, &'a Pending)>,
    range: &PendingRange,
    now: Timestamp,
    out: &mut Writer,
) -> Result<(), Error> {
    let within = from_first.take_while(|(id, _)| **id <= range.last);
    let (array_start, mut count) = (out.len(), 0);
    for (&id, pending) in within.filter(|(_, pending)| pending.idle_ms(now) >= range.idle_ms_min).take(range.count) {
        out.array(4);
        out.id(id);
        out.bulk(&pending.owner);
        out.integer(pending.idle_ms(now));
        out.integer(pending.delivery_count);
        check_reply(out.len())?;
        count += 1;
    }
    out.array_since(array_start, count);
    Ok(())
}
