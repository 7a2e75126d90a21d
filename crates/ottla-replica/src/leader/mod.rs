//! [`Leader`]: the decisions of a partition's leader, without I/O.
//!
//! ```text
//!    high watermark = the smallest offset that counts on each of
//!        the ISR              as the metadata last said
//!      + proposed members     which the metadata may have accepted
//!      + joining replicas     which could not catch up with it otherwise
//! ```
//!
//! The leader has no access to the log: [`crate::Partition`], its owner, reports the progress of the local log to it.

pub(crate) mod follower_state;
mod handover;
pub(crate) mod replication;

use std::cmp::Reverse;
use std::ops::Range;
use std::time::Duration;

use ottla_base::{BrokerEpoch, BrokerId, Instant, LeaderEpoch, Offset, OffsetWatch, PartitionEpoch};

use crate::cut::Cuts;
use crate::leader::follower_state::{FollowerState, LogProgress};
use crate::stream::AppendTimes;
use crate::transactions::Transactions;
use crate::{AckLevel, AssignedReplica, Assignment};

/// The time after which an ISR is proposed anew, although nobody has said what became of the last proposal.
const PROPOSAL_AGE_MAX: Duration = Duration::from_secs(5);

/// The time between two proposals of durable acks. The controller refuses them for as long as an eligible replica is away.
const DURABLE_ACKS_INTERVAL: Duration = Duration::from_secs(5);

/// The in-sync replicas are fewer than `acks=all` needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{in_sync} replicas are in sync and {needed} are needed")]
pub struct NotEnoughReplicas {
    /// The size of the ISR.
    pub in_sync: usize,
    /// The effective `min.insync.replicas`.
    pub needed: usize,
}

/// A change that a leader proposes to the controller. With the names of the broker and the partition, it is all that AlterPartition needs:
/// the recovery state is always `Recovered`, because a leader recovers from an unclean election by leading.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The leader epoch of the proposal.
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the change is based on. The controller accepts it only if that is still the current one.
    pub partition_epoch: PartitionEpoch,
    /// The members, the leader included, with the broker epochs in which they fetched.
    pub isr: Vec<(BrokerId, BrokerEpoch)>,
    /// True if the metadata may promise durable acks from now on: all that was ever acknowledged is on the disks of all members.
    pub make_durable: bool,
    /// The member that is to lead instead: see `handover.rs`.
    pub successor: Option<BrokerId>,
}

/// The leader of one partition in one leader epoch.
#[derive(Debug)]
pub(crate) struct Leader {
    assignment: Assignment,
    /// The other replicas.
    followers: Vec<FollowerState>,
    /// The log end offset at which the leader epoch began.
    epoch_start: Offset,
    /// The time of the last proposal, while it is under way. The metadata accepts one for each partition epoch at most.
    proposed_at: Option<Instant>,
    /// The time of the last proposal of durable acks.
    durable_acks_proposed_at: Option<Instant>,
    /// Follows the log end offset, for the fetches of followers. It stands still if there are none.
    log_end: OffsetWatch,
    /// The log start when the leader epoch began. A predecessor may have promised that the records before it are gone.
    first_log_start: Offset,
    /// The least durable log start of the replicas that could lead next.
    low_watermark: OffsetWatch,
    /// The transactions that are about to begin.
    pub(crate) transactions: Box<Transactions>,
    /// The bounds on the next batch's time, in a LogAppendTime topic.
    pub(crate) append_times: Box<AppendTimes>,
    /// Present while the log may be outdated, and no record of this epoch is committed.
    handover: Option<Box<handover::Handover>>,
    /// See [`crate::Partition::on_recovered`].
    has_recovered: bool,
    /// False while no follower may join the ISR, however far it has got.
    pub(crate) admits_followers: bool,
    /// `None` until the first restore point.
    pub(crate) cuts: Option<Box<Cuts>>,
}

