//! [`ProgressTable`]: the last known progress of each partition. It outlasts a pause, so that a failover can say what
//! may be missing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_admin::mirrors::{Problem, Progress};
use ottla_base::{BrokerId, LeaderEpoch, Offset, Timestamp};
use ottla_metadata::Image;
use ottla_net::timer::{self, Instant};
use ottla_replica::Partition;
use parking_lot::Mutex;

use super::PartitionId;
use super::first_copy::Origin;

/// The age from which a lag is unknown. An idle partition is polled twice a second, and a busy one may take long.
const IDLE_AGE_MAX: Duration = Duration::from_secs(3);
const BUSY_AGE_MAX: Duration = Duration::from_secs(30);

/// The rate at which a lag shrinks is measured over one to two such periods, and over a second at least.
const TREND_PERIOD: Duration = Duration::from_secs(10);

/// The observations of the mirrored partitions that this broker leads.
#[derive(Debug, Default)]
pub(crate) struct ProgressTable(Mutex<BTreeMap<PartitionId, Observations>>);

/// Those of one partition. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Observations(Arc<Mutex<Observed>>);

#[derive(Debug, Default)]
struct Observed {
    /// The source's high watermark, and the time of the response that had it.
    source_end: Option<(Offset, Instant)>,
    /// The time for which a rate limit has held back the next request.
    rest: Duration,
    /// A high watermark of the source that the copy has not reached yet, and a time at which the source had no more.
    goal: Option<(Offset, Timestamp)>,
    /// The time of the last goal that was reached.
    caught_up_at: Option<Timestamp>,
    origin: Origin,
    /// The timestamp of the last record that was copied.
    last_timestamp: Option<Timestamp>,
    /// The lag at the start of the last period, and of this one.
    trend: Option<[(u64, Instant); 2]>,
    problem: Option<Problem>,
}

impl ProgressTable {
    pub(super) fn open(&self, id: PartitionId) -> Observations {
        self.0.lock().entry(id).or_default().clone()
    }

    /// Forgets the partitions that `broker_id` does not lead in `image`, or that are not mirrored any more.
    pub(super) fn prune(&self, image: &Image, broker_id: BrokerId) {
        self.0.lock().retain(|id, _| {
            let topic = image.topics.by_id(id.topic_id).filter(|topic| topic.is_mirrored());
            topic.and_then(|topic| topic.partition(id.partition)).is_some_and(|it| it.leader == Some(broker_id))
        });
    }

    /// The partitions whose first copy may have come from several replicas of the source.
    pub(super) fn spliced(&self) -> Vec<PartitionId> {
        self.0.lock().iter().filter(|(_, it)| it.origin().is_spliced()).map(|(id, _)| *id).collect()
    }

    /// The progress of `replica`; `None` unless this broker leads it. Unless it `is_copying`, its lag is unknown.
    pub(crate) fn of(&self, replica: &Partition, is_copying: bool, now: Timestamp) -> Option<Progress> {
        let leader_epoch = replica.leader_epoch().ok()?;
        let id = PartitionId::of(replica);
        let observations = self.0.lock().get(&id).cloned().unwrap_or_default();
        let observed = observations.0.lock();
        let high_watermark = replica.high_watermark();
        let lag = observed.lag(high_watermark, timer::now()).filter(|_| is_copying);
        Some(Progress {
            leader_epoch,
            log_start: replica.log_start_offset(),
            high_watermark,
            source_end: observed.source_end.map(|(end, _)| end),
            source_end_age_ms: observed.source_end.map(|(_, at)| at.elapsed().as_millis() as u64),
            lag,
            lag_ms: observed.lag_ms(lag, now),
            catch_up_rate: lag.and_then(|lag| observed.catch_up_rate(lag, timer::now())),
            problem: observed.problem.clone().filter(|_| is_copying),
        })
    }
}

impl Observations {
    pub(super) fn set_problem(&self, problem: Option<Problem>) {
        self.0.lock().problem = problem;
    }

    pub(super) fn source_end(&self) -> Option<Offset> {
        self.0.lock().source_end.map(|(end, _)| end)
    }

    pub(super) fn forget_source_end(&self) {
        self.0.lock().source_end = None;
    }

    pub(super) fn origin(&self) -> Origin {
        self.0.lock().origin
    }

