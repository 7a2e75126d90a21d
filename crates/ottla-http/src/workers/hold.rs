//! [`Holds`]: the jobs that are out with their workers, each with the way to the task that holds it (`holder.rs`).

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use hyper::StatusCode;
use ottla_client::AcknowledgeType;
use ottla_protocol::job::AckNote;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::pool::Owner;
use super::{Job, Lock, Receipt};
use crate::Console;
use crate::call::Call;
use crate::error::{Error, Result};

/// The valid receipts of a node.
#[derive(Default)]
pub(super) struct Holds(Mutex<State>);

#[derive(Default)]
struct State {
    by_receipt: BTreeMap<Receipt, Handle>,
    last_take: u64,
}

/// The way to the task of a consumer that holds jobs.
#[derive(Clone)]
pub(super) struct Handle {
    pub(super) owner: Arc<Owner>,
    pub(super) orders: mpsc::Sender<Order>,
}

/// The part of a request that concerns one consumer.
pub(super) enum Order {
    Acknowledge(Vec<Pending>),
    Take(NextTake),
}

/// A take that comes with acknowledgements.
pub(super) struct NextTake {
    pub(super) acknowledgements: Vec<Pending>,
    pub(super) max: usize,
    /// It is dropped if the consumer cannot take jobs.
    pub(super) jobs: oneshot::Sender<Vec<Job>>,
}

/// A worker's verdict on one delivery.
pub(super) struct Acknowledgement {
    pub(super) receipt: Receipt,
    pub(super) kind: AcknowledgeType,
    pub(super) note: AckNote,
}

/// An acknowledgement, and the way back to its request. A success has the lock that a renewal has begun.
pub(super) type Pending = (Acknowledgement, oneshot::Sender<Result<Lock>>);

/// A receipt that is valid until this is dropped.
pub(super) struct Registration {
    console: Arc<Console>,
    pub(super) receipt: Receipt,
}

impl Handle {
    /// If the task has ended, the senders in `order` are dropped. See [`ended`].
    pub(super) async fn send(&self, order: Order) {
        let _ = self.orders.send(order).await;
    }
}

impl Registration {
    pub(super) fn new(console: &Arc<Console>, receipt: Receipt, handle: Handle) -> Registration {
        console.consumers.holds.0.lock().by_receipt.insert(receipt, handle);
        Registration { console: console.clone(), receipt }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.console.consumers.holds.0.lock().by_receipt.remove(&self.receipt);
    }
}

/// Numbers follow the clock, so that a receipt from before a restart names no new take.
pub(super) fn next_take(console: &Console) -> u64 {
    let mut state = console.consumers.holds.0.lock();
    state.last_take = (state.last_take + 1).max(console.now().0.unsigned_abs() << 10);
    state.last_take
}

/// The task that holds the job of `receipt`. Errors: the receipt is of another node or user, or is no longer valid.
pub(super) fn find(call: &Call, receipt: Receipt) -> Result<Handle> {
    let (issuer, own) = (receipt.node_id, call.console.options.node_id);
    if issuer != own {
        let message =
            format_args!("this is node {own}: send the request to node {issuer}, which has issued the receipt");
        return Err(Error::new(StatusCode::MISDIRECTED_REQUEST, message));
    }
    let found = call.console.consumers.holds.0.lock().by_receipt.get(&receipt).cloned();
    let handle = found.ok_or_else(|| ended(&call.console))?;
    if handle.owner.principal != *call.principal() {
        return Err(Error::forbidden("the receipt belongs to another user"));
    }
    Ok(handle)
}

/// The outcome of an acknowledgement whose job no task holds.
pub(super) fn ended(console: &Console) -> Error {
    if console.seams.scope.is_stopping() {
        return in_doubt("the node is shutting down");
    }
    Error::new(StatusCode::CONFLICT, "the receipt is no longer valid: the job was acknowledged, or its lock has ended")
}

pub(super) fn in_doubt(cause: impl Display) -> Error {
    Error::new(
        StatusCode::SERVICE_UNAVAILABLE,
        format_args!("{cause}; the acknowledgement may or may not have been stored"),
    )
}
