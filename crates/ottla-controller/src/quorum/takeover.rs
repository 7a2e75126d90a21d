//! Replaces an active controller whose process has ended, without waiting for its lease.
//!
//! A voter whose connection from the leader ends dials it. If that is refused, it asks the others with a pre-vote that has the flag of a
//! leadership transfer. Each dials the leader itself, and agrees only if it is refused too. With a majority, the voter begins an election
//! as if the leader had handed over to it.
//!
//! Silence counts for nothing, so slow disks and distance cause no election. A firewall can make a majority replace a leader that is alive,
//! which is why [`Handle::confirm_active`] does not trust the lease.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{TransferLeaderRequest, VoteResponse};
use ottla_base::BrokerId;
use ottla_net::timer;

use crate::handle::broker_id;
use crate::quorum::peers::{Call, Reply, Request, Response, Target};
use crate::raft::messages::Candidacy;
use crate::raft::types::{LogId, TypeConfig, Vote};
use crate::start::raft_id;
use crate::{Contact, Handle};

/// A process that ends may close its listener after its connections, and its last entries may still be on their way.
const ATTEMPTS_MAX: usize = 3;
const PAUSE: Duration = Duration::from_millis(25);

impl Handle {
    /// Reacts to the end of a connection from another voter: takes over if that one was active, and its process is gone.
    pub fn on_voter_disconnect(&self, node_id: BrokerId) {
        if let Some(leader) = self.followed().filter(|vote| vote.leader_id.node_id == raft_id(node_id)) {
            self.inner.scope.spawn(self.clone().take_over_from(leader));
        }
    }

    /// Responds to a voter that wants to take over. All ask at the same time, so only the one with the best log and id gets its way.
    pub(crate) async fn vote_on_takeover(&self, request: Candidacy) -> VoteResponse<TypeConfig> {
        let (candidate, last_log_id) = (request.vote.leader_id, self.last_log_id());
        let is_better = (request.last_log_id, candidate.node_id) > (last_log_id, raft_id(self.inner.options.node_id));
        let vote_granted = match self.followed() {
            Some(leader) if is_better && leader.leader_id.term + 1 == candidate.term => {
                self.is_refused_by(leader).await
            }
            _ => false,
        };
        VoteResponse { vote: self.inner.raft.server_metrics().borrow_watched().vote, vote_granted, last_log_id }
    }

    async fn take_over_from(self, leader: Vote) {
        for _ in 0..ATTEMPTS_MAX {
            if self.followed() != Some(leader) || !self.may_stand_for_election() {
                return;
            }
            if self.is_refused_by(leader).await
                && timer::timeout(2 * self.inner.options.lease(), self.has_majority_against(leader))
                    .await
                    .unwrap_or(false)
            {
                tracing::info!(
                    controller_id = leader.leader_id.node_id,
                    "the port of the active controller is closed; starting an election"
                );
                let request = TransferLeaderRequest::new(leader, raft_id(self.inner.options.node_id), None);
                // It has no effect if another election has begun meanwhile.
                _ = self.inner.raft.handle_transfer_leader(request).await;
                return;
            }
            timer::sleep(PAUSE).await;
        }
    }

    async fn has_majority_against(&self, leader: Vote) -> bool {
        let own = raft_id(self.inner.options.node_id);
        let membership = self.inner.raft.server_metrics().borrow_watched().membership_config.clone();
        if !membership.voter_ids().any(|voter| voter == own) {
            return false;
        }
        let vote = Vote::new(leader.leader_id.term + 1, own);
        let request = Candidacy { vote, last_log_id: self.last_log_id(), is_transfer: true };

        let mut replies = FuturesUnordered::new();
        for (node_id, directory_id) in self.voters() {
            if ![own, leader.leader_id.node_id].contains(&raft_id(node_id)) {
                let reply = self.inner.peers.call(Target { node_id, directory_id }, Call(Request::PreVote(request)));
                replies.push(async move { (raft_id(node_id), reply.await) });
            }
        }

        let mut agreed = BTreeSet::from([own]);
        while let Some((voter, reply)) = replies.next().await {
            if matches!(reply, Ok(Reply(Response::Vote(response))) if response.vote_granted) {
                agreed.insert(voter);
            }
            // While the voters change, the old ones and the new ones each need a majority.
            let is_majority = |voters: &BTreeSet<u64>| 2 * voters.intersection(&agreed).count() > voters.len();
            if membership.membership().get_joint_config().iter().all(is_majority) {
                return true;
            }
        }
        false
    }

    async fn is_refused_by(&self, leader: Vote) -> bool {
        self.dial(broker_id(leader.leader_id.node_id), &[]).await == Contact::Refused
    }

    /// The vote of the leader that this controller follows.
    fn followed(&self) -> Option<Vote> {
        let vote = self.inner.raft.server_metrics().borrow_watched().vote;
        (vote.committed && vote.leader_id.node_id != raft_id(self.inner.options.node_id)).then_some(vote)
    }

    fn last_log_id(&self) -> Option<LogId> {
        self.inner.raft.data_metrics().borrow_watched().last_log
    }
}
