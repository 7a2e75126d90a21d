//! A controller that returns with an empty disk gets the vote of its predecessor.
//!
//! It has forgotten the votes and the entries of that one, so it is another member. Each step is committed before the next:
//!
//! ```text
//! registered, with a vote due ► the old voter is removed ► observer ► caught up ► voter ► no vote due
//! ```
//!
//! The registration holds the fact that a vote is due, so the next active controller goes on. `ottla quorum remove` clears it.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use ottla_base::BrokerId;
use ottla_metadata::{Image, SettleVote};
use ottla_net::timer;

use crate::Handle;
use crate::quorum::membership::ChangeError;

/// The pause after an attempt that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

impl Handle {
    /// Gives successors their votes, one after the other, while this controller is the active one.
    pub(crate) async fn return_votes(self) {
        let (mut images, mut server) = (self.images(), self.inner.raft.server_metrics());
        loop {
            let due = votes_due(&images.borrow_and_update());
            if due.is_empty() || !self.is_active() {
                tokio::select! {
                    biased;
                    changed = images.changed() => if changed.is_err() { return },
                    changed = server.changed(), if !due.is_empty() => if changed.is_err() { return },
                }
                continue;
            }
            for node_id in due {
                if let Err(error) = self.return_vote(node_id).await {
                    tracing::debug!(
                        controller = %node_id,
                        %error,
                        "failed to add the replaced controller back to the voters; retrying"
                    );
                    timer::sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    async fn return_vote(&self, node_id: BrokerId) -> Result<(), ChangeError> {
        self.confirm_active().await?;
        let Some(directory_id) = self.image().controllers.get(&node_id).map(|it| it.directory_id) else {
            return Ok(());
        };
        self.await_catch_up(node_id, directory_id).await?;
        let _changing = self.inner.changing_votes.lock().await;
        let image = self.image();
        if image.controllers.get(&node_id).is_some_and(|it| it.is_vote_due() && it.directory_id == directory_id) {
            if self.voters().get(&node_id) != Some(&directory_id) {
                self.promote(node_id, directory_id).await?;
            }
            self.submit(SettleVote { controller_id: node_id }).await?;
        }
        Ok(())
    }
}

fn votes_due(image: &Image) -> Vec<BrokerId> {
    image.controllers.values().filter(|it| it.is_vote_due()).map(|it| it.controller_id).collect()
}
