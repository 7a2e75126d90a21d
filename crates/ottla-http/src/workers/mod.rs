//! Takes, acknowledges and renews jobs for workers that have only HTTP.
//!
//! ```text
//!   take ──► a consumer of the user, idle or new ──► no job ─────────────────────────────────────► idle again
//!            (pool.rs)                          └──► jobs with receipts ──► all acknowledged ────► idle again
//!                                                    (holder.rs)   ▲   └──► all locks have ended ► closed
//!   take with acknowledgements (exchange.rs) ──► their consumer ───┘
//! ```
//!
//! A take waits for jobs only in a consumer that it has to itself and that holds none. So no acknowledgement waits behind a long poll, and
//! a take whose client hangs up releases only its own jobs. `hold.rs` finds the consumer of a receipt, and `verdict.rs` has the routes for
//! single ones. The consumers join no group, because an idle member would keep its partitions from the others.

mod exchange;
mod hold;
mod holder;
mod pool;
mod receipt;
mod verdict;

use std::time::Duration;

use ottla_admin::queues::QueueName;
use ottla_client::AcquiredRecord;
use ottla_protocol::ErrorCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::exchange::Outcome;
pub(crate) use self::pool::Consumers;
use self::pool::Owner;
use self::receipt::Receipt;
use self::verdict::Entry;
pub(crate) use self::verdict::{Accept, Reject, Release, accept, reject, release, renew};
use crate::call::Call;
use crate::error::{Error, Result};
use crate::records::json::RecordJson;
use crate::records::query;

/// The most jobs of a take.
const JOBS_MAX: usize = 100;

/// The most acknowledgements of a take.
const ACKNOWLEDGEMENTS_MAX: usize = 1000;

/// The time that an acknowledgement, or a take that comes with one, waits for its leader. It is enough for a failover.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(10);

/// The jobs to take.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Take {
    /// The share group. By default it has the topic's name.
    group: Option<String>,
    /// The most jobs: 1 by default, 100 at most. With acknowledgements it may be 0.
    max: Option<usize>,
    /// The seconds to wait if there is no job: 0 by default, 60 at most. A take with acknowledgements does not wait.
    wait: Option<f64>,
}

/// The optional body of a take.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Acknowledgements {
    /// Up to 1,000 acknowledgements, which are applied before the take.
    acknowledge: Option<Vec<Entry>>,
}

/// The jobs of a take.
#[derive(Serialize, JsonSchema)]
pub(crate) struct Jobs {
    /// Empty if there was none. That may be before `wait` is over.
    jobs: Vec<Job>,
    /// The outcomes of the request's acknowledgements, in their order.
    #[serde(skip_serializing_if = "Option::is_none")]
    acknowledged: Option<Vec<Outcome>>,
    /// Present if a take with acknowledgements has failed. The status is still 200, because they may have been stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    take_failure: Option<Outcome>,
}

/// A job, which belongs to its taker until it is acknowledged or its lock ends.
#[derive(Serialize, JsonSchema)]
struct Job {
    /// `TOPIC:PARTITION:OFFSET`, the same in each attempt.
    id: String,
    /// Names this delivery when it is acknowledged or renewed. It is valid on the node that has issued it, for the same user.
    #[schemars(with = "String")]
    receipt: Receipt,
    /// The number of this delivery, beginning with 1.
    attempt: u16,
    /// The number of the job's last attempt.
    attempts_max: u16,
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

pub(crate) async fn take(call: Call) -> Result<Jobs> {
    let Acknowledgements { acknowledge } = call.json()?;
    let Take { group, max, wait } = call.query()?;
    let count = acknowledge.as_ref().map_or(0, Vec::len);
    if count > ACKNOWLEDGEMENTS_MAX {
        return Err(Error::invalid(format_args!("a take has at most {ACKNOWLEDGEMENTS_MAX} acknowledgements")));
    }
    let least = usize::from(count == 0);
    let max = Some(max.unwrap_or(1)).filter(|max| (least..=JOBS_MAX).contains(max));
    let max = max.ok_or_else(|| Error::invalid(format_args!("max must be {least} to {JOBS_MAX}")))?;
    let wait = query::wait(wait)?;
    let owner = Owner::new(&call, QueueName::new(call.param("topic"), group.as_deref()));
    match acknowledge {
        Some(entries) if count > 0 => Ok(exchange::run(&call, owner, entries, max).await),
        none => {
            let jobs = take_from_pool(&call, owner, max, wait).await?;
            Ok(Jobs { jobs, acknowledged: none.map(|_| Vec::new()), take_failure: None })
        }
    }
}

/// Takes jobs with a consumer that holds none.
async fn take_from_pool(call: &Call, owner: Owner, max: usize, wait: Duration) -> Result<Vec<Job>> {
    let mut consumer = pool::borrow(call, owner).await?;
    let records = match consumer.inner.poll(max, wait).await {
        // The queue may have been deleted, which the next take finds out with a new consumer.
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => return Ok(Vec::new()),
        records => records?,
    };
    call.check_session()?;
    if records.is_empty() {
        pool::give_back(&call.console, consumer);
        return Ok(Vec::new());
    }
    Ok(holder::begin(&call.console, consumer, records))
}

impl Job {
    fn new(acquired: AcquiredRecord, receipt: Receipt, lock: Lock) -> Job {
        Job {
            id: format!("{}:{}:{}", acquired.topic, receipt.partition, receipt.offset),
            receipt,
            attempt: acquired.delivery_count,
            attempts_max: acquired.attempts_max(),
            isolate: acquired.needs_isolation(),
            topic_id: acquired.topic_id.to_string(),
            record: acquired.into(),
            lock,
        }
    }
}
