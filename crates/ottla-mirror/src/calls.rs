//! Decodes, authorizes and carries out a [`Call`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_admin::mirrors::{Call, CallError, Reply};
use ottla_metadata::{AclOperation, AlterMirror, Mirror, MirrorChange, MirrorError};
use ottla_net::timer;
use ottla_security::acl::{Resource, Rights};
use ottla_security::audit::{Actor, Audit};

use crate::context::Context;
use crate::{audit, ending, status, topics, verify};

/// The most bytes of a call, and of one that is decoded before its caller has proven to have ALTER.
const CALL_BYTES_MAX: usize = 4 << 20;
const STATUS_BYTES_MAX: usize = 4 << 10;

/// The time for a call. It is below the default timeout of clients, so that they get the reason.
const CALL_TIMEOUT: Duration = Duration::from_secs(28);

/// Decodes a call that `rights` allow.
pub(crate) fn admit(rights: &Rights, body: &[u8]) -> Result<Call, CallError> {
    let check = |operation| rights.check(operation, Resource::CLUSTER).map_err(|_| CallError::Unauthorized);
    let invalid = |message: String| CallError::Rejected(MirrorError::Invalid(message));
    if body.len() > STATUS_BYTES_MAX {
        check(AclOperation::Alter)?;
    }
    if body.len() > CALL_BYTES_MAX {
        return Err(invalid(format!("the call has {} bytes, and the limit is {CALL_BYTES_MAX}", body.len())));
    }
    let unknown = |_| invalid("the broker does not understand the call; it may run an older version".to_owned());
    let call: Call = serde_json::from_slice(body).map_err(unknown)?;
    match call {
        // `ottla topic describe` asks this for any user, so a denial is not worth an audit event.
        Call::Status { name: None } if !rights.allows(AclOperation::Describe, Resource::CLUSTER) => {
            return Err(CallError::Unauthorized);
        }
        Call::Status { .. } => check(AclOperation::Describe)?,
        _ => check(AclOperation::Alter)?,
    }
    Ok(call)
}

/// Carries out an admitted call of `actor`.
pub(crate) async fn serve(context: Arc<Context>, log: Audit, actor: Actor, call: Call) -> Result<Reply, CallError> {
    let doomed = match &call {
        Call::Delete { name, .. } => context.mirror(name).ok(),
        _ => None,
    };
    let attempt = audit::change_of(&call).map(|change| log.attempt(&actor, change));
    let time_max = CALL_TIMEOUT + call.extra_time();
    let result = timer::timeout(time_max, dispatch(&context, call)).await.unwrap_or_else(|_| {
        let message = format!("timed out after {time_max:?} waiting for the source or for this cluster");
        Err(CallError::Unavailable(message))
    });
    if let Some(attempt) = attempt {
        audit::sync_finally(attempt, &result);
        log.written().await;
    }
    if let (Ok(_), Some(deleted)) = (&result, doomed) {
        on_deleted(&context, &deleted).await?;
    }
    result
}

/// Undoes what a mirror has left in the schema registry. The error is one that clients do not retry, because a second
/// deletion would find no mirror.
async fn on_deleted(context: &Context, mirror: &Mirror) -> Result<(), MirrorError> {
    let released = topics::release_registry(context, mirror).await;
    released.map_err(|problem| MirrorError::Invalid(format!("the mirror is deleted, but {}", problem.message)))
}

/// The bytes of a reply.
pub(crate) fn encode(result: &Result<Reply, CallError>) -> Bytes {
    serde_json::to_vec(result).expect("all keys are strings or numbers").into()
}

async fn dispatch(context: &Arc<Context>, call: Call) -> Result<Reply, CallError> {
    let extra_time = call.extra_time();
    match call {
        Call::Plan { name, spec } => topics::plan(context, name, spec).await,
        Call::Create { name, spec } => topics::create(context, name, spec).await,
        Call::Alter { name, alteration } => topics::alter(context, &name, alteration).await,
        Call::Status { name: None } => Ok(Reply::Status(status::of_all(context))),
        Call::Status { name: Some(name) } => Ok(Reply::Status(vec![status::of_one(context, &name)?])),
        Call::Pause { name } => alter(context, &name, MirrorChange::Pause).await,
        Call::Resume { name, skips_gaps } => alter(context, &name, MirrorChange::Resume { skips_gaps }).await,
        Call::Promote { name, topics, ignores_active_groups, .. } => {
            ending::promote(context, context.mirror(&name)?, topics, ignores_active_groups, extra_time).await
        }
        Call::Failover { name, topics } => ending::failover(context, context.mirror(&name)?, topics).await,
        Call::Verify(call) => verify::serve(context, call).await,
        Call::Delete { name, deletes_topics } => delete(context, &name, deletes_topics).await,
    }
}

async fn delete(context: &Context, name: &str, deletes_topics: bool) -> Result<Reply, CallError> {
    if deletes_topics {
        let mirror_id = context.mirror(name)?.mirror_id;
        let image = context.cluster.image();
        let topics = image.topics_of_mirror(mirror_id).map(|(topic, _)| topic.topic_id).collect();
        context.backup.before_deletion(topics, CALL_TIMEOUT).await;
    }
    alter(context, name, MirrorChange::Delete { deletes_topics }).await
}

async fn alter(context: &Context, name: &str, change: MirrorChange) -> Result<Reply, CallError> {
    let mirror_id = context.mirror(name)?.mirror_id;
    context.decide(AlterMirror { mirror_id, change }).await.map(|()| Reply::Done)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_is_unknown_or_too_large_is_rejected_with_the_reason() {
        let admitted = |body: &[u8]| admit(&Rights::UNLIMITED, body).map_err(|error| error.to_string());
        assert_eq!(admitted(br#"{"Pause":{"name":"old"}}"#), Ok(Call::Pause { name: "old".to_owned() }));
        assert!(admitted(br#"{"Reverse":{"name":"old"}}"#).unwrap_err().contains("older version"));
        assert!(admitted(&vec![b' '; CALL_BYTES_MAX + 1]).unwrap_err().contains("the limit is"));
    }
}
