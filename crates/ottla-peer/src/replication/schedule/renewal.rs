//! [`Renewal`]: decides when a follower names partitions again in which nothing has happened.
//!
//! That tells the leader that the follower is still there, and brings a high watermark or a log start that has moved without new records.
//! Both intervals grow with the partitions, since these requests are most of what an idle node does.

use std::time::Duration;

use ottla_net::timer::Instant;

const INTERVAL_MIN: Duration = Duration::from_millis(400);

const UNSETTLED_PER_PARTITION: Duration = Duration::from_millis(2);
const UNSETTLED_MAX: Duration = Duration::from_millis(1400);

const ALL_PER_PARTITION: Duration = Duration::from_millis(10);
const ALL_MAX: Duration = Duration::from_secs(5);
/// The least number of full requests within `replica.lag.time.max.ms`. The leader takes each as a sign that the follower keeps up.
const ALL_PER_LAG_TIME: u32 = 6;

/// The partitions that are to be named again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Renew {
    None,
    /// Those that are not [settled](super::Replica::is_settled).
    Unsettled,
    /// All, in a full request that begins a new session.
    All,
}

/// The deadlines of one fetch session.
#[derive(Debug)]
pub(super) struct Renewal {
    all_max: Duration,
    unsettled_at: Option<Instant>,
    all_at: Option<Instant>,
}

impl Renewal {
    pub(super) fn new(lag_time_max: Duration) -> Renewal {
        let all_max = (lag_time_max / ALL_PER_LAG_TIME).clamp(INTERVAL_MIN, ALL_MAX);
        Renewal { all_max, unsettled_at: None, all_at: None }
    }

    /// The renewal that is due in a session of so many `partitions`. The caller carries it out.
    pub(super) fn take(&mut self, has_session: bool, partitions: usize, now: Instant) -> Renew {
        let next = |each: Duration, max| Some(now + (each * partitions as u32).clamp(INTERVAL_MIN, max));
        let renew = if !has_session || self.all_at.is_none_or(|at| now >= at) {
            self.all_at = next(ALL_PER_PARTITION, self.all_max);
            Renew::All
        } else if self.unsettled_at.is_none_or(|at| now >= at) {
            Renew::Unsettled
        } else {
            return Renew::None;
        };
        self.unsettled_at = next(UNSETTLED_PER_PARTITION, UNSETTLED_MAX);
        renew
    }
}
