//! XCLAIM and XAUTOCLAIM. Both also drop the pending entries that they find deleted.

use ottla_base::{Offset, Timestamp};

use super::{Group, Pending, Progress, too_many_pending};
use crate::command::op::{AutoClaim, Claim, DeliveryTime};
use crate::entries::{Entries, check_group_id};
use crate::limits::{PENDING_MAX, STATE_BYTES_MAX, check_reply, read_bytes_max, state_full};
use crate::{EntryId, Error, Log, Protocol, Writer};

/// XAUTOCLAIM looks at this many pending entries for each one that it may claim.
const ATTEMPTS_PER_ENTRY: usize = 10;

/// The entries that a claim has looked up in the log.
struct Lookup {
    is_just_id: bool,
    /// The entries that can be claimed, each with its offset and the end of its part of `replies`.
    claimable: Vec<(EntryId, Offset, usize)>,
    replies: Writer,
    deleted: Vec<EntryId>,
}

impl Group {
    /// XCLAIM.
    pub(crate) fn claim(
        &mut self,
        entries: &mut Entries,
        log: &mut dyn Log,
        claim: &Claim,
        others_bytes: usize,
        now: Timestamp,
        out: &mut Writer,
    ) -> Result<(), Error> {
        check_group_id(claim.last_delivered_id, log)?;
        let (owner, mut lookup) = (self.see(&claim.consumer, others_bytes, now)?, Lookup::new(claim.is_just_id));
        let is_idle =
            |pending: Option<&Pending>| pending.is_none_or(|pending| pending.idle_ms(now) >= claim.idle_ms_min);
        for &id in &claim.ids {
            let pending = self.pending.get(&id);
            if pending.is_some() || claim.is_forced {
                lookup.add(entries, log, id, pending, is_idle(pending))?;
                check_reply(lookup.replies.len())?;
            }
        }
        let new = lookup.claimable.iter().filter(|(id, ..)| !self.pending.contains_key(id));
        if self.pending.len() + new.count() > PENDING_MAX {
            return Err(too_many_pending());
        }
        if lookup.claimable.len() > self.room_for_pending(&owner, others_bytes, STATE_BYTES_MAX)? {
            return Err(state_full());
        }

        if claim.last_delivered_id > self.progress.last_delivered_id {
            self.set_progress(Progress {
                last_delivered_id: claim.last_delivered_id,
                next_offset: None,
                ..self.progress
            });
        }
        self.acknowledge(&lookup.deleted);
        let (array_start, delivery_time) = (out.len(), delivery_time(claim.delivery_time, now));
        let (mut count, mut reply_start) = (0, 0);
        for &(id, offset, reply_end) in &lookup.claimable {
            // An ID that occurs twice may no longer be idle the second time.
            let pending = self.pending.get(&id);
            if is_idle(pending) {
                let raised =
                    pending.map_or(1, |pending| pending.delivery_count).saturating_add((!claim.is_just_id).into());
                let delivery_count = claim.delivery_count.unwrap_or(raised);
                self.insert_pending(id, Pending { offset, owner: owner.clone(), delivery_time, delivery_count });
                self.activate(&owner, now);
                out.raw(&lookup.replies.as_bytes()[reply_start..reply_end]);
                count += 1;
            }
            reply_start = reply_end;
        }
        out.array_since(array_start, count);
        Ok(())
    }

    /// XAUTOCLAIM.
    pub(crate) fn auto_claim(
        &mut self,
        entries: &mut Entries,
        log: &mut dyn Log,
        claim: &AutoClaim,
        others_bytes: usize,
        now: Timestamp,
        out: &mut Writer,
    ) -> Result<(), Error> {
        let (owner, mut lookup) = (self.see(&claim.consumer, others_bytes, now)?, Lookup::new(claim.is_just_id));
        let count = claim.count.min(self.room_for_pending(&owner, others_bytes, STATE_BYTES_MAX)?);
        let mut rest = self.pending.range(claim.first..);
        for (&id, pending) in rest.by_ref().take(claim.count.saturating_mul(ATTEMPTS_PER_ENTRY)) {
            lookup.add(entries, log, id, Some(pending), pending.idle_ms(now) >= claim.idle_ms_min)?;
            if lookup.claimable.len() + lookup.deleted.len() == count || lookup.replies.len() > read_bytes_max() {
                break;
            }
        }
        let cursor = rest.next().map_or(EntryId::MIN, |(&id, _)| id);

        self.acknowledge(&lookup.deleted);
        for &(id, offset, _) in &lookup.claimable {
            let delivery_count = self.pending[&id].delivery_count.saturating_add((!claim.is_just_id).into());
            self.insert_pending(id, Pending { offset, owner: owner.clone(), delivery_time: now, delivery_count });
            self.activate(&owner, now);
        }
        out.array(3);
        out.id(cursor);
        out.array(lookup.claimable.len());
        out.raw(lookup.replies.as_bytes());
        out.array(lookup.deleted.len());
        lookup.deleted.iter().for_each(|&id| out.id(id));
        Ok(())
    }
}

impl Lookup {
    fn new(is_just_id: bool) -> Lookup {
        // Entries and IDs are the same in both protocols.
        Lookup { is_just_id, claimable: Vec::new(), replies: Writer::new(Protocol::Resp2), deleted: Vec::new() }
    }

    /// Looks up `id`. Its record is read only if the reply needs it.
    fn add(
        &mut self,
        entries: &mut Entries,
        log: &mut dyn Log,
        id: EntryId,
        pending: Option<&Pending>,
        is_idle: bool,
    ) -> Result<(), Error> {
        let hint = pending.map(|pending| pending.offset);
        let offset = if is_idle && !self.is_just_id {
            entries.write_one(log, id, hint, &mut self.replies)?
        } else {
            entries.offset_of(log, id, hint)?
        };
        match offset {
            None if pending.is_some_and(|pending| pending.is_lost(log)) => {}
            None => self.deleted.push(id),
            Some(_) if !is_idle => {}
            Some(offset) => {
                if self.is_just_id {
                    self.replies.id(id);
                }
                self.claimable.push((id, offset, self.replies.len()));
            }
        }
        Ok(())
    }
}

/// A time in the future or before 1970 stands for now, since it may come from a client's clock.
fn delivery_time(wanted: Option<DeliveryTime>, now: Timestamp) -> Timestamp {
    let time = wanted.map(|wanted| match wanted {
        DeliveryTime::IdleMs(idle_ms) => now.0.saturating_sub(idle_ms),
        DeliveryTime::At(time) => time,
    });
    time.filter(|time| (0..=now.0).contains(time)).map_or(now, Timestamp)
}
