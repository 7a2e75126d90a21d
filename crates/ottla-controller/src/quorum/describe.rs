//! [`QuorumDescription`]: the members of the quorum and their progress, as Kafka's DescribeQuorum tells them.

use std::time::Duration;

use openraft::async_runtime::{Instant, WatchReceiver};
use ottla_base::{BrokerId, DirectoryId, LeaderEpoch, Offset, Timestamp};
use serde::{Deserialize, Serialize};

use crate::handle::broker_id;
use crate::{Error, Handle};

/// The quorum, as its active controller sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumDescription {
    /// The active controller.
    pub leader_id: BrokerId,
    /// The term in which it is active.
    pub leader_epoch: LeaderEpoch,
    /// The offset after the last entry that is committed.
    pub high_watermark: Offset,
    /// The voters, by id.
    pub voters: Vec<QuorumMember>,
    /// The members without a vote, by id: controllers that catch up before they get theirs.
    pub observers: Vec<QuorumMember>,
}

/// The progress of a member of the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumMember {
    /// The member's node id.
    pub node_id: BrokerId,
    /// The directory of its metadata log.
    pub directory_id: DirectoryId,
    /// The offset after the last entry that it is known to have; `None` if the active controller has not found out yet.
    pub log_end_offset: Option<Offset>,
    /// The time of the last call that it has answered; `None` if it has answered none. The active controller has the current time.
    pub last_fetch: Option<Timestamp>,
    /// The last time at which it had the whole log; `None` if that is longer ago than the log goes back.
    pub last_caught_up: Option<Timestamp>,
}

impl Handle {
    /// Describes the quorum. Errors: see [`Error`]; only the active controller can.
    pub async fn describe(&self) -> Result<QuorumDescription, Error> {
        let term = self.confirm_active().await?;
        let metrics = self.inner.raft.metrics().borrow_watched().clone();
        let (Some(replicated), Some(heard)) = (&metrics.replication, &metrics.heartbeat) else {
            return Err(Error::NotActive { active: metrics.current_leader.map(broker_id) });
        };
        let now = self.inner.clock.wall();
        let end = end_of(metrics.last_log_index);
        let membership = &metrics.membership_config;
        let (mut voters, mut observers) = (Vec::new(), Vec::new());
        for (id, voter) in membership.nodes() {
            let (node_id, directory_id) = (broker_id(*id), voter.directory_id);
            let mut member = QuorumMember {
                node_id,
                directory_id,
                log_end_offset: Some(end),
                last_fetch: Some(now),
                last_caught_up: Some(now),
            };
            if *id != metrics.id {
                let matched = replicated.get(id).copied().flatten();
                let heard_at = heard.get(id).copied().flatten();
                member.log_end_offset = matched.map(|log_id| end_of(Some(log_id.index())));
                member.last_fetch = heard_at.map(|at| before(now, at.elapsed()));
                member.last_caught_up = match member.log_end_offset {
                    Some(reached) if reached >= end => member.last_fetch,
                    // It had everything until the first entry that it lacks was appended.
                    Some(reached) => self.inner.files.appended_at(reached).await,
                    None => None,
                };
            }
            let is_voter = membership.voter_ids().any(|voter| voter == *id);
            if is_voter { &mut voters } else { &mut observers }.push(member);
        }
        Ok(QuorumDescription {
            leader_id: broker_id(metrics.id),
            leader_epoch: LeaderEpoch(i32::try_from(term).unwrap_or(i32::MAX)),
            high_watermark: end_of(metrics.local_committed.map(|log_id| log_id.index())),
            voters,
            observers,
        })
    }
}

/// The offset after the entry `last`.
fn end_of(last: Option<u64>) -> Offset {
    last.map_or(Offset::ZERO, |last| Offset(last as i64 + 1))
}

fn before(now: Timestamp, elapsed: Duration) -> Timestamp {
    Timestamp(now.0 - elapsed.as_millis() as i64)
}
