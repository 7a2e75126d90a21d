//! A partition as a follower: it appends the batches that it fetches as they are, and cuts off what its leader does not have.
//!
//! ```text
//!   fetch_position ──► Fetch ──► records      ──► append_fetched
//!         ▲                 ├──► divergence   ──► truncate_for
//!         │                 └──► out of range ──► restart_at
//!         └──────────────────────────────────────────┘
//! ```
//!
//! A response is for the [`FetchPosition`] that its request named. If the log has moved on since, the response is late or a repetition, and
//! changes nothing.

pub(crate) mod deferred_report;
pub(crate) mod initial_copy;
mod truncation;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use ottla_base::{LeaderEpoch, Offset, OffsetWatch, Timestamp, Wait};
use ottla_storage::{BatchDigest, Log, LogStartReason, SetAsideReason, TruncationReason};
use parking_lot::MutexGuard;

use crate::follower::initial_copy::Preparation;
use crate::follower::truncation::Truncation;
use crate::partition::{ReplicaRole, State};
use crate::{Error, Partition};

/// The time for which a follower without room refuses records before it uses its reserve. If the partition can spare the follower, it has
/// left the ISR by then.
const AWAITED_MIN_MS: u64 = 1000;

/// The end of a follower's log. A Fetch names it, and so does each report of what has become durable since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPosition {
    /// The leader epoch in which this node follows.
    pub leader_epoch: LeaderEpoch,
    /// The generation of the log, which changes whenever records may have been cut off.
    pub generation: u64,
    /// The log end offset, from which on the follower needs records.
    pub offset: Offset,
    /// The leader epoch of the last record, if there is one.
    pub last_epoch: Option<LeaderEpoch>,
    /// The last batch, if its epoch is from before a recovery and so may have had two leaders.
    pub last_batch: Option<BatchDigest>,
    /// The end of the records that survive a power cut.
    pub durable_offset: Offset,
    /// The log start that survives a power cut, if the follower tells it. The sender of a Fetch adds it.
    pub durable_log_start: Option<Offset>,
    /// [`Partition::waits_for_disk_space`]: the follower is not to join the ISR. The sender of a Fetch adds it.
    pub waits_for_disk_space: bool,
}

/// The records in a leader's answer to a Fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// The batches from the fetch position on. Empty if there are none yet.
    pub records: Bytes,
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log start offset.
    pub log_start_offset: Offset,
}

/// The place where a follower's log leaves that of its leader (KIP-595).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// The leader's largest epoch that is at most that of the follower's last record.
    pub epoch: LeaderEpoch,
    /// The offset at which this epoch ends in the leader's log.
    pub end_offset: Offset,
}

/// The follower's state in one leader epoch.
pub(crate) struct Following {
    leader_epoch: LeaderEpoch,
    /// True if a Fetch in this epoch has shown that the log does not diverge from the leader's.
    is_aligned: bool,
    /// True if the log has reached the leader's high watermark since it was last truncated.
    has_caught_up: bool,
    /// [`FetchPosition::last_batch`], with the fetch offset that it is for.
    last_batch: Option<(Offset, BatchDigest)>,
    durable_offset: OffsetWatch,
    /// Durable offsets up to this one move `deferred_offset` instead, because a Fetch tells them to the leader.
    deferred_up_to: Offset,
    deferred_offset: OffsetWatch,
}

impl Following {
    pub(crate) fn new(leader_epoch: LeaderEpoch, log: &Log) -> Following {
        Following {
            leader_epoch,
            is_aligned: false,
            has_caught_up: false,
            last_batch: last_batch(log, leader_epoch),
            durable_offset: OffsetWatch::new(durable_and_whole(log)),
            deferred_up_to: Offset::ZERO,
            deferred_offset: OffsetWatch::new(Offset::ZERO),
        }
    }

    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    pub(crate) fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    pub(crate) fn durable_offset(&self) -> &OffsetWatch {
        &self.durable_offset
    }

