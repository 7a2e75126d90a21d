//! [`Holds`]: the takes whose jobs are out with their workers.
//!
//! Each has a task that owns its consumer. So an acknowledgement runs to its end although its client hangs up, which would otherwise close
//! the share session and release the take's other jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use ottla_base::Principal;
use ottla_client::{AcknowledgeType, Acknowledgement, AcquiredRecord, Rejection};
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::pool::{self, Consumer};
use super::{JOBS_MAX, Lock, Receipt};
use crate::Console;
use crate::call::Call;
use crate::error::{Error, Result};

/// The time for which a consumer outlasts its locks. The leader must end them first, because a closed session causes no backoff.
const LOCK_GRACE: Duration = Duration::from_secs(2);

const NOT_HELD: &str = "the receipt is no longer valid: the job was acknowledged, or its lock has ended";

/// The takes that hold jobs.
#[derive(Default)]
pub(super) struct Holds(Mutex<State>);

#[derive(Default)]
struct State {
    by_take: BTreeMap<u64, (Principal, mpsc::Sender<Order>)>,
    last_take: u64,
}

/// An acknowledgement on its way to the task of its take.
struct Order {
    receipt: Receipt,
    kind: AcknowledgeType,
    outcome: oneshot::Sender<Result<Lock>>,
}

/// Keeps `consumer` until its `records` are acknowledged or their locks have ended. Returns the number of the take.
pub(super) fn begin(console: &Arc<Console>, consumer: Consumer, records: &[AcquiredRecord]) -> u64 {
    let (mut state, (sender, orders)) = (console.consumers.holds.0.lock(), mpsc::channel(JOBS_MAX));
    // Numbers follow the clock, so that a receipt from before a restart names no new take.
    state.last_take = (state.last_take + 1).max(console.now().0.unsigned_abs() << 10);
    let (take, held) = (state.last_take, records.iter().map(|it| (it.partition, it.record.offset.0)).collect());
    state.by_take.insert(take, (consumer.owner.principal.clone(), sender));
    drop(state);
    console.spawn(run(Hold { console: console.clone(), take, held }, consumer, orders));
    take
}

/// Returns once the leader has confirmed the acknowledgement, with the lock that a renewal has begun.
pub(super) async fn acknowledge(call: &Call, receipt: Receipt, kind: AcknowledgeType) -> Result<Lock> {
    let ended = || match call.console.seams.scope.is_stopping() {
        true => in_doubt("the node is shutting down"),
        false => Error::new(StatusCode::CONFLICT, NOT_HELD),
    };
    let found = call.console.consumers.holds.0.lock().by_take.get(&receipt.take).cloned();
    let (principal, orders) = found.ok_or_else(ended)?;
    if principal != *call.principal() {
        return Err(Error::forbidden("the receipt belongs to another user"));
    }
    let (outcome, done) = oneshot::channel();
    orders.send(Order { receipt, kind, outcome }).await.map_err(|_| ended())?;
    done.await.map_err(|_| ended())?
}

/// The jobs of one take that are not acknowledged yet, by partition and offset.
struct Hold {
    console: Arc<Console>,
    take: u64,
    held: BTreeSet<(i32, i64)>,
}

async fn run(mut hold: Hold, mut consumer: Consumer, mut orders: mpsc::Receiver<Order>) {
    let end_of_locks = |consumer: &Consumer| timer::now() + consumer.inner.lock_duration() + LOCK_GRACE;
    let mut until = end_of_locks(&consumer);
    while let Ok(Some(order)) = timer::timeout(until.saturating_duration_since(timer::now()), orders.recv()).await {
        let outcome = hold.acknowledge(&mut consumer, order.receipt, order.kind).await;
        if outcome.is_ok() && order.kind == AcknowledgeType::Renew {
            until = end_of_locks(&consumer);
        }
        if hold.held.is_empty() {
            // Before the response, so that the worker's next take finds the consumer.
            pool::give_back(&hold.console, consumer);
            return drop(order.outcome.send(outcome));
        }
        drop(order.outcome.send(outcome));
    }
}

impl Hold {
    async fn acknowledge(&mut self, consumer: &mut Consumer, receipt: Receipt, kind: AcknowledgeType) -> Result<Lock> {
        let Receipt { partition, offset, .. } = receipt;
        if !self.held.contains(&(partition, offset)) {
            return Err(Error::new(StatusCode::CONFLICT, NOT_HELD));
        }
        let acknowledgement = Acknowledgement { topic: consumer.owner.queue.topic.clone(), partition, offset, kind };
        let outcome = consumer.inner.acknowledge(&[acknowledgement]).await.pop().expect("each has an outcome");
        // A group may forbid renewals, so the rejection of one does not show that the job is gone.
        if kind != AcknowledgeType::Renew && outcome.as_ref().err().is_none_or(is_not_held) {
            self.held.remove(&(partition, offset));
        }
        match outcome {
            Ok(()) => Ok(consumer.lock(&self.console)),
            Err(rejection) if is_not_held(&rejection) => Err(Error::new(StatusCode::CONFLICT, rejection)),
            Err(rejection) if rejection.is_retriable() => Err(in_doubt(rejection)),
            Err(rejection) => Err(ottla_admin::Error::from(rejection).into()),
        }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.console.consumers.holds.0.lock().by_take.remove(&self.take);
    }
}

fn is_not_held(rejection: &Rejection) -> bool {
    rejection.code() == Some(ErrorCode::InvalidRecordState)
}

fn in_doubt(cause: impl std::fmt::Display) -> Error {
    Error::new(
        StatusCode::SERVICE_UNAVAILABLE,
        format_args!("{cause}; the acknowledgement may or may not have been stored"),
    )
}
