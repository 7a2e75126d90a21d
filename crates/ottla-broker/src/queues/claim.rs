//! [`Claim`]: the records that one fetch takes from one queue, from their reservation to their delivery.
//!
//! A worker reserves offsets, reads their batches without the lock, and grants what it has read. Offsets with nothing
//! to deliver are finished on the way. As in Kafka, transaction markers are delivered, and clients acknowledge them as
//! gaps.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::BytesMut;
use ottla_base::{Instant, Now, Offset, RetryOverride, Timestamp};
use ottla_coordinator::PartitionId;
use ottla_protocol::ErrorCode;
use ottla_queue::{Acquired, Cursors, Policy, Queue, Suspicion, Ticket, Want};
use ottla_records::{Batch, batches, retry_overrides};
use ottla_replica::OffsetLookup;
use ottla_settings::OffsetReset;
use ottla_storage::AbortedTxn;

use super::ShareSession;
use super::fetch::{Delivery, RESPONSE_BYTES_MAX};
use super::keys::read_keys;
use super::large_batches::{cut_down, is_worth_cutting, read_ahead_bytes};
use super::leader::{LeaderQueues, isolation_of};
use super::measure::follow_log_start;
use super::read_ahead::{LastClaim, ReadAhead};
use crate::error::Failure;
use crate::partitions::is_void;

/// The age of a grant from which the stored lock is corrected at the delivery.
const GRANT_AGE_MAX: Duration = Duration::from_secs(1);

/// The records that an ordered queue takes in at a time, so that one read finds many keys.
const ORDERED_INTAKE: u64 = 512;

/// The error of a read whose records the next claim may get, or find deleted: the log start has moved, another claim has used up the
/// read-ahead, or they are being downloaded from the bucket.
const TRY_AGAIN: ErrorCode = ErrorCode::OffsetOutOfRange;

/// The limits of one claim.
pub(super) struct ClaimTerms {
    /// The queue's policy, and the place at which it is created if it does not exist; `None` if it must exist.
    pub(super) policy: Policy,
    pub(super) offset_reset: Option<OffsetReset>,
    /// True after a recovery, which may have lost queues.
    pub(super) is_deletion_paused: bool,
    pub(super) records_max: u64,
    /// True if `records_max` may be exceeded up to the end of a batch.
    pub(super) rounds_up: bool,
    pub(super) bytes_max: usize,
    /// True if the fetch has records of other partitions. Otherwise the first batch may exceed `bytes_max`.
    pub(super) has_others: bool,
}

/// Reserved or granted records. If the claim is dropped before their delivery, they are ready again.
pub(super) struct Claim {
    leader: Arc<LeaderQueues>,
    group_id: Arc<str>,
    member_id: Arc<str>,
    ticket: Ticket,
    /// Ascending.
    reserved: Vec<Range<Offset>>,
    batches: BytesMut,
    record_count: u64,
    began_at: Instant,
    /// The source of the batches, in place of the log.
    read_ahead: Option<Arc<ReadAhead>>,
    /// True if the queue's cursors have moved.
    pub(super) has_advanced: bool,
    suspicion: Option<Suspicion>,
}

/// The offsets that a claim has read.
#[derive(Default)]
struct Scan {
    /// Those without anything to deliver.
    void: Vec<Range<Offset>>,
    /// The offset up to which all reserved ones are read.
    end: Offset,
    /// The bytes that their records would take in a read-ahead.
    read_ahead_bytes: usize,
    /// The records with retry settings of their own, or with a priority.
    retries: Vec<(Offset, RetryOverride)>,
}

impl Claim {
    pub(super) fn new(leader: Arc<LeaderQueues>, session: &ShareSession, ticket: Ticket) -> Claim {
        let began_at = leader.now().monotonic;
        Claim {
            leader,
            group_id: session.group_id.clone(),
            member_id: session.member_id.clone(),
            ticket,
            reserved: Vec::new(),
            batches: BytesMut::new(),
            record_count: 0,
            began_at,
            read_ahead: None,
            has_advanced: false,
            suspicion: None,
        }
    }

    pub(super) fn partition_id(&self) -> PartitionId {
        self.leader.id()
    }

    pub(super) fn record_count(&self) -> u64 {
        self.record_count
    }

