//! [`Holder`]: the task that owns a consumer while it holds jobs.
//!
//! It runs acknowledgements side by side, also if their clients hang up. It serves takes that come with acknowledgements
//! in rounds: all that have arrived share one fetch, which carries their acknowledgements and waits for no job.

use std::collections::BTreeMap;
use std::mem;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use hyper::StatusCode;
use ottla_client::{AcknowledgeType, Acknowledger, AcquiredRecord, RecordId, Rejection};
use ottla_net::timer::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::job::AckNote;
use tokio::sync::{mpsc, oneshot};
use tokio::task::coop;

use super::hold::{self, Acknowledgement, Handle, NextTake, Order, Pending, Registration};
use super::pool::{self, Consumer};
use super::{FAILOVER_TIMEOUT, Job, Lock, Receipt};
use crate::Console;
use crate::error::{Error, Result};

/// The time for which a consumer outlasts its locks. The leader must end them first, because a closed session causes no backoff.
const LOCK_GRACE: Duration = Duration::from_secs(2);

/// The most jobs of a consumer. Takes beyond them get another consumer.
const HELD_MAX: usize = 1000;

/// The number of acknowledgements under way, and that of takes for the next round, at which further orders wait.
const ORDERS_MAX: usize = 256;

struct Holder {
    console: Arc<Console>,
    handle: Handle,
    acknowledger: Acknowledger,
    orders: mpsc::Receiver<Order>,
    /// The jobs whose acknowledgements are not confirmed yet, by partition and offset.
    held: BTreeMap<(i32, i64), Held>,
    pending: FuturesUnordered<BoxFuture<'static, (Pending, Result<(), Rejection>)>>,
    /// The takes of the next round.
    takes: Vec<NextTake>,
    /// The earliest time at which a job may have to be forgotten.
    sweep_at: Instant,
    /// True after a failed fetch or the end of a lock. The consumer then takes no more jobs, and is closed in the end.
    is_retired: bool,
}

/// The latest delivery of a job.
struct Held {
    registration: Registration,
    id: RecordId,
    /// The time at which it is forgotten.
    until: Instant,
    /// The number of its acknowledgements that are under way, renewals aside.
    verdicts: usize,
}

/// Keeps `consumer` until its jobs are acknowledged or their locks have ended. Returns the jobs of `records`.
pub(super) fn begin(console: &Arc<Console>, consumer: Consumer, records: Vec<AcquiredRecord>) -> Vec<Job> {
    let (sender, orders) = mpsc::channel(ORDERS_MAX);
    let acknowledger = consumer.inner.acknowledger();
    let mut holder = Holder {
        console: console.clone(),
        handle: Handle { owner: consumer.owner.clone(), orders: sender },
        sweep_at: end_of_lock(&acknowledger),
        acknowledger,
        orders,
        held: BTreeMap::new(),
        pending: FuturesUnordered::new(),
        takes: Vec::new(),
        is_retired: false,
    };
    let jobs = holder.hand_out(records);
    // A forced yield between the acknowledgements of a round and its fetch would cost a second request and write.
    console.spawn(coop::unconstrained(holder.run(consumer)));
    jobs
}

impl Holder {
    async fn run(mut self, mut consumer: Consumer) {
        loop {
            if !self.takes.is_empty() {
                self.serve_takes(&mut consumer).await;
            } else if !self.held.is_empty() || !self.pending.is_empty() {
                self.step().await;
            } else {
                break;
            }
        }
        // The task has not yielded since its last outcome, so the worker's next take finds the consumer.
        if !self.is_retired {
            pool::give_back(&self.console, consumer);
        }
    }

    /// Waits for one event, and handles it. It is safe to cancel.
    async fn step(&mut self) {
        let has_capacity = self.has_capacity();
        tokio::select! {
            biased;
            Some((pending, outcome)) = self.pending.next() => self.on_outcome(pending, outcome),
            Some(order) = self.orders.recv(), if has_capacity => self.on_order(order),
            () = timer::sleep_until(self.sweep_at) => self.sweep(),
        }
    }

    fn has_capacity(&self) -> bool {
        self.pending.len() < ORDERS_MAX && self.takes.len() < ORDERS_MAX
    }

    fn on_order(&mut self, order: Order) {
        match order {
            Order::Acknowledge(all) => all.into_iter().for_each(|pending| self.acknowledge(pending)),
            Order::Take(take) => self.takes.push(take),
        }
    }

    /// Runs one round. A take that it drops turns to another consumer, and so finds the cause of a failure itself.
    async fn serve_takes(&mut self, consumer: &mut Consumer) {
        let takes = self.begin_round();
        let kept = self.held.values().filter(|held| held.verdicts == 0).count();
        let max = takes.iter().map(|take| take.max).sum::<usize>().min(HELD_MAX.saturating_sub(kept));
        if max == 0 || self.is_retired {
            return;
        }
        let mut poll = pin!(consumer.inner.poll(max, Duration::ZERO));
        let polled = loop {
            // In this order the acknowledgements reach the leader before the fetch, and their outcomes come before its jobs.
            tokio::select! {
                biased;
                () = self.step() => {}
                polled = &mut poll => break polled,
            }
        };
        match polled {
            Ok(records) => self.distribute(records, takes),
            Err(_) => self.is_retired = true,
        }
    }