impl Leader {
    /// Starts a leadership over a log that has `offsets`.
    pub(crate) fn new(assignment: Assignment, offsets: Range<Offset>, now: Instant) -> Leader {
        let epoch_start = offsets.end;
        let mut leader = Leader {
            assignment,
            followers: Vec::new(),
            epoch_start,
            proposed_at: None,
            durable_acks_proposed_at: None,
            log_end: OffsetWatch::new(epoch_start),
            first_log_start: offsets.start,
            low_watermark: OffsetWatch::new(Offset::ZERO),
            transactions: Box::default(),
            append_times: Box::default(),
            handover: None,
            has_recovered: false,
            admits_followers: true,
            cuts: None,
        };
        leader.assign_followers(now);
        leader
    }

    /// Applies changed metadata of the same leader epoch. The followers' progress stays.
    pub(crate) fn assign(&mut self, assignment: Assignment, now: Instant) {
        if assignment.partition_epoch > self.assignment.partition_epoch {
            // Proposals for the old partition epoch are now either a part of the metadata or refused for ever.
            self.proposed_at = None;
            self.followers.iter_mut().for_each(|follower| follower.set_proposed(false));
        }
        self.assignment = assignment;
        self.assign_followers(now);
    }

    fn assign_followers(&mut self, now: Instant) {
        let mut known = std::mem::take(&mut self.followers);
        let others = self.assignment.replicas.iter().filter(|replica| replica.broker_id != self.assignment.broker_id);
        for replica in others {
            let position = known.iter().position(|follower| follower.replica().broker_id == replica.broker_id);
            let mut follower = position.map_or_else(|| FollowerState::new(*replica, now), |at| known.swap_remove(at));
            follower.assign(*replica, now);
            self.followers.push(follower);
        }
    }

    /// The metadata of this leadership.
    pub(crate) fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    /// The log end offset at which the leader epoch began.
    pub(crate) fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// Notes that the log is empty and begins at `offset` now. Followers must begin there to be in sync.
    pub(crate) fn on_log_restarted(&mut self, offset: Offset) {
        (self.epoch_start, self.first_log_start) = (offset, offset);
    }

    pub(crate) fn on_recovered(&mut self) {
        self.has_recovered = true;
    }

    fn must_report_recovery(&self) -> bool {
        self.has_recovered && self.assignment.is_recovering
    }

    /// Changes the step after which a record counts.
    pub(crate) fn set_ack_level(&mut self, ack_level: AckLevel) {
        self.assignment.ack_level = ack_level;
    }

    /// The watch on the log end offset, if there are followers.
    pub(crate) fn log_end(&self) -> Option<&OffsetWatch> {
        (!self.followers.is_empty()).then_some(&self.log_end)
    }

    /// Ends the waits for new records and for the low watermark, because the leadership is over.
    pub(crate) fn interrupt(&self) {
        self.log_end.interrupt();
        self.low_watermark.interrupt();
    }

    /// The watch on the low watermark.
    pub(crate) fn low_watermark(&self) -> &OffsetWatch {
        &self.low_watermark
    }

    /// Moves the low watermark towards `local`, the durable log start of this replica. It waits for the same followers as the high
    /// watermark, and like that rests while the ISR is below its minimum: replicas outside of it are then eligible to lead.
    pub(crate) fn advance_low_watermark(&self, local: Offset) {
        if local > self.low_watermark.get() && self.check_in_sync_replicas().is_ok() {
            let waited_for = self.followers.iter().filter(|follower| follower.holds_high_watermark());
            let starts = waited_for.map(|follower| follower.log_start().unwrap_or(Offset::ZERO));
            self.low_watermark.advance(starts.fold(local, Offset::min));
        }
    }

    /// Takes the durable log start from a follower's Fetch.
    pub(crate) fn on_log_start(&mut self, sender: (BrokerId, BrokerEpoch), log_start: Option<Offset>) {
        if let Some(follower) = self.follower(sender) {
            follower.set_log_start(log_start);
        }
    }

    /// Takes from a follower's Fetch whether it waits for disk space, and so does not join the ISR.
    pub(crate) fn on_disk_space(&mut self, sender: (BrokerId, BrokerEpoch), is_awaited: bool) {
        if let Some(follower) = self.follower(sender) {
            follower.set_waits_for_disk_space(is_awaited);
        }
    }

