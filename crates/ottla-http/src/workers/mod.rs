//! Takes, acknowledges and renews jobs for workers that have only HTTP.
//!
//! ```text
//!   take ──► a consumer of the user, idle or new ──► no job ─────────────────────────────────────► idle again
//!            (pool.rs)                          └──► jobs with receipts ──► all acknowledged ────► idle again
//!                                                    (hold.rs)         └──► all locks have ended ► closed
//! ```
//!
//! A consumer serves one take at a time, and takes nothing more while it holds a job. So no acknowledgement waits behind another worker's
//! long poll, and a take whose client hangs up releases only its own jobs. The consumers join no group, because an idle member would keep
//! its partitions from the others.

mod hold;
mod pool;
mod receipt;

use hyper::StatusCode;
use ottla_admin::queues::QueueName;
use ottla_client::{AcknowledgeType, AcquiredRecord};
use ottla_protocol::ErrorCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::pool::Consumers;
use self::receipt::Receipt;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::records::json::RecordJson;
use crate::records::query;

/// The most jobs of a take.
const JOBS_MAX: usize = 100;

/// The jobs to take.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Take {
    /// The share group. By default it has the topic's name.
    group: Option<String>,
    /// The most jobs: 1 by default, 100 at most.
    max: Option<usize>,
    /// The seconds to wait if there is no job: 0 by default, 60 at most.
    wait: Option<f64>,
}

/// The jobs of a take.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Jobs {
    /// Empty if there was none. That may be before `wait` is over.
    jobs: Vec<Job>,
}

/// A job, which belongs to its taker until it is acknowledged or its lock ends.
#[derive(Serialize, JsonSchema)]
struct Job {
    /// Names this delivery when it is acknowledged or renewed. It is valid on the node that has issued it, for the same user.
    receipt: String,
    /// The number of this delivery, beginning with 1.
    attempt: u16,
    /// True if the job is running out of attempts. Take no other job until it has ended, so that a job which crashes
    /// the worker does not use up the attempts of healthy ones.
    isolate: bool,
    /// The id of the job's topic. A topic that is deleted and created again has the same offsets, but another id.
    topic_id: String,
    #[serde(flatten)]
    lock: Lock,
    #[serde(flatten)]
    record: RecordJson,
}

/// The lock on a job. It began a moment before the response, so renew it well before its end.
#[derive(Clone, Copy, Serialize, JsonSchema)]
pub(crate) struct Lock {
    /// Its end, in milliseconds since 1970.
    locked_until: i64,
    /// Its duration in milliseconds.
    lock_ms: i64,
}

/// The job whose acknowledgement is durable.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Acknowledged {
    partition: i32,
    offset: i64,
}

pub(crate) async fn take(call: Call) -> Result<Jobs> {
    call.check_no_body()?;
    let Take { group, max, wait } = call.query()?;
    let max = Some(max.unwrap_or(1)).filter(|max| (1..=JOBS_MAX).contains(max));
    let max = max.ok_or_else(|| Error::invalid(format_args!("max must be 1 to {JOBS_MAX}")))?;
    let wait = query::wait(wait)?;
    let mut consumer = pool::borrow(&call, QueueName::new(call.param("topic"), group.as_deref())).await?;
    let records = match consumer.inner.poll(max, wait).await {
        // The queue may have been deleted, which the next take finds out with a new consumer.
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => return Ok(Jobs { jobs: Vec::new() }),
        records => records?,
    };
    call.check_session()?;
    if records.is_empty() {
        pool::give_back(&call.console, consumer);
        return Ok(Jobs { jobs: Vec::new() });
    }
    let (node_id, lock) = (call.console.options.node_id, consumer.lock(&call.console));
    let take = hold::begin(&call.console, consumer, &records);
    let job = |acquired: AcquiredRecord| Job {
        receipt: Receipt { node_id, take, partition: acquired.partition, offset: acquired.record.offset.0 }.to_string(),
        attempt: acquired.delivery_count,
        isolate: acquired.needs_isolation(),
        topic_id: acquired.topic_id.to_string(),
        record: acquired.into(),
        lock,
    };
    Ok(Jobs { jobs: records.into_iter().map(job).collect() })
}

pub(crate) async fn accept(call: Call) -> Result<Acknowledged> {
    Ok(acknowledge(&call, AcknowledgeType::Accept).await?.0)
}

pub(crate) async fn release(call: Call) -> Result<Acknowledged> {
    Ok(acknowledge(&call, AcknowledgeType::Release).await?.0)
}

pub(crate) async fn reject(call: Call) -> Result<Acknowledged> {
    Ok(acknowledge(&call, AcknowledgeType::Reject).await?.0)
}

pub(crate) async fn renew(call: Call) -> Result<Lock> {
    Ok(acknowledge(&call, AcknowledgeType::Renew).await?.1)
}

async fn acknowledge(call: &Call, kind: AcknowledgeType) -> Result<(Acknowledged, Lock)> {
    call.check_no_body()?;
    // A `dry_run`, or a delay for a release, must not seem to have been obeyed.
    if !call.query_string().is_empty() {
        return Err(Error::invalid("an acknowledgement has no parameters"));
    }
    let receipt: Receipt = call.param("receipt").parse()?;
    let (issuer, own) = (receipt.node_id, call.console.options.node_id);
    if issuer != own {
        let message =
            format_args!("this is node {own}: send the request to node {issuer}, which has issued the receipt");
        return Err(Error::new(StatusCode::MISDIRECTED_REQUEST, message));
    }
    let lock = hold::acknowledge(call, receipt, kind).await?;
    Ok((Acknowledged { partition: receipt.partition, offset: receipt.offset }, lock))
}
