//! [`FollowerState`]: one other replica of a partition, as its leader knows it.

use std::time::Duration;

use ottla_base::{Instant, Offset};

use crate::{AckLevel, AssignedReplica};

/// The time for which the high watermark waits for a replica that has caught up and is not in the ISR yet. Without it, the replica could
/// never reach the high watermark of a busy partition, and never join.
const JOINING_MAX: Duration = Duration::from_secs(1);

/// The time after its last report for which a replica may still join. A follower that runs fetches more often.
const SILENCE_MAX: Duration = Duration::from_secs(1);

/// The time for which an inactive replica stays in the ISR. A broker that restarts within it remains a member.
const INACTIVE_MAX: Duration = Duration::from_secs(1);

/// The time for which a leader with a gap waits for an inactive replica that may have the records.
const GAP_WAIT_MAX: Duration = Duration::from_secs(60);

/// The progress of a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogProgress {
    /// The log end offset.
    pub(crate) end: Offset,
    /// The durable offset, at most `end`.
    pub(crate) durable: Offset,
}

impl LogProgress {
    /// The end of the records that count at `level`.
    pub(crate) fn counted(self, level: AckLevel) -> Offset {
        match level {
            AckLevel::Durable => self.durable,
            AckLevel::Appended => self.end,
        }
    }
}

/// One follower in one leader epoch.
#[derive(Debug)]
pub(crate) struct FollowerState {
    replica: AssignedReplica,
    /// The log generation and the progress that the follower has reported. `None` until a Fetch has shown that its log does not diverge
    /// from the leader's.
    log: Option<(u64, LogProgress)>,
    log_start: Option<Offset>,
    /// The latest time at which the follower was known to have everything that the leader had.
    caught_up_at: Option<Instant>,
    /// The leader's log end offset at an earlier time. A follower that gets there was caught up at that time.
    mark: Option<(Offset, Instant)>,
    inactive_since: Option<Instant>,
    /// The time of the last report, if the follower may join the ISR once it has reached the high watermark.
    eligible_at: Option<Instant>,
    /// True if the follower is not in the ISR, and the high watermark waits for it so that it can join.
    is_joining: bool,
    /// True if the leader has proposed an ISR with this follower, which the metadata may have accepted.
    is_proposed: bool,
    /// True if the follower's last Fetch has said that it waits for disk space.
    waits_for_disk_space: bool,
}

impl FollowerState {
    pub(crate) fn new(replica: AssignedReplica, now: Instant) -> FollowerState {
        FollowerState {
            replica,
            log: None,
            log_start: None,
            caught_up_at: replica.is_in_sync.then_some(now),
            mark: None,
            inactive_since: (!replica.is_active).then_some(now),
            eligible_at: None,
            is_joining: false,
            is_proposed: false,
            waits_for_disk_space: false,
        }
    }

    pub(crate) fn replica(&self) -> &AssignedReplica {
        &self.replica
    }

    /// Applies changed metadata. A new broker epoch means that the broker has restarted: what it reported before counts no more.
    pub(crate) fn assign(&mut self, replica: AssignedReplica, now: Instant) {
        if replica.broker_epoch != self.replica.broker_epoch {
            *self = FollowerState::new(replica, now);
            return;
        }
        if replica.is_in_sync && !self.replica.is_in_sync {
            self.caught_up_at = self.caught_up_at.or(Some(now));
        }
        self.replica = replica;
        self.inactive_since = if replica.is_active { None } else { self.inactive_since.or(Some(now)) };
        self.eligible_at = self.eligible_at.filter(|_| !replica.is_in_sync && replica.may_join);
        self.is_joining &= self.eligible_at.is_some();
    }

    /// Takes the progress from a Fetch that found no divergence. Within a generation a log only grows, so a Fetch that was overtaken by a
    /// later one changes nothing.
    pub(crate) fn on_fetch(&mut self, generation: u64, progress: LogProgress) {
        self.log = match self.log {
            Some((newer, _)) if newer > generation => return,
            Some((same, known)) if same == generation => {
                let end = known.end.max(progress.end);
                Some((generation, LogProgress { end, durable: known.durable.max(progress.durable) }))
            }
            _ => Some((generation, progress)),
        };
    }

    /// True if a Fetch has shown that the follower's log of this `generation` does not diverge from the leader's.
    pub(crate) fn is_aligned(&self, generation: u64) -> bool {
        self.log.is_some_and(|(known, _)| known == generation)
    }

