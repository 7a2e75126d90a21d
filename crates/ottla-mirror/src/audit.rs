//! Reports the changes of mirrors to the audit log.

use ottla_admin::mirrors::{Call, CallError, Reply};
use ottla_security::audit::{Attempt, Change};
use serde_json::json;

/// The change that `call` asks for; `None` if it only reads.
pub(crate) fn change_of(call: &Call) -> Option<Change> {
    let (name, action, options) = match call {
        Call::Create { name, spec } => (name, "create", json!(spec)),
        Call::Alter { name, alteration } => (name, "alter", json!(alteration)),
        Call::Pause { name } => (name, "pause", json!({})),
        Call::Resume { name, skips_gaps } => (name, "resume", json!({ "skips_gaps": skips_gaps })),
        Call::Promote { name, topics, ignores_active_groups, .. } => {
            (name, "promote", json!({ "topics": topics, "ignores_active_groups": ignores_active_groups }))
        }
        Call::Failover { name, topics } => (name, "failover", json!({ "topics": topics })),
        Call::Delete { name, deletes_topics } => (name, "delete", json!({ "deletes_topics": deletes_topics })),
        Call::Plan { .. } | Call::Status { .. } | Call::Verify(_) => return None,
    };
    Some(Change::MirrorAltered { mirror: name.clone(), action, options: options.to_string() })
}

/// Ends `attempt` with the outcome of its call.
pub(crate) fn sync_finally(attempt: Attempt, result: &Result<Reply, CallError>) {
    match result {
        Ok(Reply::Done) => attempt.done(),
        // The controller may still carry it out.
        Err(CallError::Unavailable(_)) => drop(attempt),
        Ok(_) | Err(_) => attempt.withdraw(),
    }
}
