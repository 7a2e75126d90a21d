//! The members of the quorum and their changes.
//!
//! A voter takes part in elections and commits. An observer gets the log and has no vote. Every controller that has
//! [registered](ottla_metadata::RegisterController) is a member: an observer first, and a voter once an operator says so, or as the
//! successor of one (`successors.rs`). A change is one entry of the log that moves one voter, so that any majority before and any majority
//! after it have a voter in common.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::async_runtime::{Instant, WatchReceiver};
use openraft::errors::{ClientWriteError, RaftError};
use openraft::raft::Precondition;
use openraft::{ChangeMembers, EntryPayload};
use ottla_base::{BrokerId, CollectMap as _, DirectoryId};
use ottla_metadata::{Image, SettleVote, UnregisterController};
use ottla_net::timer;
use serde::{Deserialize, Serialize};

use crate::handle::broker_id;
use crate::propose::write_error;
use crate::raft::types::{Membership, StoredMembership, Voter};
use crate::start::raft_id;
use crate::{Error, Handle, QuorumDescription};

/// The time that a new voter has to register and to get the metadata. Afterwards it goes on, and the operator asks again.
const CATCH_UP_MAX: Duration = Duration::from_secs(15);
/// The pause before a change is proposed again, because another one came first.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause after a change that has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A request about the quorum itself. It travels to the active controller like one about the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuorumRequest {
    /// See [`Handle::describe`].
    Describe,
    /// See [`Handle::add_voter`].
    AddVoter {
        /// The controller.
        node_id: BrokerId,
        /// The directory of its metadata log; `None` for the one that it has registered.
        directory_id: Option<DirectoryId>,
    },
    /// See [`Handle::remove_voter`].
    RemoveVoter {
        /// The controller.
        node_id: BrokerId,
        /// The directory of its metadata log; `None` for the one that the quorum knows.
        directory_id: Option<DirectoryId>,
    },
}

/// The response to a [`QuorumRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QuorumResponse {
    /// Answers [`QuorumRequest::Describe`].
    Description(QuorumDescription),
    /// Answers [`QuorumRequest::AddVoter`] and [`QuorumRequest::RemoveVoter`].
    Changed(Result<(), MembershipError>),
}

/// The cause for which the voters stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MembershipError {
    /// The controller has never registered.
    #[error(
        "controller {node_id} has not registered with the quorum: start it with the addresses of the other controllers"
    )]
    Unknown {
        /// The controller.
        node_id: BrokerId,
    },
    /// The controller has its log in another directory than the request says.
    #[error("controller {node_id} has its metadata log in the directory {found}")]
    OtherDirectory {
        /// The controller.
        node_id: BrokerId,
        /// The directory that is known.
        found: DirectoryId,
    },
    /// The controller has a vote already.
    #[error(
        "controller {node_id} is already a voter, with directory id {directory_id}: if that directory was lost, remove the voter first"
    )]
    DuplicateVoter {
        /// The controller.
        node_id: BrokerId,
        /// The directory of the voter's log.
        directory_id: DirectoryId,
    },
    /// The controller has no vote.
    #[error("controller {node_id} is not a voter")]
    VoterNotFound {
        /// The controller.
        node_id: BrokerId,
    },
    /// A quorum needs a voter.
    #[error("controller {node_id} is the last voter: add another one first")]
    LastVoter {
        /// The controller.
        node_id: BrokerId,
    },
    /// The controller does not have the metadata yet, or is not there.
    #[error("controller {node_id} has not caught up with the metadata log yet: if it is running, retry")]
    LagsBehind {
        /// The controller.
        node_id: BrokerId,
    },
    /// After the change, too few voters would be there for a majority.
    #[error("the quorum would lose its majority, because these controllers are unreachable: {}", ids(.silent))]
    NoMajority {
        /// The voters that are not there.
        silent: Vec<BrokerId>,
    },
    /// The active controller is to be removed, and no other voter can take over.
    #[error("controller {node_id} is the active controller, and no other voter is ready to take over: retry later")]
    NoSuccessor {
        /// The active controller.
        node_id: BrokerId,
    },
}

