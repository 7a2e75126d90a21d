//! The calls of operators. The broker that gets one authorizes and audits it, and the coordinator carries it out.

use std::sync::Arc;

use bytes::Bytes;
use ottla_admin::backup::{Call, CallError, Reply, Request};
use ottla_metadata::AclOperation;
use ottla_net::ConnectionInfo;
use ottla_security::acl::Resource;
use ottla_security::audit::{Actor, Change};
use serde::de::IgnoredAny;
use serde_json::json;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::jobs::{done, failed};
use crate::listing::Listing;
use crate::messages::Step;
use crate::{points, restore, status, steps};

/// The most bytes of a call.
const CALL_BYTES_MAX: usize = 4 << 10;

pub(crate) async fn serve(context: Arc<Context>, connection: ConnectionInfo, body: Bytes) -> Bytes {
    let Ok(request) = serde_json::from_slice(&body[..body.len().min(CALL_BYTES_MAX)]) else {
        return failed(not_understood());
    };
    // Only the one who has started a job knows its id.
    let only_looks = matches!(request, Request::Poll(_) | Request::Start(Call::Status | Call::List { .. }));
    let operation = if only_looks { AclOperation::Describe } else { AclOperation::Alter };
    if context.parts.authorization.rights_of_backup(&connection).check(operation, Resource::CLUSTER).is_err() {
        return failed(CallError::Unauthorized);
    }

    match request {
        Request::Poll(job) => context.operator_jobs.poll(job).await,
        Request::Start(call) => {
            let work = Box::pin(forward(context.clone(), Actor::of(&connection), call));
            context.operator_jobs.start(&context.parts.scope, work).await
        }
    }
}

pub(crate) fn not_understood() -> Error {
    Error::Rejected("the broker does not understand the call; it may run an older version".to_owned())
}

async fn forward(context: Arc<Context>, actor: Actor, call: Call) -> Result<Bytes> {
    let coordinator = context.coordinator();
    let audit = context.parts.authorization.audit();
    let attempt = change_of(&call).map(|change| audit.attempt(&actor, change));
    let reply = steps::last_reply(&context, coordinator.unwrap_or(context.broker_id()), Step::Operator(call)).await?;

    if let Some(attempt) = attempt {
        match serde_json::from_slice::<Reply<IgnoredAny>>(&reply) {
            Ok(Reply::Done(Ok(_))) => attempt.done(),
            Ok(Reply::Done(Err(CallError::Failed(_)))) => attempt.withdraw(),
            // It may still take effect.
            _ => drop(attempt),
        }
        audit.written().await;
    }
    Ok(reply)
}

fn change_of(call: &Call) -> Option<Change> {
    let (action, options) = match call {
        Call::Release { point } => ("release", json!({ "point": point })),
        Call::Attach { takes_over } => ("attach", json!({ "takes_over": takes_over })),
        Call::Detach => ("detach", json!({})),
        Call::Restore(request) => ("restore", json!(request)),
        Call::CancelRestore => ("cancel_restore", json!({})),
        Call::Status
        | Call::List { .. }
        | Call::Now
        | Call::Verify { .. }
        | Call::PlanTakeover
        | Call::PlanRestore(_)
        | Call::AwaitRestore => return None,
    };
    Some(Change::BackupAltered { action, options: options.to_string() })
}

pub(crate) async fn carry_out(context: Arc<Context>, call: Call) -> Result<Bytes> {
    let context = &context;
    match call {
        Call::Status => Ok(done(status::describe(context))),
        Call::List { until, limit } => Listing::read(context.bucket()?).await?.page(until, limit).await.map(done),
        Call::Now => steps::unless_store_fails(context, points::now(context)).await.map(done),
        Call::Verify { point } => points::verify(context, point).await.map(done),
        Call::Release { point } => steps::unless_store_fails(context, points::release(context, point)).await.map(done),
        Call::Attach { takes_over } => points::attach(context, takes_over).await.map(done),
        Call::PlanTakeover => points::plan_takeover(context).await.map(done),
        Call::Detach => points::detach(context).await.map(done),
        Call::PlanRestore(request) => restore::plan(context, &request).await.map(|(plan, _)| done(plan)),
        Call::Restore(request) => restore::begin(context, &request).await.map(done),
        Call::AwaitRestore => restore::wait_for_brokers(context).await.map(done),
        Call::CancelRestore => restore::cancel(context).await.map(done),
    }
}
