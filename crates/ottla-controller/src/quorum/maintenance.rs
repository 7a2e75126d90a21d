//! The quorum's tasks beside proposals: snapshots when the log has grown, the tick if there is more than one member, the conditions
//! for an election, and the report of a failure.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::raft::backoff::ElectionBackoff;
use crate::raft::state_machine::LogUsage;
use crate::raft::types::Raft;
use crate::start::raft_id;
use crate::{Failure, Handle, Options};

/// Takes a snapshot whenever enough records were applied since the last one, and switches the tick by the number of members.
pub(crate) async fn keep_up(raft: Raft, options: Options, mut upkeep: watch::Receiver<LogUsage>) {
    loop {
        let LogUsage { record_bytes, members } = *upkeep.borrow_and_update();
        // A sole member sends no heartbeats: it wakes up for requests only.
        raft.runtime_config().tick(members != 1);
        if record_bytes >= options.snapshot_record_bytes && raft.trigger().snapshot().await.is_err() {
            return;
        }
        if upkeep.changed().await.is_err() {
            return;
        }
    }
}

/// Ends the backoff of elections whenever a leader has committed an entry.
pub(crate) async fn end_backoff_on_commit(raft: Raft, backoff: Arc<Mutex<ElectionBackoff>>) {
    let mut metrics = raft.data_metrics();
    loop {
        let committed = metrics.borrow_watched().local_committed;
        if let Some(committed) = committed {
            backoff.lock().on_commit(committed.committed_leader_id().term);
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

impl Handle {
    /// Calls [`Handle::update_candidacy`] whenever the membership may have changed.
    pub(crate) async fn keep_candidacy(self) {
        let mut server = self.inner.raft.server_metrics();
        loop {
            self.update_candidacy();
            if server.changed().await.is_err() {
                return;
            }
        }
    }

    /// Tells Raft whether this controller may start elections.
    pub(crate) fn update_candidacy(&self) {
        self.inner.raft.runtime_config().elect(self.may_stand_for_election());
    }

    /// False unless the membership has this controller with its own directory. A node with an emptied disk reads memberships in which
    /// its id was a voter, and is not that voter.
    pub(crate) fn may_stand_for_election(&self) -> bool {
        let membership = self.inner.raft.server_metrics().borrow_watched().membership_config.clone();
        let member = membership.get_node(&raft_id(self.inner.options.node_id));
        member.is_some_and(|own| own.directory_id == self.directory_id()) && !self.is_abstaining()
    }
}

/// Reports to `failure` when Raft ends other than by a shutdown.
pub(crate) async fn watch_for_failure(raft: Raft, failure: watch::Sender<Option<Failure>>) {
    let mut metrics = raft.metrics();
    loop {
        let state = metrics.borrow_watched().running_state.clone();
        if let Err(fatal) = state {
            if !matches!(fatal, openraft::errors::Fatal::Stopped) {
                let reason = fatal.to_string();
                tracing::error!(code = "quorum-failed", reason, "metadata quorum failed; this node must stop");
                failure.send_replace(Some(Failure { reason }));
            }
            return;
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}
