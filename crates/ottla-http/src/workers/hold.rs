//! [`Holds`]: the takes whose jobs are out with their workers.
//!
//! Each has a task that owns its consumer and runs its acknowledgements side by side, also if their clients hang up.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hyper::StatusCode;
use ottla_base::Principal;
use ottla_client::{AcknowledgeType, Acknowledger, AcquiredRecord, RecordId, Rejection};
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

/// The time that a request waits for its acknowledgement, which is enough for a failover.
const ACKNOWLEDGE_TIMEOUT: Duration = Duration::from_secs(10);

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
    let take = state.last_take;
    let held = records.iter().map(|it| ((it.partition, it.record.offset.0), it.id())).collect();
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
    held: BTreeMap<(i32, i64), RecordId>,
}

async fn run(mut hold: Hold, consumer: Consumer, mut orders: mpsc::Receiver<Order>) {
    let end_of_locks = |consumer: &Consumer| timer::now() + consumer.lock_duration() + LOCK_GRACE;
    let mut until = end_of_locks(&consumer);
    let mut pending = FuturesUnordered::new();
    loop {
        let (order, outcome): (Order, _) = tokio::select! {
            biased;
            Some(ended) = pending.next() => ended,
            () = timer::sleep_until(until), if pending.is_empty() => return,
            Some(order) = orders.recv(), if pending.len() < JOBS_MAX => {
                match hold.held.get(&(order.receipt.partition, order.receipt.offset)) {
                    Some(record) => pending.push(send(consumer.inner.acknowledger(), *record, order)),
                    None => drop(order.outcome.send(Err(Error::new(StatusCode::CONFLICT, NOT_HELD)))),
                }
                continue;
            }
        };
        let outcome = hold.on_outcome(&order, outcome).map(|()| consumer.lock(&hold.console));
        if outcome.is_ok() && order.kind == AcknowledgeType::Renew {
            until = end_of_locks(&consumer);
        }
        if hold.held.is_empty() && pending.is_empty() {
            // Before the response, so that the worker's next take finds the consumer.
            pool::give_back(&hold.console, consumer);
            return drop(order.outcome.send(outcome));
        }
        drop(order.outcome.send(outcome));
    }
}

async fn send(acknowledger: Acknowledger, record: RecordId, order: Order) -> (Order, Result<(), Rejection>) {
    let outcome = timer::timeout(ACKNOWLEDGE_TIMEOUT, acknowledger.acknowledge(record, order.kind)).await;
    (order, outcome.unwrap_or_else(|_| Err(ErrorCode::RequestTimedOut.into())))
}

impl Hold {
    fn on_outcome(&mut self, order: &Order, outcome: Result<(), Rejection>) -> Result<()> {
        // A group may forbid renewals, so the rejection of one does not show that the job is gone.
        if order.kind != AcknowledgeType::Renew && outcome.as_ref().err().is_none_or(is_not_held) {
            self.held.remove(&(order.receipt.partition, order.receipt.offset));
        }
        match outcome {
            Ok(()) => Ok(()),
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
