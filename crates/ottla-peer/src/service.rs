//! [`PeerService`]: answers the messages of other nodes.

use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_controller::{CallError, FeedRequest, Heartbeat, QuorumRequest};
use ottla_metadata::{AclOperation, HistoryPosition, Relation, Request};
use ottla_net::transport::{BoxFuture, FilePosition};
use ottla_net::{ConnectionInfo, Frame, Limits, MemoryPermit, PreAuthLimits, Reply, Service, ServiceOutcome};
use ottla_security::acl::{Authorizer, Resource};

use crate::handshake::rollback::{Caller, check_with_history};
use crate::messages::{
    BatchesRequest, Decided, GREETING, HEARTBEAT, HandshakeResponse, Header, METADATA, QUORUM_CALL, QUORUM_REQUEST,
    REPLICA_BATCHES, REPLICA_PROGRESS, SUBMISSION, SUBMISSION_PART, VERSIONS, decode_call, decode_progress,
    encode_answer, encode_batches, encode_high_watermarks, encode_piece, from_json, reply_frame, split_frame, to_json,
};
use crate::quorum::handover::take_over;
use crate::quorum::parts::{Incoming, Progress};
use crate::quorum::submissions::ControllerRequest;
use crate::replication::progress::is_follower;
use crate::{HandshakeParty, HandshakeRejection, HandshakeRequest, LocalNode, Purpose};

/// The largest message of another node, in bytes: an entry of the metadata log is smaller than a segment of 32 MiB.
const MESSAGE_BYTES_MAX: usize = 40 << 20;
/// The largest handshake, in bytes. Whoever reaches the listener can send one, and the thread of the quorum reads it.
const GREETING_BYTES_MAX: usize = 64 << 10;
/// The time in which a node completes its handshake. Others would keep nodes out.
const GREETING_TIME_MAX: Duration = Duration::from_secs(10);
/// The largest message in bytes that may go without a charge.
const UNCHARGED_BYTES_MAX: usize = 64 << 10;

/// The limits of a listener for other nodes. Its [`RequestMemory`](ottla_net::RequestMemory) needs room for several of the largest
/// messages.
pub fn limits() -> Limits {
    Limits {
        record_frame_bytes_max: MESSAGE_BYTES_MAX,
        plain_frame_bytes_max: MESSAGE_BYTES_MAX,
        memory_charge,
        idle_max: Duration::from_secs(3600),
        connections_max: 1000,
        pre_auth: Some(PreAuthLimits { time_max: GREETING_TIME_MAX, frame_bytes_max: GREETING_BYTES_MAX }),
        ..Limits::default()
    }
}

/// The memory to charge for a message. Signs of life and votes are not charged: they would wait behind entries for memory, and a healthy
/// node would be taken for gone.
fn memory_charge(key: i16, frame_bytes: usize) -> usize {
    match key {
        GREETING | QUORUM_CALL | HEARTBEAT if frame_bytes <= UNCHARGED_BYTES_MAX => 0,
        // A message decodes mostly to slices of itself.
        _ => frame_bytes.saturating_mul(2),
    }
}

/// Answers the messages of other nodes.
#[derive(Clone, Debug)]
pub struct PeerService {
    node: LocalNode,
    authorizer: Authorizer,
    /// True at the listeners of clients.
    is_beside_clients: bool,
}

/// Says of a connection that its handshake has come, though it may not be answered yet.
struct HandshakeReceived;

/// The facts that a connection has after its handshake.
struct Session {
    purpose: Purpose,
    caller: Caller,
    node: LocalNode,
    incoming: Incoming,
}

impl Drop for Session {
    /// The connection is over.
    fn drop(&mut self) {
        match (self.purpose, self.node.controller()) {
            (Purpose::Heartbeats, Some(controller)) => {
                controller.on_disconnect(self.caller.node_id, self.caller.incarnation)
            }
            (Purpose::Quorum, Some(controller)) => controller.on_voter_disconnect(self.caller.node_id),
            _ => {}
        }
    }
}

impl PeerService {
    /// The answers of `node`, for those to whom `authorizer` gives the right CLUSTER_ACTION.
    pub fn new(node: LocalNode, authorizer: Authorizer) -> PeerService {
        PeerService { node, authorizer, is_beside_clients: false }
    }