    /// Begins the acknowledgements of all takes that have arrived, and returns those whose clients still wait.
    fn begin_round(&mut self) -> Vec<NextTake> {
        while self.has_capacity()
            && let Ok(order) = self.orders.try_recv()
        {
            self.on_order(order);
        }
        let mut takes = mem::take(&mut self.takes);
        for pending in takes.iter_mut().flat_map(|take| take.acknowledgements.drain(..)) {
            self.acknowledge(pending);
        }
        takes.retain(|take| !take.jobs.is_closed());
        takes
    }

    fn distribute(&mut self, mut records: Vec<AcquiredRecord>, takes: Vec<NextTake>) {
        // A job may be back while the verdict on its previous delivery is still under way. The leader will apply that
        // verdict to the new delivery, so the job must not run again.
        records.retain(|record| {
            let held = self.held.get(&(record.partition, record.record.offset.0));
            held.is_none_or(|held| held.verdicts == 0 || held.id != record.id())
        });
        for take in takes {
            let share = records.drain(..take.max.min(records.len())).collect();
            if let Err(unsent) = take.jobs.send(self.hand_out(share)) {
                unsent.iter().for_each(|job| self.release_at_once(job.receipt));
            }
        }
    }

    /// Issues the receipts of one take. They replace those of any earlier deliveries.
    fn hand_out(&mut self, records: Vec<AcquiredRecord>) -> Vec<Job> {
        let take = hold::next_take(&self.console);
        let (lock, until) = (self.lock(), end_of_lock(&self.acknowledger));
        let job = |record: AcquiredRecord| {
            let id = record.id();
            let receipt =
                Receipt { node_id: self.console.options.node_id, take, partition: id.partition, offset: id.offset };
            let registration = Registration::new(&self.console, receipt, self.handle.clone());
            self.held.insert((id.partition, id.offset), Held { registration, id, until, verdicts: 0 });
            Job::new(record, receipt, lock)
        };
        records.into_iter().map(job).collect()
    }

    /// Gives back a job that no worker has seen. As after a closed connection, it has no backoff.
    fn release_at_once(&mut self, receipt: Receipt) {
        let note = AckNote { text: None, delay_ms: Some(0) };
        self.acknowledge((Acknowledgement { receipt, kind: AcknowledgeType::Release, note }, oneshot::channel().0));
    }

    fn acknowledge(&mut self, (acknowledgement, reply): Pending) {
        let Some(held) = self.find(acknowledgement.receipt) else {
            return drop(reply.send(Err(hold::ended(&self.console))));
        };
        held.verdicts += usize::from(acknowledgement.kind != AcknowledgeType::Renew);
        held.until = held.until.max(timer::now() + FAILOVER_TIMEOUT + LOCK_GRACE);
        let id = held.id;
        let acknowledger = self.acknowledger.clone();
        self.pending.push(Box::pin(async move {
            let sending = acknowledger.acknowledge_with(id, acknowledgement.kind, &acknowledgement.note);
            let outcome = timer::timeout(FAILOVER_TIMEOUT, sending).await;
            ((acknowledgement, reply), outcome.unwrap_or_else(|_| Err(ErrorCode::RequestTimedOut.into())))
        }));
    }

    fn on_outcome(&mut self, (Acknowledgement { receipt, kind, .. }, reply): Pending, outcome: Result<(), Rejection>) {
        let until = end_of_lock(&self.acknowledger);
        if let Some(held) = self.find(receipt) {
            match (kind, &outcome) {
                (AcknowledgeType::Renew, Ok(())) => held.until = held.until.max(until),
                // A group may forbid renewals, so the rejection of one does not show that the job is gone.
                (AcknowledgeType::Renew, Err(_)) => {}
                (_, Err(rejection)) if !is_not_held(rejection) => held.verdicts -= 1,
                _ => drop(self.held.remove(&(receipt.partition, receipt.offset))),
            }
        }
        drop(reply.send(outcome.map(|()| self.lock()).map_err(error_of)));
    }

    /// Forgets the jobs whose locks have ended.
    fn sweep(&mut self) {
        let (count, now) = (self.held.len(), timer::now());
        self.held.retain(|_, held| held.until > now);
        self.is_retired |= self.held.len() < count;
        self.sweep_at = self.held.values().map(|held| held.until).fold(end_of_lock(&self.acknowledger), Instant::min);
    }

    fn find(&mut self, receipt: Receipt) -> Option<&mut Held> {
        self.held.get_mut(&(receipt.partition, receipt.offset)).filter(|held| held.registration.receipt == receipt)
    }

    /// The lock on a job that the consumer has just acquired or renewed.
    fn lock(&self) -> Lock {
        let lock_ms = self.acknowledger.lock_duration().as_millis() as i64;
        Lock { locked_until: self.console.now().0 + lock_ms, lock_ms }
    }
}

/// The time by which the leader has ended a lock that begins now.
fn end_of_lock(acknowledger: &Acknowledger) -> Instant {
    timer::now() + acknowledger.lock_duration() + LOCK_GRACE
}

fn is_not_held(rejection: &Rejection) -> bool {
    rejection.code() == Some(ErrorCode::InvalidRecordState)
}

fn error_of(rejection: Rejection) -> Error {
    if is_not_held(&rejection) {
        Error::new(StatusCode::CONFLICT, rejection)
    } else if rejection.is_retriable() {
        hold::in_doubt(rejection)
    } else {
        ottla_admin::Error::from(rejection).into()
    }
}