    /// The copy begins, perhaps not for the first time.
    pub(super) fn on_begin(&self) {
        *self.0.lock() = Observed::default();
    }

    /// See [`Origin::on_response`].
    pub(super) fn on_leader(&self, epoch: LeaderEpoch, is_empty: bool) {
        self.0.lock().origin.on_response(epoch, is_empty);
    }

    pub(super) fn on_throttled(&self, rest: Duration) {
        self.0.lock().rest = rest;
    }

    pub(super) fn on_copied(&self, timestamp: Timestamp) {
        self.0.lock().last_timestamp = (timestamp != Timestamp::NONE).then_some(timestamp);
    }

    /// Notes a response to a request from `asked_at`. Without `source_end`, that is unchanged. Returns the last time at
    /// which the source had nothing that is not below `high_watermark` here.
    pub(super) fn on_response(
        &self,
        source_end: Option<Offset>,
        high_watermark: Offset,
        asked_at: Timestamp,
        now: Instant,
    ) -> Option<Timestamp> {
        let mut observed = self.0.lock();
        let source_end = source_end.or(observed.source_end.map(|(end, _)| end))?;
        observed.source_end = Some((source_end, now));
        observed.rest = Duration::ZERO;
        for goal in [observed.goal.take(), Some((source_end, asked_at))].into_iter().flatten() {
            match goal.0 <= high_watermark {
                true => (observed.caught_up_at, observed.origin.has_caught_up) = (Some(goal.1), true),
                false => observed.goal = observed.goal.or(Some(goal)),
            }
        }
        let sample = (distance(high_watermark, source_end), now);
        let trend = observed.trend.get_or_insert([sample; 2]);
        if now >= trend[1].1 + TREND_PERIOD {
            *trend = [if now >= trend[1].1 + 2 * TREND_PERIOD { sample } else { trend[1] }, sample];
        }
        observed.caught_up_at
    }
}

impl Observed {
    fn lag(&self, high_watermark: Offset, now: Instant) -> Option<u64> {
        let (source_end, at) = self.source_end.filter(|_| self.problem.is_none())?;
        let lag = distance(high_watermark, source_end);
        (now < at + self.rest + if lag == 0 { IDLE_AGE_MAX } else { BUSY_AGE_MAX }).then_some(lag)
    }

    fn lag_ms(&self, lag: Option<u64>, now: Timestamp) -> Option<u64> {
        if lag == Some(0) {
            return Some(0);
        }
        // Producers choose timestamps, so they count only until the copy has caught up once.
        let since = self.caught_up_at.or(self.last_timestamp)?;
        u64::try_from(now.0.saturating_sub(since.0)).ok().filter(|age_ms| *age_ms > 0)
    }

    fn catch_up_rate(&self, lag: u64, now: Instant) -> Option<i64> {
        let [(before, at), _] = self.trend?;
        let seconds = now.duration_since(at).as_secs_f64();
        (seconds >= 1.0).then(|| ((before as f64 - lag as f64) / seconds) as i64)
    }
}

fn distance(from: Offset, to: Offset) -> u64 {
    u64::try_from(to - from).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn lag_becomes_unknown_when_the_source_falls_silent() {
        let (observations, start) = (Observations::default(), timer::now());
        assert_eq!(observations.0.lock().lag(Offset(0), start), None);
        observations.on_response(Some(Offset(10)), Offset(10), Timestamp(1000), start);
        let observed = observations.0.lock();
        assert_eq!(observed.lag(Offset(10), start), Some(0));
        assert_eq!(observed.lag(Offset(10), start + IDLE_AGE_MAX), None);
        assert_eq!(observed.lag_ms(None, Timestamp(4000)), Some(3000));
    }

    #[tokio::test(start_paused = true)]
    async fn copy_that_never_catches_up_is_in_sync_with_an_earlier_time() {
        let (observations, now) = (Observations::default(), timer::now());
        let respond = |end, own, at| observations.on_response(Some(Offset(end)), Offset(own), Timestamp(at), now);
        assert_eq!(respond(100, 0, 1), None);
        assert_eq!(respond(150, 90, 2), None);
        assert_eq!(respond(200, 120, 3), Some(Timestamp(1)));
        assert_eq!(respond(250, 200, 4), Some(Timestamp(3)));
        assert_eq!(respond(250, 250, 5), Some(Timestamp(5)));
    }
}
