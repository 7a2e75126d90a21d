//! The calls between voters, over [`Connections`].

pub(crate) mod bootstrap;
pub(crate) mod diagnosis;
pub(crate) mod handover;
pub(crate) mod parts;
pub(crate) mod registration;
pub(crate) mod submissions;

use std::time::Duration;

use ottla_controller::{Call, CallError, Peers, ReplyFuture, Target, Urgency};

use crate::messages::{QUORUM_CALL, decode_answer, encode_call};
use crate::{Connections, Purpose};

/// The longest time that a call is kept. The controller gives up earlier.
const CALL_MAX: Duration = Duration::from_secs(60);

impl Peers for Connections {
    fn call(&self, target: Target, call: Call) -> ReplyFuture {
        let purpose = match call.urgency() {
            Urgency::Heartbeat => Purpose::Quorum,
            Urgency::Entries => Purpose::QuorumLog,
            Urgency::Snapshot => Purpose::QuorumSnapshot,
        };
        let (connections, node_id) = (self.clone(), target.node_id);
        Box::pin(async move {
            let body = encode_call(target, &call);
            match connections.call(node_id, purpose, QUORUM_CALL, &body, CALL_MAX).await {
                Ok(answer) => decode_answer(node_id, answer),
                Err(error) => {
                    tracing::debug!(%error, call = call.kind(), "request to another voter failed");
                    Err(CallError::Unreachable { node_id })
                }
            }
        })
    }
}
