//! [`Step`]: the calls between brokers. **This shapes bytes between nodes**: it is JSON, in which a field is never renamed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_admin::backup::{Call, CallError, Reply, Request};
use ottla_base::{BrokerId, Offset, Uuid};
use ottla_protocol::tags;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use crate::context::Context;
use crate::error::{Error, Result};
use crate::jobs::{done, encode, failed};
use crate::upload::{self, Damage, Order};
use crate::{calls, restore, tier};

/// The time for each reply.
const REPLY_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Returns the broker's `backup.retention.ms`.
    Ping,
    /// Cuts the partitions that the broker leads, and holds their high watermarks for `hold_max` at most.
    Hold { cut_id: Uuid, hold_max: Duration },
    /// Ends the hold. Returns [`upload::Held`].
    Release { cut_id: Uuid },
    /// Returns [`upload::Report`].
    Upload(Order),
    /// Returns [`restore::Download`].
    Download { restore_id: Uuid },
    /// Returns true if the broker has applied the metadata up to this offset.
    HasApplied(Offset),
    /// Has the coordinator begin a round, which also repairs the damage.
    Hurry(Option<Damage>),
    /// Returns the local starts of the broker's replicas.
    LocalStarts,
    /// A call that the sender has authorized.
    Operator(Call),
}

/// Has the broker `to`, which may be this one, take `step`.
pub(crate) async fn take<T: DeserializeOwned>(context: &Arc<Context>, to: BrokerId, step: Step) -> Result<T> {
    let named = |message: String| {
        let is_clear = to == context.broker_id() || message.starts_with("broker ");
        if is_clear { message } else { format!("broker {to}: {message}") }
    };
    match serde_json::from_slice(&last_reply(context, to, step).await?) {
        Ok(Reply::Done(Ok(result))) => Ok(result),
        Ok(Reply::Done(Err(CallError::Failed(message)))) => Err(Error::Rejected(named(message))),
        Ok(Reply::Done(Err(error))) => Err(Error::Unavailable(named(error.to_string()))),
        Ok(Reply::Pending(_)) | Err(_) => Err(Error::Unavailable(format!("broker {to} has sent an invalid reply"))),
    }
}

/// Like [`take`], but does not decode the reply.
pub(crate) async fn last_reply(context: &Arc<Context>, to: BrokerId, step: Step) -> Result<Bytes> {
    let mut request = Request::Start(step);
    loop {
        let reply = if to == context.broker_id() {
            serve(context.clone(), request).await
        } else {
            let called =
                context.parts.brokers.call(to, "backup", (tags::BACKUP_STEP, encode(&request)), REPLY_MAX).await;
            called.map_err(|cause| Error::Unavailable(format!("broker {to} does not respond: {cause}")))?
        };
        match serde_json::from_slice::<Reply<IgnoredAny>>(&reply) {
            Ok(Reply::Pending(job)) => request = Request::Poll(job),
            _ => return Ok(reply),
        }
    }
}

/// The steps of a cut run on the caller's thread, because producers wait for them.
pub(crate) fn serve(context: Arc<Context>, request: Request<Step>) -> BoxFuture<'static, Bytes> {
    Box::pin(async move {
        let (jobs, scope, owned) = (&context.broker_jobs, &context.parts.scope, context.clone());
        let step = match request {
            Request::Start(step) => step,
            Request::Poll(job) => return jobs.poll(job).await,
        };
        let served = match step {
            Step::Ping => context.bucket().map(|_| done(context.settings().backup_retention_ms)),
            Step::Hold { cut_id, hold_max } => upload::hold(&context, cut_id, hold_max).await.map(done),
            Step::Release { cut_id } => upload::release(&context, cut_id).map(done),
            Step::Download { restore_id } => restore::download_of(&context, restore_id).map(done),
            Step::HasApplied(offset) => Ok(done(context.image().metadata_offset >= offset)),
            Step::LocalStarts => Ok(done(tier::own_local_starts(&context).await)),
            Step::Hurry(damage) => {
                context.rounds.repair(damage);
                context.rounds.hurry();
                Ok(done(()))
            }
            Step::Upload(order) => {
                Ok(jobs.start(scope, Box::pin(async { upload::run(owned, order).await.map(done) })).await)
            }
            // Operators must not take all places, or no round could upload.
            Step::Operator(_) if jobs.is_half_full() => Err(Error::Unavailable("the broker is busy".to_owned())),
            Step::Operator(call) => Ok(jobs.start(scope, Box::pin(calls::carry_out(owned, call))).await),
        };
        served.unwrap_or_else(failed)
    })
}
