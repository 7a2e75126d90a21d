//! [`run_schedules`]: waits for the ticks of a partition's schedules, and adds their jobs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_base::{Instant, Lane, Offset, Timestamp};
use ottla_net::{Backoff, timer};
use ottla_protocol::ErrorCode;
use ottla_protocol::job::JobState;
use ottla_queue::{IntendedJob, ScheduleId};

use super::owner;
use super::records::{Composed, Search, compose};
use crate::error::Failure;
use crate::queues::leader::LeaderQueues;
use crate::queues::{Queues, jobs, wait_max};
use crate::streams;

/// The longest sleep before a tick. Timers do not notice a step of the wall clock.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// The least time between two warnings about skipped ticks.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

struct Ticker<'a> {
    host: &'a Arc<Queues>,
    leader: &'a Arc<LeaderQueues>,
    /// Set when the task is dropped. Its append may still wait for a worker then, and must not follow the search of the
    /// next task, which can be in the same leader epoch.
    has_ended: Arc<AtomicBool>,
    warned_at: Option<Instant>,
}

/// The result of appending the jobs of all intents.
#[derive(Default)]
struct Appended {
    jobs: Vec<(IntendedJob, Offset)>,
    rejected: Vec<(IntendedJob, String)>,
    /// The failure that has stopped the rest.
    failure: Option<Failure>,
}

/// Adds the jobs of the partition's schedules. Never returns.
pub(in crate::queues) async fn run_schedules(host: &Arc<Queues>, leader: &Arc<LeaderQueues>) {
    let mut ticker = Ticker { host, leader, has_ended: Arc::default(), warned_at: None };
    loop {
        ticker.wait_until_due().await;
        let mut backoff = Backoff::default();
        // Most partitions have no schedule, and their task should not carry this future.
        while let Err(failure) = Box::pin(ticker.add_due_jobs()).await {
            if backoff.should_warn() {
                tracing::warn!(
                    code = "scheduled-jobs-delayed",
                    partition = %leader.partition.topic_partition(),
                    error = %failure.code,
                    cause = failure.message,
                    "failed to add the jobs of schedules; retrying"
                );
            }
            backoff.wait().await;
        }
    }
}

