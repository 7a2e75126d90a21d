//! The ShareFetch of a worker without a session: see [`ottla_protocol::worker`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_broker::Broker;
use ottla_broker::error::Failure;
use ottla_broker::queues::{self, FetchTerms, Take};
use ottla_protocol::messages::{ShareFetchRequest, ShareFetchResponse};
use ottla_protocol::tags;
use ottla_protocol::worker::{NAME_BYTES_MAX, VERDICTS_MAX, WorkerCall, user_hash};

use super::member_request::{group_of, invalid};
use super::share_fetch::{Responder, partitions_of, terms_of};
use crate::api::handler::{Call, Outcome};

/// The most partitions of a call.
const PARTITIONS_MAX: usize = 100_000;

pub(super) fn handle(
    broker: &Arc<Broker>,
    call: Call<'_>,
    request: &ShareFetchRequest,
    worker_call: WorkerCall,
) -> Result<Outcome<ShareFetchResponse>, Failure> {
    let group_id = group_of(&call.rights, request.group_id.as_ref())?;
    let partitions = BTreeSet::from_iter(partitions_of(request).map(|(id, _)| id));
    let name_bytes = worker_call.worker.as_ref().map_or(0, String::len);
    if worker_call.verdicts.len() > VERDICTS_MAX || name_bytes > NAME_BYTES_MAX || partitions.len() > PARTITIONS_MAX {
        return Err(invalid("The call has too many verdicts or partitions, or too long a name."));
    }

    let terms = FetchTerms { rounds_up: false, is_outsider: true, ..terms_of(broker, &call, request, group_id) };
    let responder = Responder::new(request, &terms);
    let take = Take {
        group_id: group_id.into(),
        user_hash: user_hash(call.connection.session.principal()),
        address: call.connection.peer_address.ip(),
        partitions,
        terms,
        call: worker_call,
    };
    let host = broker.queues.clone();
    let Call { rights, memory, .. } = call;
    drop(memory);
    Ok(Outcome::begun(async move {
        let (reply, deliveries) = queues::serve_take(&host, &rights, take).await;
        responder.respond(BTreeMap::new(), deliveries).with_unknown_tagged_field(tags::WORKER_CALL, reply.encode())
    }))
}