    /// The watch that is to learn of `durable_offset`.
    pub(crate) fn watch_for(&self, durable_offset: Offset) -> &OffsetWatch {
        if durable_offset <= self.deferred_up_to { &self.deferred_offset } else { &self.durable_offset }
    }

    /// Ends the deferral of reports for the records from `offset` on.
    fn report_from(&mut self, offset: Offset) {
        self.deferred_up_to = self.deferred_up_to.min(offset);
    }
}

impl State {
    fn fetch_position(&self) -> Option<FetchPosition> {
        let ReplicaRole::Follow(following) = &self.replica_role else { return None };
        let offset = self.log.fetch_offset();
        Some(FetchPosition {
            leader_epoch: following.leader_epoch,
            generation: self.log.generation(),
            offset,
            last_epoch: self.epoch_before(offset),
            last_batch: following.last_batch.and_then(|(end, digest)| (end == offset).then_some(digest)),
            durable_offset: durable_and_whole(&self.log),
            durable_log_start: None,
            waits_for_disk_space: false,
        })
    }

    /// The leader epoch of the last record below `end`, if there is one.
    pub(crate) fn epoch_before(&self, end: Offset) -> Option<LeaderEpoch> {
        if self.log.local_start().offset() < end { self.log.epoch_at(end + -1) } else { None }
    }

    /// The follower's state, if its log still ends where it did when a request named `position`.
    fn following_from(&mut self, position: &FetchPosition) -> Option<(&mut Log, &mut Following)> {
        let FetchPosition { durable_offset, durable_log_start, waits_for_disk_space, .. } = *position;
        let current =
            FetchPosition { durable_offset, durable_log_start, waits_for_disk_space, ..self.fetch_position()? };
        match &mut self.replica_role {
            ReplicaRole::Follow(following) if current == *position => Some((&mut self.log, following)),
            _ => None,
        }
    }

    /// Notes that the records at `offset` have found no room. Returns the milliseconds since they first did.
    fn on_refused(&mut self, offset: Offset, now: Timestamp) -> u64 {
        self.refused.take_if(|(earlier, _)| *earlier != offset);
        let (_, since) = self.refused.get_or_insert((offset, now));
        now.0.abs_diff(since.0)
    }

    /// Moves the high watermark to that of the leader, but not past the own log end, and not before a Fetch has shown that the records
    /// below are those of the leader. Returns true if it has moved.
    fn learn_high_watermark(&mut self, high_watermark: Offset) -> bool {
        let before = self.high_watermark;
        if let ReplicaRole::Follow(following) = &mut self.replica_role
            && following.is_aligned
        {
            following.has_caught_up |= self.log.fetch_offset() >= high_watermark;
            self.high_watermark = self.high_watermark.max(high_watermark.min(self.log.log_end_offset()));
        }
        self.high_watermark > before
    }
}

impl Partition {
    /// The position from which to fetch. `None` if this node does not follow a leader.
    pub fn fetch_position(&self) -> Option<FetchPosition> {
        self.lock().fetch_position()
    }

    /// True if the metadata has this replica in the ISR. Takes no lock.
    pub fn is_in_sync(&self) -> bool {
        self.is_in_sync.load(Ordering::Relaxed)
    }

    fn is_added(&self) -> bool {
        self.is_added.load(Ordering::Relaxed)
    }

    /// The current position, and a wait until more of its records are durable, the log is cut, or the leader epoch ends. The leader should
    /// then hear of it at once, unless the report is [deferred](crate::DeferredReport). `None` if this node does not
    /// follow in `leader_epoch`.
    pub fn watch_durable_offset(&self, leader_epoch: LeaderEpoch) -> Option<(FetchPosition, Wait)> {
        let state = self.lock();
        let ReplicaRole::Follow(following) = &state.replica_role else { return None };
        let position = state.fetch_position().filter(|position| position.leader_epoch == leader_epoch)?;
        // The watch does not go back when damaged records are given up, and a wait below it would end at once.
        let watch = &following.durable_offset;
        Some((position, watch.wait(position.durable_offset.max(watch.get()) + 1)))
    }