impl Ticker<'_> {
    async fn wait_until_due(&self) {
        let leader = self.leader;
        loop {
            let left_ms = leader.with_queues(|queues, now| {
                queues.schedules.follow_clock(now.wall);
                Some(queues.schedules.next_due()?.0.saturating_sub(now.wall.0))
            });
            match left_ms.flatten() {
                None => leader.schedule_notify.notified().await,
                Some(..=0) => return,
                Some(left_ms) => {
                    let span = Duration::from_millis(left_ms.unsigned_abs()).min(SLEEP_MAX);
                    let _ = timer::timeout(span, leader.schedule_notify.notified()).await;
                }
            }
        }
    }

    async fn add_due_jobs(&mut self) -> Result<(), Failure> {
        let leader = self.leader;
        self.find_added_jobs().await?;
        let now = leader.now().wall;
        let waiting = self.find_waiting(now).await?;
        leader.with_queues(|queues, _| queues.schedules.claim_due(now, leader.partition.high_watermark(), &waiting));
        leader.write().confirmed(timer::now() + wait_max(self.host)).await?;

        streams::await_load(&self.host.appender.streams, &leader.partition).await;
        let has_ended = self.has_ended.clone();
        let appended =
            self.host.offload(Lane::Append, leader, move |host, leader| append(host, leader, &has_ended)).await;
        self.skip(&appended.rejected);
        self.charge(&appended.jobs);
        if let Some((_, last)) = appended.jobs.last() {
            self.wait_for_high_watermark(*last + 1).await?;
            self.confirm(&appended.jobs)?;
        }
        appended.failure.map_or(Ok(()), Err)
    }

    /// The schedules that skip their tick at `now`, because their last job has not begun.
    async fn find_waiting(&self, now: Timestamp) -> Result<BTreeSet<ScheduleId>, Failure> {
        let last_jobs = self.leader.with_queues(|queues, _| queues.schedules.last_jobs_of_due(now)).unwrap_or_default();
        if last_jobs.is_empty() {
            return Ok(BTreeSet::new());
        }
        let find = |_: &Queues, leader: &LeaderQueues| {
            let mut waiting = BTreeSet::new();
            for (id, offset) in last_jobs {
                let state = jobs::status(leader, &id.group_id, offset)?.map(|job| job.state);
                waiting.extend(matches!(state, Some(JobState::Waiting | JobState::Delayed { .. })).then_some(id));
            }
            Ok(waiting)
        };
        self.host.offload(Lane::ColdRead, self.leader, find).await
    }

    /// Ends the intents whose jobs an earlier leader, task or attempt has appended.
    async fn find_added_jobs(&self) -> Result<(), Failure> {
        let jobs = intents(self.leader);
        if jobs.is_empty() {
            return Ok(());
        }
        // The partition's lock orders this after an append that has already passed the check of `has_ended`.
        let log_end = |_: &Queues, leader: &LeaderQueues| leader.partition.with_log(|log| log.log_end_offset());
        let end = self.host.offload(Lane::ColdRead, self.leader, log_end).await;
        self.wait_for_high_watermark(end).await?;
        let mut search = Search::new(jobs, end);
        while !search.is_finished() {
            search = self.host.offload(Lane::ColdRead, self.leader, |_, leader| search.step(&leader.partition)).await?;
        }
        self.confirm(&search.found)
    }

    async fn wait_for_high_watermark(&self, target: Offset) -> Result<(), Failure> {
        let partition = &self.leader.partition;
        let reached = async {
            // The wait is interrupted when the leadership ends, and then the task ends too.
            while partition.high_watermark() < target {
                partition.wait_for_high_watermark(target).await;
            }
        };
        let late =
            |_| Failure::new(ErrorCode::RequestTimedOut, "the partition lacks in-sync replicas, or they are slow");
        timer::timeout(wait_max(self.host), reached).await.map_err(late)
    }

    /// Ends the intents of `jobs`, which the high watermark has passed.
    fn confirm(&self, jobs: &[(IntendedJob, Offset)]) -> Result<(), Failure> {
        let leader = self.leader;
        // The high watermark of a later epoch may count other records.
        leader.partition.check_leader_epoch(Some(leader.leader_epoch))?;
        leader.with_queues(|queues, _| jobs.iter().for_each(|(job, offset)| queues.schedules.on_added(job, *offset)));
        leader.write().request();
        Ok(())
    }

    fn charge(&self, jobs: &[(IntendedJob, Offset)]) {
        for (job, _) in jobs {
            let Some(pause) = owner::charge(self.host, job.owner.as_ref(), &job.schedule) else { continue };
            self.leader.with_queues(|queues, now| {
                queues.schedules.throttle(&job.id, Timestamp(now.wall.0 + pause.as_millis() as i64))
            });
        }
    }

    fn skip(&mut self, rejected: &[(IntendedJob, String)]) {
        let Some((first, cause)) = rejected.first() else { return };
        let leader = self.leader;
        leader.with_queues(|queues, _| rejected.iter().for_each(|(job, _)| queues.schedules.on_rejected(job)));
        leader.write().request();
        let now = leader.now().monotonic;
        if self.warned_at.is_none_or(|at| now.since(at) >= WARNING_PAUSE) {
            self.warned_at = Some(now);
            tracing::warn!(
                code = "schedule-tick-skipped",
                partition = %leader.partition.topic_partition(),
                group = %first.id.group_id,
                schedule = %first.id.name,
                %cause,
                "the topic no longer accepts the job of a schedule; skipping its tick"
            );
        }
    }
}

impl Drop for Ticker<'_> {
    fn drop(&mut self) {
        self.has_ended.store(true, Ordering::Release);
    }
}

fn intents(leader: &LeaderQueues) -> Vec<IntendedJob> {
    leader.with_queues(|queues, _| queues.schedules.intents()).unwrap_or_default()
}

/// Appends the jobs of all intents, which are durable. Blocks.
fn append(host: &Queues, leader: &LeaderQueues, has_ended: &AtomicBool) -> Appended {
    let partition = &leader.partition;
    let now = leader.now().wall;
    let mut appended = Appended::default();

    let mut allowed = Vec::new();
    for job in intents(leader) {
        match owner::denial(host, job.owner.as_ref(), partition.topic_partition().topic.as_str()) {
            Some(denial) => appended.rejected.push((job, denial)),
            None => allowed.push(job),
        }
    }

    let Composed { batches, rejected } = compose(partition, allowed, now);
    appended.rejected.extend(rejected);
    for (batch, jobs) in batches {
        match partition.append_scheduled(batch.build().bytes(), leader.leader_epoch, has_ended, now) {
            Ok(result) => appended.jobs.extend(jobs.into_iter().zip((result.base_offset.0..).map(Offset))),
            Err(error) => return Appended { failure: Some(error.into()), ..appended },
        }
    }
    appended
}