    /// Serves `clients`, and at the same listeners those nodes that look if this one is there, or follow its partitions. Everything else
    /// between nodes goes to the listeners of controllers, which clients may not reach.
    pub fn beside(self, clients: Arc<dyn Service>) -> impl Service {
        SharedListener { clients, peers: PeerService { is_beside_clients: true, ..self } }
    }

    /// Returns true if the caller may act as a node. Each message asks, so that the loss of the right ends open connections too.
    fn is_authorized(&self, connection: &ConnectionInfo) -> bool {
        let rights = self.authorizer.rights(connection, "BetweenNodes", || self.node.acls());
        rights.check(AclOperation::ClusterAction, Resource::CLUSTER).is_ok()
    }

    /// Decides if the caller may talk to this node. The connection is usable once the caller has the reply.
    fn greet(&self, connection: &ConnectionInfo, header: Header, body: &Bytes) -> ServiceOutcome {
        if !connection.session.begin(HandshakeReceived) {
            return refuse(connection, "repeated handshake");
        }
        if body.len() > GREETING_BYTES_MAX {
            return refuse(connection, format!("oversized handshake of {} bytes", body.len()));
        }
        let handshake_request: HandshakeRequest = match from_json(body) {
            Ok(handshake_request) => handshake_request,
            Err(error) => return refuse(connection, error),
        };
        let is_misplaced = self.is_beside_clients && !handshake_request.purpose.is_between_brokers();
        let (node, connection, is_beside_clients) = (self.node.clone(), connection.clone(), self.is_beside_clients);
        ServiceOutcome::later(async move {
            let caller = handshake_request.caller.identity.node_id;
            let introduction = node.introduction(Some(caller)).await;
            let checked = if is_misplaced {
                Err(misplaced(&introduction))
            } else {
                check_with_history(&node, &handshake_request, &introduction).await
            };
            let checked = match checked {
                Ok(version) if !is_beside_clients => take_over(&node, &handshake_request).await.map(|()| version),
                checked => checked,
            };

            let handshake_response = match checked {
                // To the caller it is down, which is no fault.
                Ok(_) if node.is_waiting() && handshake_request.purpose != Purpose::Introduction => {
                    return Reply::Close;
                }
                Ok(version) => {
                    let purpose = handshake_request.purpose;
                    let caller = Caller::of(&handshake_request.caller.identity);
                    node.on_handshake(&handshake_request.caller.identity);
                    if purpose == Purpose::Metadata {
                        node.on_broker();
                    }
                    connection.session.begin(Session { purpose, caller, node, incoming: Incoming::default() });
                    connection.session.admit();
                    HandshakeResponse::Accepted { version, identity: introduction.identity }
                }
                Err(refusal) => {
                    connection.refuse(("another node", ""), refusal.to_called, Some(&format!("node {caller}")));
                    HandshakeResponse::Refused { reason: refusal.to_caller }
                }
            };
            Reply::Send(reply_frame(header.correlation_id, &to_json(&handshake_response)).into())
        })
    }

    fn answer_voter(
        &self,
        connection: &ConnectionInfo,
        header: Header,
        body: Bytes,
        memory: MemoryPermit,
    ) -> ServiceOutcome {
        let voter = connection.session.get().filter(|session: &&Session| session.purpose.is_between_voters());
        let Some((controller, voter)) = self.node.controller().cloned().zip(voter) else {
            return refuse(connection, "quorum request without a matching handshake");
        };
        if self.node.known_relation(&voter.caller) == Relation::Forked {
            return ServiceOutcome::Close;
        }
        let (target, call) = match decode_call(body) {
            Ok(decoded) => decoded,
            Err(error) => {
                let (node_id, reason) = (self.node.identity().node_id, format!("unsupported: {error}"));
                let answer = encode_answer(&Err(CallError::Failed { node_id, reason }));
                return ServiceOutcome::Done(reply_frame(header.correlation_id, &answer).into());
            }
        };
        ServiceOutcome::later(async move {
            let answer = controller.answer(target, call).await;
            drop(memory);
            Reply::Send(reply_frame(header.correlation_id, &encode_answer(&answer)).into())
        })
    }

