//! [`QueueOperator`]: cancels and promotes jobs in every state, and pauses and resumes queues.

use std::time::Duration;

use history::Outcome;
use history::queues::{Cancellation, Group, Job, Place, Promotion, QueueHistory};
use ottla_base::{Entropy, Offset};
use ottla_net::timer;
use ottla_protocol::job::{JobState, JobStatus};
use ottla_protocol::queue::{QueueAction, QueueReply};

use super::{Ledger, commands};
use crate::client::ClientContext;
use crate::client::transaction::draw_span;
use crate::queue_options::QueuesPlan;

/// The longest rest between two actions.
const REST_MAX: Duration = Duration::from_millis(600);

/// The longest pause of a queue, unless a fault delays its end.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// The most requests for one action on a job.
const REQUESTS_MAX: usize = 3;

/// A job is drawn from so many of the newest of its kind.
const RECENT: usize = 12;

/// An operator of all queues.
pub(crate) struct QueueOperator {
    context: ClientContext,
    ledger: Ledger,
    groups: u64,
    pauses: bool,
}

impl QueueOperator {
    pub(crate) fn new(context: ClientContext, ledger: Ledger, plan: &QueuesPlan) -> QueueOperator {
        QueueOperator { context, ledger, groups: plan.groups.len() as u64, pauses: plan.has_pauses }
    }

    /// Acts until the last fault, and leaves no queue paused.
    pub(crate) async fn run(mut self) {
        while !self.context.is_healed() {
            self.act_on_job(REST_MAX).await;
            if self.pauses && self.context.entropy.one_in(20) {
                let group = self.draw_group();
                commands::set_paused(&mut self.context, group, true).await;
                self.ledger.count("pauses");
                self.act_on_job(PAUSE_MAX).await;
                commands::set_paused(&mut self.context, group, false).await;
            }
        }
    }

    /// Cancels or promotes a job, and rests for up to `rest_max`.
    async fn act_on_job(&mut self, rest_max: Duration) {
        if let Some(place) = self.ledger.write(|history| self.draw_place(history)) {
            let cancels = self.context.entropy.one_in(2);
            for _ in 0..REQUESTS_MAX {
                let outcome = if cancels { self.cancel(place).await } else { self.promote(place).await };
                if outcome != Outcome::Info {
                    break;
                }
                self.context.cluster.back_off().await;
            }
        }
        timer::sleep(draw_span(&self.context.entropy, rest_max)).await;
    }

    fn draw_group(&self) -> Group {
        Group(self.context.entropy.below(self.groups) as u32)
    }

    /// Draws a job that was added, delayed, delivered, acknowledged or promoted a short time ago.
    fn draw_place(&self, history: &QueueHistory) -> Option<Place> {
        let group = self.draw_group();
        let place = |job: &Job| Some(Place { group, key: job.key, offset: job.offset? });
        let recent: Vec<_> = match self.context.entropy.below(8) {
            0..2 => newest(history.jobs.iter().filter_map(place)),
            2..5 => newest(history.jobs.iter().filter(|job| job.due_ns.is_some()).filter_map(place)),
            5 => newest(history.deliveries.iter().map(|it| it.place)),
            6 => newest(history.acknowledgements.iter().filter(|it| it.note.reason.is_some()).map(|it| it.place)),
            _ => newest(history.promotions.iter().map(|it| it.place)),
        };
        recent.get(self.context.entropy.below(recent.len().max(1) as u64) as usize).copied()
    }

    async fn cancel(&mut self, place: Place) -> Outcome {
        let span = self.ledger.begin();
        let index = self.ledger.write(|history| {
            history.cancellations.push(Cancellation { place, span, outcome: Outcome::Info, attempts: None });
            history.cancellations.len() - 1
        });
        let (outcome, attempts) = match self.send(place, QueueAction::Cancel).await {
            Some(JobStatus { state: JobState::Cancelled, attempts, .. }) => (Outcome::Ok, attempts),
            Some(_) => (Outcome::Fail, None),
            None => (Outcome::Info, None),
        };
        let span = self.ledger.end(span);
        self.ledger.write(|history| history.cancellations[index] = Cancellation { place, span, outcome, attempts });
        outcome
    }

    async fn promote(&mut self, place: Place) -> Outcome {
        let span = self.ledger.begin();
        let index = self.ledger.write(|history| {
            history.promotions.push(Promotion { place, span, outcome: Outcome::Info });
            history.promotions.len() - 1
        });
        let status = self.send(place, QueueAction::Promote).await;
        let outcome = if status.is_some() { Outcome::Ok } else { Outcome::Info };
        let span = self.ledger.end(span);
        self.ledger.write(|history| history.promotions[index] = Promotion { place, span, outcome });
        outcome
    }

    /// Sends the `action` for one job once, and returns the job's state afterwards.
    async fn send(&mut self, place: Place, action: fn(Offset) -> QueueAction) -> Option<JobStatus> {
        let action = action(Offset(place.offset.0));
        let reply = commands::run(&mut self.context, place.group, place.key.0.cast_signed(), action.clone()).await;
        self.context.journal.trace(format_args!("{action:?} for {place} ends with {reply:?}"));
        match reply? {
            QueueReply::Job(status) => Some(status),
            _ => None,
        }
    }
}

fn newest(places: impl DoubleEndedIterator<Item = Place>) -> Vec<Place> {
    places.rev().take(RECENT).collect()
}
