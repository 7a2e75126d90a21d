//! A partition as a leader of other replicas: it serves their fetches, takes note of their progress, and proposes changes of the ISR.

use std::time::Duration;

use bytes::Bytes;
use ottla_base::{BrokerEpoch, BrokerId, Instant, LeaderEpoch, Offset, Wait};
use ottla_storage::{Access, Log, ReadRequest};

use crate::leader::Leader;
use crate::leader::follower_state::LogProgress;
use crate::partition::State;
use crate::{AckLevel, Divergence, Error, FetchPosition, Fetched, IsrChange, Partition};

/// A follower's Fetch.
#[derive(Clone, Copy, Debug)]
pub struct FollowerFetch {
    /// The follower.
    pub broker_id: BrokerId,
    /// The epoch of the follower's registration.
    pub broker_epoch: BrokerEpoch,
    /// The end of the follower's log.
    pub position: FetchPosition,
    /// The most bytes to read.
    pub bytes_max: usize,
    /// True if the first batch is returned even if it is larger than `bytes_max`.
    pub at_least_one_batch: bool,
}

/// A follower's report of what has become durable since its last Fetch.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaProgress {
    /// The follower.
    pub broker_id: BrokerId,
    /// The epoch of the follower's registration.
    pub broker_epoch: BrokerEpoch,
    /// The leader epoch in which it follows.
    pub leader_epoch: LeaderEpoch,
    /// The generation of its log.
    pub generation: u64,
    /// The end of its durable records.
    pub durable_offset: Offset,
}

/// The answer to a [`FollowerFetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaRead {
    /// The follower's log agrees with that of the leader so far.
    Fetched(Fetched),
    /// The follower has records that the leader does not have.
    Diverging(Divergence),
}

impl Partition {
    /// Reads records for a follower, up to the log end, and notes what the follower has. May block for the disk.
    ///
    /// Errors: `NotLeader`, `Deleted`, `DirectoryOffline`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`, disk errors, and `OffsetOutOfRange`:
    /// the follower then restarts at the log start offset in the error.
    pub fn read_as_replica(&self, fetch: &FollowerFetch, now: Instant) -> Result<ReplicaRead, Error> {
        let FollowerFetch { broker_id, broker_epoch, position, bytes_max, at_least_one_batch } = *fetch;
        let mut state = self.lock();
        self.check_leader_epoch(Some(position.leader_epoch))?;
        let leader = state.leader().ok_or(Error::NotLeader)?;
        let epoch_start = leader.epoch_start();
        let is_aligned = leader.is_aligned((broker_id, broker_epoch), position.generation);
        let is_known = is_aligned || leader.assignment().may_lead(broker_id);
        let log = &state.log;
        let (log_start_offset, end, generation) = (log.local_start().offset(), log.log_end_offset(), log.generation());
        let confirmed_start = self.log().confirmed_log_start();
        let is_at_start = position.offset == log_start_offset;
        let is_of_other_history = match position.last_epoch {
            // An unconfirmed log start is no reason for an in-sync follower to give up its records.
            Some(_) if is_known && confirmed_start < log_start_offset => false,
            // All records of the follower are deleted here, so that only an earlier Fetch can tell if they were the same.
            Some(_) => is_at_start && !is_aligned,
            // It has deleted its records, and they may have been others than those here, which an unclean election has given up. It would
            // seem to be in sync without the records here, and pass its log start on to all replicas if it led.
            None => !is_at_start && (position.offset > epoch_start || !is_known),
        };
        if is_of_other_history {
            return Err(Error::OffsetOutOfRange { requested: position.offset, log_start: log_start_offset, end });
        }
        if let Some(divergence) = find_divergence(log, position.offset, position.last_epoch)? {
            let last_epoch = state.epoch_before(epoch_start);
            let high_watermark = state.high_watermark;
            let leader = state.leader().ok_or(Error::NotLeader)?;
            if leader.defers_to((broker_id, broker_epoch), &position, last_epoch, high_watermark, now) {
                return Err(Error::NotLeader);
            }
            return Ok(ReplicaRead::Diverging(divergence));
        }
        if let Some((epoch, digest)) = position.last_epoch.zip(position.last_batch)
            && !is_aligned
            && log.contradicts(position.offset, digest)
        {
            // The epoch has had two leaders, so the follower gives up all of it.
            let (epoch, end_offset) = (LeaderEpoch(epoch.0 - 1), log.end_offset_before(epoch));
            return Ok(ReplicaRead::Diverging(Divergence { epoch, end_offset }));
        }
        if state.log.has_unverified_records_from(position.offset) {
            // The follower would take them for the partition's own, and compact by them. It retries.
            return Err(Error::NotLeader);
        }
        let leader = state.leader().ok_or(Error::NotLeader)?;
        let progress = LogProgress { end: position.offset, durable: position.durable_offset.min(position.offset) };
        leader.on_fetch((broker_id, broker_epoch), position.generation, progress, end, now);
        leader.on_log_start((broker_id, broker_epoch), position.durable_log_start);
        leader.on_disk_space((broker_id, broker_epoch), position.waits_for_disk_space);
        // A follower with the records would take over and fill a gap of this log. If there is none, the partition
        // goes on without them.
        let skips_gap = self.log().damaged_from().is_some() && leader.all_followers_end_by(position.offset, now);
        let high_watermark = self.publish_progress(state);
        let fetched =
            |records| ReplicaRead::Fetched(Fetched { records, high_watermark, log_start_offset: confirmed_start });
        if position.offset == end || (bytes_max == 0 && !at_least_one_batch) {
            return Ok(fetched(Bytes::new()));
        }
        let read = self.log().read_across_segments(ReadRequest {
            from: if skips_gap { self.log().skip_gap(position.offset) } else { position.offset },
            up_to: Offset::MAX,
            bytes_max,
            at_least_one_batch,
            access: Access::Copy,
        });
        if self.log().generation() != generation {
            // The leadership has ended, and the records may be those of the next leader.
            return Err(Error::NotLeader);
        }
        let records = read.map_err(|error| self.on_read_error(position.offset, error))?.bytes;
        Ok(fetched(records))
    }

