//! Applies the acknowledgements of a ShareFetch or a ShareAcknowledge, and confirms them once they are durable.

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_coordinator::PartitionId;
use ottla_net::timer;
use ottla_protocol::ErrorCode;
use ottla_queue::{AckError, Acknowledgement};
use ottla_security::acl::Rights;

use super::leader::Write;
use super::{Queues, ShareSession, find, policy_of, settings_of, wait_max};
use crate::error::Failure;

/// The acknowledgements for one partition, or the cause for which they are malformed.
pub type PartitionAcks = (PartitionId, Result<Vec<Acknowledgement>, Failure>);

/// The outcome of a request's acknowledgements in memory. Their writes begin only when they are asked for, so that the
/// deliveries of the same request share them.
pub struct Acknowledged {
    partitions: Vec<(PartitionId, Result<Write, Failure>)>,
    /// The writes of the records that a closed session has released.
    releases: Vec<Write>,
}

/// Applies the acknowledgements of the member of `session`. Those of a partition succeed or fail together.
/// Offsets below the start offset are ignored, as in Kafka, unless the request `is_strict`.
pub async fn acknowledge(
    host: &Arc<Queues>,
    rights: &Rights,
    session: &ShareSession,
    partitions: Vec<PartitionAcks>,
    is_strict: bool,
) -> Acknowledged {
    let deadline = timer::now() + wait_max(host) / 2;
    let settings = &settings_of(host, &session.group_id);
    let apply = async |id, acknowledgements: Result<Vec<Acknowledgement>, Failure>| {
        let acknowledgements = acknowledgements?;
        let leader = find(host, rights, id)?;
        leader.loaded(deadline).await?;
        let policy = policy_of(host, settings, &leader.partition);
        let applied = leader.with_queue(&session.group_id, |queue, now| {
            queue.set_policy(policy);
            queue.on_time(now);
            if let Some(first) =
                acknowledgements.first().filter(|it| is_strict && it.offsets.start < queue.start_offset())
            {
                return Err(AckError::NotHeld(first.offsets.start));
            }
            queue.acknowledge(&session.member_id, &acknowledgements, now)
        });
        match applied {
            Some(applied) => applied?,
            None if acknowledgements.is_empty() => (),
            None => {
                leader.loaded(deadline).await?;
                return Err(Failure::new(ErrorCode::InvalidRecordState, "The group has acquired no record here."));
            }
        }
        Ok(leader.write())
    };
    let apply = &apply;
    let partitions =
        join_all(partitions.into_iter().map(|(id, acks)| async move { (id, apply(id, acks).await) })).await;
    Acknowledged::new(partitions)
}

impl Acknowledged {
    pub(super) fn new(partitions: Vec<(PartitionId, Result<Write, Failure>)>) -> Acknowledged {
        Acknowledged { partitions, releases: Vec::new() }
    }

    /// Closes `session`, which releases the other records of its member.
    pub fn close(&mut self, host: &Queues, session: &ShareSession) {
        self.releases = host.close_session(session);
    }

    /// Schedules the writes.
    pub(super) fn request_writes(&self) {
        self.partitions.iter().filter_map(|(_, write)| write.as_ref().ok()).for_each(Write::request);
    }

    /// Waits for the writes, and returns the result of each partition.
    pub async fn confirmed(self, deadline: timer::Instant) -> Vec<(PartitionId, Result<(), Failure>)> {
        self.request_writes();
        let mut results = Vec::new();
        for (id, write) in self.partitions {
            results.push((id, async { Ok(write?.confirmed(deadline).await?) }.await));
        }
        for release in self.releases {
            // If the release is lost, the records return when their locks end.
            let _ = release.confirmed(deadline).await;
        }
        results
    }
}
