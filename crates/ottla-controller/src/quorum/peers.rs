//! The interface to the other voters: calls go out through [`Peers`] and are answered by [`Handle::answer`].
//!
//! Calls and replies are opaque: the transport sees their bytes and their [`Urgency`], and nothing else. A sole voter has [`NoPeers`].

use std::fmt;
use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;
use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse};
use ottla_base::{BrokerId, DirectoryId};
use ottla_net::timer;

use crate::Handle;
use crate::raft::encoding::Malformed;
use crate::raft::messages::{AppendReply, Candidacy};
use crate::raft::snapshot_transfer::{Chunk, ChunkReply, Progress};
use crate::raft::types::TypeConfig;
use crate::raft::{heartbeat, wire};
use crate::recovery::repair::shows_all_committed;

/// The voter that a call goes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Target {
    /// The voter's node id.
    pub node_id: BrokerId,
    /// The directory of the voter's log. A node that returns with another directory has forgotten its votes, and refuses the call.
    pub directory_id: DirectoryId,
}

/// A request of one voter to another.
#[derive(Debug)]
pub struct Call(pub(crate) Request);

/// The urgency of a [`Call`]. Calls of different urgency travel apart, so that none waits for a longer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// Heartbeats and votes. If they are late, another leader is elected.
    Heartbeat,
    /// Entries of the metadata log.
    Entries,
    /// Parts of a snapshot.
    Snapshot,
}

/// The bytes of a call or a reply that cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed message from another voter: {0}")]
pub struct MalformedMessage(Malformed);

/// The response to a [`Call`].
#[derive(Debug)]
pub struct Reply(pub(crate) Response);

#[derive(Debug)]
pub(crate) enum Request {
    AppendEntries(AppendEntriesRequest<TypeConfig>),
    Vote(Candidacy),
    PreVote(Candidacy),
    SnapshotChunk(Chunk),
    TransferLeader(TransferLeaderRequest<TypeConfig>),
}

#[derive(Debug)]
pub(crate) enum Response {
    AppendEntries(AppendReply),
    Vote(VoteResponse<TypeConfig>),
    SnapshotChunk(ChunkReply),
    TransferLeader(TransferLeaderResponse<TypeConfig>),
}

/// The cause for which there is no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The voter was not reached; the caller tries again later.
    #[error("voter {node_id} is unreachable")]
    Unreachable {
        /// The voter's node id.
        node_id: BrokerId,
    },
    /// The node that was reached is not the voter that was meant.
    #[error("node {node_id} is not the expected voter: its directory id is {found}")]
    OtherVoter {
        /// The voter's node id.
        node_id: BrokerId,
        /// The directory of that node's log.
        found: DirectoryId,
    },
    /// The voter was reached, but has stopped.
    #[error("voter {node_id} did not respond: {reason}")]
    Failed {
        /// The voter's node id.
        node_id: BrokerId,
        /// The error message of the voter.
        reason: String,
    },
}

/// The future of a reply.
pub type ReplyFuture = Pin<Box<dyn Future<Output = Result<Reply, CallError>> + Send>>;

/// Calls other voters. The caller sets the deadline, and may drop a call before its reply.
pub trait Peers: Send + Sync + fmt::Debug {
    /// Carries `call` to `target`, which answers it by [`Handle::answer`].
    fn call(&self, target: Target, call: Call) -> ReplyFuture;
}

/// The peers of a sole voter.
#[derive(Debug)]
pub struct NoPeers;

impl Peers for NoPeers {
    fn call(&self, target: Target, _call: Call) -> ReplyFuture {
        Box::pin(std::future::ready(Err(CallError::Unreachable { node_id: target.node_id })))
    }
}