    /// The local start of a tiered partition, and a snapshot of the producers whose last batches are below it. A follower that begins
    /// there needs them to recognize their retries.
    pub fn evicted_producers(&self) -> Option<(Offset, Vec<u8>)> {
        self.recorded_start()?;
        Some(self.with_log(|log| (log.local_start().offset(), log.producers_below_start())))
    }

    /// Like [`Partition::read_as_replica`], with a [wait for records](Partition::wait_for_log_end) if it finds none.
    pub fn read_or_wait_as_replica(
        &self,
        fetch: &FollowerFetch,
        now: Instant,
    ) -> Result<(ReplicaRead, Option<Wait>), Error> {
        let read = self.read_as_replica(fetch, now)?;
        if !matches!(&read, ReplicaRead::Fetched(fetched) if fetched.records.is_empty()) {
            return Ok((read, None));
        }

        let wait = self.wait_for_log_end(fetch.position.offset + 1)?;
        // The wait would miss the end of a leadership that came before it.
        self.check_leader_epoch(Some(fetch.position.leader_epoch))?;
        Ok((read, Some(wait)))
    }

    /// The answer to a follower's Fetch in `leader_epoch` that has found no records, and has waited since. Errors: those of
    /// [`Partition::check_leader_epoch`].
    pub fn offsets_for_follower(&self, leader_epoch: LeaderEpoch) -> Result<Fetched, Error> {
        let (high_watermark, log_start_offset) = (self.high_watermark(), self.log().confirmed_log_start());
        // This comes last: the offsets of a later epoch may be those of other records.
        self.check_leader_epoch(Some(leader_epoch))?;
        Ok(Fetched { records: Bytes::new(), high_watermark, log_start_offset })
    }

    /// The in-sync follower from which a consumer should read the records from `from` on, instead of from this leader (KIP-392). `is_near`
    /// is true for the brokers in the consumer's rack. `None` if the leader is near, too, if no such follower has the offset, or if the
    /// partition is busy.
    ///
    /// Source: Kafka `RackAwareReplicaSelector` and `ReplicaManager.findPreferredReadReplica`.
    pub fn preferred_read_replica(&self, from: Offset, is_near: impl Fn(BrokerId) -> bool) -> Option<BrokerId> {
        // Followers are about to delete what their leader has deleted, though they have not reported it yet.
        if from < self.log().local_start().offset() {
            return None;
        }
        self.try_lock()?.leader()?.preferred_read_replica(from, is_near)
    }

    /// The number of records by which the slowest follower is behind this leader. `None` if this node does not lead the partition, or if
    /// the partition is busy.
    pub fn replication_lag(&self) -> Option<u64> {
        let mut state = self.try_lock()?;
        let end = state.log.log_end_offset();
        let slowest = state.leader()?.shortest_follower_log().unwrap_or(end);
        Some(u64::try_from(end - slowest).unwrap_or(0))
    }

    /// Waits until the log has the record before `target`, or until the leadership ends. For a follower's Fetch that finds no records.
    ///
    /// Errors: `NotLeader`.
    pub fn wait_for_log_end(&self, target: Offset) -> Result<Wait, Error> {
        let mut state = self.lock();
        let log_end = state.leader().and_then(|leader| leader.log_end()).ok_or(Error::NotLeader)?;
        Ok(log_end.wait(target))
    }