    /// True if [`Partition::append_fetched`] is expected to wait neither for a sync nor for a lock, so that it needs no worker.
    pub fn takes_at_once(&self, position: &FetchPosition, fetched: &Fetched, now: Timestamp) -> bool {
        !self.is_folder_locked()
            && self.try_lock().is_some_and(|mut state| {
                state.preparation(position, fetched, self.is_added()) == Preparation::Nothing
                    && state.log.takes_without_sync(&fetched.records, now)
            })
    }

    /// Appends the batches that were fetched from `position`, and takes over the leader's high watermark and log start as far as this log
    /// has the records. A compacted log may begin anew instead (`copying.rs`). May block.
    ///
    /// Errors: `Deleted`, and those of [`Log::append_replicated`]. The batches before a refused one have been appended.
    pub fn append_fetched(
        self: &Arc<Self>,
        position: &FetchPosition,
        fetched: Fetched,
        now: Timestamp,
    ) -> Result<(), Error> {
        let room = self.check_disk_space(fetched.records.len(), now);
        let room = room.or_else(|refusal| self.may_use_reserve(position, &fetched, now).then_some(()).ok_or(refusal));
        let (folder, mut state) = self.lock_for_fetched(position, &fetched)?;
        let preparation = state.preparation(position, &fetched, self.is_added());
        if preparation == Preparation::BeginAnew {
            drop((state, folder));
            return self.cut(position, Truncation::Restart(fetched.log_start_offset), SetAsideReason::Refetched, now);
        }
        let records = if room.is_ok() { fetched.records } else { Bytes::new() };
        let Some((log, following)) = state.following_from(position) else { return Ok(()) };
        if !following.is_aligned
            && log.config().saves_deleted_head
            && let Err(error) = self.save_deleted_head(log, fetched.log_start_offset, now)
        {
            drop(state);
            return Err(self.on_append_error(error, now));
        }
        following.is_aligned = true;
        following.report_from(position.offset);
        if position.offset < log.log_end_offset() {
            self.withdraw_last_stable_offset();
        }
        let has_records = !records.is_empty();
        let truncated = match log.is_whole() {
            true => Ok(()),
            false => self.truncate(&mut state, Truncation::To(position.offset), SetAsideReason::Refetched, now),
        };
        let appended = truncated.and_then(|()| {
            let log = &mut state.log;
            if let Preparation::NoteEpoch(epoch) = preparation {
                log.set_copy_epoch(epoch)?;
            }
            // The records are fetched again once the checkpoint has the lower log start.
            if log.has_stale_log_start() { Ok(()) } else { append(log, records, now) }
        });
        if has_records && appended.is_ok() {
            self.faults.on_disk_space_available();
        }
        self.bound_high_watermark(&mut state);
        state.learn_high_watermark(fetched.high_watermark);
        let State { log, high_watermark, .. } = &mut *state;
        let log_start_offset = fetched.log_start_offset.min(*high_watermark);
        // A replica without room for the records follows the log start all the same, which may give it some.
        let followed = match appended {
            Err(error) if !error.is_no_space() => Err(error),
            appended => {
                appended.and(log.advance_log_start_offset(log_start_offset, *high_watermark, LogStartReason::Leader))
            }
        };
        self.publish_and_flush(state);
        followed.map_err(|error| self.on_append_error(error, now)).and(room)
    }

    /// Takes the partition's lock, and that of its directory unless `fetched` is only appended. Retention syncs under the latter.
    fn lock_for_fetched(
        &self,
        position: &FetchPosition,
        fetched: &Fetched,
    ) -> Result<(Option<MutexGuard<'_, ()>>, MutexGuard<'_, State>), Error> {
        let state = self.lock();
        let is_only_appended = matches!(&state.replica_role, ReplicaRole::Follow(following) if following.is_aligned)
            && state.preparation(position, fetched, self.is_added()) == Preparation::Nothing
            && state.log.is_whole()
            && state.log.local_start().offset() < state.log.log_end_offset()
            && !state.is_switching;
        if is_only_appended {
            return Ok((None, state));
        }

        drop(state);
        let folder = self.lock_folder()?;
        Ok((Some(folder), self.lock()))
    }

