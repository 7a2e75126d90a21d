//! [`Scheduler`]: sets schedules, sets them again unchanged, watches their progress, and deletes them.
//!
//! It never uses a name again, so that a schedule has one life unless a request arrives late.

use std::collections::BTreeMap;
use std::time::Duration;

use history::queues::{self, Group, Progress, Span};
use history::{Offset, Outcome};
use ottla_base::Entropy;
use ottla_net::timer;
use ottla_protocol::queue::{QueueAction, QueueReply};
use ottla_protocol::schedule::{SCHEDULE_PARTITION, ScheduleAction, ScheduleStatus, Timing};

use super::{Ledger, commands, job, key, letters, nanos, partition_id, place};
use crate::client::consumer::list_offset;
use crate::client::transaction::draw_span;
use crate::client::{ClientContext, messages};

/// The group whose queue has the schedules. That queue exists before the first fault.
const GROUP: Group = Group(0);

const PARTITION: i32 = SCHEDULE_PARTITION.0;

/// The number of schedules at a time.
const SCHEDULES: usize = 3;

/// The list of one kind of requests in the history of a schedule.
type Requests = fn(&mut queues::Schedule) -> &mut Vec<(Span, Outcome)>;

/// A client of the schedules of one queue.
pub(crate) struct Scheduler {
    context: ClientContext,
    ledger: Ledger,
    /// The shortest period of a schedule. It divides a minute, and so do its double and its triple.
    period_min: Duration,
}

impl Scheduler {
    pub(crate) fn new(context: ClientContext, ledger: Ledger, period_min: Duration) -> Scheduler {
        Scheduler { context, ledger, period_min }
    }

    /// Keeps a few schedules until the last fault.
    pub(crate) async fn run(mut self) {
        while !self.context.is_healed() {
            let live = self.live();
            let chosen = live.get(self.context.entropy.below(SCHEDULES as u64) as usize).copied();
            match (chosen, self.context.entropy.below(12)) {
                (None, _) => self.create().await,
                (Some(number), 0) => self.delete(number).await,
                (Some(number), 1..3) => drop(self.set(number).await),
                (Some(_), _) => drop(self.list().await),
            }
            timer::sleep(draw_span(&self.context.entropy, self.period_min)).await;
        }
    }

    /// Waits until every schedule runs, and deletes all. Retries without a limit; the caller sets a deadline.
    pub(crate) async fn finish(mut self) {
        let begun_ns = self.ledger.now_ns();
        loop {
            if let Some(listed) = self.list().await {
                let live = self.live();
                if let Some(lost) = live.iter().find(|number| !listed.contains(number)) {
                    return self.context.journal.violation(format_args!("{} is lost", job::schedule_name(*lost)));
                }
                if self.ledger.write(|history| live.iter().all(|it| has_run_since(&history.schedules[*it], begun_ns))) {
                    for number in listed {
                        self.delete(number).await;
                    }
                    return;
                }
            }
            timer::sleep(self.period_min / 2).await;
        }
    }

    /// Reads the jobs of all schedules from the whole log. Retries without a limit; the caller sets a deadline.
    pub(crate) async fn read_jobs(mut self) {
        let (partition, mut offset) = (partition_id(PARTITION), 0);
        let end = loop {
            match list_offset(&mut self.context, partition, messages::LATEST).await {
                Some(end) => break end,
                None => self.context.cluster.back_off().await,
            }
        };
        while offset < end {
            let Some((records, next)) = letters::fetch(&mut self.context, partition, offset).await else { continue };
            for record in &records {
                let place = place(GROUP, PARTITION, record.offset.0);
                match job::value_of(record) {
                    Some(value) => self.ledger.see_job(place, value),
                    None => self.context.journal.violation(format_args!("nobody has added {record:?}")),
                }
            }
            offset = next;
        }
        self.ledger.write(|history| history.schedules.iter_mut().for_each(|it| it.has_all_jobs = true));
    }

    /// The numbers of the schedules that must exist.
    fn live(&self) -> Vec<usize> {
        let is_live = |it: &queues::Schedule| it.deletions.is_empty() && it.sets.iter().any(|set| set.1 == Outcome::Ok);
        self.ledger
            .write(|history| (0..history.schedules.len()).filter(|it| is_live(&history.schedules[*it])).collect())
    }

