//! Has a broker take a [`Step`]. `dispatch.rs` is the other end.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_admin::backup::{CallError, Reply, Request};
use ottla_base::BrokerId;
use ottla_net::timer;
use ottla_protocol::tags;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::context::Context;
use crate::error::{Error, Result};
use crate::jobs::encode;
use crate::messages::{Damage, Step};
use crate::retry::BACKOFF_MAX;

/// The time for each reply.
const REPLY_MAX: Duration = Duration::from_secs(5);

/// The time between two looks at the requests that brokers retry.
const FAILURE_INTERVAL: Duration = Duration::from_secs(2);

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
            (context.dispatch)(context.clone(), request).await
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

/// Asks the coordinator for a round, which also repairs `damage`. If that fails, the regular round does the same later.
pub(crate) async fn hurry(context: &Arc<Context>, damage: Option<Damage>) {
    if let Some(coordinator) = context.coordinator() {
        let _ = take::<()>(context, coordinator, Step::Hurry(damage)).await;
    }
}

/// Ends an operator's wait for a `round` if the store keeps failing on any broker. The round goes on retrying for minutes.
pub(crate) async fn unless_store_fails<T>(context: &Arc<Context>, round: impl Future<Output = Result<T>>) -> Result<T> {
    tokio::select! {
        biased;
        outcome = round => outcome,
        error = store_failure(context) => Err(error),
    }
}

async fn store_failure(context: &Arc<Context>) -> Error {
    // The operator may have mended the store just now, so each request first gets another attempt.
    timer::sleep(BACKOFF_MAX).await;
    loop {
        timer::sleep(FAILURE_INTERVAL).await;
        let broker_ids = Vec::from_iter(context.image().brokers.unfenced().map(|broker| broker.broker_id));
        for broker_id in broker_ids {
            // The round itself notices a broker that does not respond.
            if let Ok(Some(error)) = take::<Option<String>>(context, broker_id, Step::StoreFailure).await {
                return Error::Store(format!("broker {broker_id} is still retrying: {error}"));
            }
        }
    }
}