    /// True if records without room may use the room that is kept free, because the high watermark waits for them. Equal disks fill up
    /// together, and without the leader's last records and markers no transaction could end.
    fn may_use_reserve(&self, position: &FetchPosition, fetched: &Fetched, now: Timestamp) -> bool {
        let refused_ms = self.lock().on_refused(position.offset, now);
        let is_awaited = refused_ms >= AWAITED_MIN_MS && fetched.high_watermark <= position.offset;
        let guard = self.binding.load().durability.space_guard.clone();
        is_awaited && guard.is_some_and(|guard| guard.leaves_half_of_reserve(fetched.records.len(), now))
    }

    /// Takes the high watermark from an answer for `position` that has no other news. Returns false if that needs a wait or more work,
    /// which [`Partition::append_fetched`] does.
    pub fn try_take_high_watermark(&self, position: &FetchPosition, high_watermark: Offset) -> bool {
        let Some(mut state) = self.try_lock() else { return false };
        let is_ready = |(log, following): (&mut Log, &mut Following)| {
            following.is_aligned && position.offset == log.log_end_offset()
        };
        if !state.following_from(position).is_some_and(is_ready) {
            return false;
        }
        if state.learn_high_watermark(high_watermark) {
            self.publish_progress(state);
        }
        true
    }

    /// Takes the high watermark from the leader's answer to a report of progress in `leader_epoch`.
    pub fn on_leader_high_watermark(&self, leader_epoch: LeaderEpoch, high_watermark: Offset) {
        let mut state = self.lock();
        if matches!(&state.replica_role, ReplicaRole::Follow(following) if following.leader_epoch == leader_epoch)
            && state.learn_high_watermark(high_watermark)
        {
            self.publish_progress(state);
        }
    }

    /// True if the follower's throttle applies to this replica for as long as it is behind. Takes no lock.
    pub fn is_throttled_as_follower(&self) -> bool {
        let throttled = &self.config().throttled;
        let is_balanced = self.is_added() && throttled.when_added.contains(self);
        !self.is_in_sync() && (is_balanced || throttled.as_follower.contains(self))
    }
}

/// The end of the durable records that a follower may report. Those behind a gap do not count.
pub(crate) fn durable_and_whole(log: &Log) -> Offset {
    log.durable_offset().min(log.fetch_offset())
}

fn last_batch(log: &Log, leader_epoch: LeaderEpoch) -> Option<(Offset, BatchDigest)> {
    let end = log.fetch_offset();
    Some((end, log.digest_before_recovery(end, leader_epoch)?))
}

/// The offset from which on a log that ends at `end` differs from its leader's.
pub(crate) fn diverging_offset(log: &Log, end: Offset, divergence: Divergence) -> Offset {
    let own_end = log.end_offset_for_epoch(divergence.epoch).map_or(end, |(_, end)| end);
    own_end.min(divergence.end_offset)
}

/// Appends fetched batches. An empty log may have to begin earlier than it does: the leader's log start can lie within a batch, and batches
/// are only sent as a whole. Source: Kafka `Partition.appendRecordsToFollowerOrFutureReplica`.
pub(crate) fn append(log: &mut Log, records: Bytes, now: Timestamp) -> ottla_storage::Result<()> {
    let is_empty = log.local_start().offset() == log.log_end_offset();
    if is_empty {
        // The epoch of deleted records may be later than that of the next one, if an unclean election has given up records.
        log.forget_unused_epochs();
    }
    match log.append_replicated(records.clone(), now) {
        Err(ottla_storage::Error::UnexpectedOffset { found, expected }) if is_empty && found < expected => {
            log.truncate_fully_and_start_at(found, TruncationReason::NoRecords, now)?;
            log.append_replicated(records, now).map(|_| ())
        }
        appended => appended.map(|_| ()),
    }
}
