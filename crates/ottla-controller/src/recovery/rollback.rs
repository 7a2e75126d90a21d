//! Compares a controller's metadata with the [`HistoryPosition`] that a node has reached, to detect a rollback.

use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use ottla_metadata::{HistoryPosition, Relation, RestoreCluster};
use ottla_net::timer;

use crate::{Error, Handle};

impl Handle {
    /// Returns true if this controller's metadata will never include `position`. A controller that may only lag
    /// returns false.
    pub async fn has_lost(&self, position: &HistoryPosition) -> bool {
        let relation = self.image().relation_of(position);
        if relation != Relation::Ahead {
            return relation == Relation::Forked;
        }

        // A confirmed leader has applied every committed entry. The lease would not do: it trusts the clock.
        if !self.is_active() || !self.confirm_with_quorum().await {
            return false;
        }
        !self.image().relation_of(position).is_acceptable()
    }

    /// Returns true if this controller's entries could overwrite committed ones of a voter at `position`. That is also
    /// true of a deposed leader, so it proves a rollback only for a position from before this controller's election.
    pub fn conflicts_with(&self, position: &HistoryPosition) -> bool {
        if self.image().relation_of(position).is_acceptable() {
            return false;
        }

        // The image is published before the metrics, so it is read after them.
        let metrics = self.inner.raft.metrics().borrow_watched().clone();
        let relation = self.image().relation_of(position);
        if relation != Relation::Ahead {
            return relation == Relation::Forked;
        }

        // A new leader may have the position in its log, and need this voter to learn that it is committed.
        let has_applied_all =
            metrics.last_applied.is_some_and(|id| id.committed_leader_id().term == metrics.current_term);
        // The last entry of a leader is its own.
        let is_beyond_log = metrics.last_log_index <= u64::try_from(position.offset.0).ok();
        metrics.state.is_leader() && (has_applied_all || is_beyond_log)
    }

    /// Pauses deletion and skips ids, for the nodes that were restored along with the quorum and cannot tell.
    pub async fn limit_rollback(&self) -> Result<(), Error> {
        self.submit(RestoreCluster { now: self.inner.clock.wall() }).await
    }

    async fn confirm_with_quorum(&self) -> bool {
        let confirmed = self.inner.scope.enter(self.inner.raft.ensure_linearizable(ReadPolicy::ReadIndex));
        timer::timeout(self.inner.options.lease(), confirmed).await.is_ok_and(|confirmed| confirmed.is_ok())
    }
}