    pub(super) fn size_in_bytes(&self) -> usize {
        self.batches.len()
    }

    /// Returns true if the fetch must take no records besides these.
    pub(super) fn is_exclusive(&self) -> bool {
        self.suspicion.is_some() && self.record_count > 0
    }

    /// Returns true if the records are in memory, so that [`Claim::fill`] does not block.
    pub(super) fn find_in_memory(&mut self, terms: &ClaimTerms) -> bool {
        self.read_ahead = self.leader.read_ahead(&self.group_id, terms.records_max);
        self.read_ahead.is_some()
    }

    /// Reserves, reads and grants records. Blocks.
    pub(super) fn fill(mut self, terms: &ClaimTerms) -> Result<Claim, Failure> {
        if self.read_ahead.is_none() && self.with_queue(|_, _| ()).is_none() {
            match self.create_queue(terms) {
                Err(failure) if failure.code == TRY_AGAIN => return Ok(self),
                created => created?,
            }
        }
        follow_log_start(&self.leader, &self.group_id);
        let ticket = self.ticket;
        let end = self.leader.partition.visible_end(isolation_of(&terms.policy));
        let end = self.read_ahead.as_ref().map_or(end, |read_ahead| read_ahead.end());
        if self.read_ahead.is_none() {
            self.prepare_order(end, terms)?;
        }
        self.reserve(terms.records_max, end, terms, |queue, want, now| queue.reserve(ticket, want, now))?;
        if self.reserved.is_empty() && self.read_ahead.is_none() && self.take_in_prioritized(end, terms)? {
            self.reserve(terms.records_max, end, terms, |queue, want, now| queue.reserve(ticket, want, now))?;
        }
        self.suspicion =
            self.reserved.first().and_then(|first| self.with_queue(|queue, _| queue.suspicion(first.start))?);
        let mut scan = Scan::default();
        match self.read(terms, &mut scan) {
            Err(failure) if failure.code == TRY_AGAIN => (),
            Err(failure) if self.record_count == 0 => return Err(failure),
            // The next claim meets the error again.
            Ok(()) | Err(_) => (),
        }
        self.with_queue(|queue, now| {
            scan.void.into_iter().for_each(|offsets| queue.discard(offsets, now));
            scan.retries.into_iter().for_each(|(offset, retry)| queue.override_retry(ticket, offset, retry));
            for offsets in &self.reserved {
                queue.grant(ticket, offsets.start..offsets.end.min(scan.end), &self.member_id);
                queue.revoke(ticket, offsets.start.max(scan.end)..offsets.end, now);
            }
        });
        match (self.read_ahead.take(), self.record_count) {
            (Some(_), 0) => self.leader.set_read_ahead(&self.group_id, None),
            (None, records @ 1..) if self.leader.read_ahead(&self.group_id, records).is_none() => {
                let last = LastClaim { records, bytes: scan.read_ahead_bytes, rounds_up: terms.rounds_up };
                self.leader.set_read_ahead(&self.group_id, ReadAhead::read(&self.leader, &self.group_id, last));
            }
            _ => (),
        }
        Ok(self)
    }

    /// Reads the batches of records that the member of `session` holds already, and returns the records that they cover. Blocks.
    pub(super) fn read_held(
        leader: Arc<LeaderQueues>,
        session: &ShareSession,
        mut held: Vec<Acquired>,
    ) -> Result<Delivery, Failure> {
        // No turn has this ticket, so the claim changes nothing.
        let mut claim = Claim::new(leader, session, Ticket(0));
        let policy = claim.with_queue(|queue, _| *queue.policy()).ok_or(ErrorCode::NotLeaderOrFollower)?;
        let terms = ClaimTerms {
            policy,
            offset_reset: None,
            is_deletion_paused: false,
            records_max: 0,
            rounds_up: false,
            bytes_max: RESPONSE_BYTES_MAX,
            has_others: false,
        };
        claim.reserved = held.iter().map(|it| it.offsets.clone()).collect();

        let mut scan = Scan::default();
        // The take retries after this error.
        let retriable =
            |failure: Failure| if failure.code == TRY_AGAIN { ErrorCode::OffsetNotAvailable.into() } else { failure };
        claim.read(&terms, &mut scan).map_err(retriable)?;
        held.iter_mut().for_each(|it| it.offsets.end = it.offsets.end.min(scan.end));
        held.retain(|it| !it.offsets.is_empty());
        Ok((std::mem::take(&mut claim.batches).freeze(), held))
    }

