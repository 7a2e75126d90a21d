//! Produces records for HTTP requests, with `acks=all`.
//!
//! Each session has one idempotent producer for each topic. The records of requests that arrive while it waits for the broker go out
//! together, so concurrent requests share a batch and a sync. `plain.rs`, `v2/` and `jobs.rs` read the forms of
//! request, and `writer.rs` drives the producer.

pub(crate) mod jobs;
pub(crate) mod plain;
pub(crate) mod v2;
mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::StatusCode;
use ottla_client::ProducerRecord;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};

use crate::call::Call;
use crate::error::{Error, Result};

/// The most requests that wait for one producer to take them.
const QUEUE_LEN: usize = 1024;

/// The place of a record that was written.
#[derive(Clone, Copy, Debug, Serialize, JsonSchema)]
pub(crate) struct Written {
    /// The partition.
    pub(crate) partition: i32,
    /// The offset; null in the rare case that a retry found the record written, and the broker no longer knew where.
    pub(crate) offset: Option<i64>,
}

/// The queue of the producer of each target.
#[derive(Default)]
pub(crate) struct Producers(Mutex<BTreeMap<Target, mpsc::Sender<Job>>>);

/// The topic of a producer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Target {
    topic: String,
    /// True if `auto.create.topics.enable` must not create the topic.
    must_exist: bool,
}

/// The records of one request.
struct Job {
    records: Vec<ProducerRecord>,
    outcomes: oneshot::Sender<Result<Vec<Result<Written>>>>,
    /// The job stays in the queue if its client hangs up.
    _memory: Option<Arc<OwnedSemaphorePermit>>,
}

/// Writes `records` to `topic`, and returns the outcome of each. Errors: none was sent.
pub(crate) async fn send(call: &Call, topic: &str, records: Vec<ProducerRecord>) -> Result<Vec<Result<Written>>> {
    send_to(call, &Target { topic: topic.to_owned(), must_exist: false }, records).await
}

async fn send_to(call: &Call, target: &Target, records: Vec<ProducerRecord>) -> Result<Vec<Result<Written>>> {
    let (outcomes, done) = oneshot::channel();
    let mut job = Job { records, outcomes, _memory: call.body_memory.clone() };
    // A producer that has failed closes its queue, and the next attempt starts another.
    while let Err(mpsc::error::SendError(returned)) = queue(call, target)?.send(job).await {
        job = returned;
    }
    done.await.unwrap_or_else(|_| Err(stopping()))
}

/// Writes one record.
pub(crate) async fn send_one(call: &Call, topic: &str, record: ProducerRecord) -> Result<Written> {
    send(call, topic, vec![record]).await?.pop().expect("each record has an outcome")
}

fn queue(call: &Call, target: &Target) -> Result<mpsc::Sender<Job>> {
    let mut queues = call.session().producers.0.lock();
    if let Some(queue) = queues.get(target).filter(|queue| !queue.is_closed()) {
        return Ok(queue.clone());
    }
    if call.console.seams.scope.is_stopping() {
        return Err(stopping());
    }
    let (queue, jobs) = mpsc::channel(QUEUE_LEN);
    queues.retain(|_, queue| !queue.is_closed());
    queues.insert(target.clone(), queue.clone());
    call.console.spawn(writer::run(call.session().changes.clone(), target.clone(), jobs));
    Ok(queue)
}

fn stopping() -> Error {
    Error::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "the node is shutting down, and the records may or may not have been written",
    )
}