    /// Has the local controller decide a request, if it is the active one.
    fn decide<Q: ControllerRequest>(
        &self,
        connection: &ConnectionInfo,
        header: Header,
        body: &Bytes,
        memory: MemoryPermit,
    ) -> ServiceOutcome {
        let Some((controller, session)) = self.node.controller().cloned().zip(connection.session.get::<Session>())
        else {
            return refuse(connection, "controller request without a handshake, or to a node that is not a controller");
        };
        let request: Q = match from_json(body) {
            Ok(request) => request,
            Err(error) => return unsupported(connection, header, error),
        };
        let (node, caller) = (self.node.clone(), session.caller.clone());
        ServiceOutcome::later(async move {
            let decided = match node.compare_history(&caller).await {
                Relation::Included | Relation::Superseded => Decided::from(request.ask(&controller).await),
                Relation::Ahead => Decided::NotActive { active: controller.active().await },
                // The next handshake gives the reason.
                Relation::Forked | Relation::Unrelated => return Reply::Close,
            };
            drop(memory);
            Reply::Send(reply_frame(header.correlation_id, &to_json(&decided)).into())
        })
    }

    /// Takes a part of a long request, and has the request decided after the last one.
    fn take_part(
        &self,
        connection: &ConnectionInfo,
        header: Header,
        body: Bytes,
        memory: MemoryPermit,
    ) -> ServiceOutcome {
        let Some(session) = session(connection, Purpose::Submissions) else {
            return refuse(connection, "part of a controller request without a matching handshake");
        };
        let answer: Decided<()> = match session.incoming.take(body) {
            Progress::Complete(request) => return self.decide::<Request>(connection, header, &request, memory),
            Progress::Received => Decided::Received,
            Progress::Broken => Decided::NotActive { active: None },
        };
        ServiceOutcome::Done(reply_frame(header.correlation_id, &to_json(&answer)).into())
    }

    /// Notes the progress of a follower of this node's partitions.
    fn answer_follower(&self, connection: &ConnectionInfo, header: Header, body: Bytes) -> ServiceOutcome {
        let Some(follower) = session(connection, Purpose::ReplicaProgress) else {
            return refuse(connection, "replica progress report without a matching handshake");
        };
        match decode_progress(body) {
            Ok((broker_epoch, proof, progress)) => {
                let (node, caller) = (&self.node, follower.caller.node_id);
                if !is_follower(&node.image(), caller, broker_epoch, &proof) {
                    return refuse(connection, "replica progress report without a follower's credentials");
                }
                connection.session.mark_as_broker();
                let high_watermarks = encode_high_watermarks(&node.on_progress((caller, broker_epoch), &progress));
                ServiceOutcome::Done(reply_frame(header.correlation_id, &high_watermarks).into())
            }
            Err(error) => refuse(connection, error),
        }
    }

    /// Gives another replica sound copies of its corrupt batches.
    fn answer_repair(&self, connection: &ConnectionInfo, header: Header, body: &Bytes) -> ServiceOutcome {
        let Some(replica) = session(connection, Purpose::ReplicaProgress) else {
            return refuse(connection, "repair request without a matching handshake");
        };
        let request: BatchesRequest = match from_json(body) {
            Ok(request) => request,
            Err(error) => return unsupported(connection, header, error),
        };
        if !is_follower(&self.node.image(), replica.caller.node_id, request.broker_epoch, &request.proof) {
            return refuse(connection, "repair request without a follower's credentials");
        }
        connection.session.mark_as_broker();
        let node = self.node.clone();
        ServiceOutcome::later(async move {
            let batches = node.read_batches(&request).await;
            Reply::Send(reply_frame(header.correlation_id, &encode_batches(&batches)).into())
        })
    }