    /// Notes what has become durable on a follower, and returns the high watermark. Each Fetch says the same, but comes only after the
    /// answer to the one before it.
    ///
    /// Errors: `NotLeader`, `Deleted`, `DirectoryOffline`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`.
    pub fn on_replica_progress(&self, progress: &ReplicaProgress, now: Instant) -> Result<Offset, Error> {
        let ReplicaProgress { broker_id, broker_epoch, leader_epoch, generation, durable_offset } = *progress;
        let mut state = self.lock();
        self.check_leader_epoch(Some(leader_epoch))?;
        let end = state.log.log_end_offset();
        let leader = state.leader().ok_or(Error::NotLeader)?;
        leader.on_durable((broker_id, broker_epoch), generation, durable_offset, end, now);
        Ok(self.publish_progress(state))
    }

    /// Returns the change to propose to the controller now, if there is one: another ISR, or durable acks after `write.caching` was turned
    /// off. It takes effect by [`Partition::apply_role`] only. Unless the controller accepts it, the caller calls
    /// [`Partition::on_isr_change_failed`]. Returns nothing if the partition is busy, since the caller must not wait for a disk that hangs.
    ///
    /// A member leaves if it has not been caught up for `lag_time_max` (`replica.lag.time.max.ms`), or inactive for a second. Call this a
    /// few times a second unless [`Partition::is_isr_steady`]: it also ends the wait for replicas that were about to join.
    pub fn isr_change(&self, lag_time_max: Duration, now: Instant) -> Option<IsrChange> {
        let mut state = self.try_lock()?;
        let (local, high_watermark) = (state.progress(), state.high_watermark);
        let wants_durable_acks = state.wants_durable_acks();
        // A follower that has caught up with a corrupt end would take over, and issue the offsets behind it again. A mirror
        // copies them again instead.
        let admits_followers = state.log.unreadable_end().is_none() || self.is_mirrored();

        let leader = state.leader()?;
        leader.admits_followers = admits_followers;
        let change = leader.isr_change(local, high_watermark, wants_durable_acks, lag_time_max, now);
        self.publish_progress(state);
        change
    }

    /// Notes that the controller has refused `change`, or that nobody knows if it was accepted. The next change can be proposed at once.
    pub fn on_isr_change_failed(&self, change: &IsrChange) {
        if let Some(leader) = self.lock().leader() {
            leader.on_isr_change_failed(change);
        }
    }

    /// True if [`Partition::isr_change`] has nothing to do within half of `lag_time_max`, unless the role or the settings change. False if
    /// the partition is busy.
    pub fn is_isr_steady(&self, lag_time_max: Duration, now: Instant) -> bool {
        let Some(mut state) = self.try_lock() else { return false };
        let wants_durable_acks = state.wants_durable_acks();
        state.leader().is_none_or(|leader| !wants_durable_acks && leader.is_isr_steady(lag_time_max, now))
    }

    /// True if the leader's throttle applies to `fetch`: it finds records, and the high watermark does not wait for its
    /// sender.
    pub fn is_throttled_as_leader(&self, fetch: &FollowerFetch) -> bool {
        let throttled = &self.config().throttled;
        let is_for_all = throttled.as_leader.contains(self);
        let applies = |leader: &mut Leader| {
            !leader.waits_for(fetch.broker_id) && (is_for_all || leader.assignment().is_added(fetch.broker_id))
        };

        (is_for_all || throttled.when_added.contains(self))
            && fetch.position.offset < self.log().log_end_offset()
            && self.lock().leader().is_some_and(applies)
    }
}

impl State {
    /// True if only durable records count, and the metadata does not promise that yet.
    fn wants_durable_acks(&self) -> bool {
        self.assigned_ack_level != AckLevel::Durable && self.ack_level == AckLevel::Durable
    }
}

/// Checks if the log of a reader, whose last record before `from` has the leader epoch `last_epoch`, has diverged from `log`. Errors:
/// `OffsetOutOfRange`.
///
/// Below the log start the epochs say nothing: those of deleted records are forgotten. Source: Kafka `Partition.readRecords`.
pub(crate) fn find_divergence(
    log: &Log,
    from: Offset,
    last_epoch: Option<LeaderEpoch>,
) -> Result<Option<Divergence>, Error> {
    let (log_start, end) = (log.local_start().offset(), log.log_end_offset());
    let out_of_range = || Error::OffsetOutOfRange { requested: from, log_start, end };
    if from < log_start {
        return Err(out_of_range());
    }
    if let Some(last_epoch) = last_epoch {
        let (epoch, end_offset) = log.end_offset_for_epoch(last_epoch).ok_or_else(out_of_range)?;
        if epoch < last_epoch || end_offset < from {
            return Ok(Some(Divergence { epoch, end_offset }));
        }
    }
    if from > end { Err(out_of_range()) } else { Ok(None) }
}