    /// Starts the locks, unless `session` has ended. The grant must be durable.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER if the queue has ended since. The next leader has the grant, and only a repeat gets it.
    pub(super) fn deliver(mut self, session: &ShareSession) -> Result<Delivery, Failure> {
        // A session ends before it releases its records under the queue's lock, so it misses none.
        let delivered = self.with_queue(|queue, now| {
            let deliver = |offsets: &Range<Offset>| queue.deliver(self.ticket, offsets.clone(), now);
            (!session.has_ended()).then(|| joined(self.reserved.iter().flat_map(deliver)))
        });
        if delivered.is_none() && self.record_count > 0 {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        }
        let Some(acquired) = delivered.flatten() else { return Ok(Delivery::default()) };

        if let Some(Suspicion::Abandoned(offset)) = self.suspicion {
            session.isolate(self.leader.id(), offset);
        }
        let reserved = std::mem::take(&mut self.reserved);
        if self.leader.now().monotonic.since(self.began_at) > GRANT_AGE_MAX {
            self.with_queue(|queue, _| reserved.into_iter().for_each(|offsets| queue.store_locks(offsets)));
            self.leader.write().request();
        }
        self.leader.partition.count_delivery(self.batches.len(), self.record_count);
        Ok((std::mem::take(&mut self.batches).freeze(), acquired))
    }

    fn with_queue<R>(&self, work: impl FnOnce(&mut Queue, Now) -> R) -> Option<R> {
        self.leader.with_queue(&self.group_id, work)
    }

    fn create_queue(&self, terms: &ClaimTerms) -> Result<(), Failure> {
        let (partition, isolation) = (&self.leader.partition, isolation_of(&terms.policy));
        let find =
            |lookup| partition.find_offset(lookup, isolation, Some(self.leader.leader_epoch)).map_err(failure_of);
        // A queue that replaces a lost one must not skip its jobs, which retention would then delete.
        let may_replace_lost = (terms.is_deletion_paused || self.leader.may_lack_queues.load(Ordering::Relaxed))
            && self.leader.partition.config().queue.retains_until_finished;
        let offset_reset = terms.offset_reset.ok_or(ErrorCode::GroupIdNotFound)?;
        let offset_reset = if may_replace_lost { OffsetReset::Earliest } else { offset_reset };
        let found = match offset_reset {
            OffsetReset::Earliest => find(OffsetLookup::Earliest)?,
            OffsetReset::Latest => None,
            OffsetReset::ByDuration(age) => {
                let age_ms = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
                find(OffsetLookup::AtOrAfter(Timestamp(self.leader.now().wall.0.saturating_sub(age_ms).max(0))))?
            }
        };
        let found = if found.is_some() { found } else { find(OffsetLookup::Latest)? };
        let start = found.ok_or(ErrorCode::OffsetNotAvailable)?.offset;
        self.leader.rewind(&self.group_id, start, |queues, now| {
            if queues.get_mut(&self.group_id).is_none() {
                queues.reset(&self.group_id, start, terms.policy, now);
            }
            Ok(())
        })
    }

    /// Has an ordered queue take in due records, and new ones below `end` if it is short of ready ones. Then reads their
    /// keys.
    fn prepare_order(&mut self, end: Offset, terms: &ClaimTerms) -> Result<(), Failure> {
        let facts = self.with_queue(|queue, now| {
            let is_short = queue.counts().ready < terms.records_max || queue.is_round_due();
            queue.is_ordered().then(|| (is_short, queue.may_have_due(now)))
        });
        let Some((is_short, may_have_due)) = facts.flatten() else { return Ok(()) };
        if is_short || may_have_due {
            let end = if is_short { end } else { Offset::ZERO };
            self.reserve(terms.records_max.max(ORDERED_INTAKE), end, terms, |queue, want, now| {
                queue.take_in_blocked(want, now);
                Vec::new()
            })?;
        }
        self.has_advanced |= read_keys(&self.leader, &self.group_id)?;
        Ok(())
    }