    /// Takes a new durable offset. It counts only if the log is still the one that was fetched for.
    pub(crate) fn on_durable(&mut self, generation: u64, durable: Offset) {
        if let Some((known, progress)) = &mut self.log
            && *known == generation
        {
            progress.durable = progress.durable.max(durable);
            progress.end = progress.end.max(durable);
        }
    }

    /// Notes how far behind the leader's log end `end` the follower is. Called after each of its reports.
    pub(crate) fn compare(&mut self, level: AckLevel, end: Offset, epoch_start: Offset, now: Instant) {
        let Some(counted) = self.counted(level) else { return };
        if counted >= end {
            self.caught_up_at = Some(now);
        }
        match self.mark {
            Some((marked, _)) if counted < marked => {}
            Some((_, at)) => {
                self.caught_up_at = self.caught_up_at.max(Some(at));
                self.mark = Some((end, now));
            }
            None => self.mark = Some((end, now)),
        }
        let is_eligible = !self.replica.is_in_sync && self.replica.may_join && counted >= epoch_start;
        let is_eligible = is_eligible && !self.waits_for_disk_space;
        self.eligible_at = is_eligible.then_some(now);
        self.is_joining = is_eligible;
        self.end_late_joining(now);
    }

    /// Ends the wait for a replica that was about to join, and has fallen behind.
    pub(crate) fn end_late_joining(&mut self, now: Instant) {
        self.is_joining &= self.caught_up_at.is_some_and(|at| now.since(at) <= JOINING_MAX);
    }

    /// The end of the records that count on this follower. `None` if nothing is known of its log in this epoch.
    pub(crate) fn counted(&self, level: AckLevel) -> Option<Offset> {
        self.log.map(|(_, progress)| progress.counted(level))
    }

    /// True if the follower's log ends at `offset` or before, or if it has been away for too long to wait for it.
    pub(crate) fn ends_by(&self, offset: Offset, now: Instant) -> bool {
        let is_gone = self.inactive_since.is_some_and(|since| now.since(since) >= GAP_WAIT_MAX);
        self.counted(AckLevel::Appended).map_or(is_gone, |end| end <= offset)
    }

    /// The follower's durable log start. `None` until it has fetched in this epoch, and if its Fetch does not tell it.
    pub(crate) fn log_start(&self) -> Option<Offset> {
        self.log_start
    }

    pub(crate) fn set_log_start(&mut self, log_start: Option<Offset>) {
        self.log_start = log_start;
    }

    pub(crate) fn set_waits_for_disk_space(&mut self, waits: bool) {
        self.waits_for_disk_space = waits;
        if waits {
            (self.eligible_at, self.is_joining) = (None, false);
        }
    }

    /// True if the high watermark must not pass this follower.
    pub(crate) fn holds_high_watermark(&self) -> bool {
        self.replica.is_in_sync || self.is_proposed || self.is_joining
    }

    /// True if the leader should have this follower in the ISR.
    pub(crate) fn belongs_in_isr(
        &self,
        level: AckLevel,
        high_watermark: Offset,
        end: Offset,
        lag_time_max: Duration,
        now: Instant,
    ) -> bool {
        let counted = self.counted(level);
        let is_late = self.caught_up_at.is_none_or(|at| now.since(at) > lag_time_max);
        if !self.replica.is_in_sync {
            let is_here = self.eligible_at.is_some_and(|at| now.since(at) <= SILENCE_MAX);
            return is_here && !is_late && counted.is_some_and(|counted| counted >= high_watermark);
        }
        let is_lagging = is_late && counted.is_none_or(|counted| counted < end);
        let is_gone = self.inactive_since.is_some_and(|since| now.since(since) >= INACTIVE_MAX);
        !is_lagging && !is_gone
    }

    /// True if only new metadata can change this follower's place in the ISR within half of `lag_time_max`.
    pub(crate) fn is_steady(&self, lag_time_max: Duration, now: Instant) -> bool {
        let AssignedReplica { is_in_sync, is_active, may_join, .. } = self.replica;
        let keeps_up = self.caught_up_at.is_some_and(|at| now.since(at) <= lag_time_max / 2);
        !self.is_proposed && if is_in_sync { is_active && keeps_up } else { !may_join }
    }

    /// True if an ISR with this follower has been proposed, and the metadata may have accepted it.
    pub(crate) fn is_proposed(&self) -> bool {
        self.is_proposed
    }

    pub(crate) fn set_proposed(&mut self, is_proposed: bool) {
        self.is_proposed = is_proposed;
    }
}