    /// Checks that enough replicas are in sync for `acks=all`.
    pub(crate) fn check_in_sync_replicas(&self) -> Result<(), NotEnoughReplicas> {
        let needed = self.assignment.min_in_sync_replicas;
        let in_sync = self.assignment.in_sync_count();
        if in_sync < needed { Err(NotEnoughReplicas { in_sync, needed }) } else { Ok(()) }
    }

    /// True if the high watermark moves with the syncs of the local log alone.
    pub(crate) fn follows_own_disk(&self) -> bool {
        let is_alone = !self.followers.iter().any(FollowerState::holds_high_watermark);
        is_alone && self.assignment.ack_level == AckLevel::Durable && self.check_in_sync_replicas().is_ok()
    }

    /// True if the high watermark waits for the replica on `broker_id`.
    pub(crate) fn waits_for(&self, broker_id: BrokerId) -> bool {
        self.followers.iter().any(|it| it.replica().broker_id == broker_id && it.holds_high_watermark())
    }

    /// The offset up to which the high watermark may move. `None` while the ISR is below the effective minimum (KIP-966), and until each
    /// member has fetched in this epoch.
    pub(crate) fn replicated(&self, local: LogProgress) -> Option<Offset> {
        assert!(local.durable <= local.end, "nothing is durable that was not appended");
        self.check_in_sync_replicas().ok()?;
        let level = self.assignment.ack_level;
        let waited_for = self.followers.iter().filter(|follower| follower.holds_high_watermark());
        waited_for
            .map(|follower| follower.counted(level))
            .try_fold(local.counted(level), |least, counted| Some(least.min(counted?)))
    }

    /// True if everything that was ever acknowledged counts on all in-sync replicas. The predecessor of a new leader may have acknowledged
    /// records up to the start of the epoch.
    pub(crate) fn has_replicated_all(&self, local: LogProgress, high_watermark: Offset) -> bool {
        self.replicated(local).is_some_and(|replicated| replicated >= high_watermark.max(self.epoch_start))
    }

    /// Takes the progress of a follower from a Fetch that found no divergence. Does nothing for a broker that has no replica, or has
    /// restarted since.
    pub(crate) fn on_fetch(
        &mut self,
        sender: (BrokerId, BrokerEpoch),
        generation: u64,
        progress: LogProgress,
        end: Offset,
        now: Instant,
    ) {
        let (level, epoch_start) = (self.assignment.ack_level, self.epoch_start);
        if let Some(follower) = self.follower(sender) {
            follower.on_fetch(generation, progress);
            follower.compare(level, end, epoch_start, now);
        }
    }

    /// See [`FollowerState::is_aligned`].
    pub(crate) fn is_aligned(&mut self, sender: (BrokerId, BrokerEpoch), generation: u64) -> bool {
        self.follower(sender).is_some_and(|follower| follower.is_aligned(generation))
    }

    /// Takes a follower's new durable offset.
    pub(crate) fn on_durable(
        &mut self,
        sender: (BrokerId, BrokerEpoch),
        generation: u64,
        durable: Offset,
        end: Offset,
        now: Instant,
    ) {
        let (level, epoch_start) = (self.assignment.ack_level, self.epoch_start);
        if let Some(follower) = self.follower(sender) {
            follower.on_durable(generation, durable);
            follower.compare(level, end, epoch_start, now);
        }
    }

    /// See [`crate::Partition::preferred_read_replica`]. Of several replicas, the one with the longest log.
    pub(crate) fn preferred_read_replica(&self, from: Offset, is_near: impl Fn(BrokerId) -> bool) -> Option<BrokerId> {
        if is_near(self.assignment.broker_id) {
            return None;
        }
        let candidate = |follower: &FollowerState| {
            let AssignedReplica { broker_id, is_in_sync, is_active, .. } = *follower.replica();
            let end = follower.counted(AckLevel::Appended).filter(|end| *end >= from)?;
            let has_deleted = follower.log_start().is_some_and(|start| start > from);
            (is_in_sync && is_active && !has_deleted && is_near(broker_id)).then_some((end, Reverse(broker_id)))
        };
        self.followers.iter().filter_map(candidate).max().map(|(_, Reverse(broker_id))| broker_id)
    }