    /// Gives a node without a controller the metadata that it lacks.
    fn answer_feed(&self, connection: &ConnectionInfo, header: Header, body: &Bytes) -> ServiceOutcome {
        let Some((controller, session)) = self.node.controller().cloned().zip(session(connection, Purpose::Metadata))
        else {
            return refuse(
                connection,
                "metadata fetch without a matching handshake, or from a node that is not a controller",
            );
        };
        let request: FeedRequest = match from_json(body) {
            Ok(request) => request,
            Err(error) => return refuse(connection, error),
        };
        let (node, mut caller) = (self.node.clone(), session.caller.clone());
        // Since the handshake, the caller may have got newer metadata from another controller.
        if let Some(ottla_controller::FeedPosition { generation, offset }) = request.position
            && request.term_id.is_some()
            && caller.position.as_ref().is_none_or(|old| old.generation != generation || old.offset < offset)
        {
            let earlier = caller.position.map(|old| old.earlier).unwrap_or_default();
            caller.position =
                Some(HistoryPosition { generation, earlier, term: request.term_id, offset, next_producer_id: None });
        }

        ServiceOutcome::later(async move {
            let piece = controller.feed(request).await;
            match (piece, node.compare_history(&caller).await) {
                (Ok(piece), Relation::Included | Relation::Superseded) | (Ok(piece @ None), Relation::Ahead) => {
                    Reply::Send(reply_frame(header.correlation_id, &encode_piece(piece.as_ref())).into())
                }
                // The node goes on with another controller.
                _ => Reply::Close,
            }
        })
    }

    /// Has the local controller answer a heartbeat. One that is not the active one answers `null`.
    fn answer_broker(&self, connection: &ConnectionInfo, header: Header, body: &Bytes) -> ServiceOutcome {
        let Some((controller, session)) = self.node.controller().cloned().zip(session(connection, Purpose::Heartbeats))
        else {
            return refuse(
                connection,
                "broker heartbeat without a matching handshake, or to a node that is not a controller",
            );
        };
        let heartbeat: Heartbeat = match from_json(body) {
            Ok(heartbeat) => heartbeat,
            Err(error) => return refuse(connection, error),
        };
        let (node, caller) = (self.node.clone(), session.caller.clone());
        ServiceOutcome::later(async move {
            let answer = match node.compare_history(&caller).await {
                Relation::Included | Relation::Superseded => controller.heartbeat(heartbeat).await.ok(),
                Relation::Ahead => None,
                Relation::Forked | Relation::Unrelated => return Reply::Close,
            };
            Reply::Send(reply_frame(header.correlation_id, &to_json(&answer)).into())
        })
    }
}

/// The facts of a connection whose handshake was for `purpose`.
fn session(connection: &ConnectionInfo, purpose: Purpose) -> Option<&Session> {
    connection.session.get().filter(|session: &&Session| session.purpose == purpose)
}

/// The refusal of a node that has reached a listener for clients with messages for a controller.
fn misplaced(called: &HandshakeParty) -> HandshakeRejection {
    let sentence = format!(
        "the address of node {} is a client listener: use its controller listener in controller.quorum.voters or \
         controller.quorum.bootstrap.servers",
        called.identity.node_id
    );
    HandshakeRejection { to_caller: sentence.clone(), to_called: sentence }
}

/// Rejects a caller that lacks the right to be a node. Its first handshake gets the reason, and nothing about this node.
fn unauthorized(connection: &ConnectionInfo, frame: Bytes) -> ServiceOutcome {
    match split_frame(frame) {
        Some((Header { key: GREETING, correlation_id, .. }, _)) if connection.session.begin(HandshakeReceived) => {
            let principal = connection.session.principal();
            let reason = format!(
                "this node authenticates as {principal}, which is not authorized for CLUSTER_ACTION: add it to super.users on all nodes"
            );
            ServiceOutcome::Done(reply_frame(correlation_id, &to_json(&HandshakeResponse::Refused { reason })).into())
        }
        _ => ServiceOutcome::Close,
    }
}

/// Answers a message that a newer version may send. The connection stays open for the messages that both know. Before the handshake
/// there are no such messages.
fn unsupported(connection: &ConnectionInfo, header: Header, reason: impl Display) -> ServiceOutcome {
    let Some(Session { caller, .. }) = connection.session.get::<Session>() else { return refuse(connection, reason) };
    tracing::debug!(node = %caller.node_id, %reason, "received an unsupported request from another node");
    ServiceOutcome::Done(reply_frame(header.correlation_id, &to_json(&Decided::<()>::Unsupported)).into())
}

/// Ends a connection whose message is none.
fn refuse(connection: &ConnectionInfo, reason: impl Display) -> ServiceOutcome {
    connection.refuse(("no node", ""), reason, None);
    ServiceOutcome::Close
}