impl Call {
    /// The kind of the call, for traces and metrics.
    pub fn kind(&self) -> &'static str {
        match self.0 {
            Request::AppendEntries(_) => "append-entries",
            Request::Vote(_) => "vote",
            Request::PreVote(_) => "pre-vote",
            Request::SnapshotChunk(_) => "snapshot-chunk",
            Request::TransferLeader(_) => "transfer-leader",
        }
    }

    /// The urgency of the call.
    pub fn urgency(&self) -> Urgency {
        match &self.0 {
            Request::AppendEntries(request) if !request.entries.is_empty() => Urgency::Entries,
            Request::SnapshotChunk(_) => Urgency::Snapshot,
            Request::AppendEntries(_) | Request::Vote(_) | Request::PreVote(_) | Request::TransferLeader(_) => {
                Urgency::Heartbeat
            }
        }
    }

    /// Encodes the call.
    pub fn encode(&self) -> Vec<u8> {
        wire::encode_request(&self.0)
    }

    /// Decodes a call, which may keep slices of `bytes`.
    pub fn decode(bytes: &Bytes) -> Result<Call, MalformedMessage> {
        wire::decode_request(bytes).map(Call).map_err(MalformedMessage)
    }
}

impl Reply {
    /// Encodes the reply.
    pub fn encode(&self) -> Vec<u8> {
        wire::encode_response(&self.0)
    }

    /// Decodes a reply.
    pub fn decode(bytes: &[u8]) -> Result<Reply, MalformedMessage> {
        wire::decode_response(bytes).map(Reply).map_err(MalformedMessage)
    }
}

impl Handle {
    /// Answers a call of another voter to `target`. Must be called in the node's task scope.
    ///
    /// Errors: `OtherVoter` if `target` is not this voter, `Failed` if this one has stopped.
    pub async fn answer(&self, target: Target, call: Call) -> Result<Reply, CallError> {
        let (options, raft) = (&self.inner.options, &self.inner.raft);
        let (node_id, found) = (options.node_id, options.directory_id);
        if target != (Target { node_id, directory_id: found }) {
            return Err(CallError::OtherVoter { node_id, found });
        }
        let response = match call.0 {
            Request::AppendEntries(request) => {
                if !request.entries.is_empty() {
                    self.inner.incoming_snapshot.lock().clear();
                }
                let shows_all_committed = shows_all_committed(&request);
                let response = heartbeat::append_entries(raft, request).await;
                if shows_all_committed && matches!(response, Ok(AppendReply::Success)) {
                    self.end_abstention();
                }
                if response.as_ref().is_ok_and(|response| !matches!(response, AppendReply::HigherVote(_))) {
                    *self.inner.called_at.lock() = Some(timer::now());
                }
                response.map(Response::AppendEntries).map_err(|error| error.to_string())
            }
            Request::Vote(_) | Request::PreVote(_) | Request::TransferLeader(_) if self.is_abstaining() => {
                Err("its metadata log was corrupt and has not been restored yet".to_owned())
            }
            Request::Vote(candidacy) => {
                self.vote(candidacy).await.map(Response::Vote).map_err(|error| error.to_string())
            }
            Request::PreVote(candidacy) if candidacy.is_transfer => {
                Ok(Response::Vote(self.vote_on_takeover(candidacy).await))
            }
            Request::PreVote(Candidacy { vote, last_log_id, .. }) => {
                let request = VoteRequest::new(vote, last_log_id);
                raft.pre_vote(request).await.map(Response::Vote).map_err(|error| error.to_string())
            }
            Request::SnapshotChunk(chunk) => {
                let progress = self.inner.incoming_snapshot.lock().take(chunk);
                let reply = match progress {
                    Progress::Received { bytes } => Ok(ChunkReply::Received { bytes }),
                    Progress::Complete(vote, snapshot) => {
                        raft.install_full_snapshot(vote, snapshot).await.map(ChunkReply::Installed)
                    }
                };
                reply.map(Response::SnapshotChunk).map_err(|error| error.to_string())
            }
            Request::TransferLeader(request) => {
                let response = raft.handle_transfer_leader(request).await;
                response.map(Response::TransferLeader).map_err(|error| error.to_string())
            }
        };
        response.map(Reply).map_err(|reason| CallError::Failed { node_id, reason })
    }

    async fn vote(&self, candidacy: Candidacy) -> Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>> {
        self.inner.backoff.lock().on_election(candidacy.vote.leader_id.term, timer::now());
        let own = self.inner.raft.with_raft_state(|state| *state.vote_ref()).await?;
        self.inner.raft.vote(candidacy.to_request(own)).await
    }
}