    /// True if no follower has records from `offset` on, as far as that can be known.
    pub(crate) fn all_followers_end_by(&self, offset: Offset, now: Instant) -> bool {
        self.followers.iter().all(|follower| follower.ends_by(offset, now))
    }

    /// The lowest log end offset of a follower. One that has not fetched in this epoch lacks at least the records of the epoch.
    pub(crate) fn shortest_follower_log(&self) -> Option<Offset> {
        self.followers.iter().map(|follower| follower.counted(AckLevel::Appended).unwrap_or(self.epoch_start)).min()
    }

    fn follower(&mut self, (broker_id, broker_epoch): (BrokerId, BrokerEpoch)) -> Option<&mut FollowerState> {
        let is_sender =
            |replica: &AssignedReplica| (replica.broker_id, replica.broker_epoch) == (broker_id, broker_epoch);
        self.followers.iter_mut().find(|follower| is_sender(follower.replica()))
    }

    /// Returns the ISR to propose, if it should change and no proposal is under way. The high watermark waits for the new members
    /// from now on. If `wants_durable_acks` and the ISR is as it should be, they are proposed as soon as they can be promised.
    pub(crate) fn isr_change(
        &mut self,
        local: LogProgress,
        high_watermark: Offset,
        wants_durable_acks: bool,
        lag_time_max: Duration,
        now: Instant,
    ) -> Option<IsrChange> {
        let end = local.end;
        let level = self.assignment.ack_level;
        self.followers.iter_mut().for_each(|follower| follower.end_late_joining(now));
        if self.proposed_at.is_some_and(|since| now.since(since) < PROPOSAL_AGE_MAX) {
            return None;
        }
        if let Some(handover) = self.propose_successor(high_watermark, now) {
            return Some(handover);
        }
        let deleted = self.low_watermark.get().max(self.first_log_start);
        let admits_followers = self.admits_followers;
        let belongs = |follower: &FollowerState| {
            let may_join = admits_followers && follower.log_start().is_none_or(|start| start >= deleted);
            (follower.replica().is_in_sync || may_join)
                && follower.belongs_in_isr(level, high_watermark, end, lag_time_max, now)
        };
        // A follower that was proposed and does not belong there any more may be accepted still, unless another proposal is.
        let changes = |f: &FollowerState| belongs(f) != f.replica().is_in_sync || (f.is_proposed() && !belongs(f));
        let is_due = self.followers.iter().any(changes) || self.must_report_recovery();
        let is_early = self.durable_acks_proposed_at.is_some_and(|at| now.since(at) < DURABLE_ACKS_INTERVAL);
        let make_durable = !is_due && wants_durable_acks && !is_early && self.has_replicated_all(local, high_watermark);
        if !is_due && !make_durable {
            return None;
        }
        if make_durable {
            self.durable_acks_proposed_at = Some(now);
        }
        let own = self.assignment.own_replica();
        let mut isr = vec![(own.broker_id, own.broker_epoch)];
        for follower in &mut self.followers {
            if belongs(follower) {
                isr.push((follower.replica().broker_id, follower.replica().broker_epoch));
                follower.set_proposed(true);
            }
        }
        self.proposed_at = Some(now);
        let Assignment { leader_epoch, partition_epoch, .. } = self.assignment;
        Some(IsrChange { leader_epoch, partition_epoch, isr, make_durable, successor: None })
    }

    /// See [`FollowerState::is_steady`].
    pub(crate) fn is_isr_steady(&self, lag_time_max: Duration, now: Instant) -> bool {
        let are_followers_steady = self.followers.iter().all(|follower| follower.is_steady(lag_time_max, now));
        are_followers_steady && !self.may_hand_over() && !self.must_report_recovery()
    }

    /// Lets another ISR be proposed. The high watermark goes on waiting for the proposed members until the metadata moves on, because this
    /// proposal or an earlier one may be accepted all the same.
    pub(crate) fn on_isr_change_failed(&mut self, change: &IsrChange) {
        if change.partition_epoch == self.assignment.partition_epoch {
            self.proposed_at = None;
        }
    }
}

#[cfg(test)]
mod tests;
