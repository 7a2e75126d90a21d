//! Hands the [`Step`]s that brokers ask of this one to its services.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use ottla_admin::backup::Request;

use crate::context::Context;
use crate::error::Error;
use crate::jobs::{done, failed};
use crate::messages::Step;
use crate::points::last;
use crate::{calls, restore, tier, upload};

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
            Step::RestoreOffsets(offsets) => restore::store_offsets(&context, offsets).await.map(done),
            Step::Disks => Ok(done(restore::own_disks(&context).await)),
            Step::HasApplied(offset) => Ok(done(context.image().metadata_offset >= offset)),
            Step::UsedTopics { as_of } => restore::own_used_topics(&context, as_of).map(done),
            Step::LocalStarts => Ok(done(tier::own_local_starts(&context).await)),
            Step::StoreFailure => context.bucket().map(|bucket| done(bucket.failure().map(|error| error.to_string()))),
            Step::Hurry(damage) => {
                context.rounds.repair(damage);
                context.rounds.hurry();
                Ok(done(()))
            }
            Step::Upload(order) => {
                Ok(jobs.start(scope, Box::pin(async { upload::run(owned, order).await.map(done) })).await)
            }
            Step::PrepareLastPoint => Ok(done(last::prepare(&context))),
            Step::CloseLogs => {
                last::close_logs(&context).await;
                Ok(done(()))
            }
            // Operators must not take all places, or no round could upload.
            Step::Operator(_) | Step::LastPoint if jobs.is_half_full() => {
                Err(Error::Unavailable("the broker is busy".to_owned()))
            }
            Step::LastPoint => Ok(jobs.start(scope, Box::pin(async { last::write(owned).await.map(done) })).await),
            Step::Operator(call) => Ok(jobs.start(scope, Box::pin(calls::carry_out(owned, call))).await),
        };
        served.unwrap_or_else(failed)
    })
}