fn ids(controllers: &[BrokerId]) -> String {
    controllers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// The cause for which a change was not made, or may not have been.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    #[error(transparent)]
    Refused(#[from] MembershipError),
    #[error(transparent)]
    Failed(#[from] Error),
}

/// The members of the quorum, by their Raft ids.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Members {
    voters: BTreeSet<u64>,
    /// All members, with the directories of their logs.
    nodes: BTreeMap<u64, Voter>,
}

impl Members {
    fn of(membership: &StoredMembership) -> Members {
        let nodes = membership.nodes().map(|(id, voter)| (*id, *voter)).collect_map();
        Members { voters: membership.voter_ids().collect(), nodes }
    }

    /// Errors: `DuplicateVoter`.
    fn check_is_no_voter(&self, node_id: BrokerId) -> Result<(), MembershipError> {
        let id = raft_id(node_id);
        match self.nodes.get(&id).filter(|_| self.voters.contains(&id)) {
            Some(Voter { directory_id }) => {
                Err(MembershipError::DuplicateVoter { node_id, directory_id: *directory_id })
            }
            None => Ok(()),
        }
    }

    /// Makes the controllers that `image` knows observers, and forgets those that it does not know. A node id whose directory is another
    /// one is forgotten first, and so is one voter that has a successor.
    fn with_registered(&self, image: &Image) -> Members {
        let registered = image.controllers.values().map(|it| (raft_id(it.controller_id), it.directory_id));
        let registered = registered.map(|(id, directory_id)| (id, Voter { directory_id })).collect_map();
        let is_replaced = |id: &u64| {
            let successor = image.controllers.get(&broker_id(*id)).filter(|it| it.is_vote_due());
            successor.is_some() && registered.get(id) != self.nodes.get(id)
        };
        let mut voters = self.voters.clone();
        if let Some(replaced) = self.voters.iter().find(|id| is_replaced(id)) {
            voters.remove(replaced);
        }
        let mut nodes = self.nodes.clone();
        nodes.retain(|id, voter| voters.contains(id) || registered.get(id) == Some(voter));
        nodes.extend(registered.into_iter().filter(|(id, _)| !self.nodes.contains_key(id)));
        Members { voters, nodes }
    }
}

impl Handle {
    pub(crate) async fn carry_out(&self, request: QuorumRequest) -> Result<QuorumResponse, Error> {
        match request {
            QuorumRequest::Describe => self.describe().await.map(QuorumResponse::Description),
            QuorumRequest::AddVoter { node_id, directory_id } => {
                self.add_voter(node_id, directory_id).await.map(QuorumResponse::Changed)
            }
            QuorumRequest::RemoveVoter { node_id, directory_id } => {
                self.remove_voter(node_id, directory_id).await.map(QuorumResponse::Changed)
            }
        }
    }

    /// Gives a registered controller a vote, once it has caught up with the log. `directory_id` is that of its log, as far as the caller
    /// knows it.
    ///
    /// Errors: see [`Error`]; only the active controller can. A controller that has not caught up in time goes on to do so, and the caller
    /// asks again.
    pub async fn add_voter(
        &self,
        node_id: BrokerId,
        directory_id: Option<DirectoryId>,
    ) -> Result<Result<(), MembershipError>, Error> {
        response(self.try_add_voter(node_id, directory_id).await)
    }

    async fn try_add_voter(&self, node_id: BrokerId, expected: Option<DirectoryId>) -> Result<(), ChangeError> {
        self.confirm_active().await?;
        self.members().check_is_no_voter(node_id)?;
        let mut images = self.images();
        let registered = images.wait_for(|image| image.controllers.contains_key(&node_id));
        let image = match timer::timeout(CATCH_UP_MAX, registered).await {
            Ok(image) => image.map_err(|_| Error::Stopped)?.clone(),
            Err(_) => return Err(MembershipError::Unknown { node_id }.into()),
        };
        let found = image.controllers[&node_id].directory_id;
        if expected.is_some_and(|expected| expected != found) {
            return Err(MembershipError::OtherDirectory { node_id, found }.into());
        }
        self.await_catch_up(node_id, found).await?;
        let _changing = self.inner.changing_votes.lock().await;
        // A successor gets its vote by itself, which may have happened meanwhile.
        if image.controllers[&node_id].is_vote_due() && self.voters().get(&node_id) == Some(&found) {
            return Ok(());
        }
        self.promote(node_id, found).await
    }

    /// Waits for [`CATCH_UP_MAX`] until the controller with its log in `directory_id` is a member and has caught up.
    pub(crate) async fn await_catch_up(
        &self,
        node_id: BrokerId,
        directory_id: DirectoryId,
    ) -> Result<(), MembershipError> {
        let caught_up = timer::timeout(CATCH_UP_MAX, self.caught_up(raft_id(node_id), Voter { directory_id })).await;
        caught_up.map_err(|_| MembershipError::LagsBehind { node_id })
    }

    /// Makes an observer a voter.
    pub(crate) async fn promote(&self, node_id: BrokerId, directory_id: DirectoryId) -> Result<(), ChangeError> {
        let id = raft_id(node_id);
        let add = |members: &Members| {
            members.check_is_no_voter(node_id)?;
            if members.nodes.get(&id) != Some(&Voter { directory_id }) {
                return Err(MembershipError::LagsBehind { node_id });
            }
            let mut members = members.clone();
            members.voters.insert(id);
            self.check_majority(&members.voters)?;
            Ok(members)
        };
        self.change_members(add).await?;
        tracing::info!(voter = node_id.0, voters = self.members().voters.len(), "added voter to the metadata quorum");
        Ok(())
    }

    /// Takes the vote of a controller. One that is there goes on as an observer, and one that is not there is forgotten. `directory_id` is
    /// that of its log, as far as the caller knows it.
    ///
    /// Errors: see [`Error`]; only the active controller can. If that is the one to remove, it hands over first, and the error names its
    /// successor, which the caller asks then.
    pub async fn remove_voter(
        &self,
        node_id: BrokerId,
        directory_id: Option<DirectoryId>,
    ) -> Result<Result<(), MembershipError>, Error> {
        response(self.try_remove_voter(node_id, directory_id).await)
    }

    async fn try_remove_voter(&self, node_id: BrokerId, expected: Option<DirectoryId>) -> Result<(), ChangeError> {
        self.confirm_active().await?;
        let id = raft_id(node_id);
        let _changing = self.inner.changing_votes.lock().await;
        let is_silent = !self.is_heard(id);
        let members = self.members();
        let successor = self.image().controllers.get(&node_id).filter(|it| it.is_vote_due()).map(|it| it.directory_id);
        let Some(found) = members.nodes.get(&id).map(|member| member.directory_id).or(successor) else {
            return Err(MembershipError::VoterNotFound { node_id }.into());
        };
        if expected.is_some_and(|expected| expected != found && Some(expected) != successor) {
            return Err(MembershipError::OtherDirectory { node_id, found }.into());
        }
        if members.voters.contains(&id) {
            if members.voters.len() == 1 {
                return Err(MembershipError::LastVoter { node_id }.into());
            }
            if node_id == self.inner.options.node_id {
                let successor = self.hand_over().await.ok_or(MembershipError::NoSuccessor { node_id })?;
                return Err(Error::NotActive { active: Some(successor) }.into());
            }
            let remove = |members: &Members| {
                let mut members = members.clone();
                members.voters.remove(&id);
                self.check_majority(&members.voters)?;
                Ok(members)
            };
            self.change_members(remove).await?;
            tracing::info!(
                voter = node_id.0,
                voters = self.members().voters.len(),
                "removed voter from the metadata quorum"
            );
        } else if !is_silent && successor.is_none() {
            return Err(MembershipError::VoterNotFound { node_id }.into());
        }
        if successor.is_some() {
            self.submit(SettleVote { controller_id: node_id }).await?;
        }
        let is_registered = self.image().controllers.get(&node_id).is_some_and(|it| it.directory_id == found);
        if is_silent && is_registered {
            // If it was unregistered meanwhile, that is what was wanted.
            let _ = self.submit(UnregisterController { controller_id: node_id }).await?;
        }
        Ok(())
    }

    /// Keeps all registered controllers members, while this controller is the active one.
    pub(crate) async fn keep_observers(self) {
        let (mut images, mut server) = (self.images(), self.inner.raft.server_metrics());
        loop {
            images.borrow_and_update();
            if self.is_active()
                && let Err(error) = self.update_members().await
            {
                tracing::debug!(%error, "failed to update the observers of the metadata quorum");
                timer::sleep(RETRY_PAUSE).await;
                continue;
            }
            let goes_on = tokio::select! {
                biased;
                changed = images.changed() => changed.is_ok(),
                changed = server.changed() => changed.is_ok(),
            };
            if !goes_on {
                return;
            }
        }
    }

    async fn update_members(&self) -> Result<(), ChangeError> {
        let own = Voter { directory_id: self.inner.options.directory_id };
        let Members { voters, nodes } = self.members();
        if voters.len() == 1 && nodes.get(&raft_id(self.inner.options.node_id)) != Some(&own) {
            // The first start was cut off after it had founded the quorum, and before it had written down the directory's id.
            let own = ChangeMembers::SetNodes([(raft_id(self.inner.options.node_id), own)].into());
            self.inner.scope.enter(self.inner.raft.change_membership(own, true)).await.map_err(write_error)?;
        }
        self.change_members(|members| Ok(members.with_registered(&self.image()))).await
    }

    /// Has the quorum commit the members that `change` makes of the present ones. Waits for another change that is under way.
    async fn change_members(
        &self,
        change: impl Fn(&Members) -> Result<Members, MembershipError>,
    ) -> Result<(), ChangeError> {
        let after = self.inner.options.request_timeout;
        let changed = async {
            loop {
                let present = self.inner.raft.metrics().borrow_watched().membership_config.clone();
                let members = Members::of(&present);
                let changed = change(&members)?;
                if changed == members {
                    return Ok(());
                }
                let proposed = Membership::new(vec![changed.voters], changed.nodes).expect("every voter is a member");
                let unchanged = Precondition::LastMembershipLogId { last_membership_log_id: *present.log_id() };
                let appended = self.inner.raft.append_membership(proposed, EntryPayload::Blank, [unchanged]);
                match self.inner.scope.enter(appended).await {
                    Ok(_) => return Ok(()),
                    // Another change came first, or is under way.
                    Err(RaftError::APIError(
                        ClientWriteError::ChangeMembershipError(_) | ClientWriteError::PreconditionFailed(_),
                    )) => timer::sleep(PAUSE).await,
                    Err(error) => return Err(write_error(error).into()),
                }
            }
        };
        timer::timeout(after, changed).await.unwrap_or(Err(Error::TimedOut { after }.into()))
    }

    fn members(&self) -> Members {
        Members::of(&self.inner.raft.metrics().borrow_watched().membership_config)
    }

    /// Waits until a member has caught up: it then needs less than an election timeout for the entries that came while it got the earlier
    /// ones.
    async fn caught_up(&self, id: u64, voter: Voter) {
        let mut metrics = self.inner.raft.metrics();
        let (mut begin, mut target) = (timer::now(), None);
        loop {
            {
                let metrics = metrics.borrow_watched();
                let is_member = metrics.membership_config.get_node(&id) == Some(&voter);
                let matched = metrics.replication.as_ref().and_then(|matched| *matched.get(&id)?);
                if is_member && target.is_some() && matched.map(|log_id| log_id.index()) >= target {
                    if begin.elapsed() < self.inner.options.election_timeout {
                        return;
                    }
                    target = None;
                }
                if target.is_none() {
                    (begin, target) = (timer::now(), metrics.last_log_index);
                }
            }
            if metrics.changed().await.is_err() {
                // The quorum has stopped, which the next step finds out.
                return;
            }
        }
    }

    /// True if the voter or observer has answered within the leader's lease.
    pub(crate) fn is_heard(&self, id: u64) -> bool {
        let is_own = id == raft_id(self.inner.options.node_id);
        is_own || self.silence_of(id).is_some_and(|silence| silence <= self.inner.options.lease())
    }

    /// The time since the last call that a member has answered; `None` if it has answered none of this leader.
    pub(crate) fn silence_of(&self, id: u64) -> Option<Duration> {
        let metrics = self.inner.raft.metrics();
        let heard_at = metrics.borrow_watched().heartbeat.as_ref().and_then(|heard| *heard.get(&id)?);
        heard_at.map(|at| at.elapsed())
    }

    /// Errors: `NoMajority` if too few of `voters` are there.
    fn check_majority(&self, voters: &BTreeSet<u64>) -> Result<(), MembershipError> {
        let silent: Vec<_> = voters.iter().filter(|id| !self.is_heard(**id)).map(|id| broker_id(*id)).collect();
        if silent.len() * 2 < voters.len() { Ok(()) } else { Err(MembershipError::NoMajority { silent }) }
    }
}

fn response(changed: Result<(), ChangeError>) -> Result<Result<(), MembershipError>, Error> {
    match changed {
        Ok(()) => Ok(Ok(())),
        Err(ChangeError::Refused(error)) => Ok(Err(error)),
        Err(ChangeError::Failed(error)) => Err(error),
    }
}