    async fn create(&mut self) {
        let period = self.period_min * (1 + self.context.entropy.below(3) as u32);
        let number = self.ledger.write(|history| {
            history.schedules.push(queues::Schedule::new(GROUP, key(PARTITION), nanos(period)));
            history.schedules.len() - 1
        });
        while self.set(number).await.is_none() {
            self.context.cluster.back_off().await;
        }
    }

    /// Sets a schedule once. Every other one is a cron expression.
    async fn set(&mut self, number: usize) -> Option<Vec<usize>> {
        let period = Duration::from_nanos(self.ledger.write(|history| history.schedules[number].period_ns));
        let timing = match number % 2 {
            0 => Timing::Every { millis: period.as_millis() as u64 },
            _ => {
                Timing::Cron { expression: format!("*/{} * * * * *", period.as_secs()), zone: "Asia/Tokyo".to_owned() }
            }
        };
        self.change(number, ScheduleAction::Set(Box::new(job::schedule(number, timing))), |it| &mut it.sets).await
    }

    async fn delete(&mut self, number: usize) {
        let action = ScheduleAction::Delete(job::schedule_name(number));
        while self.change(number, action.clone(), |it| &mut it.deletions).await.is_none() {
            self.context.cluster.back_off().await;
        }
    }

    async fn list(&mut self) -> Option<Vec<usize>> {
        self.send(ScheduleAction::List { from: String::new(), count: 100 }).await
    }

    /// Like [`Scheduler::send`], and records the request among the `requests` of the schedule `number`.
    async fn change(&mut self, number: usize, action: ScheduleAction, requests: Requests) -> Option<Vec<usize>> {
        let span = self.ledger.begin();
        self.ledger.write(|history| requests(&mut history.schedules[number]).push((span, Outcome::Info)));
        let listed = self.send(action).await?;
        let span = self.ledger.end(span);
        self.ledger.write(|history| {
            let requests = requests(&mut history.schedules[number]);
            requests.pop();
            requests.push((span, Outcome::Ok));
        });
        Some(listed)
    }

    /// Sends `action` once, records the progress in its reply, and returns the numbers of the schedules there.
    async fn send(&mut self, action: ScheduleAction) -> Option<Vec<usize>> {
        let span = self.ledger.begin();
        let reply = commands::run(&mut self.context, GROUP, PARTITION, QueueAction::Schedules(action.clone())).await;
        let statuses = match reply? {
            QueueReply::Schedules(statuses) => statuses,
            other => {
                self.context.journal.violation(format_args!("{action:?} is answered {other:?}"));
                return None;
            }
        };
        let span = self.ledger.end(span);
        let progress: BTreeMap<_, _> = statuses.iter().filter_map(|status| self.progress_of(status, span)).collect();
        self.context.journal.trace(format_args!("{action:?} ends with {progress:?}"));
        self.ledger.write(|history| {
            for (number, progress) in &progress {
                let schedule = &mut history.schedules[*number];
                schedule.progress.extend(schedule.deletions.is_empty().then_some(*progress));
            }
        });
        Some(progress.into_keys().collect())
    }

    fn progress_of(&self, status: &ScheduleStatus, span: Span) -> Option<(usize, Progress)> {
        let last_job = status.last_job.map(|(tick, offset)| (self.ledger.time_ns(tick), Offset(offset.0)));
        let progress = Progress { span, next_ns: self.ledger.time_ns(status.next_tick?), last_job };
        Some((job::schedule_number(&status.schedule.name)?, progress))
    }
}

/// True if two ticks in a row after `since_ns` have had their jobs, or a clock that was ahead has used up those ticks.
fn has_run_since(schedule: &queues::Schedule, since_ns: u64) -> bool {
    let period_ns = schedule.period_ns.cast_signed();
    let ticks = schedule.progress.iter().filter_map(|progress| progress.last_job).map(|(tick_ns, _)| tick_ns);
    let ticks: Vec<_> = ticks.filter(|tick_ns| *tick_ns > since_ns.cast_signed()).collect();
    let is_ahead = |progress: &Progress| progress.next_ns > progress.span.ended_ns.cast_signed() + 2 * period_ns;
    ticks.windows(2).any(|pair| pair[1] - pair[0] == period_ns) || schedule.progress.last().is_some_and(is_ahead)
}