    /// Has the queue take in records of its most urgent priority, if nothing below `end` goes first. Returns true if it has.
    fn take_in_prioritized(&mut self, end: Offset, terms: &ClaimTerms) -> Result<bool, Failure> {
        let next = self.with_queue(|queue, now| {
            let room = queue.policy().open_max.saturating_sub(queue.counts().total());
            Some((queue.next_lane(end, now)?, terms.records_max.min(queue.allowance(now)).min(room)))
        });
        let Some(((priority, lane), count @ 1..)) = next.flatten() else { return Ok(false) };

        let found = self.leader.partition.prioritized(priority, lane.from, count as usize)?;
        let has_moved = self.with_queue(|queue, _| queue.take_in_lane(priority, lane.from, &found)).unwrap_or(false);
        self.has_advanced |= has_moved;
        Ok(has_moved)
    }

    /// Adds up to `count` offsets below `end` to the reserved ones. The due index is read without the lock.
    fn reserve(
        &mut self,
        count: u64,
        end: Offset,
        terms: &ClaimTerms,
        reserve: impl FnOnce(&mut Queue, Want<'_>, Now) -> Vec<Range<Offset>>,
    ) -> Result<(), Failure> {
        let wants = self.with_queue(|queue, now| {
            let count = count.min(queue.policy().locks_max);
            let may_take_in = queue.counts().ready < count || queue.may_have_due(now) || queue.is_in_round();
            let cursors = queue.delayed_from().filter(|_| may_take_in).map(|_| queue.cursors());
            (count, cursors, queue.lookahead_sizes(count as usize))
        });
        let Some((count @ 1.., cursors, (marks_max, due_max))) = wants else { return Ok(()) };
        let look_ahead = |at: Cursors| self.leader.partition.look_ahead(at.offset, marks_max, at.time, due_max);
        let own =
            cursors.filter(|_| self.read_ahead.is_none()).map(|at| look_ahead(at).map(|it| (at, it))).transpose()?;
        let index = self.read_ahead.as_ref().map_or(own.as_ref(), |read_ahead| read_ahead.index.as_ref());
        let want =
            Want { count, end, has_others: terms.has_others, index: index.map(|(at, lookahead)| (*at, lookahead)) };
        let reserved = self.with_queue(|queue, now| (queue.cursors(), reserve(queue, want, now), queue.cursors()));
        if let Some((before, reserved, after)) = reserved {
            self.has_advanced |= before != after;
            self.reserved.extend(reserved);
        }
        Ok(())
    }

    /// Reads the batches of the reserved offsets, as far as they fit.
    fn read(&mut self, terms: &ClaimTerms, scan: &mut Scan) -> Result<(), Failure> {
        loop {
            let Some(wanted) = self.reserved_within(scan.end..Offset::MAX).next() else { return Ok(()) };
            let bytes_max = terms.bytes_max.saturating_sub(self.batches.len());
            let (batches, aborted) = self.batches_of(wanted.clone(), bytes_max, terms)?;
            scan.end = wanted.start;
            for batch in batches {
                let offsets = batch.header().base_offset..batch.header().next_offset();
                if is_void(batch.header(), &aborted) {
                    scan.void.push(scan.end..offsets.end);
                } else if self.add(&batch, terms, scan)? {
                    scan.void.extend(Some(scan.end..offsets.start).filter(|gap| !gap.is_empty()));
                } else {
                    return Ok(());
                }
                scan.end = offsets.end;
            }
        }
    }

    /// The first batches of `offsets`, at least one, and their aborted transactions.
    fn batches_of(
        &self,
        offsets: Range<Offset>,
        bytes_max: usize,
        terms: &ClaimTerms,
    ) -> Result<(Vec<Batch>, Vec<AbortedTxn>), Failure> {
        if let Some(read_ahead) = &self.read_ahead {
            return Ok((read_ahead.batches_of(offsets).ok_or(TRY_AGAIN)?, read_ahead.aborted.clone()));
        }
        let read = self.leader.partition.read_batches(offsets, bytes_max, isolation_of(&terms.policy));
        let (bytes, aborted) = read.map_err(failure_of)?;
        if bytes.is_empty() {
            return Err(ErrorCode::OffsetNotAvailable.into());
        }
        Ok((batches(bytes).collect::<Result<_, _>>().map_err(|_| ErrorCode::CorruptMessage)?, aborted))
    }

    /// Adds `batch` to the response if it has reserved records. Returns false if it does not fit.
    fn add(&mut self, batch: &Batch, terms: &ClaimTerms, scan: &mut Scan) -> Result<bool, Failure> {
        let ticket = self.ticket;
        let offsets = batch.header().base_offset..batch.header().next_offset();
        let last_end = self.reserved.last().map_or(Offset::ZERO, |last| last.end);
        if terms.rounds_up && offsets.start < last_end && last_end < offsets.end {
            let count = (offsets.end - last_end).cast_unsigned();
            self.reserve(count, offsets.end, terms, |queue, want, now| {
                queue.reserve_more(last_end, ticket, want, now)
            })?;
        }
        let count: i64 = self.reserved_within(offsets).map(|part| part.end - part.start).sum();
        if count == 0 {
            return Ok(true);
        }

        let cut = is_worth_cutting(batch, count).then(|| cut_down(batch, |offset| self.is_reserved(offset))).flatten();
        scan.read_ahead_bytes = scan.read_ahead_bytes.saturating_add(read_ahead_bytes(batch, cut.as_ref()));
        let batch = cut.as_ref().map_or(batch, |cut| &cut.batch);
        let bytes = batch.bytes();
        if self.batches.len() + bytes.len() > terms.bytes_max && (terms.has_others || !self.batches.is_empty()) {
            return Ok(false);
        }

        let mut retries = match &self.read_ahead {
            _ if !terms.policy.obeys_headers => Vec::new(),
            Some(read_ahead) => read_ahead.retries_of(batch).to_vec(),
            None => retry_overrides(batch),
        };
        retries.retain(|(offset, _)| self.is_reserved(*offset));
        let count = count.cast_unsigned() - self.leave_outranked(&retries);
        scan.retries.extend(retries);

        if count > 0 {
            self.batches.extend_from_slice(&bytes);
            self.record_count += count;
        }
        Ok(true)
    }

    /// Gives back the records among `retries` that must wait for the turn of their priority, and returns their number.
    fn leave_outranked(&mut self, retries: &[(Offset, RetryOverride)]) -> u64 {
        if retries.iter().all(|(_, retry)| retry.priority == 0) {
            return 0;
        }
        let outranked = self.with_queue(|queue, now| {
            let outranked = retries.iter().filter(|(offset, retry)| queue.outrank(self.ticket, *offset, *retry, now));
            Vec::from_iter(outranked.map(|(offset, _)| *offset))
        });
        let outranked = outranked.unwrap_or_default();

        for &offset in &outranked {
            let index = self.reserved.partition_point(|reserved| reserved.end <= offset);
            let Range { start, end } = self.reserved[index];
            self.reserved
                .splice(index..=index, [start..offset, offset + 1..end].into_iter().filter(|it| !it.is_empty()));
        }
        self.has_advanced |= !outranked.is_empty();
        outranked.len() as u64
    }

    fn is_reserved(&self, offset: Offset) -> bool {
        self.reserved_within(offset..offset + 1).next().is_some()
    }

    fn reserved_within(&self, offsets: Range<Offset>) -> impl Iterator<Item = Range<Offset>> + use<'_> {
        let later = &self.reserved[self.reserved.partition_point(|reserved| reserved.end <= offsets.start)..];
        let clipped =
            later.iter().map(move |reserved| reserved.start.max(offsets.start)..reserved.end.min(offsets.end));
        clipped.take_while(|part| !part.is_empty())
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if !self.reserved.is_empty() {
            self.leader.revoke(&self.group_id, self.ticket, std::mem::take(&mut self.reserved));
        }
    }
}

fn failure_of(error: ottla_replica::Error) -> Failure {
    if let ottla_replica::Error::Downloading = error { TRY_AGAIN.into() } else { error.into() }
}

/// Joins adjacent ranges that are otherwise equal.
fn joined(ranges: impl Iterator<Item = Acquired>) -> Vec<Acquired> {
    let mut joined: Vec<Acquired> = Vec::new();
    for next in ranges {
        match joined.last_mut() {
            Some(last)
                if last.offsets.end == next.offsets.start
                    && *last == Acquired { offsets: last.offsets.clone(), ..next } =>
            {
                last.offsets.end = next.offsets.end;
            }
            _ => joined.push(next),
        }
    }
    joined
}
