//! Makes a [`WorkerCall`] at a leader that does not know it, while a cluster is upgraded node by node.
//!
//! A take acts as a member with a session that lasts for one step. The end of a session only releases the records of its partitions, so
//! a session that has forgotten them leaves the locks to the take. Such a leader cannot repeat a take, and counts a deferral as an attempt.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_net::timer;
use ottla_net::transport::Endpoint;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::{ShareFetchResponse, StrBytes, Uuid};
use ottla_protocol::worker::{Verdict, WorkerCall, WorkerReply, holder};

use super::super::acknowledge::Acknowledgement;
use super::super::context::Identity;
use super::super::session::{Fetch, Session};
use super::leaders::Leaders;
use crate::{Result, group_id};

/// The interval at which waiting takes ask such a leader.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn call(
    leaders: &Leaders,
    endpoint: &Endpoint,
    call: &WorkerCall,
    fetch: Fetch,
) -> Result<(ShareFetchResponse, WorkerReply)> {
    let mut reply = WorkerReply { has_jobs: true, ..WorkerReply::default() };
    if call.is_probe {
        timer::sleep(fetch.wait.min(POLL_INTERVAL)).await;
        return Ok((ShareFetchResponse::default(), reply));
    }
    // A session would create a missing queue.
    if fetch.records_max > 0 && !call.may_create {
        return Err(crate::Rejection::from(ErrorCode::GroupIdNotFound).into());
    }

    let connection = leaders.cluster.dedicated_connection(endpoint).await?;
    let open = |take| {
        let member_id = StrBytes::from_string(holder(leaders.user_hash, take));
        Session::open(connection.clone(), Identity { group_id: group_id(&leaders.group), member_id })
    };

    let mut response = ShareFetchResponse::default();
    for verdict in &call.verdicts {
        let acknowledged = open(verdict.delivery.take).await?.acknowledge(&[acknowledgement(verdict)]).await?;
        response.acquisition_lock_timeout_ms = acknowledged.acquisition_lock_timeout_ms;
        let partition = acknowledged.responses.first().and_then(|topic| topic.partitions.first());
        let outcome = partition.map(|it| (it.error_code, it.error_message.as_ref().map(ToString::to_string)));
        reply.outcomes.push(outcome.unwrap_or((ErrorCode::UnknownServerError.code(), None)));
    }

    if fetch.records_max > 0 {
        let mut session = open(call.take).await?;
        response = session.fetch(fetch, &[]).await?;
        session.fetch(Fetch { records_max: 1, bytes_max: 1, ..Fetch::default() }, &[]).await?;
    }
    Ok((response, reply))
}

fn acknowledgement(Verdict { delivery, kind, note }: &Verdict) -> Acknowledgement {
    let mut tagged_fields = BTreeMap::new();
    note.add_to(&mut tagged_fields);
    let partition = (Uuid::from_bytes(delivery.topic_id.0.0), delivery.partition.0);
    Acknowledgement { partition, offsets: delivery.offset.0..=delivery.offset.0, code: *kind as i8, tagged_fields }
}
