//! Hands the active role to another voter: before a stop that is meant, or because this disk is full.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{Instant, RaftMetrics, ServerState};
use ottla_base::BrokerId;

use crate::Handle;
use crate::handle::broker_id;
use crate::raft::types::{Raft, TypeConfig};

impl Handle {
    /// Hands the active role to the voter that has the whole log and was heard from last, and waits until that one is active. Returns its
    /// id.
    ///
    /// Returns `None`, and changes nothing, if this controller is not the active one or no other voter is ready: requests would wait for
    /// the next election. Returns `None` too if the other voter did not become active within an election timeout.
    pub async fn hand_over(&self) -> Option<BrokerId> {
        hand_over(&self.inner.raft, self.inner.options.election_timeout).await
    }
}

/// See [`Handle::hand_over`].
pub(crate) async fn hand_over(raft: &Raft, election_timeout: Duration) -> Option<BrokerId> {
    let successor = successor(&raft.metrics().borrow_watched(), election_timeout)?;
    raft.trigger().transfer_leader(successor).await.ok()?;
    let transferred =
        raft.wait(Some(election_timeout)).current_leader(successor, "the quorum leadership is being transferred").await;
    transferred.ok().map(|_| broker_id(successor))
}

/// The voter that can lead at once: it has all entries and has responded within `silence_max`.
fn successor(metrics: &RaftMetrics<TypeConfig>, silence_max: Duration) -> Option<u64> {
    if metrics.state != ServerState::Leader {
        return None;
    }
    let (replicated, heard) = (metrics.replication.as_ref()?, metrics.heartbeat.as_ref()?);
    let others = metrics.membership_config.voter_ids().filter(|voter| *voter != metrics.id);
    let is_complete = |voter: &u64| {
        let matched = replicated.get(voter).copied().flatten();
        matched.map(|log_id| log_id.index()) == metrics.last_log_index
    };
    let ready = others.filter(is_complete).filter_map(|voter| Some((**heard.get(&voter)?.as_ref()?, voter)));
    let (heard_at, voter) = ready.max()?;
    (heard_at.elapsed() <= silence_max).then_some(voter)
}