impl Service for PeerService {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let Frame { bytes, memory } = frame;
        if !self.is_authorized(connection) {
            return unauthorized(connection, bytes);
        }
        match split_frame(bytes) {
            Some((header @ Header { key: GREETING, .. }, body)) => self.greet(connection, header, &body),
            Some((header @ Header { version, .. }, _)) if !VERSIONS.contains(&version) => {
                unsupported(connection, header, format!("inter-node request with unknown version {version}"))
            }
            Some((header @ Header { key: REPLICA_BATCHES, .. }, body)) if self.is_beside_clients => {
                self.answer_repair(connection, header, &body)
            }
            Some((header, _)) if self.is_beside_clients && header.key != REPLICA_PROGRESS => unsupported(
                connection,
                header,
                format!("inter-node request with key {}, which brokers do not handle", header.key),
            ),
            Some((header @ Header { key: QUORUM_CALL, .. }, body)) => {
                self.answer_voter(connection, header, body, memory)
            }
            Some((header @ Header { key: SUBMISSION, .. }, body)) => {
                self.decide::<Request>(connection, header, &body, memory)
            }
            Some((header @ Header { key: SUBMISSION_PART, .. }, body)) => {
                self.take_part(connection, header, body, memory)
            }
            Some((header @ Header { key: QUORUM_REQUEST, .. }, body)) => {
                self.decide::<QuorumRequest>(connection, header, &body, memory)
            }
            Some((header @ Header { key: HEARTBEAT, .. }, body)) => self.answer_broker(connection, header, &body),
            Some((header @ Header { key: METADATA, .. }, body)) => self.answer_feed(connection, header, &body),
            // The listeners of controllers are served by the thread of the quorum.
            Some((header @ Header { key: REPLICA_PROGRESS, .. }, body)) if self.is_beside_clients => {
                self.answer_follower(connection, header, body)
            }
            Some((header, _)) => {
                unsupported(connection, header, format!("inter-node request with unknown key {}", header.key))
            }
            None => refuse(connection, "truncated inter-node request"),
        }
    }
}

/// Serves clients, and a connection as that of a node from its handshake on.
struct SharedListener {
    clients: Arc<dyn Service>,
    peers: PeerService,
}

impl Service for SharedListener {
    fn call(&self, connection: &ConnectionInfo, frame: Frame) -> ServiceOutcome {
        let key = frame.bytes.first_chunk().map(|key| i16::from_be_bytes(*key));
        match key {
            Some(GREETING | REPLICA_PROGRESS) => self.peers.call(connection, frame),
            _ if connection.session.get::<Session>().is_some() && key > Some(GREETING) => {
                self.peers.call(connection, frame)
            }
            _ => self.clients.call(connection, frame),
        }
    }

    fn count_login(&self, connection: &ConnectionInfo) -> bool {
        self.clients.count_login(connection)
    }

    fn load(&self, records: &[Bytes]) -> Option<BoxFuture<io::Result<()>>> {
        self.clients.load(records)
    }

    fn file_of(&self, records: &[u8]) -> Option<FilePosition> {
        self.clients.file_of(records)
    }
}

#[cfg(test)]
mod tests {
    use ottla_net::RequestMemory;

    use super::*;

    #[test]
    fn votes_and_signs_of_life_do_not_wait_behind_entries_for_memory() {
        let memory = RequestMemory::new(100);
        let _entries = memory.try_acquire(memory_charge(QUORUM_CALL, 1 << 20)).expect("nobody else has any");
        for key in [GREETING, QUORUM_CALL, HEARTBEAT] {
            let is_served = |bytes| memory.try_acquire(memory_charge(key, bytes)).is_some();
            assert!(is_served(UNCHARGED_BYTES_MAX) && !is_served(UNCHARGED_BYTES_MAX + 1), "{key}");
        }
        assert!(memory.try_acquire(memory_charge(SUBMISSION, 1)).is_none());
    }

    /// Whoever reaches the listener can send the key of a request that carries records.
    #[test]
    fn no_key_allows_a_larger_message_than_nodes_send() {
        let Limits { record_frame_bytes_max, plain_frame_bytes_max, .. } = limits();
        assert!(record_frame_bytes_max <= plain_frame_bytes_max);
    }
}
