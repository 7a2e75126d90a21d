//! openraft's calls to other voters, sent through [`Peers`].

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::{AnyError, EntryPayload, OptionalSend, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use ottla_net::timer;
use parking_lot::Mutex;

use super::backoff::ElectionBackoff;
use super::snapshot_transfer::{ChunkReply, Outgoing};
use super::types::{Entry, Snapshot, TypeConfig, Vote, Voter};
use crate::handle::broker_id;
use crate::quorum::peers::{Call, CallError, Peers, Request, Response, Target};

/// The time that another voter has to write entries and to sync them. Heartbeats travel apart from them, so that a slow disk does not count
/// as a lost voter.
const ENTRIES_MAX: Duration = Duration::from_secs(5);

/// The bytes of entries for which it gets another second.
const BYTES_PER_SECOND_MIN: u64 = 256 << 10;

/// The time that another voter has for a vote or a transfer. It syncs its vote first, and a late one counts.
pub(super) const VOTE_MAX: Duration = Duration::from_secs(10);

/// The time that another voter has to take one part of a snapshot. After the last one it writes and syncs all of it.
const SNAPSHOT_CHUNK_MAX: Duration = Duration::from_secs(30);

/// Makes a [`Client`] for each other voter.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    pub(crate) node_id: u64,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) backoff: Arc<Mutex<ElectionBackoff>>,
    /// The leader's lease. A heartbeat may take half of it: the next one must be answered before the lease ends.
    pub(crate) lease: Duration,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, voter: &Voter) -> Client {
        let target = Target { node_id: broker_id(target), directory_id: voter.directory_id };
        Client { network: self.clone(), target }
    }
}

/// The connection of one voter to another.
#[derive(Debug)]
pub(crate) struct Client {
    network: Network,
    target: Target,
}

impl Client {
    /// Sends a call and extracts its response with `expect`. Errors: also a reply of another kind.
    async fn call<R>(
        &self,
        action: RPCTypes,
        deadline: Duration,
        request: Request,
        expect: impl FnOnce(Response) -> Option<R>,
    ) -> Result<R, RPCError<TypeConfig>> {
        let (id, target) = (self.network.node_id, self.target.node_id.0 as u64);
        match timer::timeout(deadline, self.network.peers.call(self.target, Call(request))).await {
            Err(_) => Err(RPCError::Timeout(Timeout { action, id, target, timeout: deadline })),
            Ok(Err(error @ CallError::Unreachable { .. })) => Err(RPCError::Unreachable(Unreachable::new(&error))),
            Ok(Err(error)) => Err(RPCError::Network(NetworkError::new(&error))),
            Ok(Ok(reply)) => expect(reply.0).ok_or_else(|| {
                RPCError::Network(NetworkError::new(&AnyError::error("the response does not match the request")))
            }),
        }
    }

    /// Sends a snapshot chunk by chunk, and returns the response to the last one.
    async fn send_snapshot(&self, snapshot: Outgoing) -> Result<SnapshotResponse<TypeConfig>, RPCError<TypeConfig>> {
        let mut position = 0;
        loop {
            let request = Request::SnapshotChunk(snapshot.chunk(position));
            let call = self.call(RPCTypes::InstallSnapshot, SNAPSHOT_CHUNK_MAX, request, |response| match response {
                Response::SnapshotChunk(reply) => Some(reply),
                _ => None,
            });
            match call.await? {
                ChunkReply::Installed(response) => return Ok(response),
                ChunkReply::Received { bytes } if (position + 1..snapshot.length()).contains(&bytes) => {
                    position = bytes
                }
                ChunkReply::Received { .. } => {
                    let error = AnyError::error("the snapshot transfer has to restart from the beginning");
                    return Err(RPCError::Network(NetworkError::new(&error)));
                }
            }
        }
    }
}

fn time_for(entries: &[Entry]) -> Duration {
    let bytes = entries.iter().map(|entry| match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.records.len() as u64,
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    });
    ENTRIES_MAX + Duration::from_secs(bytes.sum::<u64>() / BYTES_PER_SECOND_MIN)
}

fn vote_of(response: Response) -> Option<VoteResponse<TypeConfig>> {
    match response {
        Response::Vote(response) => Some(response),
        _ => None,
    }
}

impl RaftNetworkV2<TypeConfig> for Client {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RPCError<TypeConfig>> {
        let deadline = if rpc.entries.is_empty() { self.network.lease / 2 } else { time_for(&rpc.entries) };
        let (previous, last) = (rpc.prev_log_id, rpc.last_log_id());
        self.call(RPCTypes::AppendEntries, deadline, Request::AppendEntries(rpc), |response| match response {
            Response::AppendEntries(reply) => reply.to_result(previous, last),
            _ => None,
        })
        .await
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.network.backoff.lock().on_election(rpc.vote.leader_id.term, timer::now());
        self.call(RPCTypes::Vote, VOTE_MAX, Request::Vote(rpc.into()), vote_of).await
    }

    /// Every election that a timeout starts begins here, so this is where a voter backs off.
    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        if self.network.backoff.lock().is_waiting(timer::now()) {
            return Err(RPCError::Network(NetworkError::new(&AnyError::error("the last election may still succeed"))));
        }
        self.call(RPCTypes::Vote, VOTE_MAX, Request::PreVote(rpc.into()), vote_of).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            response = self.send_snapshot(Outgoing::new(vote, snapshot)) => Ok(response?),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = Request::TransferLeader(rpc);
        self.call(RPCTypes::TransferLeader, VOTE_MAX, request, |response| match response {
            Response::TransferLeader(response) => Some(response),
            _ => None,
        })
        .await
    }
}
